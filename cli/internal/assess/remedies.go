// This file finds the changes that prevent each loss that Contract reports. A candidate is
// one configuration under evaluation. An exposure is a cause of data loss that no option describes,
// such as ephemeral storage.

package assess

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
)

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

// Apply returns a copy of the spec with the change made. It never removes nodes.
func (c *RemedyChange) Apply(s experiment.Spec) experiment.Spec {
	if c.Set[target.OptVersion] != "" {
		s.Target, _, _ = strings.Cut(s.Target, "@")
	}
	return s.With(target.Config{Nodes: max(s.Nodes, c.Nodes), Options: c.Set})
}

// The first values of RemedyChange.Order. The target's own changes follow.
const (
	restartWarningOrder = iota
	exposureOrder
)

// remedyState is a candidate after some changes.
type remedyState struct {
	changes   []RemedyChange
	spec      experiment.Spec
	exposures []target.Exposure
	risks     riskSet
}

// remedy returns the remedy for a failure scenario, or nil if the target lists no changes.
func (cand *candidate) remedy(scenario string) *Remedy {
	if cand.resolved.TargetDef().Changes == nil {
		return nil
	}
	if cand.remedyStates == nil {
		cand.remedyStates = cand.safeStates()
	}
	best := slices.MinFunc(cand.remedyStates, func(a, b remedyState) int {
		return cmp.Or(a.risks.forScenario(scenario).Severity()-b.risks.forScenario(scenario).Severity(),
			len(a.changes)-len(b.changes))
	})
	after := best.risks.forScenario(scenario)
	r := &Remedy{Changes: append(cand.restartWarning(best.changes), best.changes...), Remains: after.Size, After: after}
	for _, s := range cand.Deciding {
		if s.Source == target.Assumed && len(best.changes) > 0 && cand.dependsOn(&best, s, scenario) {
			r.Assumed = append(r.Assumed, s)
		}
	}
	return r
}

// restartWarning returns the hazards of a restart if any of the changes may need one, or else an
// empty list. It does not depend on the files, which never show where all data is stored.
func (cand *candidate) restartWarning(changes []RemedyChange) []RemedyChange {
	if !slices.ContainsFunc(changes, func(c RemedyChange) bool { return c.Restarts || c.Order == exposureOrder }) {
		return []RemedyChange{}
	}
	all := cand.targetChanges()
	i := slices.IndexFunc(all, func(c target.Change) bool { return c.Restarts && len(c.Set) == 0 && c.Nodes == 0 })
	if i >= 0 {
		return []RemedyChange{{Change: all[i], Order: restartWarningOrder}}
	}
	const hazard = "A restart can delete data that is not on a persistent volume." // for a custom target that states none
	return []RemedyChange{{Change: target.Change{Steps: []target.Step{{Text: hazard}}}, Order: restartWarningOrder}}
}

func (cand *candidate) targetChanges() []target.Change {
	return cand.resolved.TargetDef().Changes(cand.resolved.TargetConfig())
}

// dependsOn reports whether a larger loss remains in a state if an assumption is wrong.
func (cand *candidate) dependsOn(state *remedyState, assumed target.Setting, scenario string) bool {
	if assumed.Otherwise != nil {
		exposed := cand.variantRisks(state.spec, slices.Concat(state.exposures, assumed.Otherwise))
		if exposed.forScenario(scenario).Severity() > state.risks.forScenario(scenario).Severity() {
			return true
		}
	}
	return slices.Contains(assumed.Protects, scenario) ||
		slices.ContainsFunc(assumed.Alternatives, func(alternative target.Config) bool {
			s := state.spec.With(alternative)
			if assumed.Option != "" { // a change may set the option, whatever it was
				for i := range state.changes {
					s = state.changes[i].Apply(s)
				}
			}
			risks := cand.variantRisks(s, state.exposures)
			if risks == nil { // the changes may need more replicas than there are
				return alternative.Nodes > 0
			}
			return risks.forScenario(scenario).Severity() > state.risks.forScenario(scenario).Severity()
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
			if from.spec.Nodes < change.NeedsNodes || change.Restarts && wipesDisk(from.exposures) {
				continue
			}
			next := remedyState{changes: append(slices.Clip(from.changes), change), spec: change.Apply(from.spec)}
			next.exposures = slices.DeleteFunc(slices.Clone(from.exposures), func(e target.Exposure) bool {
				return slices.Contains(change.Steps, target.Step{Text: e.Remedy})
			})
			next.risks = cand.variantRisks(next.spec, next.exposures)
			if next.risks != nil && !next.risks.weakerThan(from.risks) {
				all = append(all, next)
			}
		}
	}
	return all
}

// possibleChanges returns the remedies of exposures, and then the target's changes that are not yet made.
func (cand *candidate) possibleChanges() (all []RemedyChange) {
	seen := map[string]bool{"": true}
	for _, e := range cand.exposures() {
		if !seen[e.Remedy] {
			seen[e.Remedy] = true
			all = append(all, RemedyChange{Change: target.Change{Steps: []target.Step{{Text: e.Remedy}}}, Order: exposureOrder})
		}
	}
	current := cand.resolved.TargetConfig().Options
	for i, change := range cand.targetChanges() {
		changed := maps.Collect(maps.All(current))
		maps.Copy(changed, change.Set)
		if change.Nodes > cand.resolved.Nodes || !maps.Equal(changed, current) {
			all = append(all, RemedyChange{Change: change, Order: exposureOrder + 1 + i})
		}
	}
	return all
}

// variantRisks returns the risks of a variant of the candidate, or nil if the variant is invalid.
func (cand *candidate) variantRisks(s experiment.Spec, exposures []target.Exposure) riskSet {
	s, _ = cand.capReplicaCounts(s)
	p, err := configure(cand.catalog, s)
	if err != nil {
		return nil
	}
	return risksWithExposures(p, exposures)
}
