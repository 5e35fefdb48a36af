package recorded

// This file determines which record each offset held last, where retention or compaction keeps the
// final read from showing it. Acknowledgements and earlier reads then stand in for the final read.
// A record counts as lost only if a response contradicts it.

import (
	"iter"
	"slices"

	"github.com/assay-project/assay/histories"
)

// occupant is a record at one offset, with a response that shows it there. The zero value means
// that no record is known.
type occupant struct {
	send int32 // index into Run.Sends, + 1
	read int32 // index into Run.Reads, + 1; 0 for the acknowledgement
}

// lastLog holds the last known contents of each offset of a partition.
type lastLog struct {
	run  *Run
	part *Part
	// The final log decides the offsets from start on, except that it may lack compactable records
	// below end.
	start, end int64

	occupants Grid[occupant]
	skippedBy map[int64]int32 // offsets that the last read of them found empty; index into Run.Reads
	doubtful  map[int64]bool  // offsets whose only known record may be from a truncated tail
}

// markRemoved decides, for each message that a view's final log may lack, whether it was removed or
// lost.
func (v *Run) markRemoved(wasKept KeptRecord) {
	hasRemovals := func(p *Part) bool { return p.Start > 0 || v.hasCompaction }
	if !slices.ContainsFunc(v.Parts, hasRemovals) {
		return
	}
	v.Sends, v.presence = slices.Clone(v.original.Sends), slices.Clone(v.original.presence)
	for _, p := range v.Parts {
		if hasRemovals(p) {
			p.last = newLastLog(v, p, wasKept)
			p.last.markSends()
		}
	}
}

func newLastLog(v *Run, p *Part, wasKept KeptRecord) *lastLog {
	l := &lastLog{run: v, part: p, start: p.Start, end: Never, skippedBy: make(map[int64]int32), doubtful: make(map[int64]bool)}
	if p.FinalLog.Known {
		l.start, l.end = 0, 0
		for _, c := range p.FinalLog.Chains {
			l.start, l.end = max(l.start, v.startOfReads(c.Reads)), max(l.end, c.End)
		}
		l.start = min(l.start, p.Start)
	}
	firstContested := int64(Never)
	for offset, seen := range l.sightings() {
		known := l.occupants.At(offset)
		if known.send != 0 && known.send != seen.send {
			firstContested = min(firstContested, offset)
		}
		*known = seen
	}
	if firstContested != Never {
		l.followSurvivingBranch(firstContested, wasKept)
	}
	l.findSkipped(l.occupants.Keys())
	return l
}

// sightings yields each record that a response placed at an offset: first by acknowledgements, and
// then by reads. A weak acknowledgement guarantees no offset.
func (l *lastLog) sightings() iter.Seq2[int64, occupant] {
	return func(yield func(int64, occupant) bool) {
		for _, i := range l.part.Sends {
			s := &l.run.Sends[i]
			if s.Type == histories.OK && s.Offset != histories.Unset && !yield(s.Offset, occupant{send: i + 1}) {
				return
			}
		}
		reads := l.part.Reads
		if t := &l.part.FinalLog; t.Known && !t.Client {
			reads = slices.Concat(reads, t.Chains[0].Reads)
		}
		for _, r := range reads {
			for _, m := range l.run.Reads[r].Msgs {
				if i := l.run.SendOf(m.Value); i >= 0 && !yield(m.Offset, occupant{send: i + 1, read: r + 1}) {
					return
				}
			}
		}
	}
}

// holds reports whether a message was the last at its offset.
func (l *lastLog) holds(m histories.Message) bool {
	o := l.occupants.Get(m.Offset)
	return o.send != 0 && l.run.Sends[o.send-1].Value == m.Value
}

// lastSeen returns the history index of the last response that shows an occupant.
func (l *lastLog) lastSeen(o occupant) int64 {
	if o.read != 0 {
		return l.run.Reads[o.read-1].Done
	}
	return l.run.Sends[o.send-1].Done
}

// findSkipped finds the records that a read passed over. The log that the read shows must continue
// with a survivor, because it may otherwise be a deposed leader's.
func (l *lastLog) findSkipped(offsets []int64) {
	for _, i := range l.part.Reads {
		r := &l.run.Reads[i]
		indexOf := func(offset int64) int {
			k, _ := slices.BinarySearch(offsets, max(offset, r.Start))
			return k
		}
		// A lost log may have diverged below its first known conflict, where the other one has a marker.
		showsLostLog := slices.ContainsFunc(r.Msgs, func(m histories.Message) bool { return !l.holds(m) })
		next := r.From
		for _, m := range r.Msgs {
			if m.Offset > next && l.holds(m) && !l.doubtful[m.Offset] {
				l.markSkipped(i, offsets[indexOf(next):indexOf(m.Offset)], !showsLostLog)
			}
			next = max(next, m.Offset+1)
		}
		if r.Resume > next { // no message follows this gap, so it proves no loss
			for _, offset := range offsets[indexOf(next):indexOf(r.Resume)] {
				l.markIfMissed(r, offset)
			}
		}
	}
}

