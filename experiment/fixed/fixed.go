// Package fixed decides whether an intermittent failure is fixed. It measures the failure rate of
// one build, then runs another build often enough to reach a given confidence.
//
// Rule implements the statistics and Trial schedules the runs; neither executes anything. Changing
// a rule after the first run invalidates the confidence.
package fixed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// Options describe a test.
type Options struct {
	Bad, Good  string  // an executable file, or a git revision
	Confidence float64 // from LeastConfidence to MostConfidence
	Failure    Failure
	Seed       uint64   // the first one
	Jobs       int      // runs at a time
	MaxRuns    int      // of both sides together
	Flags      []string // for `assay run`
	Package    string   // the main package of the program, to build a revision
	// Removing is called with a function that removes what the test has built, for a process that
	// must end without waiting for Test. Test calls release when it has removed everything. May be
	// nil.
	Removing func(remove func(context.Context) error) (release func())
	// Say gets the findings, one line at a time. May be nil.
	Say func(line string)
	// Progress gets the progress of the test as a text. May be nil.
	Progress func(text string)
}

// check refuses what no test can be made of.
func (o *Options) check() error {
	switch {
	case o.Bad == "" || o.Good == "":
		return errors.New("both --bad REF and --good REF are required: each is a git revision or an executable file")
	case o.Jobs < 1:
		return fmt.Errorf("--jobs %d (want at least 1)", o.Jobs)
	case o.Failure.Permitted && len(o.Failure.Classes) == 0:
		return errors.New("--permitted needs --class, to name the anomaly classes that count as failures even if allowed")
	}
	return nil
}

// Test tells whether a failure of the bad program is gone in the good one. When ctx ends, the
// result is what was found by then. An error means that the test could not be made.
func Test(ctx context.Context, o Options) (res *Result, err error) {
	start := time.Now()
	if err := o.check(); err != nil {
		return nil, err
	}
	rule, err := RuleFor(o.Confidence)
	if err != nil {
		return nil, err
	}
	trial, err := NewTrial(rule, o.Seed, o.MaxRuns)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "assay-fixed-")
	if err != nil {
		return nil, fmt.Errorf("creating the build directory: %w", err)
	}
	b := &builder{pkg: o.Package, dir: dir}
	if o.Removing != nil {
		defer o.Removing(b.close)()
	}
	defer func() { err = errors.Join(err, b.close(context.WithoutCancel(ctx))) }()
	for _, tell := range []*func(string){&o.Say, &o.Progress} {
		if *tell == nil {
			*tell = func(string) {}
		}
	}
	t := &test{Options: o, trial: trial, result: newResult(&o)}
	err = t.run(ctx, b)
	if ctx.Err() != nil {
		t.result.Interrupted, err = true, nil // what the interruption broke off
	}
	if err != nil {
		return nil, err
	}
	t.result.conclude(trial)
	t.result.WallMS = time.Since(start).Milliseconds()
	return t.result, nil
}

// test is a test that is going on.
type test struct {
	Options
	trial  *Trial
	result *Result
}

// run builds both sides, and then runs them one after the other.
func (t *test) run(ctx context.Context, b *builder) error {
	sides, err := t.sides(ctx, b)
	if err != nil {
		return err
	}
	t.Say(fmt.Sprintf("seed %d", t.Seed))
	bad, good := &t.result.Bad, &t.result.Good
	show := func() {
		t.Progress(fmt.Sprintf("bad build: %d of %d required failures in %d runs", len(t.trial.Bad.Failed), t.trial.Failures, t.trial.Bad.Runs))
	}
	show()
	err = t.series(sides[0]).run(ctx, bad, t.trial.BadSeed, func(r *seedResult) bool {
		defer show()
		return t.trial.AddBad(r.outcome)
	})
	if err != nil {
		return err
	}
	t.Say("bad build " + bad.String())
	if ctx.Err() != nil || t.trial.Needed == 0 {
		return nil
	}
	t.result.Needed = t.trial.Needed
	t.Say(fmt.Sprintf("the good build needs %d clean runs, in addition to the %d seeds that failed", t.trial.Needed, len(t.trial.Bad.Failed)))
	show = func() {
		t.Progress(fmt.Sprintf("good build: %d of %d runs", t.trial.Good.Runs, t.trial.Needed+len(t.trial.Bad.Failed)))
	}
	show()
	err = t.series(sides[1]).run(ctx, good, t.trial.GoodSeed, func(r *seedResult) bool {
		defer show()
		return t.trial.AddGood(r.outcome)
	})
	if err != nil {
		return err
	}
	t.Say("good build " + good.String())
	return nil
}

func (t *test) series(p program) Series {
	return Series{Ref: p.flag, Program: p.path, Flags: t.Flags, Failure: t.Failure, Jobs: t.Jobs}
}

// sides finds the programs of both sides, and then builds what has to be built.
func (t *test) sides(ctx context.Context, b *builder) (sides [2]program, err error) {
	refs := [2]struct{ flag, ref string }{{"--bad", t.Bad}, {"--good", t.Good}}
	for i, r := range refs {
		if sides[i], err = findProgram(ctx, r.flag, r.ref); err != nil {
			return sides, err
		}
	}
	for i := range sides {
		t.Progress("building " + refs[i].ref)
		if err := b.complete(ctx, &sides[i]); err != nil {
			return sides, err
		}
	}
	t.result.Bad.Commit, t.result.Good.Commit = sides[0].commit, sides[1].commit
	return sides, nil
}
