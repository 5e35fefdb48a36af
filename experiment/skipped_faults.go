// Reports the faults that a run skipped to protect a user's cluster.

package experiment

import (
	"fmt"
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// reportSkippedFaults lists the skipped faults. A run is inconclusive if its faults were halted.
func (r *Result) reportSkippedFaults() {
	events := r.run.Events
	var skipped []string
	for i := range events.Strikes {
		if s := &events.Strikes[i]; s.Missed {
			skipped = append(skipped, s.Fault)
		}
	}
	if len(skipped) > 0 {
		r.Warnings = append(r.Warnings, fmt.Sprintf("the verdict does not cover %s: %s",
			text.Count(len(skipped), "skipped fault"), strings.Join(skipped, ", ")))
	}
	for i := range events.Notes {
		if n := &events.Notes[i]; n.Note == histories.NoteFaultsHalted {
			r.MarkInconclusive(judge.ReasonNoFaultEffect, "the remaining faults were skipped, because "+n.Err)
		}
	}
}
