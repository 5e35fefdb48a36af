package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/assay-project/assay/checker/judge"
)

// unmodifiedID is an ID that no mutant has, so it selects the original code in a shared binary.
const unmodifiedID = "unmodified"

// memo computes each value once, on first use. It is safe for concurrent use.
type memo[V any] struct{ values sync.Map }

func (m *memo[V]) get(key string, compute func() (V, error)) (V, error) {
	once, _ := m.values.LoadOrStore(key, sync.OnceValues(compute))
	return once.(func() (V, error))()
}

// control repeats on the unmodified broker each run that caught a mutant. It is safe for
// concurrent use.
type control struct {
	runs memo[outcome] // by assay arguments

	mu            sync.Mutex // guards the fields below
	withEventLogs controlResults
	blackBox      controlResults
}

// controlResults holds the outcomes of the unmodified broker with one kind of evidence.
type controlResults struct {
	outcomes   []outcome
	violations []string // assay arguments
}

func (r *controlResults) add(args string, o outcome) {
	r.outcomes = append(r.outcomes, o)
	if o.Exit == judge.ExitInvalid {
		r.violations = append(r.violations, args)
	}
}

// summary describes the runs, and lists the arguments of those with a violation.
func (r *controlResults) summary() (outcomes string, violations []string) {
	return summarizeOutcomes(r.outcomes), slices.Sorted(slices.Values(r.violations))
}

// passes reports whether the unmodified broker completes a run without a violation. Otherwise, that
// run is no evidence about a mutant. It is an error if the run hangs or fails.
func (c *control) passes(ctx context.Context, unmodified *builtMutant, flags []string, seed uint64) (bool, error) {
	o, err := c.run(ctx, unmodified, flags, seed)
	return err == nil && o.Exit != judge.ExitInvalid, err
}

// run returns the outcome of the unmodified broker, which runs once for the same flags and seed.
func (c *control) run(ctx context.Context, unmodified *builtMutant, flags []string, seed uint64) (outcome, error) {
	args := strings.Join(runArgs(flags, seed), " ")
	return c.runs.get(args, func() (outcome, error) {
		o := unmodified.runSeed(ctx, flags, seed)
		if ctx.Err() != nil && o.Exit != judge.ExitInvalid {
			return o, ctx.Err()
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.withEventLogs.add(args, o)
		if o.BlackBox != nil {
			c.blackBox.add(args, *o.BlackBox)
		}
		if !o.hasVerdict() {
			return o, fmt.Errorf("the unmodified broker has no verdict for assay %s: %s", args, o.Reason)
		}
		return o, nil
	})
}

// addTo adds the runs so far to a score.
func (c *control) addTo(s *score) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.Unmodified, s.Violations = c.withEventLogs.summary()
	s.BlackBox.Unmodified, s.BlackBox.Violations = c.blackBox.summary()
}
