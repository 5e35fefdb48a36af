package register

// This file checks sequentially consistent reads. Such a read may be stale, but it returns only
// committed values, and never goes back within its session (recorded.Run.Sessions).

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// showsNewerWrite reports whether a sequential read returned a value whose write began after the given
// history index. The read may itself be stale, so its own start orders nothing.
func (r *register) showsNewerWrite(read *access, index int64) bool {
	if !read.isSequential || read.anomalous {
		return false
	}
	w := r.writes[read.done.Value]
	return w != nil && w.invoke.Index > index
}

// checkSession reports a sequential read of a value that its own session had seen replaced, and
// returns whether it did. stored is the history index by which that value was stored.
func (r *register) checkSession(read *access, stored int64) bool {
	value, hasSeenValue := read.done.Value, false
	for _, b := range r.accesses[:slices.Index(r.accesses, read)] {
		if !b.completedAs(histories.OK) || b.session != read.session || b.done.Index > read.invoke.Index {
			continue
		}
		if b.done.Value == value {
			hasSeenValue = true
			continue
		}
		w := r.writes[b.done.Value]
		isNewer := w != nil && (hasSeenValue || w.invoke.Index > stored || r.descendsFrom(b.done.Value, value))
		if isNewer && !b.wentBack {
			read.anomalous, read.wentBack = true, true
			r.report(checker.StaleRead, histories.Unset, fmt.Sprintf("%s, though the same session had seen the newer value %d at %s",
				read.describe(), b.done.Value, histories.Seconds(b.done.Time)), read, b)
			return true
		}
	}
	return false
}
