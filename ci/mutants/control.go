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

	mu         sync.Mutex // guards the fields below
	outcomes   []outcome
	violations []string // assay arguments
}

// passes reports whether the unmodified broker completes a run without a violation. Otherwise, that
// run is no evidence about a mutant. It is an error if the run hangs or fails.
func (c *control) passes(ctx context.Context, unmodified *builtMutant, flags []string, seed uint64) (bool, error) {
	args := strings.Join(runArgs(flags, seed), " ")
	o, err := c.runs.get(args, func() (outcome, error) {
		o := unmodified.runSeed(ctx, flags, seed)
		if ctx.Err() != nil && o.Exit != judge.ExitInvalid {
			return o, ctx.Err()
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.outcomes = append(c.outcomes, o)
		if o.Exit == judge.ExitInvalid {
			c.violations = append(c.violations, args)
		}
		if !o.hasVerdict() {
			return o, fmt.Errorf("the unmodified broker has no verdict for assay %s: %s", args, o.Reason)
		}
		return o, nil
	})
	return err == nil && o.Exit != judge.ExitInvalid, err
}

// summary describes the runs so far, and lists the arguments of those with a violation.
func (c *control) summary() (outcomes string, violations []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return summarizeOutcomes(c.outcomes), slices.Sorted(slices.Values(c.violations))
}
