package shrink

import (
	"context"
	"encoding/json"
	"os"
	"slices"
	"sync/atomic"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
)

// search looks for the smallest run that reproduces a failure. It repeatedly runs variants,
// which are simplified copies of the best run's spec, and keeps the first one that still fails. A
// pass tries one kind of simplification, and reports whether it made progress.
type search struct {
	catalog       experiment.Catalog
	opts          Options
	goal          Goal
	original      experiment.Resolved // with its plan and every random setting stated
	simulated     bool
	randomized    []string // randomly chosen settings, which may be reset to their defaults
	targetOptions []harness.Option

	runCount       atomic.Int64
	lastHarnessErr atomic.Pointer[error] // the error of the latest run that could not be executed
	// best is the smallest failing run so far.
	best     measuredRun
	fatalErr atomic.Pointer[error] // the first error that ends the search
	// rejected holds the real-time experiments that did not reproduce the failure often enough.
	// They are not retried, because any of them would eventually be accepted by chance.
	rejected map[string]bool
}

// measuredRun is a run that reproduces the failure. Its witnesses are the operations that prove an
// anomaly.
type measuredRun struct {
	spec         experiment.Resolved
	rec          *experiment.Recording // nil for the original run; removed unless it is the smallest
	res          *experiment.Result
	size         Size
	witnessTimes []harness.Window // taken from the anomaly with the fewest sends between its witnesses
}

// run applies the shrinking passes until none makes progress, or ctx ends.
func (s *search) run(ctx context.Context) error {
	if !s.reproduceBaseline(ctx) || s.goal.LocatedOnly {
		return s.err()
	}
	// Real-time runs are not deterministic, so they skip the passes that remove single operations
	// or try other seeds.
	passes := []func(context.Context) bool{
		s.repeatPass(s.forRealTime(s.earlierEndVariants)),
		s.repeatPass(s.forRealTime(s.laterStartVariants)),
		s.dropInjections,
		s.repeatPass(s.forRealTime(s.shorterGapVariants)),
		s.repeatPass(s.shorterFaultVariants),
		s.repeatPass(s.simplerConfigVariants),
	}
	// An episodic plan is a series of fault scenarios that each wait for recovery. It shrinks by
	// whole episodes and their steps, not by time.
	if s.best.spec.Plan.Plan.Episodic() {
		passes = []func(context.Context) bool{s.dropEpisodes, s.dropSteps}
		if !s.isConfirmed() {
			passes = append(passes, s.repeatPass(s.simplerConfigVariants))
		}
	} else if s.simulated {
		s.tryPlanExcerpts(ctx)
		passes = []func(context.Context) bool{
			s.repeatPass(s.laterStartVariants),
			s.repeatPass(s.earlierEndVariants),
			s.dropInjections,
			s.keepLoadNearWitnesses,
			s.repeatPass(s.simplerConfigVariants),
			s.repeatPass(s.fasterRollVariants),
			s.dropLoad,
			s.repeatPass(s.reseededVariants),
			s.tryPlanExcerpts,
			s.repeatPass(s.shorterFaultVariants),
			s.repeatPass(s.shorterGapVariants),
		}
	}
	passes = slices.Insert(passes, 0, s.repeatPass(s.fewerPhasesVariants))
	for progress := true; progress && s.shouldContinue(ctx); {
		progress = false
		for _, pass := range passes {
			progress = pass(ctx) || progress
		}
	}
	return s.err()
}

// abort ends the search if err is not nil. Concurrent runs may call it.
func (s *search) abort(err error) {
	if err != nil {
		s.fatalErr.CompareAndSwap(nil, &err)
	}
}

func (s *search) err() error {
	if err := s.fatalErr.Load(); err != nil {
		return *err
	}
	return nil
}

func (s *search) shouldContinue(ctx context.Context) bool {
	return s.err() == nil && ctx.Err() == nil
}

