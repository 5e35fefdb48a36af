// Package shrink searches for a smaller experiment that still has the failure of a saved run.
//
// For a plan with episodes, it first tries the episode in which the failure became visible: alone,
// then with its predecessor, then with all earlier ones. It then removes episodes, single faults
// and options.
//
// A run that repeats a simulated result with real processes replaces these features:
//
//   - Individually scheduled operations become a steady load.
//   - Randomly chosen hardware becomes the actual machine.
//   - Steps shorter than 100 ms become steps of 100 ms, in the same order.
//   - A triggered fault such as kill@led becomes kill:leader at the recorded time.
package shrink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/replay"
	"github.com/assay-project/assay/internal/output/text"
)

// Options limit the search for a smaller run.
type Options struct {
	// Within is the overall time limit. The default is two minutes for a simulation. In real time
	// it is 20 times the run's duration, and at least ten minutes.
	Within time.Duration
	Jobs   int // concurrent runs; 0: 2 for a simulation, and 4 in real time, where runs mostly wait
	// A candidate is accepted if Need of at most Runs runs reproduce the failure. Both apply only
	// in real time, because simulations are deterministic. The defaults are 3 runs and a majority.
	Need, Runs int
	// Replay is the number of replays of the smallest run, to measure how often it fails. In real
	// time it is at most 8.
	Replay int
	Store  string           // directory for the smallest run; empty: the original run's store
	Hooks  experiment.Hooks // only Cluster, StopWhen, Stderr, Version and Command are used
	// Smaller, if set, is called for each smaller run that is found, never concurrently.
	Smaller func(s Size, tries int)
	// Goal, if set, is the failure to reproduce instead of the run's most serious one. The caller
	// must then confirm that the unchanged plan fails again, because a search in real time skips
	// that step. If the plan consists of episodes (short series of faults, each followed by a
	// recovery), the search also leaves the settings unchanged.
	Goal *Goal
	// Admit, if set, is called before each run of the search, and may wait. It returns false if ctx
	// has ended. release is called after the run.
	Admit func(ctx context.Context) (release func(), ok bool)
}

// Goal is the failure that a smaller run must keep.
type Goal struct {
	Failure  replay.Failure
	Location *judge.Location // where the failure first appears in the run; may be nil
	// Matches, if set, decides whether a run has the failure, whatever its class. Calls are concurrent.
	// It sees every checked run, while the directory of that run exists.
	Matches func(res *experiment.Result) bool
	// LocatedOnly tries only the episode at Location, alone and with its predecessors.
	LocatedOnly bool
}

// withDefaults validates the options and fills in their defaults. took is the original run's
// duration.
func (o Options) withDefaults(virtual bool, took time.Duration) (Options, error) {
	o.Runs = cmp.Or(o.Runs, max(3, o.Need))
	o.Need = cmp.Or(o.Need, o.Runs/2+1)
	if o.Need < 1 || o.Need > o.Runs {
		return o, fmt.Errorf("--need %d of --runs %d (want 1 to the number of runs)", o.Need, o.Runs)
	}
	if virtual {
		o.Within, o.Jobs, o.Need, o.Runs = cmp.Or(o.Within, 2*time.Minute), cmp.Or(o.Jobs, 2), 1, 1
	} else {
		o.Within, o.Jobs, o.Replay = cmp.Or(o.Within, max(10*time.Minute, 20*took)), cmp.Or(o.Jobs, 4), min(o.Replay, 8)
	}
	return o, nil
}

// Shrunk is the result of Run: the smallest run that was found.
type Shrunk struct {
	*experiment.Result                // the smallest run, which is saved
	Failure            replay.Failure // the failure that both runs have
	Before             Size
	After              Size
	Tries              int            // number of runs that the search made
	Replays            *replay.Result // replays of the smallest run, as many as time allowed; may be nil
	Interrupted        bool           // the search was cancelled or timed out, so a smaller run may exist
	Need, Runs         int            // each accepted candidate reproduced the failure in Need of at most Runs runs
	// Elsewhere is the command that runs a simulated plan in real time, or vice versa. If it is
	// empty, Bound explains why the plan is not portable.
	Elsewhere, Bound string
}

