package retention

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// checkReappeared reports a node that serves a message below the log start offset of an earlier
// poll. That poll then skipped a message that had not been removed. With complete event logs, the
// invariants check this.
func (c *retentionChecker) checkReappeared(set *finding.Set, p *recorded.Part) {
	if c.run.CompleteNodeLog().Len() > 0 {
		return
	}
	highest := make(map[string]*recorded.Read) // by node: the poll with the highest log start offset
	for _, i := range p.Reads {
		r := &c.run.Reads[i]
		if r.F != histories.Poll || r.Node == "" || p.Over.Is() && p.Over.Index < r.Done {
			continue
		}
		prev := highest[r.Node]
		reappeared := prev != nil && prev.Done < r.Invoke && len(r.Msgs) > 0 && r.Msgs[0].Offset < prev.Start
		if reappeared && !c.mayHaveLostLogStart(prev, r) {
			set.Add(finding.Violation(checker.Anomaly{
				Rule: "log-start-monotonic", Statement: "the log start offset never decreases",
				Part: p.ID, Offsets: []int64{r.Msgs[0].Offset}, At: r.Return, Node: r.Node,
				Witnesses: []int64{prev.Invoke, prev.Done, r.Invoke, r.Done},
				Detail: fmt.Sprintf("%s served offset %d of partition %d, although it had reported log start offset %d at %s",
					r.Node, r.Msgs[0].Offset, p.ID, prev.Start, histories.Seconds(prev.Return)),
			}))
		}
		if prev == nil || reappeared || r.Start > prev.Start {
			highest[r.Node] = r
		}
	}
}

// mayHaveLostLogStart reports whether a node may have restarted, or taken over another leader's log,
// between two of its responses.
func (c *retentionChecker) mayHaveLostLogStart(first, second *recorded.Read) bool {
	node, log := first.Node, evidence.Of(c.view, first.Part)
	mayRestart := func(s *histories.Strike) bool {
		isOnNode := len(s.Nodes) == 0 || timeline.On(node)(s)
		endsProcess := s.Has(histories.Crashes | histories.Restarts | histories.StopsCleanly | histories.Unclassified)
		return isOnNode && (endsProcess || s.Harm != histories.HarmNone)
	}
	since := max(0, first.Call-checker.Fenced) // the node may already have been deposed
	return c.run.Timeline.Any(timeline.Between(first.Call, second.Return), mayRestart) ||
		!log.IsSoleAcker(node, since, second.Return) || log.LeaderChanged(node, first.Call, second.Return)
}
