// This file computes the black-box score: how many broker mutants are caught with only the
// evidence that a user's server would give.

package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/assay-project/assay/checker/judge"
)

// blackBoxResult says whether a broker mutant was caught as a black box.
type blackBoxResult struct {
	Status  string    `json:"how"`            // byStandardSeeds, byTargetedRun or missed
	Seed    uint64    `json:"seed,omitempty"` // of the catching run
	Classes []string  `json:"classes,omitempty"`
	Runs    []outcome `json:"runs,omitempty"`  // the standard seeds that only this score needed
	Error   string    `json:"error,omitempty"` // why a run could not be checked
}

// catchAsBlackBox scores the last of the runs, which caught the mutant with event logs. A search
// continues with the remaining standard seeds.
func (t *tool) catchAsBlackBox(ctx context.Context, b, unmodified *builtMutant, a attempt, runs []outcome) *blackBoxResult {
	r := &blackBoxResult{Status: missed}
	var remaining []uint64
	if t.searchBlackBox && a.status == byStandardSeeds {
		remaining = a.seeds[len(runs):]
	}
	o := runs[len(runs)-1]
	for {
		caught, err := t.isBlackBoxCatch(ctx, unmodified, a.flags, o)
		switch {
		case err != nil:
			r.Error = err.Error()
			return r
		case caught:
			r.Status, r.Seed, r.Classes = a.status, o.Seed, o.BlackBox.Classes
			return r
		case len(remaining) == 0 || ctx.Err() != nil:
			return r
		}
		o = b.runSeed(ctx, a.flags, remaining[0])
		r.Runs = append(r.Runs, o)
		remaining = remaining[1:]
	}
}

// isBlackBoxCatch reports whether a mutant's run has a violation both with and without event logs,
// and the unmodified broker's run has none in either view.
func (t *tool) isBlackBoxCatch(ctx context.Context, unmodified *builtMutant, flags []string, o outcome) (bool, error) {
	if invalid, err := o.isInvalidAsBlackBox(); !invalid {
		return false, err
	}
	correct, err := t.control.run(ctx, unmodified, flags, o.Seed)
	if err != nil {
		return false, err
	}
	falseAlarm, err := correct.isInvalidAsBlackBox()
	if err != nil {
		return false, fmt.Errorf("the unmodified broker: %w", err)
	}
	return !falseAlarm && correct.Exit != judge.ExitInvalid, nil
}

// isInvalidAsBlackBox reports whether the run was checked as a black box, and has a violation.
func (o outcome) isInvalidAsBlackBox() (bool, error) {
	if o.BlackBox == nil {
		return false, nil
	}
	if !o.BlackBox.hasVerdict() {
		return false, fmt.Errorf("seed %d has no black-box verdict: %s", o.Seed, o.BlackBox.Reason)
	}
	return o.BlackBox.Exit == judge.ExitInvalid, nil
}

// describe returns the result as a table cell, which is empty for nil.
func (r *blackBoxResult) describe() string {
	switch {
	case r == nil:
		return ""
	case r.Error != "":
		return r.Error
	case r.Status == missed:
		return missed
	}
	return fmt.Sprintf("%s, seed %d: %s", r.Status, r.Seed, strings.Join(r.Classes, ", "))
}

// blackBoxScore summarizes the black-box results.
type blackBoxScore struct {
	CaughtByStandard int `json:"by_battery"`
	CaughtByTargeted int `json:"by_own_run"`
	// SearchedSeeds is the size of the standard set in a search. If it is 0, only the first run that
	// caught each mutant with event logs was scored.
	SearchedSeeds int      `json:"searched_seeds"`
	Unmodified    string   `json:"unmodified"`           // black-box outcomes of the unmodified broker
	Violations    []string `json:"violations,omitempty"` // assay arguments of those with a violation
}

func computeBlackBoxScore(results []result) blackBoxScore {
	counts := make(map[string]int)
	for _, r := range results {
		if r.BlackBox != nil {
			counts[r.BlackBox.Status]++
		}
	}
	return blackBoxScore{CaughtByStandard: counts[byStandardSeeds], CaughtByTargeted: counts[byTargetedRun]}
}

func (s *score) writeBlackBoxSummary(w io.Writer) {
	b := &s.BlackBox
	fmt.Fprintf(w, "As a black box, without event logs: %d caught by the standard seeds (%.0f %%), %d by a targeted run (together %.0f %%). ",
		b.CaughtByStandard, s.percent(b.CaughtByStandard), b.CaughtByTargeted, s.percent(b.CaughtByStandard+b.CaughtByTargeted))
	if b.SearchedSeeds > 0 {
		fmt.Fprintf(w, "Standard seeds per mutant: up to %d.\n", b.SearchedSeeds)
	} else {
		fmt.Fprintln(w, "This is a lower bound from one run per mutant; -black-box tries the other standard seeds.")
	}
	if b.Unmodified != "" {
		fmt.Fprintf(w, "The unmodified broker as a black box: %s.\n", b.Unmodified)
	}
}
