// The parts of a Risks report that only Catalog.Contract sets.

package assess

import (
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/cli/internal/assess/evaluate"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
)

// Evaluated is one of the configurations that a Risks report covers, such as a topic with its broker
// and producer. It has a Name, the deciding Settings, and the failure scenarios in which it Loses
// data. Offsets is set if it stores consumer offsets, and not messages.
type Evaluated = evaluate.Evaluated

// KnownFinding is a bug or risky setting that `assay findings` lists, and that may affect a
// configuration. It has a Name, a Title, a Source, the affected versions (Since and FixedIn) and
// Scenarios, and any further condition that it Needs.
type KnownFinding = evaluate.KnownFinding

// Warnings lists the ways to lose data in a failure scenario that the guarantee does not cover. Its
// Findings and NotEvaluated name entries of the same fields of Risks.
type Warnings = evaluate.Warnings

// TransactionRisks describes the failures that can break the atomicity of a configuration's
// transactions.
type TransactionRisks struct {
	target.Transactions
	// Log has the results for the transaction log, and Logs its configurations. Both are set only if
	// files were given and transactions are used.
	Log  []Risk      `json:"log,omitempty"`
	Logs []Evaluated `json:"logs,omitempty"`
}

// Remedy is the shortest series of changes that reduces a loss as far as settings can. No
// configuration on the way can lose more in any failure scenario. It is not a procedure: the move
// from one configuration to the next has hazards, which the changes state.
type Remedy struct {
	Changes []RemedyChange `json:"changes"` // in order; empty if no setting reduces the loss
	Remains contract.Size  `json:"remains"` // the largest loss afterwards
	// After is the risk that remains after the changes.
	After contract.Risk `json:"-"`
	// Assumed lists the settings that the user did not state and on which the remedy relies. If one
	// is wrong, a larger loss remains.
	Assumed []target.Setting `json:"assumptions,omitempty"`
}

// RemedyChange is one change of a Remedy.
type RemedyChange struct {
	target.Change
	// Order sorts the changes of several remedies into one list, with prerequisites first.
	Order int `json:"order"`
}

// Apply returns the spec with the change made.
func (c *RemedyChange) Apply(s experiment.Spec) experiment.Spec {
	return experiment.WithRiskSpec(s, experiment.RiskSpec(s).Apply(c.Change))
}

func remedyOf(r *evaluate.Remedy) *Remedy {
	if r == nil {
		return nil
	}
	changes := make([]RemedyChange, len(r.Changes))
	for i, change := range r.Changes {
		changes[i] = RemedyChange(change)
	}
	return &Remedy{Changes: changes, Remains: r.After.Size, After: r.After, Assumed: r.Assumed}
}

// withReproductions adds to each risk the variant of s that injects its failure scenario.
func withReproductions(c experiment.Catalog, s experiment.Spec, found []evaluate.Risk) (all []Risk, _ error) {
	for _, f := range found {
		r := Risk{Risk: f.Risk, Weakest: f.Weakest, Warnings: f.Warnings, Remedy: remedyOf(f.Remedy)}
		if f.Assumed != nil {
			r.Assumed = &f.Assumed
		}
		if f.Reproduction != nil {
			p, err := c.ResolveConfigOffline(experiment.WithRiskSpec(s, f.Reproduction.Spec))
			if err != nil {
				return nil, err
			}
			r.Spec, r.Command = p.Reproduction(f.Reproduction.Scenario, s.Env)
		}
		all = append(all, r)
	}
	return all, nil
}
