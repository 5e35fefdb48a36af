// Package fates derives what became of each node's copy of a message, from the disk trace and the files that
// faults dropped. It knows nothing about leaders or guarantees, and writes no sentences.
package fates

import (
	"slices"

	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// Fate is the state of a message on one disk.
type Fate uint8

// The fates. A node had written the message if its fate is Intact or a later one.
const (
	NotRecognized Fate = iota // the trace proves nothing: the node may have stored the message in another form
	NeverWritten              // the trace would show a write of the message, and has none
	Intact                    // the trace shows no loss, although the node may no longer use its copy
	NotSynced                 // it was not durable when a fault dropped unsynced data, so it may be lost
	NameLost                  // it was synced, but a power loss dropped the directory entry of its file
	Destroyed                 // a fault erased or damaged the disk's data, whether synced or not
	Truncated                 // by the node
	Deleted                   // by the node, with its file
	Overwritten               // by the node
)

func (f Fate) String() string {
	return [...]string{
		"not-recognized", "never-written", "intact", "not-synced", "name-lost", "destroyed", "truncated", "deleted", "overwritten",
	}[f]
}

// WasWritten reports whether the trace shows that the node wrote the message.
func (f Fate) WasWritten() bool { return f >= Intact }

// WasRemoved reports whether the node itself removed the copy.
func (f Fate) WasRemoved() bool { return f >= Truncated }

// LackedSync reports whether a sync, of the file or of its directory, would have saved the copy.
func (f Fate) LackedSync() bool { return f == NotSynced || f == NameLost }

// Copy is the fate of a message on one node.
type Copy struct {
	Fate  Fate
	At    int64             // when a written copy was lost, in ns; histories.Never if it is Intact
	Fault *histories.Strike // for NotSynced, NameLost and Destroyed
	Path  string            // of its file at that time
}

// Of returns the fates of a message at a time in ns, by node. It returns nil if no disk ever showed the message.
func Of(run *recorded.Run, message *recorded.Send, at int64) map[string]Copy {
	trace := disktrace.Of(run.Whole())
	if len(trace.Copies(message.Value, message.Call)) == 0 {
		return nil
	}
	copies := make(map[string]Copy)
	for _, d := range trace.Disks {
		q := query{run: run, disk: d, message: message, period: timeline.Between(message.Call-trace.ClockError, at)}
		copies[d.Node] = q.fate()
	}
	return copies
}

// AtRestart returns a node's copy of a message at a time in ns, and the crashes and shutdowns that left it on the
// disk. It returns none if a fault took the copy, or if the node may have removed it while it shut down.
func AtRestart(run *recorded.Run, message *recorded.Send, node string, at int64) (c Copy, stops []*histories.Strike) {
	trace := disktrace.Of(run.Whole())
	i := slices.IndexFunc(trace.Disks, func(d *disktrace.Disk) bool { return d.Node == node })
	if i < 0 {
		return c, nil
	}
	q := query{run: run, disk: trace.Disks[i], message: message, period: timeline.Between(message.Call-trace.ClockError, at)}
	if c = q.fate(); !c.Fate.WasWritten() || c.Fault != nil {
		return c, nil
	}
	stored, _ := q.disk.Copy(message.Value, q.period.From)
	const stopsProcess = histories.Crashes | histories.Restarts | histories.StopsCleanly
	for fault := range run.Timeline.All(timeline.Between(stored.Written, min(at, c.At)), timeline.On(node), timeline.With(stopsProcess)) {
		switch stoppedAt := q.effectTime(fault); {
		case fault.Refused() || fault.To < message.Return:
		case stoppedAt+evidence.InjectionDelay < stored.Written: // the node was back before the heal was recorded
		case fault.Has(histories.StopsCleanly) && c.At <= fault.To:
			return c, nil
		case stoppedAt < c.At:
			stops = append(stops, fault)
		}
	}
	return c, stops
}

// NeverStored reports whether the trace proves that no node had written a message by a time in ns. Each
// disk would show the message, or else got no write at all since its request.
func NeverStored(run *recorded.Run, message *recorded.Send, at int64) bool {
	trace := disktrace.Of(run.Whole())
	period := timeline.Between(message.Call-trace.ClockError, at)
	mayHaveIt := func(d *disktrace.Disk) bool {
		q := query{run: run, disk: d, message: message, period: period}
		wasIdle := d.Covers(period.From, period.To) && len(d.WritesBetween(period.From, period.To)) == 0
		hasMappedFile := slices.ContainsFunc(d.Files, func(f disktrace.File) bool { return f.Mapped }) // its writes are seen late
		return len(d.Sightings(message.Value)) > 0 || !q.wouldShowIt() && (!wasIdle || hasMappedFile)
	}
	return len(trace.Disks) > 0 && !slices.ContainsFunc(trace.Disks, mayHaveIt)
}

// query asks about one message on one disk, from its request until some time.
type query struct {
	run     *recorded.Run
	disk    *disktrace.Disk
	message *recorded.Send
	period  timeline.Interval
}

// fate returns that of the write that lasted longest. A node may store a message in several files, or fetch it again.
func (q *query) fate() (last Copy) {
	sightings := q.disk.Sightings(q.message.Value)
	if len(sightings) == 0 && q.wouldShowIt() {
		return Copy{Fate: NeverWritten}
	}
	for _, s := range sightings {
		if written := q.disk.Writes[s.Write].At; written < q.period.From || written > q.period.To {
			continue
		}
		if c := q.fateOfWrite(s); c.At > last.At || c.At == last.At && c.Fate > last.Fate {
			last = c
		}
	}
	return last
}

// fateOfWrite returns the first event that ended one write of the message.
func (q *query) fateOfWrite(s disktrace.Sighting) Copy {
	w := &q.disk.Writes[s.Write]
	end := Copy{Fate: Intact, At: histories.Never}
	if r, ok := q.disk.RemovalOf(s); ok && r.At <= q.period.To {
		byKind := map[disktrace.Kind]Fate{disktrace.KindTruncate: Truncated, disktrace.KindDelete: Deleted, disktrace.KindOverwrite: Overwritten}
		end = Copy{Fate: byKind[r.Kind], At: r.At}
	}
	end.Path = q.disk.Files[w.File].PathAt(min(end.At, q.period.To))
	for fault := range q.run.Timeline.All(timeline.Between(w.At, min(end.At, q.period.To)), timeline.On(q.disk.Node)) {
		at := q.effectTime(fault)
		if fate := q.damage(w, fault, at); fate != Intact && at <= end.At {
			return Copy{Fate: fate, At: max(at, w.At), Fault: fault, Path: q.disk.Files[w.File].PathAt(max(at-1, w.At))}
		}
	}
	return end
}

// effectTime returns when a fault reached the disk. A fault is recorded before that, and the node keeps writing.
func (q *query) effectTime(fault *histories.Strike) int64 {
	i, _ := slices.BinarySearch(q.disk.Resets, fault.From)
	if i < len(q.disk.Resets) && q.disk.Resets[i] <= fault.To && fault.Has(histories.Crashes) {
		return q.disk.Resets[i]
	}
	return fault.From
}

// damage returns what a fault that took effect at a time did to a write.
func (q *query) damage(w *disktrace.Write, fault *histories.Strike, at int64) Fate {
	_, endedByReset := slices.BinarySearch(q.disk.Resets, w.Synced)
	syncFailed := w.MaybeLost && !endedByReset
	switch {
	case fault.Refused(), fault.Has(histories.Unclassified):
		return Intact
	case fault.FailsWrites() && syncFailed:
		return NotSynced
	case w.At > at, !fault.Harm.DestroysData() && !fault.RemovesReplica():
		return Intact
	case fault.Harm != histories.HarmUnsynced:
		return Destroyed
	}
	files, measured := fault.Dropped.Of(q.disk.Node, q.message.Part)
	if wasDurable := w.Synced < at && !syncFailed; !wasDurable && (len(files) > 0 || !measured) {
		return NotSynced
	}
	path := q.disk.Files[w.File].PathAt(at - 1)
	if slices.ContainsFunc(files, func(f histories.DroppedFile) bool { return f.Path == path && f.Synced > 0 }) {
		return NameLost
	}
	return Intact
}

// wouldShowIt reports whether a write of the message cannot have been missed. The disk must show every message
// that the partition kept, because a store that compresses its data shows only some.
func (q *query) wouldShowIt() bool {
	type key struct {
		node string
		part int32
	}
	showsAll := q.run.Derived(key{q.disk.Node, q.message.Part}, func() any {
		for i := range q.run.Sends {
			if s := &q.run.Sends[i]; s.Part == q.message.Part && q.run.InFinalLog(int32(i)) && len(q.disk.Sightings(s.Value)) == 0 {
				return false
			}
		}
		return q.disk.HasMessages() && q.showsRecoveredMessages()
	}).(bool)
	return showsAll && q.disk.Covers(q.period.From, q.period.To)
}

// showsRecoveredMessages reports whether the disk shows every message of a queue that its node delivered after a
// crash that followed the acknowledgement. A queue need not write a message that is consumed in time.
func (q *query) showsRecoveredMessages() bool {
	queue, node := q.run.Queue(), q.disk.Node
	for i := range queue.Enqueues {
		s := &queue.Enqueues[i]
		d := queue.FirstDelivery(s.Value)
		if d == nil || d.Node != node || s.Type != histories.OK || len(q.disk.Sightings(s.Value)) > 0 {
			continue
		}
		isBetween := func(fault *histories.Strike) bool { return s.Return < fault.From && fault.To < d.Call }
		if q.run.Timeline.Any(timeline.Between(s.Return, d.Call), timeline.On(node), timeline.With(histories.Crashes), isBetween) {
			return false
		}
	}
	return true
}
