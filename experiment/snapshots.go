package experiment

import (
	"fmt"

	"github.com/assay-project/assay/histories"
)

// reportSnapshots says how many of the run's snapshot requests succeeded.
func (r *Result) reportSnapshots(notes []histories.Noted) {
	succeeded, total, failure := 0, 0, ""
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
	if succeeded > 0 {
		r.Warnings = append(r.Warnings, fmt.Sprintf("%d of %d snapshot requests succeeded%s", succeeded, total, failure))
	} else if total > 0 {
		r.Summary.Incomplete = append(r.Summary.Incomplete, "snapshots were not tested, because every request failed"+failure)
	}
}
