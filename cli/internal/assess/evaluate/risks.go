// Package evaluate implements `assay contract`. It predicts the data loss of each configuration in a
// user's files under common failure scenarios, such as a leader crash, and reports the weakest one
// with its assumptions and remedies. It runs nothing, and its caller resolves each configuration.
package evaluate

import (
	"cmp"
	"fmt"
	"io/fs"
	"slices"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/experiment/risks"
	"github.com/assay-project/assay/harness/target"
)

// Input describes the configurations to evaluate.
type Input struct {
	Spec         risks.Spec // from the flags, which override the files
	Resolve      risks.Resolver
	Found        *target.Settings // empty unless FromFiles
	FromFiles    bool
	Transactions *target.Transactions // the target's assessment; may be nil
	Findings     fs.FS                // the YAML files of the known bugs and risky settings
}

// Report is the result of Evaluate.
type Report struct {
	Configurations  []Evaluated // messages before offsets, weakest first
	TransactionLogs []Evaluated
	// Spec and Resolved describe the first of Configurations.
	Spec     risks.Spec
	Resolved *risks.Resolved
	// These have one risk for each failure scenario.
	Messages, Offsets, TransactionLog []Risk

	Findings []KnownFinding
	Notes    []string
}

// Evaluated is one of the configurations that a Report covers, such as a topic with its
// broker and producer.
type Evaluated struct {
	Name     string           `json:"name"`
	Offsets  bool             `json:"offsets,omitempty"` // it stores consumer offsets, and not messages
	Settings []target.Setting `json:"settings"`
	Loses    []string         `json:"loses"` // the failure scenarios in which it can lose data
}

// Risk is the worst loss of any configuration in one failure scenario.
type Risk struct {
	contract.Risk
	Weakest      string           // the name of the configuration that loses data
	Assumed      []target.Setting // the assumptions for which another plausible value changes the risk
	Warnings     *Warnings        // nil if there are none
	Remedy       *Remedy          // nil if nothing is lost, or the target lists no changes
	Reproduction *Reproduction    // nil if no experiment can show the loss
}

// Reproduction names the configuration and the failure scenario that test a risk.
type Reproduction struct {
	Spec     risks.Spec
	Scenario string
}

// Evaluate evaluates each broker, topic and profile separately, and reports the weakest for each
// failure scenario.
func Evaluate(in Input) (*Report, error) {
	all, err := evaluateCandidates(in.Spec, in.Resolve, configurationsOf(in.Found), in.FromFiles)
	if err != nil {
		return nil, err
	}
	r := &Report{Spec: all[0].spec, Resolved: all[0].resolved, Notes: candidateNotes(all)}
	if r.Findings, err = matchFindings(in.Findings, all, in.Transactions); err != nil {
		return nil, err
	}
	var messages, offsets []*candidate
	for _, cand := range all {
		r.Configurations = append(r.Configurations, cand.summary())
		if cand.Offsets {
			offsets = append(offsets, cand)
		} else {
			messages = append(messages, cand)
		}
	}
	r.Messages = weakestRisks(messages)
	r.Offsets = weakestRisks(offsets)
	if err := r.addTransactionLog(in); err != nil {
		return nil, err
	}
	r.addWarnings(in.Found.NotEvaluated)
	return r, nil
}

// addTransactionLog evaluates the transaction log like the offsets topic.
func (r *Report) addTransactionLog(in Input) error {
	t, logs := in.Transactions, in.Found.TransactionLogs
	if t == nil || len(t.Hazards) == 0 || len(logs) == 0 {
		return nil
	}
	all, err := evaluateCandidates(in.Spec, in.Resolve, logs, true)
	if err != nil {
		return fmt.Errorf("the transaction log: %w", err)
	}
	for _, cand := range all {
		evaluated := cand.summary()
		evaluated.Offsets = false
		r.TransactionLogs = append(r.TransactionLogs, evaluated)
	}
	r.TransactionLog = weakestRisks(all)
	for i := range r.TransactionLog {
		if r.TransactionLog[i].Loses != "" {
			r.TransactionLog[i].Loses = "commit decisions, so transactions can be lost, torn or left hanging"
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
	for _, scenario := range risks.FailureScenarios() {
		firstApplicable := slices.IndexFunc(all, func(cand *candidate) bool {
			return cand.risks.ForScenario(scenario).Scenario == scenario
		})
		if firstApplicable < 0 {
			continue
		}
		worst := slices.MaxFunc(all, func(a, b *candidate) int {
			return cmp.Or(a.risks.ForScenario(scenario).Severity()-b.risks.ForScenario(scenario).Severity(),
				b.resolved.Nodes-a.resolved.Nodes)
		})
		r := Risk{Risk: worst.risks.ForScenario(scenario), Assumed: decisiveAssumptions(all, worst, scenario)}
		// No command reproduces a loss that the options do not express.
		if !worst.Offsets && worst.resolved.RiskSet(nil).ForScenario(scenario).Why == r.Why {
			r.Reproduction = &Reproduction{Spec: worst.spec, Scenario: r.Scenario}
		}
		for _, cand := range all { // a smaller loss may be more certain
			r.Risk = r.With(cand.risks.ForScenario(scenario))
		}
		r.Scenario, r.When = scenario, all[firstApplicable].risks.ForScenario(scenario).When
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
