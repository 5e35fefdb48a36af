package main

import (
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
func (it *workItem) readMatrix(out *series.Output) ([]outcome, error) {
	var m report.Matrix
	switch err := out.Decode(&m); {
	case err != nil && out.Exit == judge.ExitError && len(out.Stdout) == 0:
		return nil, &series.RejectedError{Reason: err.Error()}
	case err != nil:
		return nil, err
	case len(m.Rows) == 0:
		return nil, fmt.Errorf("%s without a row", out.Status)
	case !reflect.DeepEqual(&m, report.NewMatrix(m.Env, m.Rows)):
		return nil, errors.New("the totals of the result do not match its rows")
	case m.Exit() != out.Exit:
		return nil, fmt.Errorf("%s, but the rows imply exit code %d", out.Status, m.Exit())
	}
	var all []outcome
	for i := range m.Rows {
		all = append(all, it.rowOutcome(&m.Rows[i]))
	}
	return all, nil
}

func (it *workItem) rowOutcome(row *report.MatrixRow) outcome {
	o := outcome{
		Name: row.ID, Mode: modeOfRow(row.ID), Kind: it.rowKind(row), Reason: row.Reason,
		Runs: row.Runs, Violations: row.Violations, Detected: row.FoundAfter > 0,
	}
	if o.Kind == series.Skipped && row.Status == report.RowUnknown {
		o.Reason = outOfTime
	}
	if !o.Kind.AtLeast(series.Fail) {
		return o
	}
	o.Reason = strings.Trim(fmt.Sprintf("%s: expected %s, got %s; %s", row.What, row.Expected, row.Got, row.Reason), " ;")
	env, seeds, seed := it.flagValue("--env"), it.flagValue("--seeds"), it.flagValue("--seed")
	if row.FailedSeed > 0 {
		seeds, seed = "1", strconv.FormatUint(row.FailedSeed, 10)
	}
	o.RerunArgs = []string{"matrix", "--env", env, "--rows", row.ID, "--seeds", seeds, "--seed", seed}
	dependsOnTiming := o.Kind == series.Fail && len(row.Violations) == 0 && env != stageSim
	if misses := it.Misses + 1; dependsOnTiming && !areMissesSignificant(misses) {
		o.Kind, o.Misses = series.Inconclusive, misses
		o.Reason = fmt.Sprintf("attempt %d missed an availability bound: %s", misses, row.Reason)
	}
	return o
}

func (it *workItem) rowKind(row *report.MatrixRow) series.Outcome {
	switch {
	case len(row.Violations) > 0, row.Status == report.RowFail && row.FailedSeed > 0:
		return series.Fail
	case row.Status == report.RowPass:
		return series.Pass
	case row.Status == report.RowUnsupported, row.Status == report.RowTodo, row.Status == report.RowUnknown && it.Stopped:
		return series.Skipped
	case row.Status == report.RowUnknown:
		return series.Inconclusive
	}
	return series.Error // also if no seed showed the expected anomaly, which is a failure to detect it
}

// modeOfRow derives a matrix row's mode from the prefix of its ID.
func modeOfRow(id string) string {
	family, _, _ := strings.Cut(id, "-")
	mode, ok := map[string]string{
		"VMS": "master-slave",
		"VCT": "master-slave, failover=controller",
		"VRF": "dledger",
		"VKF": "isr",
	}[family]
	if !ok {
		return "other rows"
	}
	return mode
}
