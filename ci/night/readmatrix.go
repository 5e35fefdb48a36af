package main

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/report"
)

// readMatrix returns an outcome for each row of `assay matrix`.
func (it *item) readMatrix(e *series.Output) ([]outcome, error) {
	var m report.Matrix
	switch err := e.Decode(&m); {
	case err != nil && e.Exit == judge.ExitError && len(e.Stdout) == 0:
		return nil, &series.RejectedError{Reason: err.Error()}
	case err != nil:
		return nil, err
	case len(m.Rows) == 0:
		return nil, fmt.Errorf("%s without a row", e.Status)
	case !reflect.DeepEqual(&m, report.NewMatrix(m.Env, m.Rows)):
		return nil, errors.New("the totals of the result do not match its rows")
	case m.Exit() != e.Exit:
		return nil, fmt.Errorf("%s, but the rows imply exit code %d", e.Status, m.Exit())
	}
	kinds := map[report.RowStatus]series.Outcome{
		report.RowPass: series.Pass, report.RowFail: series.Fail, report.RowUnknown: series.Inconclusive,
		report.RowUnsupported: series.Skipped, report.RowTodo: series.Skipped,
	}
	var all []outcome
	for _, row := range m.Rows {
		o := outcome{
			Name: row.ID, Mode: modeOfRow(row.ID), Kind: cmp.Or(kinds[row.Status], series.Error),
			Why: row.Reason, Runs: row.Runs,
		}
		if o.Kind.AtLeast(series.Fail) {
			o.Why = strings.Trim(fmt.Sprintf("%s: expected %s, got %s; %s", row.What, row.Expected, row.Got, row.Reason), " ;")
			seeds, seed := it.value("--seeds"), it.value("--seed")
			if row.FailedSeed > 0 {
				seeds, seed = "1", strconv.FormatUint(row.FailedSeed, 10)
			}
			o.Again = []string{"matrix", "--env", it.value("--env"), "--rows", row.ID, "--seeds", seeds, "--seed", seed}
		}
		all = append(all, o)
	}
	return all, nil
}

// modeOfRow returns the mode that a row is about, which its id begins with.
func modeOfRow(id string) string {
	family, _, _ := strings.Cut(id, "-")
	mode, ok := map[string]string{"VMS": "master-slave", "VCT": "master-slave, failover=controller", "VRF": "dledger", "VKF": "isr"}[family]
	if !ok {
		return "other rows"
	}
	return mode
}

// scoreObject is what is used here of the score of ci/mutants.
type scoreObject struct {
	Results []struct{ ID, Breaks, How, Unexpected string }
	// Violations are the commands that broke a contract on the broker without a bug.
	Violations []string
	LeftOut    []string `json:"left_out"`
}

// readScore returns an outcome for each mutant. One that nothing catches is a failure of the
// harness.
func readScore(e *series.Output) ([]outcome, error) {
	var s scoreObject
	if err := e.Decode(&s); err != nil {
		return nil, err
	}
	if len(s.Results)+len(s.LeftOut) == 0 {
		return nil, fmt.Errorf("%s without a mutant", e.Status)
	}
	var all []outcome
	bad := len(s.Violations)
	for _, v := range s.Violations {
		args := strings.Fields(v)
		it := item{Args: args}
		all = append(all, outcome{
			Name: "seed " + it.value("--seed"), Mode: it.mode(), Kind: series.Fail,
			Why: "the unmodified broker violates its guarantees on the mutants' standard seeds", Again: args,
		})
	}
	for _, r := range s.Results {
		o := outcome{Name: r.ID, Mode: "mutants", Kind: series.Pass}
		if r.Unexpected != "" {
			bad++
			o.Kind, o.Why = series.Error, fmt.Sprintf("%s: %s", r.Breaks, r.Unexpected)
		}
		all = append(all, o)
	}
	for _, id := range s.LeftOut {
		all = append(all, outcome{Name: id, Mode: "mutants", Kind: series.Skipped, Why: "out of time"})
	}
	if (bad > 0) != (e.Exit != 0) {
		return nil, fmt.Errorf("%s, but its score has %d unexpected results", e.Status, bad)
	}
	return all, nil
}
