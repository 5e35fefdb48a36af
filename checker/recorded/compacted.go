package recorded

import (
	"slices"

	"github.com/assay-project/assay/histories"
)

// Compacted returns the run of a compacted topic with unique keys, from which each replica may remove
// aborted records at any time. Records that may have been treated as aborted are Removed, and reads
// lack them. Package txn checks whether that outcome was right.
func (v *Run) Compacted() *Run {
	if v.visibility == nil {
		return v
	}
	w := *v
	w.whole = v.Whole()
	w.Sends, w.Reads = slices.Clone(v.Sends), slices.Clone(v.Reads)
	w.inTruth, w.visibility = slices.Clone(v.inTruth), slices.Clone(v.visibility)
	for i := range int32(len(w.Sends)) {
		if !v.compactable(i) {
			continue
		}
		w.Sends[i].Removed, w.Sends[i].Offset, w.inTruth[i] = true, histories.Unset, inPlace
		if w.visibility[i] == Gone {
			w.visibility[i] = Undetermined // lost, or aborted and then removed
		}
	}
	removed := func(m histories.Message) bool {
		s := w.SendOf(m.Value)
		return s >= 0 && w.Sends[s].Removed
	}
	for i := range w.Reads {
		if r := &w.Reads[i]; slices.ContainsFunc(r.Msgs, removed) {
			r.Resume = r.Next()
			r.Msgs = slices.DeleteFunc(slices.Clone(r.Msgs), removed)
		}
	}
	return &w
}

func (v *Run) compactable(i int32) bool {
	if s := &v.Sends[i]; s.Txn == 0 || s.Type == histories.Fail {
		return false
	}
	state := v.Visibility(i)
	return state == Gone || state == Hidden || state == Undetermined && v.MayHide(i)
}
