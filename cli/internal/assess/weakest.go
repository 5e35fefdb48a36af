// This file finds the weakest configuration in each failure scenario.

package assess

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
)

// addTransactionLog evaluates the transaction log like the offsets topic.
func (r *Risks) addTransactionLog(c experiment.Catalog, s experiment.Spec, logs []target.Settings) error {
	t := r.Transactions
	if t == nil || len(t.Hazards) == 0 || len(logs) == 0 {
		return nil
	}
	all, err := evaluateCandidates(c, s, logs, true)
	if err != nil {
		return fmt.Errorf("the transaction log: %w", err)
	}
	for _, cand := range all {
		evaluated := cand.summary()
		evaluated.Offsets = false
		t.Logs = append(t.Logs, evaluated)
	}
	t.Log = weakestRisks(all)
	for i := range t.Log {
		if t.Log[i].Loses != "" {
			t.Log[i].Loses = "commit decisions, so transactions can be lost, torn or left hanging"
		}
	}
	for _, note := range candidateNotes(all) {
		if !slices.Contains(r.Notes, note) {
			r.Notes = append(r.Notes, note)
		}
	}
	return nil
}

// weakestRisks returns the worst risk of any candidate for each failure scenario.
func weakestRisks(all []*candidate) (weakest []Risk) {
	for _, scenario := range failureScenarios() {
		firstApplicable := slices.IndexFunc(all, func(cand *candidate) bool {
			return cand.risks.forScenario(scenario).Scenario == scenario
		})
		if firstApplicable < 0 {
			continue
		}
		worst := slices.MaxFunc(all, func(a, b *candidate) int {
			return cmp.Or(a.risks.forScenario(scenario).Severity()-b.risks.forScenario(scenario).Severity(),
				b.resolved.Nodes-a.resolved.Nodes)
		})
		r := Risk{Risk: worst.risks.forScenario(scenario), Assumed: decisiveAssumptions(all, worst, scenario)}
		// No command reproduces a loss that the options do not express.
		if !worst.Offsets && riskSet(worst.resolved.Risks()).forScenario(scenario).Why == r.Why {
			r.Spec, r.Command = reproduction(worst.resolved, r.Scenario)
		}
		for _, cand := range all { // a smaller loss may be more certain
			r.Risk = r.With(cand.risks.forScenario(scenario))
		}
		r.Scenario, r.When = scenario, all[firstApplicable].risks.forScenario(scenario).When
		if r.Loses != "" {
			r.Weakest, r.Remedy = worst.Name, worst.remedy(scenario)
			if worst.Offsets {
				r.Loses = describeOffsetLoss(r.Risk)
			}
		}
		weakest = append(weakest, r)
	}
	return weakest
}

func describeOffsetLoss(r contract.Risk) string {
	switch {
	case r.Size == contract.SizeEverything && r.Scenario == contract.AllLosePower:
		return "all committed offsets, so consumers skip or repeat messages"
	case r.Size == contract.SizeEverything:
		return "all offsets on that broker, so consumers skip or repeat messages"
	case r.Size == contract.SizeWholeLog:
		return "up to all committed offsets"
	}
	return "the latest committed offsets"
}
