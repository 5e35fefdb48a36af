// This file qualifies the results of Contract with the losses that no guarantee describes.

package assess

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
)

// Warnings lists the ways to lose data in a failure scenario that the guarantee does not cover.
type Warnings struct {
	Findings []string `json:"findings,omitempty"` // names in Risks.Findings
	// NotEvaluated names the unevaluated stateful components that the failure can affect. It
	// is set only if nothing else can be lost.
	NotEvaluated []string `json:"not_evaluated,omitempty"`
}

func (r *Risks) addWarnings(components []target.Unevaluated) {
	// Other systems' data has no bearing on the internal topics.
	ownComponents := slices.DeleteFunc(slices.Clone(components), func(u target.Unevaluated) bool {
		return u.Stores != target.StoresMetadata && u.System != r.Target
	})
	warn(r.Risks, r.Findings, components)
	warn(r.Offsets, r.Findings, ownComponents)
	if r.Transactions != nil {
		warn(r.Transactions.Log, r.Findings, ownComponents)
	}
}

func warn(risks []Risk, findings []KnownFinding, components []target.Unevaluated) {
	for i := range risks {
		risk := &risks[i]
		var w Warnings
		for _, f := range findings {
			if slices.Contains(f.Scenarios, risk.Scenario) {
				w.Findings = append(w.Findings, f.Name)
			}
		}
		for _, u := range components {
			if risk.Loses == "" && canLoseState(u, risk.Scenario) {
				w.NotEvaluated = append(w.NotEvaluated, strings.TrimPrefix(u.System+": "+u.Name, ": "))
			}
		}
		if w.Findings != nil || w.NotEvaluated != nil {
			risk.Warnings = &w
		}
	}
}

// canLoseState reports whether a failure scenario can destroy the state of a component. A metadata
// store may share a broker's host, but not its process.
func canLoseState(u target.Unevaluated, scenario string) bool {
	if u.Stores != target.StoresMetadata {
		return u.Stores == target.StoresData
	}
	return scenario == contract.AllLosePower || scenario != contract.LeaderDies && !u.FaultTolerant
}
