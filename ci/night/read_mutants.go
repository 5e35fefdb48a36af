package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/experiment/series"
)

// mutantScore is the part of the mutation test's result file (see ci/mutants) that the nightly run
// uses. For each mutant, Breaks describes the deliberate bug, How says how it was caught, and
// Unexpected is empty unless the result is a problem.
type mutantScore struct {
	Results []struct {
		ID, Breaks, How, Unexpected string
		Expectation                 string // how it was caught before
		Survived                    bool   // its seeds did not catch it, which may be chance
	}
	// Violations are the commands that violated a guarantee on the unmodified broker.
	Violations []string
	Skipped    []string `json:"left_out"`
	// BlackBox has the commands whose runs of the unmodified broker are INVALID without event logs.
	BlackBox struct{ Violations []string } `json:"black_box"`
}

// readMutantScore returns an outcome for each mutant. A mutant that unexpectedly survives is a
// harness error.
func (it *workItem) readMutantScore(out *series.Output) ([]outcome, error) {
	var s mutantScore
	if err := out.Decode(&s); err != nil && len(s.Results) == 0 { // a killed command leaves its score so far
		return nil, err
	}
	if len(s.Results)+len(s.Skipped) == 0 {
		return nil, fmt.Errorf("%s without a mutant", out.Status)
	}
	all := append(s.violations(), s.falseAlarms()...)
	unexpected := len(all)
	for _, r := range s.Results {
		o := outcome{Name: r.ID, Mode: "mutants", Kind: series.Pass, HasSeed: r.Expectation == "battery"}
		switch {
		case r.Unexpected != "":
			unexpected++
			o.Kind, o.Reason = series.Error, fmt.Sprintf("%s: %s", r.Breaks, r.Unexpected)
		case r.Survived:
			o.Kind, o.Reason = series.Inconclusive, "not caught, which may be chance"
		default:
			o.Detected = r.How != "missed" && r.How != "equivalent"
		}
		all = append(all, o)
	}
	for _, id := range s.Skipped {
		all = append(all, outcome{Name: id, Mode: "mutants", Kind: series.Skipped, Reason: outOfTime})
	}
	if isConsistent := (unexpected > 0) == (out.Exit != 0); !isConsistent && !it.Stopped {
		return nil, fmt.Errorf("%s, but its score has %d unexpected results", out.Status, unexpected)
	}
	return all, nil
}

// falseAlarms returns a harness error for each run that is INVALID only without its event logs.
func (s *mutantScore) falseAlarms() (all []outcome) {
	for _, v := range s.BlackBox.Violations {
		if !slices.Contains(s.Violations, v) {
			all = append(all, outcome{
				Name: "black-box control", Mode: "mutants", Kind: series.Error,
				Reason: "the unmodified broker is INVALID without its event logs: assay " + v,
			})
		}
	}
	return all
}

func (s *mutantScore) violations() (all []outcome) {
	for _, v := range s.Violations {
		it := workItem{Args: strings.Fields(v)}
		all = append(all, outcome{
			Name: "seed " + it.flagValue("--seed"), Mode: it.mode(), Kind: series.Fail,
			Reason: "the unmodified broker violates its guarantees on a mutant's seed", RerunArgs: it.Args,
		})
	}
	return all
}
