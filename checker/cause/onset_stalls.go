// This file finds the onset of a stall: the interval in which a replica stopped advancing or
// responding, or in which operations began to fail. It is bounded by two observations (sightings),
// lastGood and firstBad.

package cause

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// stuckThreshold is how long a replica must lag without a fault on its node to count as stuck, in
// ns.
const stuckThreshold = int64(5 * time.Second)

func (an *analyzer) stallOnset(a *checker.Anomaly) *onset {
	if ops := an.witnessedOps(a); len(ops) > 0 {
		return an.outageOnset(ops[0], a.Part)
	}
	// The cluster did not recover. If a partition has no leader, all its replicas count as lagging.
	var first *onset
	for _, part := range slices.Sorted(maps.Keys(an.run.Events.Observations)) {
		first = earlierOnset(first, an.leaderlessOnset(part))
		for _, n := range an.run.Events.Unwell() {
			if n.Note == histories.NoteUnwell { // it concerns the group, even if it names the leader
				continue
			}
			first = earlierOnset(earlierOnset(first, an.laggingOnset(part, n.Node())), an.unresponsiveOnset(part, n.Node()))
		}
	}
	if first != nil {
		first.summary = fmt.Sprintf("by %s %s", wording.Seconds(first.firstBad.at), first.firstBad.text)
	}
	return first
}

// outageOnset returns the interval between a failed operation and the last successful one of the
// same kind.
func (an *analyzer) outageOnset(failed *histories.Op, part int32) *onset {
	if failed.Type == histories.OK {
		return nil
	}
	return &onset{part: part, firstBad: opSighting(failed), lastGood: an.lastSuccess(failed.Time, func(op *histories.Op) bool {
		return op.F == failed.F && (part < 0 || op.Part == part)
	})}
}

// isFaultFree reports whether no fault that matches the filters was active between from and
// from+stuckThreshold.
func (an *analyzer) isFaultFree(from int64, filters ...timeline.Filter) bool {
	return !an.run.Timeline.Any(timeline.Between(from, from+stuckThreshold), filters...)
}

// laggingOnset locates the point from which a replica stayed behind its leader, or returns nil.
func (an *analyzer) laggingOnset(part int32, node string) *onset {
	o := &onset{part: part, lastGood: runStart()}
	highest := int64(-1) // highest log end since it last caught up; a stuck replica may keep starting over
	for _, s := range an.run.Events.Observations[part] {
		replica, leader := s.Log(node), s.Log(s.Leader)
		if replica == nil || leader == nil {
			continue
		}
		if !slices.ContainsFunc(s.Logs, func(l histories.ReplicaLog) bool { return l.End > replica.End }) {
			o.lastGood = sightingf(s.Asked, node, "%s was level with the other replicas of partition %d, at offset %d",
				node, part, replica.End)
			o.firstBad, highest = sighting{}, -1
			continue
		}
		if replica.End > highest {
			o.firstBad, highest = sighting{}, replica.End
		}
		if !o.firstBad.seen() && replica.End < leader.End && an.isFaultFree(s.Answered, timeline.On(node)) {
			o.firstBad = sightingf(s.Answered, node, "%s had stopped advancing at offset %d of partition %d, while the leader %s was at %d",
				node, highest, part, s.Leader, leader.End)
		}
	}
	return o.nilUnlessBad()
}

// unresponsiveOnset locates the point from which a node no longer reported its replica, or returns
// nil.
func (an *analyzer) unresponsiveOnset(part int32, node string) *onset {
	o := &onset{part: part}
	for _, s := range an.run.Events.Observations[part] {
		switch log := s.Log(node); {
		case log != nil:
			o.lastGood, o.firstBad =
				sightingf(s.Asked, node, "%s reported its replica of partition %d, at offset %d", node, part, log.End),
				sighting{}
		case s.Replicas != nil && !slices.Contains(s.Replicas, node):
			o.firstBad = sighting{}
		case o.lastGood.seen() && !o.firstBad.seen() && an.isFaultFree(s.Answered-stuckThreshold, timeline.On(node)):
			o.firstBad = sightingf(s.Answered, node,
				"%s had stopped reporting its replica of partition %d, with no fault active on it", node, part)
		}
	}
	return o.nilUnlessBad()
}

// leaderlessOnset locates the point from which a partition had no leader, or returns nil.
func (an *analyzer) leaderlessOnset(part int32) *onset {
	o := &onset{part: part}
	for _, s := range an.run.Events.Observations[part] {
		switch {
		case s.Leader != "":
			o.lastGood, o.firstBad =
				sightingf(s.Asked, s.Leader, "%s was listed as the leader of partition %d", s.Leader, part), sighting{}
		case o.lastGood.seen() && !o.firstBad.seen() && an.isFaultFree(s.Answered):
			o.firstBad = sightingf(s.Answered, "", "partition %d had no leader, and none was seen again", part)
		}
	}
	return o.nilUnlessBad()
}

// nilUnlessBad returns o if it has a bad observation, and otherwise nil.
func (o *onset) nilUnlessBad() *onset {
	if !o.firstBad.seen() {
		return nil
	}
	return o
}
