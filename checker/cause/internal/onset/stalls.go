// This file finds the onset of a stall: the interval in which a replica stopped advancing or
// responding, or in which operations began to fail. It is bounded by two observations (sightings),
// LastGood and FirstBad.

package onset

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/internal/exits"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// StuckThreshold is how long a replica must lag without a fault on its node to count as stuck, in
// ns.
const StuckThreshold = int64(5 * time.Second)

// stallOnset returns nil if the stall's only evidence is its own time.
func (f *Finder) stallOnset(a *checker.Anomaly) (o *Onset) {
	if ops := f.WitnessedOps(a); len(ops) > 0 {
		o = f.outageOnset(ops[0], a.Part)
	} else if o = f.sampledStallOnset(); o == nil {
		o = f.unhealthyNodeOnset(a)
	}
	if s := f.stopBehind(a, o); s != nil && a.Class == checker.Stall && f.MayUseProof() {
		return f.stopOnset(s, a.Part)
	}
	if o == nil || o.FirstBad.Logged {
		return o
	}
	since := o.LastGood.At
	if fault := f.Run.Timeline.Last(timeline.Until(o.FirstBad.At), timeline.On(o.FirstBad.Node)); fault != nil {
		since = min(since, fault.To)
	}
	if first := f.firstError(o.FirstBad.Node, o.Part, since, f.WitnessSpan(a).To); first.Seen() {
		o.Related = append(o.Related, first)
	}
	return o
}

// firstError returns a node's first error between two times, or nothing. It skips errors about other
// partitions, and routine ones. It prefers one that no active fault explains.
func (f *Finder) firstError(node string, part int32, since, until int64) (first Sighting) {
	routine, routineUntil := make(map[string]bool), f.routineUntil(since, until)
	for _, e := range f.NotableEntriesOf(node) {
		isOtherPartition := part >= 0 && len(e.Parts) > 0 && !slices.Contains(e.Parts, part)
		switch {
		case !e.isError || isOtherPartition || routine[e.template]:
		case e.At < routineUntil:
			routine[e.template] = true
		case e.At < since || e.At > until:
		case !f.Run.Timeline.Any(timeline.At(e.At)):
			return e.Sighting
		case !first.Seen():
			first = e.Sighting
		}
	}
	return first
}

// routineUntil returns the time before which a node's errors belong to its normal operation. That is the
// start of the first fault, unless the node was last seen intact before it, under load. If no fault precedes until,
// it is the start of the load, or since if that is later.
func (f *Finder) routineUntil(since, until int64) int64 {
	for fault := range f.Run.Timeline.All(timeline.Until(until)) {
		if since > f.Run.LoadFrom {
			return min(fault.From, since)
		}
		return fault.From
	}
	return max(since, f.Run.LoadFrom)
}

// unhealthyNodeOnset locates a failed recovery that no sample dates, by the records of the first node
// that the harness found unhealthy. It returns nil if it has nothing to add to the harness's note.
func (f *Finder) unhealthyNodeOnset(a *checker.Anomaly) *Onset {
	o, node := f.harnessNoteOnset(a), f.unhealthyNode()
	if o == nil || node == "" || a.Class != checker.Stall || !f.MayUseProof() {
		return nil
	}
	reportedAt := o.FirstBad.At
	o.FirstBad.Node = node
	since := max(o.LastGood.At, f.LastCrashOf(node, reportedAt)) // a restart may have cured earlier errors
	if lastAppend, overtaken := f.lastAppendOf(node); overtaken.Seen() {
		o.LastGood, o.FirstBad = lastAppend, overtaken
	}
	first := f.firstError(node, o.Part, max(since, o.LastGood.At), reportedAt)
	switch isUnexplained := first.Seen() && !f.Run.Timeline.Any(timeline.At(first.At)); {
	case isUnexplained && first.At < reportedAt && (o.FirstBad.At == reportedAt || first.At <= o.FirstBad.At+LogDelay):
		o.FirstBad = first
		o.Summary = fmt.Sprintf("at %s %s logged an error, with no fault active", wording.Seconds(first.At), node)
	case o.FirstBad.At < reportedAt:
		o.Summary = fmt.Sprintf("by %s %s", wording.Seconds(o.FirstBad.At), o.FirstBad.Text)
	}
	return o
}

