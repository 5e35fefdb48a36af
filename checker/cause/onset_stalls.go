// This file finds the onset of a stall: the interval in which a replica stopped advancing or
// responding, or in which operations began to fail. It is bounded by two observations (sightings),
// lastGood and firstBad.

package cause

import (
	"cmp"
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

// stallOnset returns nil if the stall's only evidence is its own time.
func (an *analyzer) stallOnset(a *checker.Anomaly) (o *onset) {
	if ops := an.witnessedOps(a); len(ops) > 0 {
		o = an.outageOnset(ops[0], a.Part)
	} else if o = an.sampledStallOnset(); o == nil {
		o = an.unhealthyNodeOnset(a)
	}
	if s := stopBehind(an, a, o); s != nil && a.Class == checker.Stall && an.mayUseProof() {
		return stopOnset(an, s, a.Part)
	}
	if o == nil || o.firstBad.logged {
		return o
	}
	since := o.lastGood.at
	if fault := an.run.Timeline.Last(timeline.Until(o.firstBad.at), timeline.On(o.firstBad.node)); fault != nil {
		since = min(since, fault.To)
	}
	if first := an.firstError(o.firstBad.node, o.part, since, an.witnessSpan(a).until); first.seen() {
		o.related = append(o.related, first)
	}
	return o
}

// firstError returns a node's first error between two times, or nothing. It skips errors about other
// partitions, and routine ones. It prefers one that no active fault explains.
func (an *analyzer) firstError(node string, part int32, since, until int64) (first sighting) {
	routine, routineUntil := make(map[string]bool), an.routineUntil(since, until)
	for _, e := range an.notableEntriesOf(node) {
		isOtherPartition := part >= 0 && len(e.parts) > 0 && !slices.Contains(e.parts, part)
		switch {
		case !e.isError || isOtherPartition || routine[e.template]:
		case e.at < routineUntil:
			routine[e.template] = true
		case e.at < since || e.at > until:
		case !an.run.Timeline.Any(timeline.At(e.at)):
			return e.sighting
		case !first.seen():
			first = e.sighting
		}
	}
	return first
}

// routineUntil returns the time before which a node's errors belong to its normal operation. That is the
// start of the first fault, unless the node was last seen intact before it, under load. If no fault precedes until,
// it is the start of the load, or since if that is later.
func (an *analyzer) routineUntil(since, until int64) int64 {
	for fault := range an.run.Timeline.All(timeline.Until(until)) {
		if since > an.run.LoadFrom {
			return min(fault.From, since)
		}
		return fault.From
	}
	return max(since, an.run.LoadFrom)
}

// unhealthyNodeOnset locates a failed recovery that no sample dates, by the records of the first node
// that the harness found unhealthy. It returns nil if it has nothing to add to the harness's note.
func (an *analyzer) unhealthyNodeOnset(a *checker.Anomaly) *onset {
	o, node := an.harnessNoteOnset(a), an.unhealthyNode()
	if o == nil || node == "" || a.Class != checker.Stall || !an.mayUseProof() {
		return nil
	}
	reportedAt := o.firstBad.at
	o.firstBad.node = node
	since := max(o.lastGood.at, an.lastCrashOf(node, reportedAt)) // a restart may have cured earlier errors
	if lastAppend, overtaken := an.lastAppendOf(node); overtaken.seen() {
		o.lastGood, o.firstBad = lastAppend, overtaken
	}
	first := an.firstError(node, o.part, max(since, o.lastGood.at), reportedAt)
	switch isUnexplained := first.seen() && !an.run.Timeline.Any(timeline.At(first.at)); {
	case isUnexplained && first.at < reportedAt && (o.firstBad.at == reportedAt || first.at <= o.firstBad.at+logDelay):
		o.firstBad = first
		o.summary = fmt.Sprintf("at %s %s logged an error, with no fault active", wording.Seconds(first.at), node)
	case o.firstBad.at < reportedAt:
		o.summary = fmt.Sprintf("by %s %s", wording.Seconds(o.firstBad.at), o.firstBad.text)
	}
	return o
}

// unhealthyNode returns the first node that the harness's notes on a failed recovery single out, or "". A
// leader may be unavailable through no fault of its own, so it comes last.
func (an *analyzer) unhealthyNode() (leader string) {
	for _, n := range an.run.Events.Unwell() {
		switch mentioned := an.mentionedNodes(n.Err); {
		case n.Note != histories.NoteUnwell:
			return n.Node()
		case n.Node() != "":
			leader = cmp.Or(leader, n.Node())
		case len(mentioned) == 1:
			return mentioned[0]
		}
	}
	return leader
}

// lastAppendOf returns when a node last opened or extended its log, according to the event logs, and when
// another member of its replication group then appended beyond it. overtaken is unset if none did.
func (an *analyzer) lastAppendOf(node string) (last, overtaken sighting) {
	if an.trace == nil || len(an.trace.Groups) != len(an.groups) { // each partition has its own byte positions
		return last, overtaken
	}
	var peers []string
	for _, members := range an.groups {
		if slices.Contains(members, node) {
			peers = members
		}
	}
	var own histories.NodeEvent
	for _, e := range an.run.NodeLog().All(histories.NodeOpened, histories.NodeAppended) {
		isSameLog := last.seen() && slices.Contains(peers, e.Node)
		switch {
		case e.Node == node:
			own, overtaken = *e, sighting{}
			last = sighting{at: e.Time, node: node, text: node + " opened or extended its log for the last time"}
		case isSameLog && !overtaken.seen() && e.Kind == histories.NodeAppended && e.End > own.End:
			overtaken = sightingf(e.Time, node, "%s had stopped advancing at byte %d, while %s was at %d", node, own.End, e.Node, e.End)
		}
	}
	return last, overtaken
}

// sampledStallOnset locates a failed recovery in the samples, or returns nil. If a partition has no leader,
// all its replicas count as lagging.
func (an *analyzer) sampledStallOnset() (first *onset) {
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
				"%s's replica of partition %d was no longer in the samples, with no fault active on it", node, part)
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
