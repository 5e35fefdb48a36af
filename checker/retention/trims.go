package retention

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// trims are the invocations of all trims, by partition.
type trims map[int32][]*histories.Op

// by returns the highest start that was asked for up to a time, ns.
func (t trims) by(part int32, at int64) (start int64) {
	for _, inv := range t[part] {
		if inv.Time <= at {
			start = max(start, inv.From)
		}
	}
	return start
}

// trims reports starts below one that a trim has acknowledged. A replaced leader may state an old
// start, so a node has to know the new one only after it has acknowledged a later send that
// survived. With acks=1 or asynchronous copies, a replaced leader acknowledges too.
func (c *retention) trims(set *finding.Set) trims {
	asked, acked := make(trims), make(map[int32]stated)
	led := make(map[int32]*histories.Op) // the first such acknowledgement of the latest leader
	survived := c.survivors()
	for inv, done := range c.v.Walk() {
		if inv.F == histories.Trim {
			inv = new(*inv)
			asked[inv.Part] = append(asked[inv.Part], inv)
		}
		if done == nil || done.Type != histories.OK {
			continue
		}
		if inv.F == histories.Trim && inv.From > acked[inv.Part].start {
			acked[inv.Part], led[inv.Part] = stated{inv, new(*done), inv.From}, nil
		}
		last, by := acked[inv.Part], led[inv.Part]
		knows := last.inv == inv || by != nil && by.Node == done.Node && by.Index < inv.Index
		switch {
		case last.done == nil:
		case inv.F == histories.Send && !knows && inv.Index > last.done.Index && survived(done):
			if by == nil || by.Node != done.Node {
				led[inv.Part] = new(*done)
			}
		case inv.F == histories.Trim && knows && done.Start < last.start &&
			!c.v.Timeline.Any(timeline.Between(c.since(last.inv), done.Time), harms):
			set.Add(finding.Violation(checker.Anomaly{
				Rule: "delete-records-durable", Statement: "an acknowledged DeleteRecords is never undone",
				At: done.Time, Node: done.Node, Part: inv.Part, Witnesses: slices.Compact([]int64{last.done.Index, done.Index}),
				Detail: fmt.Sprintf("%s reported that partition %d starts at offset %d, but DeleteRecords up to offset %d was acknowledged at %s",
					done.Node, inv.Part, done.Start, last.start, histories.Seconds(last.done.Time)),
			}))
		}
	}
	return asked
}

// since returns from when on a fault may take a trim back. A leader that has been replaced during
// some fault still acknowledges, if it does so alone.
func (c *retention) since(trim *histories.Op) int64 {
	since := trim.Time
	for k := range c.v.Timeline.All(timeline.Between(trim.Time-checker.Fenced, trim.Time)) {
		since = min(since, k.From)
	}
	return since
}

// survivors returns whether the first message of a send stayed in the log: it is there in the end,
// or it was removed since, and no other message was stored at its offset.
func (c *retention) survivors() func(send *histories.Op) bool {
	stored := make(map[int32]*recorded.Grid[int32]) // by partition and offset, once they are needed
	starts := make(map[int32]int64)
	return func(send *histories.Op) bool {
		i := c.v.SendOf(send.Sent()[0])
		if i < 0 || c.v.InTruth(i) {
			return i >= 0
		}
		s := &c.v.Sends[i]
		if p := c.v.Part(s.Part); stored[p.ID] == nil {
			stored[p.ID], starts[p.ID] = new(recorded.Grid[int32]), c.v.StartOf(p)
			for _, k := range p.Sends {
				*stored[p.ID].At(c.v.Sends[k].Offset)++
			}
		}
		return s.Offset < starts[s.Part] && stored[s.Part].Get(s.Offset) == 1
	}
}

func harms(s *histories.Strike) bool { return s.Harm != histories.HarmNone }
