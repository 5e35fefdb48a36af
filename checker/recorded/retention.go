package recorded

import (
	"cmp"
	"slices"
	"sync"

	"github.com/assay-project/assay/histories"
)

// Retained returns a view of the run without the messages that retention removed. Each partition
// begins at the highest log start offset that was reported after the faults (see StartOf). Sends
// below it are marked Removed, and their messages are filtered from reads. Package retention checks
// whether the removal was allowed. The ops stay as they were recorded.
func (v *Run) Retained() *Run {
	view := *v
	view.original = v.Whole()
	view.derived = new(sync.Map)
	view.Sends, view.Reads, view.Lists, view.presence = slices.Clone(v.Sends), slices.Clone(v.Reads), slices.Clone(v.Lists), slices.Clone(v.presence)
	view.Parts, view.parts = nil, make(map[int32]*Part)
	for _, original := range v.Parts {
		p := view.ensurePart(original.ID)
		*p = *original
		p.Start = v.StartOf(p)
		for _, i := range p.Sends {
			if s := &view.Sends[i]; s.Offset != histories.Unset && s.Offset < p.Start {
				s.Removed, s.Offset, view.presence[i] = true, histories.Unset, atAckedOffset
			}
		}
		view.trimLookups(p)
	}
	for i := range view.Reads {
		view.trimRead(&view.Reads[i])
	}
	return &view
}

// Whole returns the original run of a Retained or Compacted view, or else the run itself.
func (v *Run) Whole() *Run { return cmp.Or(v.original, v) }

// StartOf returns a partition's final log start offset: the highest that was reported after the
// faults, to a client's final read or to a direct scan of a replica.
func (v *Run) StartOf(p *Part) (start int64) {
	for _, i := range p.fullReads {
		start = max(start, v.Reads[i].Start)
	}
	return start
}

// DeletesRecords reports whether a client requested the deletion of records, whatever the outcome.
func (v *Run) DeletesRecords() bool { return v.deletesRecords }

// addDeleteRecords records a DeleteRecords request. done is nil if it never completed.
func (v *Run) addDeleteRecords(inv, done *histories.Op) {
	v.deletesRecords = true
	if p := v.parts[inv.Part]; p != nil && (done == nil || done.Type != histories.Fail) {
		p.maxDeleteOffset = max(p.maxDeleteOffset, inv.From)
	}
}

// trimRead removes from a read the messages below the log start offset, and any duplicates of
// messages that were acknowledged below it.
func (v *Run) trimRead(r *Read) {
	start := v.parts[r.Part].Start
	r.From = max(r.From, r.Start)
	if start == 0 {
		return
	}
	below, hadMessages := r.From < start, len(r.Msgs) > 0
	isRemoved := func(m histories.Message) bool {
		s := v.SendOf(m.Value)
		if s >= 0 && m.Offset < start && v.Sends[s].Offset == histories.Unset {
			v.presence[s] = atAckedOffset // an unacknowledged message that retention removed is not lost
		}
		return m.Offset < start || s >= 0 && v.Sends[s].Removed
	}
	for len(r.Msgs) > 0 && isRemoved(r.Msgs[0]) {
		r.Msgs = r.Msgs[1:]
	}
	if slices.ContainsFunc(r.Msgs, isRemoved) { // reads share their messages
		r.Msgs = slices.DeleteFunc(slices.Clone(r.Msgs), isRemoved)
	}
	r.From = max(r.From, start)
	if r.HW != histories.Unset {
		r.HW = max(r.HW, start)
	}
	if len(r.Msgs) == 0 && (below || hadMessages) {
		r.From = max(r.From, r.HW) // it must not look like a read that withholds messages
	}
}

// trimLookups drops the lookups whose result depends on removed messages. That includes all
// timestamp lookups if the final log is unknown, or if the log start offset was ever higher than
// its final value.
func (v *Run) trimLookups(p *Part) {
	startMonotonic := p.Truth.Known && p.maxDeleteOffset <= p.Start &&
		!slices.ContainsFunc(p.Reads, func(i int32) bool { return v.Reads[i].Start > p.Start })
	for _, i := range p.Lists {
		switch l := &v.Lists[i]; l.Stamp {
		case histories.Earliest:
			startMonotonic = startMonotonic && l.Offset <= p.Start
		case histories.Latest:
			l.Offset = max(l.Offset, p.Start)
		}
	}
	p.Lists = slices.DeleteFunc(slices.Clone(p.Lists), func(i int32) bool {
		l := &v.Lists[i]
		below := l.Offset != histories.Unset && l.Offset < p.Start
		return l.Stamp == histories.Earliest || l.Stamp != histories.Latest && (below || !startMonotonic)
	})
}
