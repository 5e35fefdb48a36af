package experiment

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/assay-project/assay/experiment/internal/replay"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/sim"
	"github.com/assay-project/assay/internal/process/program"
	"github.com/assay-project/assay/report"
)

// ReplayOptions configure Catalog.Replay.
type ReplayOptions struct {
	// Runs is the number of replays. 0 means up to Tries attempts, until one is identical. If an
	// identical replay is impossible, one with the same anomalies is enough.
	Runs  int
	Tries int           // maximum number of attempts; at least 1
	Trace bool          // keep the replay, with the nodes' debug logs
	Until time.Duration // stop at this virtual time, or up to 0.1 s later; 0: at the end
	Store string        // directory for saved replays; empty: the original run's store
	Hooks Hooks         // only Cluster, Child, Stderr, Version and Command are used
	// Failure is the failure that a non-identical replay must reproduce. The default is the run's
	// most serious failure.
	Failure *Failure
}

// Replay is the result of Catalog.Replay.
type Replay struct {
	// Asked holds the requested options.
	Asked     ReplayOptions
	Runs      int
	Identical int // number of byte-identical replays
	// Same counts the replays that showed the failure of the run again, including the identical
	// ones. With Until, only the identical ones count.
	Same  int
	Exact bool // the run is a simulation, so replays should be byte-identical
	// Inexact explains why replays are not deterministic, or is empty if they are.
	Inexact string
	// OtherBuild is set if a different build of the program recorded the run. It may behave
	// differently.
	OtherBuild bool
	// Killed is set if the original run was killed. Replays are compared only up to that point.
	Killed bool
	// Settled means that the replays match each other but not the original run, so further attempts
	// would not help.
	Settled     bool
	Until       time.Duration // virtual time at which replays stopped; 0: they ran to the end
	Interrupted bool          // ctx ended before all replays were made
	First       *Difference   // the earliest difference in any replay, or nil
	// Run is the directory of the last replay, which is saved only if it was traced or differs.
	Run string
	// States holds the state of each node, by replication group, when the last replay stopped at
	// Asked.Until.
	States [][]harness.NodeState
}

// Difference is the first line in which a replay differs from its run: its File, Line and virtual
// time (At), the original text (Want), the replayed text (Got), and the replay's directory (Run).
type Difference = replay.Difference

// Replay reruns a recorded experiment. A simulation is byte-identical if the machine and the build
// allow it; other runs may diverge. If ctx is cancelled, the result covers the completed replays.
func (c Catalog) Replay(ctx context.Context, path string, opts ReplayOptions) (*Replay, error) {
	run, m, spec, err := readRecordedSpec(path)
	if err != nil {
		return nil, err
	}
	spec.Store = cmp.Or(opts.Store, filepath.Dir(run.Dir()))
	p, err := c.prepare(spec)
	if err != nil {
		return nil, err
	}
	if err := p.env.checkAvailable(ctx); err != nil {
		return nil, err
	}
	if !p.env.Virtual && (opts.Trace || opts.Until > 0) {
		return nil, fmt.Errorf("%s ran in environment %s: only simulations can be traced or stopped early", path, spec.Env)
	}
	if err := replay.CheckComparable(path, run, m); err != nil {
		return nil, err
	}
	if spec.isSwarm() && !p.env.Virtual {
		p.plan = m.Plan // another version may have scaled the seed's scenarios differently
	}
	p.replayOf = run.Dir()
	p.killOnCancel = true
	r := &Replay{Asked: opts}
	r.Exact = p.env.Virtual
	r.Inexact = cmp.Or(m.Recording.Inexact, c.Inexact(spec.Env))
	r.Killed = m.Recording.SHA256 == ""
	r.OtherBuild = m.Recording.Build != program.BuildID()
	r.Until = opts.Until
	if r.Exact {
		r.Until = cmp.Or(r.Until, m.Recording.Stopped)
	}
	debug := debugOptions{trace: opts.Trace, until: cmp.Or(r.Until, neverStop), states: opts.Until > 0}
	out, err := replay.Run(ctx, replay.Config{
		Original: run, Recording: m.Recording, Seed: p.Seed,
		Exact: r.Exact, Deterministic: r.Inexact == "", OtherBuild: r.OtherBuild, Killed: r.Killed,
		Runs: opts.Runs, Tries: opts.Tries, Trace: opts.Trace, Until: r.Until,
	}, &replayRunner{p: p, opts: opts, debug: debug})
	r.Runs = out.Runs
	r.Identical = out.Identical
	r.Same = out.Same
	r.Settled = out.Settled
	r.Interrupted = out.Interrupted
	r.First = out.First
	r.Run = out.Run
	r.States = out.States
	return r, err
}

// Inexact explains why an environment is not deterministic on this machine, or returns "" if it is.
func (c Catalog) Inexact(env string) string {
	if !c.IsVirtual(env) {
		return "it runs in real time"
	}
	return sim.Repeatable().Why
}

// replayRunner implements replay.Runner.
type replayRunner struct {
	p        *resolvedSpec
	opts     ReplayOptions
	debug    debugOptions
	original *report.Document // the original run's verdict; loaded on first use
}

func (r *replayRunner) Record(ctx context.Context, runtimeSeed uint64) (*replay.Attempt, error) {
	r.p.runtimeSeed = runtimeSeed
	run, m, err := r.p.createRun(r.opts.Hooks)
	if err != nil {
		return nil, err
	}
	out := r.p.record(ctx, run, r.debug, r.opts.Hooks)
	save := func() (*report.Document, string, error) {
		res, err := r.p.finishRun(ctx, run, m, out, Hooks{})
		if err != nil {
			return nil, "", err
		}
		return &res.Document, m.Recording.SHA256, nil
	}
	return &replay.Attempt{Run: run, States: out.States, Save: save}, out.err
}

func (r *replayRunner) Reproduces(ctx context.Context, verdict *report.Document) (_ bool, err error) {
	if want := r.opts.Failure; want != nil {
		return hasFailure(verdict, *want), nil
	}
	if r.original == nil {
		if r.original, err = r.p.catalog.currentVerdict(ctx, r.p.replayOf); err != nil {
			return false, err
		}
	}
	return reproducesFailure(r.original, verdict), nil
}
