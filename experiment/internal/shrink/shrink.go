// Package shrink searches for a smaller experiment that still has a failure. It decides which
// variants to try. Its caller runs them, and decides whether a run has the failure.
package shrink

import (
	"context"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
)

// Spec holds the settings of an experiment that a search may change.
type Spec struct {
	Plan    *harness.Plan
	Options map[string]string
	Nodes   int
	Clients int
	Rate    int
	Time    time.Duration
	Seed    uint64
}

// FailingRun is a run that has the failure.
type FailingRun struct {
	History *recorded.Run
	// Witnesses holds, for each matching anomaly, the history indexes of the operations that prove it.
	Witnesses [][]int64
	// Dir is removed unless the run is the smallest. It is empty for the original run.
	Dir string
	// Keep saves the run as the result of the search. It is nil for the original run.
	Keep func() error
}

// Config describes a search.
type Config struct {
	// Run runs a variant once. It returns nil if the variant cannot be run, or does not have the
	// failure. An error ends the search. Calls are concurrent.
	Run func(context.Context, Spec) (*FailingRun, error)
	// Smaller is called for each smaller run that is found, never concurrently.
	Smaller func(Size)

	Jobs       int // concurrent runs
	Need, Runs int // a variant is accepted if Need of at most Runs runs have the failure
	Simulated  bool

	Randomized    []string // randomly chosen settings, which may be reset to their defaults
	TargetOptions []harness.Option

	Location *judge.Location // where the original run failed; may be nil
	// LocatedOnly tries only the episode at Location, alone and with its predecessors.
	LocatedOnly bool
	// Confirmed means that the unchanged plan is known to fail again, so a search in real time does
	// not rerun it. If the plan consists of episodes, the settings also stay unchanged.
	Confirmed bool
}

// New returns a search that starts from the original run of spec.
func New(cfg Config, spec Spec, original *FailingRun) *Search {
	return &Search{cfg: cfg, best: *measure(spec, original), rejected: make(map[string]bool)}
}

// Smallest returns the smallest failing experiment so far, which at first is the original one.
func (s *Search) Smallest() (Spec, Size) { return s.best.spec, s.best.size }

// KeepSmallest calls Keep on the smallest run. found is false if no variant had the failure.
func (s *Search) KeepSmallest() (found bool, err error) {
	if s.best.keep == nil {
		return false, nil
	}
	return true, s.best.keep()
}

// Repeat runs the smallest experiment up to n more times, concurrently. It counts the completed runs
// and those with the failure, and keeps none of them.
func (s *Search) Repeat(ctx context.Context, n int) (runs, failed int, err error) {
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
