package impossible

import (
	"time"

	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// endOfLoad is the last part of the load, in ns. A split brain that reaches it was not seen to end.
const endOfLoad = int64(2 * time.Second)

// checkSplitBrainsEnd reports a split brain that outlasts its faults. During a fault, only the
// damage counts, because a guarantee may allow the loss of a deposed leader's writes.
func (cs *checkState) checkSplitBrainsEnd() {
	faults := cs.run.Timeline
	for _, s := range cs.run.SplitBrains() {
		var witnesses []int64
		for _, l := range s.Leaders {
			witnesses = append(witnesses, l.LastOp)
		}
		isSeenToEnd := s.To < cs.run.LoadTo-endOfLoad || len(cs.run.Events.Groups()) > 0 // the recovery waits for one leader
		switch {
		case s.IsUnresolved: // the failed recovery is a stall
		case !faults.Any(timeline.Between(s.To-timeline.CatchUpGrace, s.To)):
			cs.report(violation{splitBrainEnds, s.Part, s.Leaders[0].Node, s.To}, witnesses,
				"a split brain continued without a fault: %s", s)
		case !isSeenToEnd && !faults.Any(timeline.Between(s.To, histories.Never), timeline.Not(cs.run.IsClosing)):
			cs.findings.AddInconclusive("a split brain outlasted the faults, and the run does not show that it ended: " + s.String())
		}
	}
}