// reproduceBaseline reruns the original experiment with its faults as a fixed schedule (the plan),
// and reports whether the search can start. A simulation tries the original seed and then the
// following ones, because the failure also depends on random choices outside the plan.
func (s *search) reproduceBaseline(ctx context.Context) bool {
	if s.best.spec.Plan.Plan.Episodic() && s.tryVariants(ctx, variantsAtLocation(s.best.spec, s.goal.Location)...) >= 0 {
		return true
	}
	if !s.simulated {
		return s.isConfirmed() || s.tryVariants(ctx, s.best.spec) >= 0
	}
	const seeds = 24
	variants := make([]experiment.Resolved, seeds)
	for i := range variants {
		variants[i] = s.best.spec
		variants[i].Seed += uint64(i)
	}
	return s.tryVariants(ctx, variants...) >= 0
}

// tryVariants runs variants of the best run concurrently. The first one in the list that reproduces
// the failure becomes the best run, whatever the concurrency. It returns that variant's index, or
// -1.
func (s *search) tryVariants(ctx context.Context, variants ...experiment.Resolved) int {
	var untried []int // indexes of the variants that are still to be tried
	for i := range variants {
		if !s.rejected[specKey(&variants[i])] {
			untried = append(untried, i)
		}
	}
	pool := series.Pool[int, *measuredRun]{
		Jobs:    s.opts.Jobs / s.opts.Need,
		Run:     func(ctx context.Context, i int) *measuredRun { return s.reproduce(ctx, variants[i]) },
		Until:   func(failing *measuredRun) bool { return failing != nil },
		Discard: s.discard,
		Finished: func(i int, failing *measuredRun) {
			if failing == nil && !s.simulated {
				s.rejected[specKey(&variants[i])] = true
			}
		},
	}
	found := pool.Collect(ctx, series.Of(untried))
	last := len(found) - 1
	if last < 0 || found[last] == nil {
		return -1
	}
	s.discard(&s.best)
	s.best = *found[last]
	if s.opts.Smaller != nil {
		s.opts.Smaller(s.best.size, int(s.runCount.Load()))
	}
	return untried[last]
}

// specKey returns a map key that identifies an experiment.
func specKey(spec *experiment.Resolved) string {
	b, _ := json.Marshal(spec.Spec) // cannot fail: the spec was decoded from JSON
	return string(b)
}

// reproduce runs spec up to opts.Runs times. It returns a failing run as soon as opts.Need runs
// have reproduced the failure, or nil once that is impossible.
func (s *search) reproduce(ctx context.Context, spec experiment.Resolved) *measuredRun {
	hits, misses := 0, 0
	nextAttempt := func(i int) (int, bool) { return i, i < s.opts.Need+misses && s.err() == nil }
	for _, failing := range s.repeatPool(spec).Results(ctx, nextAttempt) {
		if failing == nil {
			if misses++; misses > s.opts.Runs-s.opts.Need {
				break
			}
		} else if hits++; hits == s.opts.Need {
			return failing
		}
		s.discard(failing)
	}
	return nil
}

// repeatPool returns a pool that runs one experiment repeatedly. A run without the failure yields
// nil.
func (s *search) repeatPool(spec experiment.Resolved) series.Pool[int, *measuredRun] {
	return series.Pool[int, *measuredRun]{Jobs: s.opts.Jobs, Discard: s.discard, Run: func(ctx context.Context, _ int) *measuredRun {
		failing, err := s.runVariant(ctx, spec)
		s.abort(err)
		return failing
	}}
}

// discard removes the directory of a failing run. It accepts nil.
func (s *search) discard(failing *measuredRun) {
	if failing != nil && failing.rec != nil {
		s.abort(os.RemoveAll(failing.rec.Dir.Dir()))
	}
}

// repeat runs the smallest experiment up to n more times, concurrently. It counts the completed
// runs and those with the failure, and keeps none of them.
func (s *search) repeat(ctx context.Context, n int) (runs, failed int, err error) {
	for _, failing := range s.repeatPool(s.best.spec).Results(ctx, series.Range(n)) {
		s.discard(failing)
		if !s.shouldContinue(ctx) {
			break // an interrupted run is inconclusive
		}
		runs++
		if failing != nil {
			failed++
		}
	}
	return runs, failed, s.err()
}

// isConfirmed reports whether the unchanged plan is known to fail again; see Options.Goal.
func (s *search) isConfirmed() bool { return s.opts.Goal != nil }
