package recorded

import (
	"slices"

	"github.com/assay-project/assay/histories"
)

// Compacted returns a view of the run for a compacted topic with unique keys, from which each
// replica may remove aborted records at any time. Records that may have been treated as aborted are
// Compactable. They are marked Removed and are not Lost, unless responses show that they lost their
// offsets. Package txn checks whether they had the right outcome.
func (v *Run) Compacted() *Run {
	if v.visibility == nil {
		return v
	}
	view := v.newView()
	view.hasCompaction = true
	view.markRemoved(nil)
	view.visibility = slices.Clone(v.visibility)
	for i, state := range view.visibility {
		if state == Gone && view.Compactable(int32(i)) {
			view.visibility[i] = Undetermined // lost, or aborted and then removed
		}
	}
	return view
}

// Compactable reports whether compaction may remove the i-th Send at any time. It is false if i is
// negative, or if the run is not Compacted.
func (v *Run) Compactable(i int32) bool {
	if !v.hasCompaction || i < 0 || v.Sends[i].Txn == 0 || v.Sends[i].Type == histories.Fail {
		return false
	}
	state := v.original.Visibility(i)
	return state == Gone || state == Hidden || state == Undetermined && v.original.MayHide(i)
}
