package shrink

import (
	"context"
	"encoding/json"
	"os"
	"sync/atomic"

	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
)

// Search looks for the smallest run that reproduces a failure. It repeatedly runs variants,
// which are simplified copies of the best run's Spec, and keeps the first one that still fails. A
// pass tries one kind of simplification, and reports whether it made progress.
type Search struct {
	cfg Config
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
	spec         Spec
	dir          string // see FailingRun
	keep         func() error
	size         Size
	witnessTimes []harness.Window // taken from the anomaly with the fewest sends between its witnesses
}

// Run applies the shrinking passes until none makes progress, or ctx ends.
func (s *Search) Run(ctx context.Context) error {
	if !s.reproduceBaseline(ctx) || s.cfg.LocatedOnly {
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
	if s.best.spec.Plan.Episodic() {
		passes = []func(context.Context) bool{s.dropEpisodes, s.dropSteps}
		if !s.cfg.Confirmed {
			passes = append(passes, s.repeatPass(s.simplerConfigVariants))
		}
	} else if s.cfg.Simulated {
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
	for progress := true; progress && s.shouldContinue(ctx); {
		progress = false
		for _, pass := range passes {
			progress = pass(ctx) || progress
		}
	}
	return s.err()
}

// abort ends the search if err is not nil. Concurrent runs may call it.
func (s *Search) abort(err error) {
	if err != nil {
		s.fatalErr.CompareAndSwap(nil, &err)
	}
}

func (s *Search) err() error {
	if err := s.fatalErr.Load(); err != nil {
		return *err
	}
	return nil
}

func (s *Search) shouldContinue(ctx context.Context) bool {
	return s.err() == nil && ctx.Err() == nil
}

// reproduceBaseline reruns the original experiment with its faults as a fixed schedule (the plan),
// and reports whether the search can start. A simulation tries the original seed and then the
// following ones, because the failure also depends on random choices outside the plan.
func (s *Search) reproduceBaseline(ctx context.Context) bool {
	if s.best.spec.Plan.Episodic() && s.tryVariants(ctx, variantsAtLocation(s.best.spec, s.cfg.Location)...) >= 0 {
		return true
	}
	if !s.cfg.Simulated {
		return s.cfg.Confirmed || s.tryVariants(ctx, s.best.spec) >= 0
	}
	const seeds = 24
	variants := make([]Spec, seeds)
	for i := range variants {
		variants[i] = s.best.spec
		variants[i].Seed += uint64(i)
	}
	return s.tryVariants(ctx, variants...) >= 0
}

// tryVariants runs variants of the best run concurrently. The first one in the list that reproduces
// the failure becomes the best run, whatever the concurrency. It returns that variant's index, or
// -1.
func (s *Search) tryVariants(ctx context.Context, variants ...Spec) int {
	var untried []int // indexes of the variants that are still to be tried
	for i := range variants {
		if !s.rejected[specKey(&variants[i])] {
			untried = append(untried, i)
		}
	}
	pool := series.Pool[int, *measuredRun]{
		Jobs:    s.cfg.Jobs / s.cfg.Need,
		Run:     func(ctx context.Context, i int) *measuredRun { return s.reproduce(ctx, variants[i]) },
		Until:   func(failing *measuredRun) bool { return failing != nil },
		Discard: s.discard,
		Finished: func(i int, failing *measuredRun) {
			if failing == nil && !s.cfg.Simulated {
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
	s.cfg.Smaller(s.best.size)
	return untried[last]
}

// specKey returns a map key that identifies an experiment.
func specKey(spec *Spec) string {
	b, _ := json.Marshal(spec) // cannot fail: the spec was decoded from JSON
	return string(b)
}

// reproduce runs spec up to cfg.Runs times. It returns a failing run as soon as cfg.Need runs
// have reproduced the failure, or nil once that is impossible.
func (s *Search) reproduce(ctx context.Context, spec Spec) *measuredRun {
	hits, misses := 0, 0
	nextAttempt := func(i int) (int, bool) { return i, i < s.cfg.Need+misses && s.err() == nil }
	for _, failing := range s.repeatPool(spec).Results(ctx, nextAttempt) {
		if failing == nil {
			if misses++; misses > s.cfg.Runs-s.cfg.Need {
				break
			}
		} else if hits++; hits == s.cfg.Need {
			return failing
		}
		s.discard(failing)
	}
	return nil
}

// repeatPool returns a pool that runs one experiment repeatedly. A run without the failure yields
// nil.
func (s *Search) repeatPool(spec Spec) series.Pool[int, *measuredRun] {
	return series.Pool[int, *measuredRun]{Jobs: s.cfg.Jobs, Discard: s.discard, Run: func(ctx context.Context, _ int) *measuredRun {
		run, err := s.cfg.Run(ctx, spec)
		s.abort(err)
		if run == nil {
			return nil
		}
		return measure(spec, run)
	}}
}

// discard removes the directory of a failing run. It accepts nil.
func (s *Search) discard(failing *measuredRun) {
	if failing != nil && failing.dir != "" {
		s.abort(os.RemoveAll(failing.dir))
	}
}
