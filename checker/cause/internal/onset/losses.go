// This file narrows the onset of a lost write: the interval from the last good observation to the
// first bad one. Clients may notice a loss late, so it looks for earlier evidence in server logs
// and in samples, the periodic snapshots of a partition's leader and log end offsets.

package onset

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/records/serverlog"
)

// lostWrite is the position of an acknowledged write in its partition's log.
type lostWrite struct {
	value        int64
	offset       int64                   // a lower bound if the acknowledgement had none
	epoch        *int64                  // the epoch of the sample that gave the lower bound
	lastServedAt int64                   // when a client last saw the write, in ns
	samples      []histories.Observation // the samples since the acknowledgement
}

// narrowLoss moves the onset of a lost write to earlier evidence, if there is any.
func (f *Finder) narrowLoss(a *checker.Anomaly, o *Onset) {
	ack := f.AckOf(a)
	if ack == nil {
		return
	}
	view := evidence.Of(f.Run, ack.Part)
	w := &lostWrite{value: a.Values[0], samples: view.SamplesFrom(ack.Time)}
	w.lastServedAt = max(ack.Time, f.LastServed()[w.value])
	noticed := o.FirstBad
	if s := f.SendOf(a); s != nil && s.Offset != histories.Unset {
		w.offset = s.Offset
	} else if before := f.leaderSampleBefore(ack); before != nil {
		w.offset, w.epoch = before.Log(before.Leader).End, before.Epoch
		f.narrowToLeaderWithoutWrite(w, o)
	} else {
		return
	}
	if !f.Run.IsQueue() || !f.MayUseProof() { // a queue deletes consumed messages all the time
		f.narrowToDeletions(w, ack.Part, o)
	}
	if o.FirstBad != noticed {
		o.Part, o.ActiveFault = ack.Part, nil
		o.Related = slices.DeleteFunc(o.Related, func(s Sighting) bool { return s.At > o.FirstBad.At })
		o.Summary = fmt.Sprintf("at %s the write of %d was acknowledged; at %s %s",
			wording.Seconds(ack.Time), w.value, wording.Seconds(o.FirstBad.At), o.FirstBad.Text)
	}
}

// leaderSampleBefore returns the last sample before a write, if that sample includes the log of the
// leader that accepted the write. Otherwise it returns nil.
func (f *Finder) leaderSampleBefore(ack *histories.Op) *histories.Observation {
	view := evidence.Of(f.Run, ack.Part)
	n := len(view.SamplesBefore(f.invocationSighting(ack).At))
	if n == 0 {
		return nil
	}
	s := &view.Samples[n-1]
	if s.Log(s.Leader) == nil || cmp.Or(ack.Node, s.Leader) != s.Leader ||
		f.Run.Timeline.Any(timeline.Between(s.Asked, ack.Time), timeline.On(s.Leader)) {
		return nil
	}
	return s
}

// lastSamplePastOffset returns the last sample before a time in which a node's log went past the
// offset, and whether the node was sampled at all.
func (w *lostWrite) lastSamplePastOffset(node string, before int64) (reached Sighting, sampled bool) {
	for _, s := range slices.Backward(w.samples) {
		log := s.Log(node)
		if log == nil || s.Answered >= before {
			continue
		}
		if log.End > w.offset {
			return Sightingf(s.Asked, node, "%s still reported a log end of %d in partition %d", node, log.End, s.Part), true
		}
		sampled = true
	}
	return Sighting{}, sampled
}

