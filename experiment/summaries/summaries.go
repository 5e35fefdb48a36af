// Package summaries has the helpers that combine the summaries of several checks, such as those of
// many seeds, or of a canary's windows.
package summaries

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
)

// LabelLinearizability prefixes the reason and the witness of a result with the name of its run.
func LabelLinearizability(l checker.Linearizability, label string) checker.Linearizability {
	if l.Reason != "" {
		l.Reason = label + l.Reason
	}
	if l.Witness != nil {
		l.Witness = new(*l.Witness)
		l.Witness.Explanation = label + l.Witness.Explanation
	}
	return l
}

// IndexOfAnomaly returns the index of the entry with the class and the ruling of a, or -1.
func IndexOfAnomaly(all []judge.AnomalySummary, a *judge.AnomalySummary) int {
	return slices.IndexFunc(all, func(b judge.AnomalySummary) bool {
		return a.Class == b.Class && a.Permitted == b.Permitted && a.Doubtful == b.Doubtful
	})
}
