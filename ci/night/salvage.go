// This file finds violations in the files of a command that crashed, hung or was killed.

package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/histories"
)

// salvage adds the violations that an item's files show, if its output reported none.
func (s store) salvage(r *result) {
	it := &r.Item
	if r.has(series.Fail) {
		return
	}
	var found []outcome
	switch {
	case it.isHunt():
		found = it.groupOutcomes(s.storedHunt(it))
	case it.Stage == stageMutants:
		var score mutantScore
		_ = series.ReadJSON(s.path(it.dir(), "score.json"), &score) // without it, there is nothing to salvage
		found = score.violations()
	default:
		found = s.invalidRuns(it)
	}
	for _, o := range found {
		o.ID = fmt.Sprintf("%s.%d", it.ID, len(r.Outcomes)+1)
		r.Outcomes = append(r.Outcomes, o)
	}
}

// storedHunt returns the result that a hunt last saved. It is empty if there is none.
func (s store) storedHunt(it *workItem) *huntResult {
	h := new(huntResult)
	_ = series.ReadJSON(s.path(it.dir(), "hunt.json"), h) // the item's outcome says why it is missing
	return h
}

func (s store) invalidRuns(it *workItem) (all []outcome) {
	files, _ := fs.Glob(os.DirFS(string(s)), path.Join(it.dir(), "*", histories.VerdictFile)) // the pattern is valid
	for _, file := range files {
		var stored struct{ Summary judge.Summary }
		if series.ReadJSON(s.path(file), &stored) != nil || stored.Summary.Exit != judge.ExitInvalid {
			continue
		}
		runs := []string{path.Dir(file)}
		all = append(all, outcome{
			Name: fmt.Sprint("seed ", stored.Summary.Seed), Mode: stored.Summary.Mode, Kind: series.Fail,
			Reason: series.Reason(&stored.Summary), Runs: runs, Violations: runs, RerunArgs: it.Args,
		})
	}
	return all
}

// recoverKilled returns the result of an item that was killed with its nightly run, if it had found
// a violation, and otherwise nil. Repeating it would delete a failure that may not recur.
func (s store) recoverKilled(ctx context.Context, it *workItem) *result {
	h := s.storedHunt(it)
	r := &result{Item: *it, Seconds: float64(h.WallMS) / 1000}
	s.salvage(r)
	if !r.has(series.Fail) {
		return nil
	}
	r.recordHuntTotals(h)
	s.identify(ctx, r)
	return r
}
