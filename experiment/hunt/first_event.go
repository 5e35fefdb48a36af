// Finds the failures that follow from one event in a run without an event log. Their symptoms vary with the
// workload, the later faults and the next leader, but the history or the disk trace shows the event itself.

package hunt

import (
	"cmp"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// firstEvent says how a node damaged its own data. The zero value means that this is unknown.
type firstEvent struct {
	// lostPrefix means that after a fault, its log began at offset 0 with a message of a later offset.
	lostPrefix bool
	// fate is what became of a write in a kind of file. The node removed it during a clean restart, a power
	// loss removed the file although it was synced, or the node responded without a write that was intact.
	fate fates.Fate
	file string
	// isAmbiguous means that different bugs can have this event. A removal may be a compaction, if a later
	// fault can have lost the write. A node can ignore an intact write because it lags, or because of any
	// fault, so only replicas that diverge without a fault show a defect in applying it.
	isAmbiguous bool
}

func (e firstEvent) identifiesBug() bool { return e != firstEvent{} && !e.isAmbiguous }

// matches reports whether two events are of one kind, and one of them identifies a bug.
func (e firstEvent) matches(other firstEvent) bool {
	isIdentified := e.identifiesBug() || other.identifiesBug()
	e.isAmbiguous = other.isAmbiguous
	return isIdentified && e == other
}

func (f *failure) firstEventIn(run *recorded.Run) firstEvent {
	switch {
	case f.Class.IsLiveness(), f.isEarlyAck():
		return firstEvent{}
	case f.anomaly.Rule == exitRule:
		return f.unlinkedBeforeStart(run)
	case f.followsLostPrefix(run):
		return firstEvent{lostPrefix: true}
	}
	return cmp.Or(f.unlinkedWrite(run), f.removalInRestart(run), f.ignoredWrite(run))
}

// copiesOf returns what had become of a value on each node by a time in ns.
func (f *failure) copiesOf(run *recorded.Run, value, at int64) map[string]fates.Copy {
	return fates.Of(run, &recorded.Send{Value: value, Part: f.anomaly.Part}, at)
}

// involvedWrites returns the missing write, or else all values that the anomaly and its witnesses name.
func (f *failure) involvedWrites(run *recorded.Run) []int64 {
	if value, ok := f.missingWrite(run); ok {
		return []int64{value}
	}
	values := slices.Clone(f.anomaly.Values)
	for _, witness := range f.anomaly.Witnesses {
		if op := run.Op(witness); op != nil && op.Value != histories.Unset {
			values = append(values, op.Value)
		}
	}
	return values
}

// response returns the operation in which a node gave the wrong answer, or nil.
func (f *failure) response(run *recorded.Run) *histories.Op {
	if f.anomaly.Response > 0 {
		return run.Op(f.anomaly.Response)
	}
	if len(f.anomaly.Witnesses) == 0 {
		return nil
	}
	return run.Op(slices.Max(f.anomaly.Witnesses))
}

// unlinkedWrite returns the event of a power loss that removed a node's last copy of one of f's writes with its file.
func (f *failure) unlinkedWrite(run *recorded.Run) firstEvent {
	seen := f.firstDamage(run).seen
	for _, value := range f.involvedWrites(run) {
		copies := f.copiesOf(run, value, seen)
		for _, node := range slices.Sorted(maps.Keys(copies)) {
			if c := copies[node]; c.Fate == fates.NameLost {
				return firstEvent{fate: c.Fate, file: disktrace.KindOfName(c.Path)}
			}
		}
	}
	return firstEvent{}
}

// unlinkedBeforeStart returns the event of a power loss that removed a synced file of the kind that prevented a start.
func (f *failure) unlinkedBeforeStart(run *recorded.Run) firstEvent {
	r := f.failedStart()
	if r == nil || f.File == "" || len(r.Files) == 0 {
		return firstEvent{}
	}
	kind := disktrace.KindOfName(r.Files[0])
	dropped := run.Events.Strikes[r.Fault].Dropped
	wasUnlinked := func(d histories.DroppedFile) bool {
		return d.Node == r.Node && d.Synced > 0 && disktrace.KindOfName(d.Path) == kind
	}
	if dropped == nil || !slices.ContainsFunc(dropped.Files, wasUnlinked) {
		return firstEvent{}
	}
	return firstEvent{fate: fates.NameLost, file: kind}
}

// ignoredWrite returns the event of a node that gave a wrong answer although its disk had all the writes involved.
func (f *failure) ignoredWrite(run *recorded.Run) (e firstEvent) {
	op := f.response(run)
	if op == nil {
		return firstEvent{}
	}
	divergesWithoutFault := f.Class == checker.ReplicaDivergence && len(f.firstDamage(run).earlierFaults(run)) == 0
	for _, value := range f.involvedWrites(run) {
		copies := f.copiesOf(run, value, op.Time)
		if isOnDisk(run, op, value, copies[op.Node]) {
			e = firstEvent{fate: fates.Intact, isAmbiguous: !divergesWithoutFault}
		} else if wasWritten(copies) {
			return firstEvent{}
		}
	}
	return e
}

// isOnDisk reports whether a node still had its copy when it responded. A removal from the cluster counts as
// destroying it, but the trace shows whether it was wiped or deleted.
func isOnDisk(run *recorded.Run, response *histories.Op, value int64, c fates.Copy) bool {
	if c.Fate != fates.Destroyed || c.Fault.Harm.DestroysData() {
		return c.Fate == fates.Intact
	}
	disk := find(disktrace.Of(run.Whole()).Disks, func(d *disktrace.Disk) bool { return d.Node == response.Node })
	wasWiped := slices.ContainsFunc(disk.Resets, func(at int64) bool { return c.Fault.From <= at && at <= response.Time })
	return !wasWiped && slices.ContainsFunc(disk.Sightings(value), func(s disktrace.Sighting) bool {
		removal, wasRemoved := disk.RemovalOf(s)
		return !wasRemoved || removal.At > response.Time
	})
}

func wasWritten(copies map[string]fates.Copy) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(copies)), func(c fates.Copy) bool { return c.Fate.WasWritten() })
}

