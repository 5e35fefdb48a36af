// Package replay repeats a saved run, and compares each replay with it. It decides how often to
// try, and which replays to keep.
package replay

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/rundiff"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/process/program"
)

// Options configure Run.
type Options struct {
	// Runs is the number of replays. 0 means up to Tries attempts, until one is identical. If an
	// identical replay is impossible, one with the same anomalies is enough.
	Runs  int
	Tries int              // maximum number of attempts; at least 1
	Trace bool             // keep the replay, with the nodes' debug logs
	Until time.Duration    // stop at this virtual time, or up to 0.1 s later; 0: at the end
	Store string           // directory for saved replays; empty: the original run's store
	Hooks experiment.Hooks // only Cluster, Child, Stderr, Version and Command are used
	// Failure is the failure that a non-identical replay must reproduce. The default is the run's
	// most serious failure.
	Failure *Failure
}

// Result is the result of Run.
type Result struct {
	// Asked holds the requested options.
	Asked     Options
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
	Until       time.Duration       // virtual time at which replays stopped; 0: they ran to the end
	Interrupted bool                // ctx ended before all replays were made
	First       *rundiff.Difference // the earliest difference in any replay, or nil
	// Run is the directory of the last replay, which is saved only if it was traced or differs.
	Run string
	// States holds the state of each node, by replication group, when the last replay stopped at
	// Asked.Until.
	States [][]harness.NodeState
}

// Run reruns a recorded experiment. A simulation is byte-identical if the machine and the build
// allow it; other runs may diverge. If ctx is cancelled, the result covers the completed replays.
func Run(ctx context.Context, c experiment.Catalog, path string, opts Options) (*Result, error) {
	saved, err := experiment.OpenSaved(path)
	if err != nil {
		return nil, err
	}
	spec := saved.Spec
	spec.Store = cmp.Or(opts.Store, filepath.Dir(saved.Dir.Dir()))
	resolved, err := c.Resolve(ctx, spec)
	if err != nil {
		return nil, err
	}
	p, err := resolved.Prepare()
	if err != nil {
		return nil, err
	}
	if !p.IsVirtual() && (opts.Trace || opts.Until > 0) {
		return nil, fmt.Errorf("%s ran in environment %s: only simulations can be traced or stopped early", path, spec.Env)
	}
	if err := checkComparable(path, saved.Dir, saved.Manifest); err != nil {
		return nil, err
	}
	if err := p.Ready(ctx, opts.Hooks); err != nil {
		return nil, err
	}
	recorded := &saved.Manifest.Recording
	r := &replayer{original: saved, experiment: p, Result: Result{
		Asked: opts, Exact: p.IsVirtual(), Inexact: cmp.Or(recorded.Inexact, c.Inexact(spec.Env)),
		Killed: recorded.SHA256 == "", OtherBuild: recorded.Build != program.BuildID(), Until: opts.Until,
	}}
	if r.Exact {
		r.Until = cmp.Or(r.Until, recorded.Stopped)
	}
	return &r.Result, r.replayAll(ctx)
}

// checkComparable returns an error if the run at path is empty, or was changed after it ended.
func checkComparable(path string, run *histories.Run, m *harness.Manifest) error {
	if m.Recording.SHA256 != "" {
		hash, err := rundiff.Hash(run)
		if err != nil {
			return err
		}
		if hash != m.Recording.SHA256 {
			return fmt.Errorf("the history, events or logs in %s were changed after the run, "+
				"so a replay cannot be compared with them; "+
				"restore them from a copy, or run the experiment again: %s", path, m.Reproduce)
		}
	}
	hasOps, err := rundiff.HasOperations(run)
	if err != nil {
		return err
	}
	if !hasOps {
		return fmt.Errorf("%s ended before it recorded anything, so a replay cannot be compared with it; run the experiment again: %s", path, m.Reproduce)
	}
	return nil
}