// markSkipped records that the i-th Read passed over some offsets.
func (l *lastLog) markSkipped(i int32, offsets []int64, isSurvivingLog bool) {
	r := &l.run.Reads[i]
	for _, offset := range offsets {
		o := l.occupants.Get(offset)
		s := &l.run.Sends[o.send-1]
		if isSurvivingLog && !l.omitsAborted(r, s) && r.Invoke > max(s.Done, l.lastSeen(o)) {
			l.skippedBy[offset] = i
		} else {
			l.markIfMissed(r, offset)
		}
	}
}

// markIfMissed marks an offset as doubtful if r passed over a record that it should have returned,
// and its node did not return it later.
func (l *lastLog) markIfMissed(r *Read, offset int64) {
	o := l.occupants.Get(offset)
	s := &l.run.Sends[o.send-1]
	mayBeAborted := l.omitsAborted(r, s) && l.run.Txn(s.Txn).Outcome != histories.OK
	isServedLater := o.read != 0 && l.run.Reads[o.read-1].Node == r.Node && l.lastSeen(o) > r.Done
	if !mayBeAborted && !isServedLater && r.Invoke > s.Done {
		l.doubtful[offset] = true
	}
}

// omitsAborted reports whether a read may lack a record because the node regards it as aborted.
func (l *lastLog) omitsAborted(r *Read, s *Send) bool {
	return s.Txn != 0 && (r.ReadCommitted || l.run.hasCompaction)
}

// isRemovable reports whether removal explains that the final log lacks the i-th Send at an offset.
func (l *lastLog) isRemovable(i int32, offset int64) bool {
	_, isSkipped := l.skippedBy[offset]
	return !isSkipped && (offset < l.start || offset < l.end && l.run.Compactable(i))
}

// markSends counts the records that kept their offsets until their removal as present.
func (l *lastLog) markSends() {
	v := l.run
	for _, offset := range l.occupants.Keys() {
		i := l.occupants.Get(offset).send - 1
		switch s := &v.Sends[i]; {
		case s.Part != l.part.ID, !l.isRemovable(i, offset):
		case s.Offset == offset:
			v.presence[i] = atAckedOffset
		case s.Offset < l.start || v.Compactable(i): // otherwise the final log must have the acknowledged copy
			v.presence[i] = max(v.presence[i], atOtherOffset)
		}
	}
	for _, i := range l.part.Sends {
		s := &v.Sends[i]
		hasOffset := s.Offset != histories.Unset
		isUncontested := s.Type == histories.Weak && hasOffset && l.occupants.Get(s.Offset).send == 0
		if isUncontested && l.isRemovable(i, s.Offset) {
			v.presence[i] = atAckedOffset
		}
		s.Removed = v.InFinalLog(i) && (hasOffset && s.Offset < l.part.Start || v.Compactable(i))
	}
}

// Survived reports whether the i-th Send kept its acknowledged offset until the final read or its
// removal. It is false for a removed message that may have been in a truncated tail.
func (v *Run) Survived(i int32) bool {
	s := &v.Sends[i]
	if !s.Removed || v.original.presence[i] == atAckedOffset {
		return v.presence[i] == atAckedOffset
	}
	return v.HeldUntilRemoved(v.parts[s.Part], histories.Message{Offset: s.Offset, Value: s.Value})
}

// EachRemoved calls do for the records that p held until they were removed, in order of offset. r is
// the last read that returned the record, or nil if it was only acknowledged. A Retained or
// Compacted view has such records.
func (v *Run) EachRemoved(p *Part, do func(m histories.Message, r *Read)) {
	if p.last == nil {
		return
	}
	for _, offset := range p.last.occupants.Keys() {
		o := p.last.occupants.Get(offset)
		if !p.last.isRemovable(o.send-1, offset) || p.last.doubtful[offset] || p.last.isFromFinalLog(o) {
			continue
		}
		var r *Read
		if o.read != 0 {
			r = &v.Reads[o.read-1]
		}
		do(histories.Message{Offset: offset, Value: v.Sends[o.send-1].Value}, r)
	}
}

// HeldUntilRemoved reports whether a message kept an offset of p until its removal. Another copy of it
// may still have been lost.
func (v *Run) HeldUntilRemoved(p *Part, m histories.Message) bool {
	return p.last != nil && p.last.holds(m) && p.last.isRemovable(v.SendOf(m.Value), m.Offset) && !p.last.doubtful[m.Offset]
}

// isFromFinalLog reports whether a read that defines the final log returned an occupant.
func (l *lastLog) isFromFinalLog(o occupant) bool {
	return slices.ContainsFunc(l.part.FinalLog.Chains, func(c Chain) bool {
		_, found := slices.BinarySearch(c.Reads, o.read-1)
		return found
	})
}

// Replacement returns the response that shows that a message had lost an offset of p before removal
// could explain its absence. Its Value is the message that took the offset, or histories.Unset if a
// read found none there. The result is zero if there is no such response.
func (v *Run) Replacement(p *Part, m histories.Message) Claim {
	if p.last == nil || m.Offset >= p.last.start && !v.Compactable(v.SendOf(m.Value)) {
		return Claim{}
	}
	if o := p.last.occupants.Get(m.Offset); o.send != 0 && !p.last.holds(m) {
		return Claim{Value: v.Sends[o.send-1].Value, Op: p.last.lastSeen(o)}
	}
	if r, isSkipped := p.last.skippedBy[m.Offset]; isSkipped {
		return Claim{Value: histories.Unset, Op: v.Reads[r].Done}
	}
	return Claim{}
}
