// This file finds the changes that prevent each loss that Evaluate reports. A candidate is
// one configuration under evaluation. An exposure is a cause of data loss that no option describes,
// such as ephemeral storage.

package evaluate

import (
	"cmp"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment/risks"
	"github.com/assay-project/assay/harness/target"
)

// Remedy is the shortest safe series of changes that reduces a loss as far as settings can.
type Remedy struct {
	Changes []Change
	After   contract.Risk    // the risk that remains
	Assumed []target.Setting // the assumptions on which the remedy relies
}

// Change is one change of a Remedy.
type Change struct {
	target.Change
	Order int // prerequisites come first
}

// The first values of Change.Order. The target's own changes follow.
const (
	restartWarningOrder = iota
	exposureOrder
)

// remedyState is a candidate after some changes.
type remedyState struct {
	changes   []Change
	spec      risks.Spec
	exposures []target.Exposure
	risks     risks.RiskSet
}

// remedy returns the remedy for a failure scenario, or nil if the target lists no changes.
func (cand *candidate) remedy(scenario string) *Remedy {
	if cand.resolved.Target.Changes == nil {
		return nil
	}
	if cand.remedyStates == nil {
		cand.remedyStates = cand.safeStates()
	}
	best := slices.MinFunc(cand.remedyStates, func(a, b remedyState) int {
		return cmp.Or(a.risks.ForScenario(scenario).Severity()-b.risks.ForScenario(scenario).Severity(),
			len(a.changes)-len(b.changes))
	})
	after := best.risks.ForScenario(scenario)
	r := &Remedy{Changes: append(cand.restartWarning(best.changes), best.changes...), After: after}
	for _, s := range cand.Deciding {
		if s.Source == target.Assumed && len(best.changes) > 0 && cand.dependsOn(&best, s, scenario) {
			r.Assumed = append(r.Assumed, s)
		}
	}
	return r
}

// restartWarning returns the hazards of a restart if any of the changes may need one, or else an
// empty list. It does not depend on the files, which never show where all data is stored.
func (cand *candidate) restartWarning(changes []Change) []Change {
	if !slices.ContainsFunc(changes, func(c Change) bool { return c.Restarts || c.Order == exposureOrder }) {
		return []Change{}
	}
	all := cand.targetChanges()
	i := slices.IndexFunc(all, func(c target.Change) bool { return c.Restarts && len(c.Set) == 0 && c.Nodes == 0 })
	if i >= 0 {
		return []Change{{Change: all[i], Order: restartWarningOrder}}
	}
	const hazard = "A restart can delete data that is not on a persistent volume." // for a custom target that states none
	return []Change{{Change: target.Change{Steps: []target.Step{{Text: hazard}}}, Order: restartWarningOrder}}
}

func (cand *candidate) targetChanges() []target.Change {
	p := cand.resolved
	return p.Target.Changes(target.Config{Mode: p.Config.Mode, Nodes: p.Nodes, Options: p.Config.Options})
}

// dependsOn reports whether a larger loss remains in a state if an assumption is wrong.
func (cand *candidate) dependsOn(state *remedyState, assumed target.Setting, scenario string) bool {
	if assumed.Otherwise != nil {
		exposed := cand.variantRisks(state.spec, slices.Concat(state.exposures, assumed.Otherwise))
		if exposed.ForScenario(scenario).Severity() > state.risks.ForScenario(scenario).Severity() {
			return true
		}
	}
	return slices.Contains(assumed.Protects, scenario) ||
		slices.ContainsFunc(assumed.Alternatives, func(alternative target.Config) bool {
			s := state.spec.With(alternative)
			if assumed.Option != "" { // a change may set the option, whatever it was
				for i := range state.changes {
					s = s.Apply(state.changes[i].Change)
				}
			}
			risks := cand.variantRisks(s, state.exposures)
			if risks == nil { // the changes may need more replicas than there are
				return alternative.Nodes > 0
			}
			return risks.ForScenario(scenario).Severity() > state.risks.ForScenario(scenario).Severity()
		})
}

// safeStates applies every subset of the possible changes, in their listed order, and returns the
// states in which no step enlarged a loss. The first is the unchanged candidate, and states with
// earlier changes precede those with later ones.
func (cand *candidate) safeStates() []remedyState {
	start := remedyState{spec: cand.uncapped, exposures: cand.exposures(), risks: cand.risks}
	start.spec.Nodes = cand.resolved.Nodes
	all := []remedyState{start}
	for _, change := range cand.possibleChanges() {
		for _, from := range slices.Clone(all) {
			if from.spec.Nodes < change.NeedsNodes || change.Restarts && risks.WipesDisk(from.exposures) {
				continue
			}
			next := remedyState{changes: append(slices.Clip(from.changes), change), spec: from.spec.Apply(change.Change)}
			next.exposures = slices.DeleteFunc(slices.Clone(from.exposures), func(e target.Exposure) bool {
				return slices.Contains(change.Steps, target.Step{Text: e.Remedy})
			})
			next.risks = cand.variantRisks(next.spec, next.exposures)
			if next.risks != nil && !next.risks.WeakerThan(from.risks) {
				all = append(all, next)
			}
		}
	}
	return all
}

// possibleChanges returns the remedies of exposures, and then the target's changes that are not yet made.
func (cand *candidate) possibleChanges() (all []Change) {
	seen := map[string]bool{"": true}
	for _, e := range cand.exposures() {
		if !seen[e.Remedy] {
			seen[e.Remedy] = true
			all = append(all, Change{Change: target.Change{Steps: []target.Step{{Text: e.Remedy}}}, Order: exposureOrder})
		}
	}
	current := cand.resolved.Config.Options
	for i, change := range cand.targetChanges() {
		changed := maps.Collect(maps.All(current))
		maps.Copy(changed, change.Set)
		if change.Nodes > cand.resolved.Nodes || !maps.Equal(changed, current) {
			all = append(all, Change{Change: change, Order: exposureOrder + 1 + i})
		}
	}
	return all
}

// variantRisks returns the risks of a variant of the candidate, or nil if the variant is invalid.
func (cand *candidate) variantRisks(s risks.Spec, exposures []target.Exposure) risks.RiskSet {
	s, _ = cand.capReplicaCounts(s)
	p, err := cand.resolve(s)
	if err != nil {
		return nil
	}
	return p.RiskSet(exposures)
}