// narrowToLeaderWithoutWrite moves the onset to the first leader whose log end offset was no higher
// than before the write. An offset that is only a lower bound, or that comes from a deposed leader,
// may merely be stale. It therefore counts only if the node's own log shrank, or if the new leader
// had already acknowledged a later write.
func (f *Finder) narrowToLeaderWithoutWrite(w *lostWrite, o *Onset) {
	longest := make(map[string]int64)
	firstShort := make(map[int64]int64) // by epoch, ns
	for _, s := range w.samples {
		for _, log := range s.Logs {
			longest[log.Node] = max(longest[log.Node], log.End)
		}
		log := ReportedLog(f.Run, &s, s.Leader)
		if log == nil || log.End > w.offset || s.Asked <= w.lastServedAt || s.Answered >= o.FirstBad.At {
			continue
		}
		elected := s.Epoch != nil && w.epoch != nil && *s.Epoch > *w.epoch
		shrank := log.End < longest[log.Node]
		if elected {
			firstShort[*s.Epoch] = cmp.Or(firstShort[*s.Epoch], s.Answered)
		}
		if elected && (!log.AtLeast || f.lastWriteBefore(&s) > firstShort[*s.Epoch]) || shrank && (elected || log.Leads) {
			o.FirstBad = Sightingf(s.Answered, log.Node, "%s led partition %d with a log end of %d, although value %d had been written at offset %d or later",
				log.Node, s.Part, log.End, w.value, w.offset)
			if f.Run.IsQueue() {
				o.FirstBad.Text = fmt.Sprintf("%s led with a log that was no longer than before message %d", log.Node, w.value)
			}
			return
		}
	}
}

// lastWriteBefore returns the send time of the last write that a sample's leader could have
// acknowledged.
func (f *Finder) lastWriteBefore(s *histories.Observation) int64 {
	return f.lastSuccess(s.Asked, func(op *histories.Op) bool {
		writes := op.F == histories.Send || op.F == histories.Enqueue || op.F == histories.Put
		return writes && op.Part == s.Part && cmp.Or(op.Node, s.Leader) == s.Leader
	}).At
}

// narrowToDeletions lists the replicas that logged a deletion after they were last seen with the
// write. Deleting one replica loses no data, so the interval narrows only if no replica could have
// kept the write.
func (f *Finder) narrowToDeletions(w *lostWrite, part int32, o *Onset) {
	var held, deleted []Sighting
	var nodes []string
	everywhere := true
	for _, node := range f.MembersOf(part) {
		reached, sampled := w.lastSamplePastOffset(node, o.FirstBad.At)
		if !reached.Seen() {
			everywhere = everywhere && sampled
			continue
		}
		held = append(held, reached)
		lines := f.deletionsOf(node)[part]
		i := slices.IndexFunc(lines, func(l serverlog.Line) bool {
			return int64(l.At) > reached.At && int64(l.At) < o.FirstBad.At
		})
		if i < 0 {
			everywhere = false
			continue
		}
		nodes, deleted = append(nodes, node), append(deleted,
			LogSighting(node, lines[i], lines[i].Quote()))
	}
	if len(deleted) == 0 {
		return
	}
	if last := slices.MaxFunc(deleted, CompareByTime); everywhere && last.At > w.lastServedAt {
		o.LastGood, o.Nodes = slices.MinFunc(held, CompareByTime), nodes
		o.FirstBad = Sightingf(last.At, last.Node,
			"%s had logged a deletion in partition %d, and no replica was seen with the write again", text.And(nodes), part)
	}
	held = slices.DeleteFunc(held, func(s Sighting) bool { return s.At == o.LastGood.At && s.Node == o.LastGood.Node })
	o.Related = slices.Concat(o.Related, held, deleted)
}

// deletionsOf returns the deletions that a node logged, by partition. They can move the bounds of an onset,
// which select the fault type in a group's ID, so the analysis for IDs gets only the plain ones.
func (f *Finder) deletionsOf(node string) map[int32][]serverlog.Line {
	if found, known := f.deletions[node]; known {
		return found
	}
	logs, names := f.Logs, f.PartitionNames
	found := logs.Deletions(node, names)
	if f.ForGroupIDs {
		plain := logs.PlainDeletions(node, names)
		isSame := func(a, b serverlog.Line) bool { return a.At == b.At && a.Text == b.Text }
		differs := !maps.EqualFunc(found, plain, func(a, b []serverlog.Line) bool { return slices.EqualFunc(a, b, isSame) })
		if differs && !f.MayUseProof() {
			found = plain
		}
	}
	f.deletions[node] = found
	return found
}
