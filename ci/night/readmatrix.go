package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// matrixObject is what is used here of the object of assay matrix.
type matrixObject struct {
	Rows []struct {
		ID, What, Expected, Got, Status, Reason string
		FailedSeed                              uint64 `json:"failed_seed"`
		Runs                                    []string
	}
	Pass, Fail, Unknown, Error, Unsupported, Todo int
}

func (it *item) readMatrix(e *ending) ([]outcome, error) {
	var m matrixObject
	if err := e.decode(&m); err != nil && e.exit == 1 && len(e.stdout) == 0 {
		return nil, refused{err}
	} else if err != nil {
		return nil, err
	}
	if len(m.Rows) == 0 {
		return nil, fmt.Errorf("%s without a row", e.how)
	}
	statuses := []string{"pass", "fail", "unknown", "error", "unsupported", "todo"}
	kinds := []kind{clean, broken, unknown, failed, skipped, skipped}
	counts, worst := make([]int, len(statuses)), clean
	var all []outcome
	for _, row := range m.Rows {
		i := slices.Index(statuses, row.Status)
		if i < 0 {
			return nil, fmt.Errorf("row %s has the unknown status %q", row.ID, row.Status)
		}
		counts[i]++
		worst = worst.or(kinds[i])
		o := outcome{Name: row.ID, Mode: modeOfRow(row.ID), Kind: kinds[i], Why: row.Reason, Runs: row.Runs}
		if o.Kind.red() {
			o.Why = strings.Trim(fmt.Sprintf("%s: expected %s, got %s; %s", row.What, row.Expected, row.Got, row.Reason), " ;")
			seeds, seed := it.value("--seeds"), it.value("--seed")
			if row.FailedSeed > 0 {
				seeds, seed = "1", strconv.FormatUint(row.FailedSeed, 10)
			}
			o.Again = []string{"matrix", "--env", it.value("--env"), "--rows", row.ID, "--seeds", seeds, "--seed", seed}
		}
		all = append(all, o)
	}
	if !slices.Equal(counts, []int{m.Pass, m.Fail, m.Unknown, m.Error, m.Unsupported, m.Todo}) {
		return nil, errors.New("its object counts other rows than it has")
	}
	want := worst.exit()
	if want == 0 && m.Pass == 0 {
		want = unknown.exit() // assay matrix says so of a part that has no row for this environment
	}
	if want != e.exit {
		return nil, fmt.Errorf("%s, but its worst row is %s", e.how, worst)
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
func readScore(e *ending) ([]outcome, error) {
	var s scoreObject
	if err := e.decode(&s); err != nil {
		return nil, err
	}
	if len(s.Results)+len(s.LeftOut) == 0 {
		return nil, fmt.Errorf("%s without a mutant", e.how)
	}
	var all []outcome
	bad := len(s.Violations)
	for _, v := range s.Violations {
		args := strings.Fields(v)
		it := item{Args: args}
		all = append(all, outcome{Name: "seed " + it.value("--seed"), Mode: it.mode(), Kind: broken, Why: "the broker without a bug breaks its contract in the battery of the mutants", Again: args})
	}
	for _, r := range s.Results {
		o := outcome{Name: r.ID, Mode: "mutants", Kind: clean}
		if r.Unexpected != "" {
			bad++
			o.Kind, o.Why = failed, fmt.Sprintf("%s: %s", r.Breaks, r.Unexpected)
		}
		all = append(all, o)
	}
	for _, id := range s.LeftOut {
		all = append(all, outcome{Name: id, Mode: "mutants", Kind: skipped, Why: "the time was over"})
	}
	if (bad > 0) != (e.exit != 0) {
		return nil, fmt.Errorf("%s, but its score has %d alarms", e.how, bad)
	}
	return all, nil
}