// missingWrite returns the value of a lost write, or of the acknowledged message that a diverged replica lacks.
func (f *failure) missingWrite(run *recorded.Run) (value int64, ok bool) {
	switch a := &f.anomaly; {
	case f.Class == checker.LostWrite && len(a.Values) > 0:
		return a.Values[0], true
	case f.Class == checker.ReplicaDivergence && len(a.Offsets) > 0:
		isMissing := func(s *recorded.Send) bool {
			return s.Part == a.Part && s.Offset == a.Offsets[0] && slices.Contains(a.Witnesses, s.Done)
		}
		if s := findValue(run.Sends, isMissing); s != nil {
			return s.Value, true
		}
	}
	return 0, false
}

// followsLostPrefix reports whether f is the loss of a message that preceded the start of a node's log, or a
// wrong response from the rest of that log.
func (f *failure) followsLostPrefix(run *recorded.Run) bool {
	a := &f.anomaly
	for i := range run.Reads {
		read := &run.Reads[i]
		first := movedToLogStart(run, read)
		if first == nil || read.Part != a.Part {
			continue
		}
		isInPrefix := func(value int64) bool { return run.SendOf(value) >= 0 && run.SentAt(value) <= first.Return }
		isFromRest := func(witness int64) bool {
			op := run.Op(witness)
			return op != nil && op.Type == histories.OK && op.Node == read.Node && op.Time >= first.Call
		}
		isLossOfPrefix := f.Class.IsLoss() && slices.ContainsFunc(a.Values, isInPrefix)
		isWrongResponse := !f.Class.IsLoss() && slices.ContainsFunc(a.Witnesses, isFromRest)
		if isLossOfPrefix || isWrongResponse {
			return true
		}
	}
	return false
}

