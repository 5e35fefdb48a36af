package recorded

// This file defines the views of a run whose logs may remove records. Removal excuses that a
// record is missing from a later read, and nothing else, so a view keeps every response.

import (
	"cmp"
	"slices"
	"sync"

	"github.com/assay-project/assay/histories"
)

// Retained returns a view of the run for logs with retention or DeleteRecords. A message below the
// final log start offset is marked Removed and is not Lost, unless responses show that it had
// already lost its offset (see Replacement). Each read begins at the log start offset that it
// reported. Package retention checks whether the removal was allowed.
func (v *Run) Retained() *Run { return v.RetainedWith(nil) }

// KeptRecord reports whether other evidence than the history shows that a message was stored at an offset,
// and that it kept that offset until its removal or the end of the run. An earlier attempt that was lost
// does not count as stored if the node that acknowledged the message there never had it.
type KeptRecord func(s *Send, offset int64) (isStored, isKept bool)

// RetainedWith is like Retained. If responses show several messages at one removed offset, it asks wasKept,
// which may be nil, before it infers the last of them from the history.
func (v *Run) RetainedWith(wasKept KeptRecord) *Run {
	view := v.newView()
	view.hasRetention = true
	if slices.ContainsFunc(v.Reads, func(r Read) bool { return r.Start > r.From }) {
		view.Reads = slices.Clone(v.Reads)
		for i := range view.Reads {
			view.Reads[i].skipRemovedPrefix()
		}
	}
	for _, p := range view.Parts {
		p.Start = v.StartOf(p)
		p.maxStart = v.highestStart(p)
	}
	view.markRemoved(wasKept)
	return view
}

// newView returns a copy of the run with its own partitions.
func (v *Run) newView() *Run {
	view := *v
	view.original, view.derived = v.Whole(), new(sync.Map)
	view.Parts, view.parts = nil, make(map[int32]*Part)
	for _, p := range v.Parts {
		*view.ensurePart(p.ID) = *p
	}
	return &view
}

// skipRemovedPrefix advances the fetch offset to the log start offset. A read of several fetches
// may have returned messages before the log start offset passed them.
func (r *Read) skipRemovedPrefix() {
	first := r.Start
	if len(r.Msgs) > 0 {
		first = min(first, r.Msgs[0].Offset)
	}
	r.From = max(r.From, first)
}

// Whole returns the original run of a Retained or Compacted view, or else the run itself. It has
// the same responses, but counts removed messages as missing from the final log.
func (v *Run) Whole() *Run { return cmp.Or(v.original, v) }

// StartOf returns a partition's final log start offset: the highest that was reported after the
// faults, to a client's final read or to a direct scan of a replica.
func (v *Run) StartOf(p *Part) int64 { return v.startOfReads(p.fullReads) }

func (v *Run) startOfReads(reads []int32) (start int64) {
	for _, i := range reads {
		start = max(start, v.Reads[i].Start)
	}
	return start
}

// highestStart returns a bound on the log start offsets that the replicas of p ever had. It is
// Never if the final one is unknown or below an earlier one, because a lost log may have had any.
func (v *Run) highestStart(p *Part) int64 {
	highest := max(p.maxDeleteOffset, v.startOfReads(p.Reads))
	for _, i := range p.Lists {
		if l := &v.Lists[i]; l.Stamp == histories.Earliest {
			highest = max(highest, l.Offset)
		}
	}
	if !p.FinalLog.Known || highest > p.Start {
		return Never
	}
	return p.Start
}

// MayExpire reports whether a replica's log start offset may have passed an offset at some time. It
// is false unless the run is Retained.
func (p *Part) MayExpire(offset int64) bool { return p.maxStart > 0 && offset < p.maxStart }

// MayOmit reports whether removal explains that a read lacks a message: the read reported a higher
// log start offset, or the message is Compactable.
func (v *Run) MayOmit(r *Read, m histories.Message) bool {
	return v.hasRetention && m.Offset < r.Start || v.Compactable(v.SendOf(m.Value))
}

// DeletesRecords reports whether a client requested the deletion of records, whatever the outcome.
func (v *Run) DeletesRecords() bool { return v.deletesRecords }

// addDeleteRecords records a DeleteRecords request. done is nil if it never completed.
func (v indexer) addDeleteRecords(inv, done *histories.Op) {
	v.deletesRecords = true
	if p := v.parts[inv.Part]; p != nil && (done == nil || done.Type != histories.Fail) {
		p.maxDeleteOffset = max(p.maxDeleteOffset, inv.From)
	}
}
