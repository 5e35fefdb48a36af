// Package replay repeats a recorded run, and compares each replay with it. It decides how often to
// try, and which replays to keep. Its caller runs and checks them.
package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

// Runner runs the recorded experiment.
type Runner interface {
	// Record runs it once, with a seed for the Go runtime (0: the run's seed). The attempt is nil if
	// no run directory was created.
	Record(ctx context.Context, runtimeSeed uint64) (*Attempt, error)
	// Reproduces reports whether a replay's verdict has the failure of the original run.
	Reproduces(ctx context.Context, verdict *report.Document) (bool, error)
}

// Attempt is a replay that has been recorded, but not checked.
type Attempt struct {
	Run    *histories.Run
	States [][]harness.NodeState
	// Save checks the replay, and writes its verdict. It also returns the replay's Hash.
	Save func() (verdict *report.Document, hash string, err error)
}

// Config describes the original run, and the replays to make.
type Config struct {
	Original      *histories.Run
	Recording     harness.Recording
	Seed          uint64
	Exact         bool // the run is a simulation, so replays are compared byte by byte
	Deterministic bool // both the original run and this machine are fully deterministic
	OtherBuild    bool // a different build recorded the run
	Killed        bool // the run's files end abruptly

	Runs  int // 0: up to Tries attempts, until one is identical
	Tries int
	Trace bool          // keep even an identical replay
	Until time.Duration // the virtual time at which replays stop; 0: at the end
}

// Outcome is the result of Run. experiment.Replay documents the fields.
type Outcome struct {
	Runs, Identical, Same int
	Settled, Interrupted  bool
	First                 *Difference
	Run                   string
	States                [][]harness.NodeState
}

// CheckComparable returns an error if the run at path is empty, or was changed after it ended.
func CheckComparable(path string, run *histories.Run, m *harness.Manifest) error {
	if m.Recording.SHA256 != "" {
		hash, err := Hash(run)
		if err != nil {
			return err
		}
		if hash != m.Recording.SHA256 {
			return fmt.Errorf("the history, events or logs in %s were changed after the run, "+
				"so a replay cannot be compared with them; "+
				"restore them from a copy, or run the experiment again: %s", path, m.Reproduce)
		}
	}
	hasOps, err := hasOperations(run)
	if err != nil {
		return err
	}
	if !hasOps {
		return fmt.Errorf("%s ended before it recorded anything, so a replay cannot be compared with it; run the experiment again: %s", path, m.Reproduce)
	}
	return nil
}

// Run makes the replays. After an error, or if ctx ends, the outcome covers the completed ones.
func Run(ctx context.Context, cfg Config, runner Runner) (Outcome, error) {
	r := &replayer{cfg: cfg, runner: runner}
	err := r.replayAll(ctx)
	return r.Outcome, err
}

// replayer replays one run and accumulates the outcome.
type replayer struct {
	Outcome
	cfg        Config
	runner     Runner
	replayDirs []string // replays that are still on disk
	hashes     []string // hashes of the replays that differed from the original
}

// replayAll runs the requested number of replays. If no number was given, it retries until canStop
// or the attempt limit.
func (r *replayer) replayAll(ctx context.Context) error {
	n := r.cfg.Runs
	if n == 0 && r.cfg.Exact {
		n = r.cfg.Tries
	}
	for r.Runs < max(1, n) && !r.canStop() {
		err := r.replayOnce(ctx)
		r.Interrupted = ctx.Err() != nil
		if err != nil || r.Interrupted {
			return err
		}
	}
	if r.cfg.Runs == 0 && r.Identical > 0 {
		r.First = nil // a later attempt was identical
		return r.removeUnneededReplays()
	}
	return nil
}

// canStop reports whether further attempts at an identical replay are unnecessary or futile.
func (r *replayer) canStop() bool {
	return r.cfg.Runs == 0 && (r.Identical > 0 || r.Settled || r.Same > 0 && r.cannotBeIdentical())
}

// cannotBeIdentical reports whether a byte-identical replay of the simulation is not to be
// expected. The useful measure is then how often a different execution reproduces the failure.
func (r *replayer) cannotBeIdentical() bool { return r.cfg.OtherBuild || !r.cfg.Recording.Seeded }

// replayOnce runs one replay and compares it with the original run.
func (r *replayer) replayOnce(ctx context.Context) error {
	runtimeSeed := r.cfg.Recording.Draws
	if r.First != nil && r.cannotBeIdentical() { // the same seed would repeat the previous replay
		runtimeSeed = cmp.Or(runtimeSeed, r.cfg.Seed) + uint64(r.Runs)
	}
	attempt, err := r.runner.Record(ctx, runtimeSeed)
	if attempt == nil {
		return err
	}
	run := attempt.Run
	if ctx.Err() != nil {
		if r.cfg.Exact {
			err = nil // the cancellation killed the child process
		}
		return errors.Join(err, os.RemoveAll(run.Dir()))
	}
	if err != nil {
		return fmt.Errorf("%w (the partial replay is in %s)", err, run.Dir())
	}
	r.Runs++
	r.States, r.Run = attempt.States, ""
	r.replayDirs = append(r.replayDirs, run.Dir())
	var d *Difference
	if r.cfg.Exact {
		if d, err = r.firstDifference(run); err != nil {
			return err
		}
		if d == nil {
			r.Identical++
			r.Same++
		} else if r.First == nil || d.At < r.First.At {
			r.First = d
		}
	}
	if r.cfg.Trace || d != nil || !r.cfg.Exact {
		r.Run = run.Dir()
		verdict, hash, err := attempt.Save()
		if err != nil {
			return err
		}
		if d != nil || !r.cfg.Exact {
			if err := r.compareVerdicts(ctx, verdict); err != nil {
				return err
			}
			r.Settled = r.cfg.Exact && !r.cannotBeIdentical() && r.cfg.Deterministic && slices.Contains(r.hashes, hash)
			r.hashes = append(r.hashes, hash)
		}
	}
	return r.removeUnneededReplays()
}

// firstDifference returns a replay's earliest difference before either run was stopped or
// interrupted, or nil.
func (r *replayer) firstDifference(replay *histories.Run) (*Difference, error) {
	const never = time.Duration(math.MaxInt64)
	until := min(cmp.Or(r.cfg.Until, never), cmp.Or(r.cfg.Recording.Stopped, never))
	return diffRuns(r.cfg.Original, replay, until, r.cfg.Killed)
}

// compareVerdicts increments Same if a complete, non-identical replay reproduces the failure.
func (r *replayer) compareVerdicts(ctx context.Context, verdict *report.Document) error {
	if r.cfg.Until != 0 {
		return nil
	}
	same, err := r.runner.Reproduces(ctx, verdict)
	if same {
		r.Same++
	}
	return err
}

// removeUnneededReplays deletes the replay directories that the result does not refer to.
func (r *replayer) removeUnneededReplays() (err error) {
	r.replayDirs = slices.DeleteFunc(r.replayDirs, func(dir string) bool {
		if err != nil || dir == r.Run || r.First != nil && dir == r.First.Run {
			return false
		}
		err = os.RemoveAll(dir)
		return err == nil
	})
	return err
}
