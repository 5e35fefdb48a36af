package experiment

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/internal/shrink"
)

// shrinker runs and checks the variants that a shrink.Search proposes.
type shrinker struct {
	catalog    Catalog
	opts       ShrinkOptions
	original   Spec // with its plan and every random setting stated
	simulated  bool
	failure    Failure
	hasFailure func(*Result) bool
	search     *shrink.Search

	runCount       atomic.Int64
	lastHarnessErr atomic.Pointer[error] // the error of the latest run that could not be executed
	smallest       *Result               // set by search.KeepSmallest
}

// newShrinker reads a run, and checks that its experiment can be run here.
func (c Catalog) newShrinker(ctx context.Context, path string, opts ShrinkOptions) (*shrinker, error) {
	run, m, requested, err := readRecordedSpec(path)
	if err != nil {
		return nil, err
	}
	verdict, err := c.currentVerdict(ctx, path)
	if err != nil {
		return nil, err
	}
	failure, ok := worstFailure(verdict)
	if !ok {
		return nil, fmt.Errorf("%s has no anomaly to reproduce (its verdict is %s)", path, verdict.Summary.Verdict)
	}
	h, err := ReadRecorded(path)
	if err != nil {
		return nil, err
	}
	s := &shrinker{catalog: c, simulated: c.IsVirtual(requested.Env), failure: failure}
	location := failureLocation(&verdict.Summary, failure)
	if goal := opts.Goal; goal != nil {
		s.failure = goal.Failure
		s.hasFailure = goal.Matches
		location = goal.Location
	}
	if s.hasFailure == nil {
		s.hasFailure = func(res *Result) bool { return hasFailure(&res.Document, s.failure) }
	}
	if s.opts, err = opts.withDefaults(s.simulated, time.Duration(verdict.Summary.WallMS)*time.Millisecond); err != nil {
		return nil, err
	}
	s.original = explicitSpec(requested, m)
	if s.failure == gatedNonlinearizable() {
		s.original.Gate.FailOn = []string{failOnNonlinearizable} // otherwise the smallest run would pass
	}
	s.original.Store = cmp.Or(opts.Store, filepath.Dir(run.Dir()))
	s.original.Pinned = []string{settingEnv, settingNodes, settingWorkload} // Fit must not alter a variant
	p, err := c.prepare(s.original)
	if err == nil {
		err = p.ensureReady(ctx, opts.Hooks)
	}
	if err != nil {
		return nil, fmt.Errorf("the experiment of %s cannot be run here: %w", path, err)
	}
	failing := &shrink.FailingRun{History: h, Witnesses: witnessesOf(verdict, s.failure)}
	s.search = shrink.New(s.searchConfig(m.Randomized, location), shrinkable(s.original), failing)
	return s, nil
}

func (s *shrinker) searchConfig(randomized []string, location *judge.Location) shrink.Config {
	goal := s.opts.Goal
	cfg := shrink.Config{
		Run: s.runVariant, Smaller: s.reportSmaller,
		Jobs: s.opts.Jobs, Need: s.opts.Need, Runs: s.opts.Runs, Simulated: s.simulated,
		Randomized: randomized, Location: location,
		Confirmed: goal != nil, LocatedOnly: goal != nil && goal.LocatedOnly,
	}
	if t, err := s.catalog.targetOf(s.original); err == nil {
		cfg.TargetOptions = t.Options
	}
	return cfg
}

func (s *shrinker) reportSmaller(size Size) {
	if s.opts.Smaller != nil {
		s.opts.Smaller(size, int(s.runCount.Load()))
	}
}

// shrinkable returns the settings of a spec that a search may change.
func shrinkable(s Spec) shrink.Spec {
	return shrink.Spec{
		Plan: s.Plan.Plan, Options: s.Options, Nodes: s.Nodes, Clients: s.Clients, Rate: s.Rate, Time: s.Time, Seed: s.Seed,
	}
}

// specOf returns the original experiment with the settings of a variant.
func (s *shrinker) specOf(variant shrink.Spec) Spec {
	spec := s.original
	spec.Plan.Plan = variant.Plan
	spec.Options = variant.Options
	spec.Nodes = variant.Nodes
	spec.Clients = variant.Clients
	spec.Rate = variant.Rate
	spec.Time = variant.Time
	spec.Seed = variant.Seed
	return spec
}

// runVariant implements shrink.Config.Run.
func (s *shrinker) runVariant(ctx context.Context, variant shrink.Spec) (*shrink.FailingRun, error) {
	p, err := s.catalog.prepare(s.specOf(variant))
	if err != nil {
		return nil, nil //nolint:nilerr // for example, a fault on a node that a smaller cluster lacks
	}
	if s.opts.Admit != nil {
		release, ok := s.opts.Admit(ctx)
		if !ok {
			return nil, nil
		}
		defer release()
	}
	p.killOnCancel = true
	run, m, err := p.createRun(Hooks{Version: s.opts.Hooks.Version, Command: s.opts.Hooks.Command})
	if err != nil {
		return nil, err
	}
	s.runCount.Add(1)
	out := p.record(ctx, run, noDebug, Hooks{Cluster: s.opts.Hooks.Cluster, StopWhen: s.opts.Hooks.StopWhen})
	if out.err == nil && ctx.Err() == nil {
		res, err := p.checkRun(ctx, run, m, out)
		if err == nil && s.hasFailure(res) {
			keep := func() error {
				s.smallest = res
				return res.save(run, m)
			}
			return &shrink.FailingRun{
				History: res.Recorded(), Witnesses: witnessesOf(&res.Document, s.failure), Dir: run.Dir(), Keep: keep,
			}, nil
		}
	}
	if out.err != nil && ctx.Err() == nil {
		s.lastHarnessErr.Store(&out.err)
	}
	return nil, os.RemoveAll(run.Dir())
}
