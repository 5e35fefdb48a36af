package fixed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/trends/stats"
)

// Series is an experiment that is run repeatedly with consecutive seeds.
type Series struct {
	Ref     string   // names the series in results
	Program string   // the executable
	Flags   []string // for `assay run`
	Failure Failure
	Jobs    int // concurrent runs
	// Ended is called after each run, with the result so far. May be nil.
	Ended func(*Side)
	// Observe is called with the summary of each counted run, in seed order. May be nil.
	Observe func(*judge.Summary)
}

// Measure runs seeds from first upwards, until n runs were conclusive or n+2 were inconclusive. If
// none has failed, it continues up to maxRuns conclusive runs. When ctx ends, it returns the result
// so far. example is the first failing run, or nil.
func (s Series) Measure(ctx context.Context, first uint64, n, maxRuns int) (side Side, example *judge.Summary, err error) {
	side = newSide(s.Ref)
	seed := func(i int) (uint64, bool) {
		wanted := n
		if side.Failed == 0 && side.Conclusive() >= n {
			wanted = max(n, maxRuns)
		}
		return first + uint64(i), i < wanted+side.Silent
	}
	err = s.run(ctx, &side, seed, func(r *seedResult) bool {
		if r.outcome == series.Fail && example == nil {
			example = &r.summary
		}
		return side.Silent < n+2
	})
	return side, example, err
}

// run adds runs to side in seed order, until more returns false, the seeds run out or ctx ends.
// It keeps only the directories of counted runs that show the failure or violate a guarantee,
// and after an interruption those of uncounted ones too.
func (s Series) run(ctx context.Context, side *Side, seeds series.Inputs[uint64], more func(*seedResult) bool) (err error) {
	remove := func(r *seedResult) {
		isFailure := r.outcome == series.Fail || r.summary.Exit == judge.ExitInvalid
		if isFailure && ctx.Err() != nil { // the result does not count it, but it may be the only one
			return
		}
		if _, openErr := histories.OpenRun(r.summary.Run); r.summary.Run != "" && openErr == nil {
			err = errors.Join(err, os.RemoveAll(r.summary.Run))
		}
	}
	pool := series.Pool[uint64, *seedResult]{Jobs: s.Jobs, Run: s.runSeed, Discard: remove}
	for _, r := range pool.Results(ctx, seeds) {
		if ctx.Err() != nil {
			remove(r)
			break
		}
		if r.err != nil {
			err = errors.Join(r.err, err)
			break
		}
		if !side.add(r) {
			remove(r)
		}
		if s.Observe != nil {
			s.Observe(&r.summary)
		}
		if s.Ended != nil {
			s.Ended(side)
		}
		if !more(r) {
			break
		}
	}
	return err
}

// seedResult is the result of one run.
type seedResult struct {
	summary judge.Summary
	outcome series.Outcome
	err     error // the program gave no usable result, which ends the series
}

func (s Series) runSeed(ctx context.Context, seed uint64) *seedResult {
	args := slices.Concat([]string{"run", "--json", "--seed", strconv.FormatUint(seed, 10)}, s.Flags)
	out := series.Command{Path: s.Program, Args: args}.Run(ctx)
	summary, err := out.Summary()
	switch {
	case err != nil && summary.Verdict == "":
		err = fmt.Errorf("%s: run --json printed no result: %s", s.Ref, cmp.Or(text.LastLine(out.Stderr), err.Error()))
	case err != nil:
		err = fmt.Errorf("%s: %w", s.Ref, err)
	}
	return &seedResult{summary, s.Failure.classify(&summary), err}
}

// Chance returns the p-value of the one-sided Fisher's exact test: the probability that the bad
// build has at least its observed share of the failures, if both builds have the same failure rate.
func Chance(bad, good *Side) float64 {
	return stats.Fisher(
		stats.Sample{Hits: bad.Failed, Runs: bad.Conclusive()},
		stats.Sample{Hits: good.Failed, Runs: good.Conclusive()})
}
