package experiment

import (
	"fmt"

	"github.com/assay-project/assay/histories"
)

// countSnapshots counts a run's snapshot requests. failure is a clause about the first failed one, or "".
func countSnapshots(notes []histories.Noted) (succeeded, total int, failure string) {
	for _, n := range notes {
		if n.Note != histories.NoteSnapshot {
			continue
		}
		total++
		if n.Err == "" {
			succeeded++
		} else if failure == "" { // later ones are more likely due to faults
			failure = fmt.Sprintf("; the first failure was on %s: %s", n.Node(), n.Err)
		}
	}
	return succeeded, total, failure
}

// reportSnapshots says how many of the run's snapshot requests succeeded. Whether they suffice is
// decided with judge.PromiseSnapshots.
func (r *Result) reportSnapshots(notes []histories.Noted) {
	if succeeded, total, failure := countSnapshots(notes); total > 0 {
		r.Warnings = append(r.Warnings, fmt.Sprintf("%d of %d snapshot requests succeeded%s", succeeded, total, failure))
	}
}