// movedToLogStart returns the send that a read found at offset 0, if it was acknowledged at a later offset and
// after a fault on the reading node. Otherwise it returns nil.
func movedToLogStart(run *recorded.Run, read *recorded.Read) *recorded.Send {
	if len(read.Msgs) == 0 || read.Msgs[0].Offset != 0 || run.SendOf(read.Msgs[0].Value) < 0 {
		return nil
	}
	s := &run.Sends[run.SendOf(read.Msgs[0].Value)]
	wasMoved := s.Type == histories.OK && s.Part == read.Part && s.Offset > 0
	if !wasMoved || !run.Timeline.Any(timeline.Until(s.Return), timeline.On(read.Node)) {
		return nil
	}
	return s
}

// removalInRestart returns the removal of a missing write's last copy, if it happened during a clean restart of
// its node, and the write was not seen afterwards.
func (f *failure) removalInRestart(run *recorded.Run) firstEvent {
	value, ok := f.missingWrite(run)
	if !ok {
		return firstEvent{}
	}
	var last fates.Copy
	var lastNode string
	copies, d := f.copiesOf(run, value, histories.Never), f.firstDamage(run)
	for _, node := range slices.Sorted(maps.Keys(copies)) {
		if copies[node].At >= last.At {
			last, lastNode = copies[node], node
		}
	}
	wasInRestart := run.Timeline.Any(timeline.At(last.At), timeline.On(lastNode), timeline.With(histories.StopsCleanly))
	if !last.Fate.WasRemoved() || !wasInRestart || last.At < d.intact {
		return firstEvent{}
	}
	destroysData := func(fault *histories.Strike) bool { return fault.Harm.DestroysData() }
	mayBeCompaction := last.At > d.seen || run.Timeline.Any(timeline.Between(last.At, d.seen), destroysData)
	return firstEvent{fate: last.Fate, file: disktrace.KindOfName(last.Path), isAmbiguous: mayBeCompaction}
}

// withSameFirstEvent returns the group that began like f, or nil. That is never an accepted group, which would
// hide f. The evidence of an event is often missing, so a symptom that has joined a group stays there unless
// it shows another event.
func (gr *grouping) withSameFirstEvent(f *failure) *Group {
	isCandidate := func(g *Group) bool { return !g.Accepted && g.Symptom.Mode == f.Mode }
	event := gr.firstEventOf(f)
	g := find(gr.groups, func(g *Group) bool { return isCandidate(g) && g.firstEvent.matches(event) })
	if g != nil || event.identifiesBug() {
		return g
	}
	return find(gr.groups, func(g *Group) bool { return isCandidate(g) && slices.Contains(g.sameEvent, f.Symptom) })
}

// firstEventOf returns f's event, unless only another failure of the run with its symptom identifies a bug.
func (gr *grouping) firstEventOf(f *failure) firstEvent {
	hasEvidence := func(other *failure) bool { return other.Symptom == f.Symptom && other.firstEvent.identifiesBug() }
	if other := find(gr.open, hasEvidence); other != nil && !hasEvidence(f) {
		return other.firstEvent
	}
	return f.firstEvent
}

// noteFirstEvents updates g's event, and the symptoms that have it, with some failures that were added to g.
func (g *Group) noteFirstEvents(c chain) {
	for _, f := range c {
		if f.Symptom == g.Symptom && f.firstEvent.identifiesBug() && !g.firstEvent.identifiesBug() {
			g.firstEvent = f.firstEvent
		}
		if g.firstEvent.matches(f.firstEvent) && !slices.Contains(g.sameEvent, f.Symptom) {
			g.sameEvent = append(g.sameEvent, f.Symptom)
		}
	}
}

// noteAcceptedEvents tells the run's unaccepted groups which accepted group began like them. They remain new,
// because another bug can have the same first event.
func (gr *grouping) noteAcceptedEvents() {
	for _, a := range gr.assignments {
		known := find(gr.groups, func(g *Group) bool {
			return g.Accepted && g.Symptom.Mode == a.group.Symptom.Mode && g.firstEvent.matches(a.group.firstEvent)
		})
		if known != nil && !a.group.Accepted {
			a.group.beganLike = known.ID
		}
	}
}
