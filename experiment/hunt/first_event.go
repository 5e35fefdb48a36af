// Finds the failures that follow from one event in a run without an event log. Their symptoms vary with the
// workload, the later faults and the next leader, but the history or the disk trace shows the event itself.

package hunt

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// firstEvent says how a node damaged its own data. The zero value means that this is unknown.
type firstEvent struct {
	// lostPrefix means that after a fault, its log began at offset 0 with a message of a later offset.
	lostPrefix bool
	// removal is how it removed a missing write from a kind of file, during a clean restart.
	removal disktrace.Kind
	file    string
	// mayBeHarmless means that the removal may have been a compaction, and that a later fault lost the write.
	mayBeHarmless bool
}

// matches reports whether two events are of one kind, and one of them is known to have done damage.
func (e firstEvent) matches(other firstEvent) bool {
	areHarmless := e.mayBeHarmless && other.mayBeHarmless
	e.mayBeHarmless, other.mayBeHarmless = false, false
	return e != firstEvent{} && e == other && !areHarmless
}

func (f *failure) firstEventIn(run *recorded.Run) firstEvent {
	if f.followsLostPrefix(run) {
		return firstEvent{lostPrefix: true}
	}
	if value, ok := f.missingWrite(run); ok {
		return removalInRestart(run, value, f.firstDamage(run))
	}
	return firstEvent{}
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
	if f.Class.IsLiveness() || f.isEarlyAck() {
		return false
	}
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

// removalInRestart returns the removal of a missing value's last copy, if it happened during a clean restart of
// its node, and the value was not seen afterwards.
func removalInRestart(run *recorded.Run, value int64, d firstDamage) (e firstEvent) {
	var last int64
	for _, disk := range disktrace.Of(run.Whole()).Disks {
		for _, s := range disk.Sightings(value) {
			r, wasRemoved := disk.RemovalOf(s)
			if !wasRemoved {
				return firstEvent{}
			}
			if r.At < last {
				continue
			}
			last, e = r.At, firstEvent{}
			if run.Timeline.Any(timeline.At(r.At), timeline.On(disk.Node), timeline.With(histories.StopsCleanly)) {
				e = firstEvent{removal: r.Kind, file: disktrace.KindOfName(disk.Files[disk.Writes[s.Write].File].PathAt(r.At - 1))}
			}
		}
	}
	if last < d.intact {
		return firstEvent{}
	}
	destroysData := func(fault *histories.Strike) bool { return fault.Harm.DestroysData() }
	e.mayBeHarmless = last > d.seen || run.Timeline.Any(timeline.Between(last, d.seen), destroysData)
	return e
}

// withSameFirstEvent returns the group whose first failure arose like f, or nil. That is never an accepted
// group, which would hide f.
func (gr *grouping) withSameFirstEvent(f *failure) *Group {
	return find(gr.groups, func(g *Group) bool {
		return g.firstEvent.matches(f.firstEvent) && !g.Accepted && g.Symptom.Mode == f.Mode
	})
}
