// This file explains the anomalies of a compare-and-set that compares wrongly. The workload's checker
// has the proof, and records it as the anomaly's kind.

package cause

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
)

// explainComparison returns nil for any other anomaly.
func (an *analyzer) explainComparison(a *checker.Anomaly) *explanation {
	opening := fact.DeniedValue
	switch a.Kind {
	case checker.FalseMismatch:
	case checker.FalseMatch:
		opening = fact.IgnoredValue
	default:
		return nil
	}
	response := an.run.Op(a.Response)
	if response == nil || !an.mayUseProof() {
		return nil
	}
	ex := explained(WrongComparison, fact.Fact{Kind: opening, Nodes: fact.On(response.Node)}, response.Time)
	ex.Register = true
	ex.addNodes(response.Node)
	return ex
}