// Run searches for a smaller run that reproduces the most serious failure of a recorded run. It
// removes faults, operations, nodes, clients and randomized settings, and shortens the remainder.
// If ctx is cancelled, it returns the smallest run so far. A harness error may accompany a result.
func Run(ctx context.Context, c experiment.Catalog, path string, opts Options) (*Shrunk, error) {
	s, err := newSearch(ctx, c, path, opts)
	if err != nil {
		return nil, err
	}
	out := &Shrunk{Failure: s.goal.Failure, Need: s.opts.Need, Runs: s.opts.Runs}
	out.Before = s.best.size
	deadlineCtx, cancel := context.WithTimeout(ctx, s.opts.Within)
	defer cancel()
	searchCtx, cancel := context.WithTimeout(deadlineCtx, s.opts.Within*4/5) // the rest is for the replays
	defer cancel()
	err = s.run(searchCtx)
	out.Interrupted, out.Tries = searchCtx.Err() != nil, int(s.runCount.Load())
	if s.best.rec == nil {
		switch harnessErr := s.lastHarnessErr.Load(); {
		case err != nil:
			return nil, err
		case ctx.Err() != nil:
			return nil, errors.New("interrupted before a smaller run was found")
		case harnessErr != nil:
			return nil, fmt.Errorf("no smaller run was found in %s, and the harness failed in at least one: %w",
				text.CountOf(out.Tries, "try", "tries"), *harnessErr)
		case searchCtx.Err() != nil:
			return nil, fmt.Errorf("no smaller run was found in %s before the time limit: increase --within",
				text.CountOf(out.Tries, "try", "tries"))
		case opts.Goal != nil:
			return nil, fmt.Errorf("no smaller plan reproduced the failure often enough in %s", text.Count(out.Tries, "run"))
		case !s.simulated:
			return nil, fmt.Errorf("fewer than %d of %d runs with the plan of %s reproduced its failure (%v): "+
				"increase --runs and use --need 1",
				out.Need, out.Runs, path, s.goal.Failure)
		}
		return nil, fmt.Errorf("none of %d runs with the plan of %s reproduced its failure (%v): "+
			"use assay replay to measure how often the original run reproduces it",
			out.Tries, path, s.goal.Failure)
	}
	out.Result, out.After = s.best.res, s.best.size
	if err = errors.Join(err, s.best.rec.Save(s.best.res)); err != nil {
		return out, err
	}
	if out.Elsewhere, err = s.otherEnvCommand(); err != nil {
		out.Bound, err = err.Error(), nil
	}
	switch {
	case ctx.Err() != nil || s.opts.Replay == 0:
	case s.simulated:
		out.Replays, err = s.replaySmallest(deadlineCtx)
	default:
		out.Replays, err = s.measureFailureRate(deadlineCtx)
	}
	return out, err
}

// otherEnvCommand returns the command that runs a shrunk simulation in real time, or vice versa.
// The command uses the original run's rate and client count, because the reduced ones may suffice
// only with one particular seed.
func (s *search) otherEnvCommand() (command string, err error) {
	spec := s.best.spec
	spec.Rate = s.original.Rate
	spec.Clients = s.original.Clients
	spec.Env = experiment.EnvSim
	if s.simulated {
		spec.Env = experiment.EnvLinux
	}
	if spec.Plan, err = s.catalog.ReadPlan(s.best.rec.Dir.Dir()); err != nil {
		return "", err
	}
	if err := spec.Validate(); err != nil {
		return "", err
	}
	spec.Keep = s.catalog.Default().Keep
	return spec.Command("--seeds", "5"), nil
}

// measureFailureRate repeats the smallest experiment concurrently in real time, and counts the runs
// that reproduce the failure. It keeps none of them.
func (s *search) measureFailureRate(ctx context.Context) (*replay.Result, error) {
	runs, failed, err := s.repeat(ctx, s.opts.Replay)
	if err != nil || runs == 0 {
		return nil, err
	}
	return &replay.Result{
		Asked: replay.Options{Runs: s.opts.Replay}, Inexact: s.catalog.Inexact(s.original.Env),
		Runs: runs, Same: failed, Interrupted: runs < s.opts.Replay,
	}, nil
}

// replaySmallest replays the smallest simulated run, and deletes the replays' directories.
func (s *search) replaySmallest(ctx context.Context) (*replay.Result, error) {
	r, err := replay.Run(ctx, s.catalog, s.best.rec.Dir.Dir(), replay.Options{Runs: s.opts.Replay, Failure: &s.goal.Failure, Hooks: s.opts.Hooks})
	if r == nil {
		return nil, err
	}
	if r.First != nil {
		err = errors.Join(err, os.RemoveAll(r.First.Run))
	}
	if r.Run != "" {
		err = errors.Join(err, os.RemoveAll(r.Run))
	}
	if err != nil || r.Runs == 0 {
		return nil, err
	}
	r.Run, r.First = "", nil
	return r, nil
}
