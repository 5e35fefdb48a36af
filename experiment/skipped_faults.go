// Reports the faults that a run skipped to protect a user's cluster.

package experiment

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// reportSkippedFaults lists the skipped faults. A run is inconclusive if its faults were halted, or
// if a requested fault never took effect.
func (r *Result) reportSkippedFaults(requested []string) {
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
	// In a verdict, an allowed anomaly normally takes precedence over an untested fault. On an
	// existing cluster, however, that anomaly may be the very stall that caused the fault to be
	// skipped.
	untested := slices.DeleteFunc(slices.Clone(requested), func(fault string) bool {
		return slices.ContainsFunc(events.Strikes, func(s histories.Strike) bool { return s.Fault == fault && s.Felt() })
	})
	if len(untested) > 0 && r.Summary.Exit == judge.ExitPermitted {
		r.MarkInconclusive(judge.ReasonNoFaultEffect, "the run did not test "+text.And(untested))
	}
}
