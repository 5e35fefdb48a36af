// This file evaluates the selected mutants in parallel, and reports the score.

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/internal/files/atomicfile"
)

// run evaluates the mutants in a working directory. Each binary is built when it is first needed.
func (t *tool) run(ctx context.Context, all []*mutant, stdout io.Writer) error {
	if t.timeLimit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, t.timeLimit)
		defer cancel()
	}
	var err error
	if t.dir, err = t.workDir(); err != nil {
		return err
	}
	if t.keepDir == "" {
		defer os.RemoveAll(t.dir)
	} else {
		t.journal = &journal{dir: filepath.Join(t.dir, "outcomes")}
	}
	if t.tests, err = newTestRunner(t.root, filepath.Join(t.dir, "tests"), t.allMutants); err != nil {
		return err
	}
	t.shared = sync.OnceValues(func() (sharedBinary, error) { return buildShared(ctx, t.root, t.dir, t.allMutants) })
	return t.evaluateAll(ctx, all, stdout)
}

func (t *tool) workDir() (string, error) {
	if t.keepDir == "" {
		return os.MkdirTemp("", "mutants-")
	}
	dir, err := filepath.Abs(t.keepDir)
	return dir, errors.Join(err, os.MkdirAll(dir, 0o755))
}

// evaluateAll saves the score after each mutant. When ctx ends, unfinished mutants count as skipped.
func (t *tool) evaluateAll(ctx context.Context, all []*mutant, stdout io.Writer) error {
	start := time.Now()
	var results []result
	pool := series.Pool[*mutant, result]{Jobs: t.jobs, Run: t.evaluate}
	pool.Finished = func(_ *mutant, r result) {
		if ctx.Err() != nil {
			return
		}
		fmt.Fprintf(stdout, "%-11s %-28s %3d %s\n", r.Status, r.ID, r.Seeds, cmp.Or(r.Reason, strings.Join(r.Classes, " ")))
		results = append(results, r)
		_ = t.save(t.scoreOf(all, results, time.Since(start))) // the final save reports a lasting error
	}
	pool.Collect(ctx, series.Of(evaluationOrder(all, t.start)))

	s := t.scoreOf(all, results, time.Since(start))
	fmt.Fprintln(stdout)
	s.writeMarkdown(stdout)
	err := errors.Join(s.failures(), t.save(s))
	if errors.Is(ctx.Err(), context.Canceled) { // the time limit is no error
		err = errors.Join(err, errors.New("interrupted"))
	}
	if t.recordSeeds {
		err = errors.Join(err, writeSeeds(t.patchDir(), t.allMutants, results))
	}
	return err
}

// evaluationOrder puts the checker mutants first, because they reveal a disabled checker fastest. It
// then moves the first start mutants to the end.
func evaluationOrder(all []*mutant, start uint) []*mutant {
	all = slices.Concat(checkerMutants(all), brokerMutants(all))
	start %= uint(max(1, len(all)))
	return slices.Concat(all[start:], all[:start])
}

// scoreOf returns the score of the selected mutants, of which some may have no result.
func (t *tool) scoreOf(selected []*mutant, results []result, elapsed time.Duration) score {
	results = slices.SortedFunc(slices.Values(results), func(a, b result) int { return cmp.Compare(a.ID, b.ID) })
	// The tolerated number of survivors assumes all standard seeds.
	isShortSearch := t.searchBlackBox && len(t.standardSet.seeds) < standardSeedCount
	if !isShortSearch {
		significanceAmong(t.allMutants).checkSurvivors(results)
	}
	s := computeScore(results, elapsed)
	t.control.addTo(&s)
	if t.searchBlackBox {
		s.BlackBox.SearchedSeeds = len(t.standardSet.seeds)
	}
	for _, m := range selected {
		if !slices.ContainsFunc(results, func(r result) bool { return r.ID == m.ID }) {
			s.Skipped = append(s.Skipped, m.ID)
		}
	}
	return s
}

func (t *tool) save(s score) error {
	if t.out == "" {
		return nil
	}
	var page strings.Builder
	s.writeMarkdown(&page)
	return errors.Join(series.WriteJSON(t.out+".json", s), atomicfile.Write(t.out+".md", []byte(page.String())))
}
