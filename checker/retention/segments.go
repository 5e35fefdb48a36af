package retention

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// segments checks each removal in the event logs against the real sizes and ages of the entries. The
// history gives only loose bounds for those.
func (c *retention) segments(set *finding.Set, asked trims) {
	state := replay.New(replay.Contents)
	longest := make(map[*replay.Group]int64) // the highest end that any replica has had
	deleted := make(map[uint64]bool)         // by topic
	// The offsets topic is compacted, so its segments are removed at any age.
	retained := func(x *replay.Entry) bool {
		return x.Last > 0 && !deleted[x.Topic] && !state.Topics.ByID(x.Topic).Internal()
	}
	for _, e := range c.v.NodeLog().All(histories.NodeOpened, histories.NodeFound, histories.NodeAppended,
		histories.NodeCut, histories.NodeBegun, histories.NodeRemoved) {
		r := state.Apply(e)
		if r == nil {
			continue
		}
		longest[r.Group] = max(longest[r.Group], r.End)
		if e.Deletes != 0 {
			deleted[e.Deletes] = true
		}
		x := lastRemoved(r, e, retained)
		if x == nil {
			continue
		}
		age, behind := e.Time-x.Time, longest[r.Group]-x.End
		if !c.allows(x.Time, e.Time, behind) && x.Last >= asked.by(x.Part, e.Time) {
			set.Add(finding.Violation(checker.Anomaly{
				Rule: "retention-limits", Statement: "retention removes only records that exceed the age or size limit",
				Part: -1, Witnesses: []int64{}, At: e.Time, Node: e.Node,
				Detail: fmt.Sprintf("%s removed offset %d of partition %d, which was %s old and had %d bytes after it",
					e.Node, x.Last, x.Part, histories.Seconds(age), behind),
			}))
		}
	}
}

// lastRemoved returns the last matching entry that an event removed from the start of a log. It
// returns nil if there is none, or if the removed entries are unknown.
func lastRemoved(r *replay.Replica, e *histories.NodeEvent, matches func(*replay.Entry) bool) *replay.Entry {
	if e.Kind != histories.NodeRemoved {
		return nil
	}
	if x := r.Log.At(e.End); x == nil || x.Chain != e.Chain {
		return nil
	}
	for _, x := range slices.Backward(r.Log.UpTo(e.End).After(r.Prev.Start)) {
		if matches(x) {
			return x
		}
	}
	return nil
}

// appended returns what the nodes' event logs say was appended to the logs of a partition's group.
func (c *retention) appended(part int32) *log {
	if c.stored == nil {
		c.stored = emptyLogs(c.groups)
		groups, seen := make(map[string]int32), make(map[uint64]bool)
		for _, e := range c.v.NodeLog().All(histories.NodeOpened, histories.NodeAppended) {
			if e.Kind == histories.NodeOpened {
				groups[e.Node] = e.Group
			} else if !seen[e.Chain] {
				seen[e.Chain] = true
				l := c.stored[histories.GroupOf(groups[e.Node], c.groups)]
				l.begun = append(l.begun, sum{e.Time, l.begun[len(l.begun)-1].bytes + e.End - e.From})
				l.over = l.begun
			}
		}
	}
	return c.stored[histories.GroupOf(part, c.groups)]
}