// unhealthyNode returns the first node that the harness's notes on a failed recovery single out, or "". A
// leader may be unavailable through no fault of its own, so it comes last.
func (f *Finder) unhealthyNode() (leader string) {
	for _, n := range f.Run.Events.Unwell() {
		switch mentioned := f.MentionedNodes(n.Err); {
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
func (f *Finder) lastAppendOf(node string) (last, overtaken Sighting) {
	if f.Trace == nil || len(f.Trace.Groups) != len(f.Groups) { // each partition has its own byte positions
		return last, overtaken
	}
	var peers []string
	for _, members := range f.Groups {
		if slices.Contains(members, node) {
			peers = members
		}
	}
	var own histories.NodeEvent
	for _, e := range f.Run.NodeLog().All(histories.NodeOpened, histories.NodeAppended) {
		isSameLog := last.Seen() && slices.Contains(peers, e.Node)
		switch {
		case e.Node == node:
			own, overtaken = *e, Sighting{}
			last = Sighting{At: e.Time, Node: node, Text: node + " opened or extended its log for the last time"}
		case isSameLog && !overtaken.Seen() && e.Kind == histories.NodeAppended && e.End > own.End:
			overtaken = Sightingf(e.Time, node, "%s had stopped advancing at byte %d, while %s was at %d", node, own.End, e.Node, e.End)
		}
	}
	return last, overtaken
}

// sampledStallOnset locates a failed recovery in the samples, or returns nil. If a partition has no leader,
// all its replicas count as lagging.
func (f *Finder) sampledStallOnset() (first *Onset) {
	for _, part := range slices.Sorted(maps.Keys(f.Run.Events.Observations)) {
		if split := f.splitBrainOnset(part); split != nil && f.MayUseProof() {
			first = split
			break
		}
		first = Earlier(first, f.leaderlessOnset(part))
		for _, n := range f.Run.Events.Unwell() {
			if n.Note == histories.NoteUnwell { // it concerns the group, even if it names the leader
				continue
			}
			first = Earlier(Earlier(first, f.laggingOnset(part, n.Node())), f.unresponsiveOnset(part, n.Node()))
		}
	}
	if first == nil || !first.FirstBad.Seen() {
		return nil
	}
	first.Summary = fmt.Sprintf("by %s %s", wording.Seconds(first.FirstBad.At), first.FirstBad.Text)
	return first
}

// outageOnset returns the interval between a failed operation and the last successful one of the
// same kind.
func (f *Finder) outageOnset(failed *histories.Op, part int32) *Onset {
	if failed.Type == histories.OK {
		return nil
	}
	return &Onset{Part: part, FirstBad: OpSighting(failed), LastGood: f.lastSuccess(failed.Time, func(op *histories.Op) bool {
		return op.F == failed.F && (part < 0 || op.Part == part)
	})}
}

// isFaultFree reports whether no fault that matches the filters was active between from and
// from+StuckThreshold.
func (f *Finder) isFaultFree(from int64, filters ...timeline.Filter) bool {
	return !f.Run.Timeline.Any(timeline.Between(from, from+StuckThreshold), filters...)
}

// laggingOnset locates the point from which a replica stayed behind its leader. FirstBad is unset if it did not.
func (f *Finder) laggingOnset(part int32, node string) *Onset {
	o := &Onset{Part: part, LastGood: RunStart()}
	highest := int64(-1) // highest log end since it last caught up; a stuck replica may keep starting over
	for _, s := range f.Run.Events.Observations[part] {
		replica, leader := ReportedLog(f.Run, &s, node), ReportedLog(f.Run, &s, s.Leader)
		if replica == nil || leader == nil {
			continue
		}
		if !slices.ContainsFunc(s.Logs, func(l histories.ReplicaLog) bool { return l.End > replica.End }) {
			o.LastGood = Sightingf(s.Asked, node, "%s was level with the other replicas of %s%s",
				node, f.NameOf(part), f.atOffset(replica.End))
			o.FirstBad, highest = Sighting{}, -1
			continue
		}
		if replica.End > highest {
			o.FirstBad, highest = Sighting{}, replica.End
		}
		if !o.FirstBad.Seen() && replica.End < leader.End && f.isFaultFree(s.Answered, timeline.On(node)) {
			o.FirstBad = Sightingf(s.Answered, node, "%s had stopped advancing at offset %d of partition %d, while the leader %s was at %d",
				node, highest, part, s.Leader, leader.End)
			if f.Run.IsQueue() {
				o.FirstBad.Text = fmt.Sprintf("%s had stopped advancing, behind the leader %s", node, s.Leader)
			}
		}
	}
	return o
}

// unresponsiveOnset locates the point from which a node no longer reported its replica, if there is one.
func (f *Finder) unresponsiveOnset(part int32, node string) *Onset {
	o := &Onset{Part: part}
	for _, s := range f.Run.Events.Observations[part] {
		switch log := s.Log(node); {
		case log != nil && ReportedLog(f.Run, &s, node) == nil:
			o.LastGood, o.FirstBad = Sightingf(s.Asked, node, "%s claimed to lead %s", node, f.NameOf(part)), Sighting{}
		case log != nil:
			o.LastGood, o.FirstBad =
				Sightingf(s.Asked, node, "%s reported its replica of %s%s", node, f.NameOf(part), f.atOffset(log.End)),
				Sighting{}
		case s.Replicas != nil && !slices.Contains(s.Replicas, node):
			o.FirstBad = Sighting{}
		case o.LastGood.Seen() && !o.FirstBad.Seen() && f.isFaultFree(s.Answered-StuckThreshold, timeline.On(node)):
			o.FirstBad = Sightingf(s.Answered, node,
				"%s's replica of %s was no longer in the samples, with no fault active on it", node, f.NameOf(part))
		}
	}
	return o
}

// atOffset continues a sentence with a log end offset, unless the log is that of a queue.
func (f *Finder) atOffset(end int64) string {
	if f.Run.IsQueue() {
		return ""
	}
	return fmt.Sprint(", at offset ", end)
}

// leaderlessOnset locates the point from which a partition had no leader, if there is one.
func (f *Finder) leaderlessOnset(part int32) *Onset {
	o := &Onset{Part: part}
	for _, s := range f.Run.Events.Observations[part] {
		switch {
		case s.Leader != "":
			o.LastGood, o.FirstBad =
				Sightingf(s.Asked, s.Leader, "%s was listed as the leader of %s", s.Leader, f.NameOf(part)), Sighting{}
		case o.LastGood.Seen() && !o.FirstBad.Seen() && f.isFaultFree(s.Answered):
			o.FirstBad = Sightingf(s.Answered, "", "%s had no leader, and none was seen again", f.NameOf(part))
		}
	}
	isWrite := func(op *histories.Op) bool {
		return op.Part == part && (op.F == histories.Send || op.F == histories.Enqueue)
	}
	if o.FirstBad.Seen() && !f.Run.HasTerms() && f.lastSuccess(f.Run.End(), isWrite).At > o.FirstBad.At && f.MayUseProof() {
		return &Onset{Part: part} // a node acted as the leader, although no sample names it
	}
	return o
}

// StopSighting returns the stop of a process as an observation.
func StopSighting(s *exits.Stop) Sighting {
	return Sighting{At: s.At, Node: s.Note.Node(), Text: wording.Stop(s)}
}

// stopOnset returns the interval in which a process stopped working.
func (f *Finder) stopOnset(s *exits.Stop, part int32) *Onset {
	o := &Onset{Part: part, Stop: s, FirstBad: StopSighting(s)}
	switch {
	case s.Kind == exits.Panicked && s.Since == s.Note.Time: // its log does not date it
		o.LastGood = RunStart()
	case s.Kind == exits.Panicked:
		o.LastGood = Sightingf(s.Since, o.FirstBad.Node, "%s wrote its last log line before the crash", o.FirstBad.Node)
	default:
		o.LastGood = f.lastSuccess(s.Since, func(op *histories.Op) bool { return part < 0 || op.Part == part })
		return o
	}
	if silent := f.unresponsiveOnset(0, o.FirstBad.Node).FirstBad; silent.Seen() && silent.At > o.LastGood.At {
		o.FirstBad.At = min(o.FirstBad.At, silent.At)
	}
	return o
}

// stopBehind returns the stop that explains a stall, or nil. One node that is down fails a recovery. An
// outage needs the node that last served, or half of the replicas, to be down from its start to its end.
func (f *Finder) stopBehind(a *checker.Anomaly, o *Onset) *exits.Stop {
	span := f.WitnessSpan(a)
	if recovery := f.Run.Events.Recovery(); recovery != nil && slices.Contains(a.Witnesses, recovery.Index) {
		down := f.Stops.DownThroughout(recovery.Time, recovery.Time)
		return search.First(down, func(s *exits.Stop) bool { return records.IsAway(f.Run.Events, s.Note.Node()) })
	}
	if o == nil || len(f.Groups) == 0 {
		return nil
	}
	members := f.MembersOf(max(a.Part, 0))
	down := f.Stops.DownThroughout(min(o.FirstBad.At+StuckThreshold, span.To), span.To)
	down = slices.DeleteFunc(down, func(s *exits.Stop) bool { return !slices.Contains(members, s.Note.Node()) })
	lastServerIsDown := slices.ContainsFunc(down, func(s *exits.Stop) bool { return s.Note.Node() == o.LastGood.Node })
	if len(down) > 0 && (lastServerIsDown || 2*len(down) >= len(members)) {
		return down[0]
	}
	return nil
}
