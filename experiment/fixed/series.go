package fixed

import (
	"context"
	"errors"

	"github.com/assay-project/assay/checker/judge"
)

// Series is one experiment, run with one seed after the other.
type Series struct {
	Ref     string   // names the series in results
	Program string   // the executable
	Flags   []string // for `assay run`
	Failure Failure
	Jobs    int // runs at a time
	// Ended is called after each run, with the result so far. May be nil.
	Ended func(*Side)
}

// Measure makes runs from the seed first upwards, until n have said something, or as many and two
// more have said nothing. While none has failed, it goes on up to patience runs. When ctx ends, the
// result is what was found by then. story is the first run that failed, or nil.
func (s Series) Measure(ctx context.Context, first uint64, n, patience int) (to Side, story *judge.Summary, err error) {
	to = newSide(s.Ref)
	seed := func(i int) (uint64, bool) {
		wanted := n
		if to.Failed == 0 && to.Telling() >= n {
			wanted = max(n, patience)
		}
		return first + uint64(i), i < wanted+to.Silent
	}
	err = s.run(ctx, &to, seed, func(r *ran) bool {
		if r.outcome == Failed && story == nil {
			story = &r.summary
		}
		return to.Silent < n+2
	})
	return to, story, err
}

// run makes runs until add wants no more, or there is no seed. Those are kept in which a contract
// was broken or the failure showed.
func (s Series) run(ctx context.Context, to *Side, seed func(int) (uint64, bool), add func(*ran) bool) error {
	one := side{program: program{flag: s.Ref, path: s.Program}, flags: s.Flags, failure: &s.Failure}
	return runSide(ctx, queue{s.Jobs, one.run}, to, seed, func(r *ran) bool {
		if s.Ended != nil {
			defer s.Ended(to)
		}
		return add(r)
	})
}

// runSide makes the runs of a queue, and removes those that are not worth keeping.
func runSide(ctx context.Context, q queue, to *Side, seed func(int) (uint64, bool), add func(*ran) bool) error {
	var left error
	err := q.all(ctx, seed, func(r *ran) bool {
		if !to.add(r) {
			left = errors.Join(left, r.remove())
		}
		return add(r)
	})
	return errors.Join(err, left)
}

// Chance returns how likely it is that so many of the failures of two sides, or more, are those of
// the bad one, if both fail equally often. That is Fisher's exact test, one-sided.
func Chance(bad, good *Side) float64 {
	runs, failures := bad.Telling()+good.Telling(), bad.Failed+good.Failed
	p := 0.0
	for k := bad.Failed; k <= failures; k++ {
		p += choose(bad.Telling(), k) * choose(good.Telling(), failures-k) / choose(runs, failures)
	}
	return min(p, 1)
}

// choose is the binomial coefficient. It is finite up to n = 1,029.
func choose(n, k int) float64 {
	if k > n {
		return 0
	}
	c := 1.0
	for i := range min(k, n-k) {
		c = c / float64(i+1) * float64(n-i)
	}
	return c
}
