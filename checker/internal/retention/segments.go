package retention

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// checkRemovedSegments checks each removal in the event logs against the real sizes and ages of the
// entries. The history gives only loose bounds for those.
func (c *retentionChecker) checkRemovedSegments(set *finding.Set, deletes deleteRequests) {
	state := replay.New(replay.Contents)
	maxEnd := make(map[*replay.Group]int64) // the highest end that any replica has had
	deleted := make(map[uint64]bool)        // by topic
	// The offsets topic is compacted, so its segments are removed at any age.
	subjectToRetention := func(entry *replay.Entry) bool {
		return entry.Last > 0 && !deleted[entry.Topic] && !state.Topics.ByID(entry.Topic).Internal()
	}
	for _, e := range c.run.CompleteNodeLog().All(histories.NodeOpened, histories.NodeFound, histories.NodeAppended,
		histories.NodeCut, histories.NodeBegun, histories.NodeRemoved) {
		r := state.Apply(e)
		if r == nil {
			continue
		}
		maxEnd[r.Group] = max(maxEnd[r.Group], r.End)
		if e.Deletes != 0 {
			deleted[e.Deletes] = true
		}
		entry := lastRemoved(r, e, subjectToRetention)
		if entry == nil {
			continue
		}
		age, bytesAfter := e.Time-entry.Time, maxEnd[r.Group]-entry.End
		if !c.mayRemove(entry.Time, e.Time, bytesAfter) && entry.Last >= deletes.maxOffsetBy(entry.Part, e.Time) {
			set.Add(finding.Violation(checker.Anomaly{
				Rule: "retention-limits", Statement: "retention removes only records that exceed the age or size limit",
				Part: -1, Witnesses: []int64{}, At: e.Time, Node: e.Node,
				Detail: fmt.Sprintf("%s removed offset %d of partition %d, which was %s old and had %d bytes after it",
					e.Node, entry.Last, entry.Part, histories.Seconds(age), bytesAfter),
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
	if entry := r.Log.At(e.End); entry == nil || entry.Chain != e.Chain {
		return nil
	}
	return search.Last(r.Log.UpTo(e.End).After(r.Prev.Start), matches)
}

// growthFromEvents returns the log growth of a partition's replication group, according to the
// nodes' event logs.
func (c *retentionChecker) growthFromEvents(part int32) *logGrowth {
	if c.eventSizes == nil {
		c.eventSizes = newLogGrowths(c.groups)
		groups, seen := make(map[string]int32), make(map[uint64]bool)
		for _, e := range c.run.CompleteNodeLog().All(histories.NodeOpened, histories.NodeAppended) {
			if e.Kind == histories.NodeOpened {
				groups[e.Node] = e.Group
			} else if !seen[e.Chain] {
				seen[e.Chain] = true
				l := c.eventSizes[histories.GroupOf(groups[e.Node], c.groups)]
				l.invoked = append(l.invoked, runningTotal{e.Time, l.invoked[len(l.invoked)-1].bytes + e.End - e.From})
				l.completed = l.invoked
			}
		}
	}
	return c.eventSizes[histories.GroupOf(part, c.groups)]
}
