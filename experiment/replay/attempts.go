// The attempts at a replay.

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

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/rundiff"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/report"
)

// replayer replays one run and accumulates the result.
type replayer struct {
	Result
	original   *experiment.Saved
	experiment *experiment.Prepared
	verdict    *report.Document // of the original run; loaded on first use
	replayDirs []string         // replays that are still on disk
	hashes     []string         // hashes of the replays that differed from the original
}

// replayAll runs the requested number of replays. If no number was given, it retries until canStop
// or the attempt limit.
func (r *replayer) replayAll(ctx context.Context) error {
	n := r.Asked.Runs
	if n == 0 && r.Exact {
		n = r.Asked.Tries
	}
	for r.Runs < max(1, n) && !r.canStop() {
		err := r.replayOnce(ctx)
		r.Interrupted = ctx.Err() != nil
		if err != nil || r.Interrupted {
			return err
		}
	}
	if r.Asked.Runs == 0 && r.Identical > 0 {
		r.First = nil // a later attempt was identical
		return r.removeUnneededReplays()
	}
	return nil
}

// canStop reports whether further attempts at an identical replay are unnecessary or futile.
func (r *replayer) canStop() bool {
	return r.Asked.Runs == 0 && (r.Identical > 0 || r.Settled || r.Same > 0 && r.cannotBeIdentical())
}

// cannotBeIdentical reports whether a byte-identical replay of the simulation is not to be
// expected. The useful measure is then how often a different execution reproduces the failure.
func (r *replayer) cannotBeIdentical() bool {
	return r.OtherBuild || !r.original.Manifest.Recording.Seeded
}

// replayOnce runs one replay and compares it with the original run.
func (r *replayer) replayOnce(ctx context.Context) error {
	runtimeSeed := r.original.Manifest.Recording.Draws
	if r.First != nil && r.cannotBeIdentical() { // the same seed would repeat the previous replay
		runtimeSeed = cmp.Or(runtimeSeed, r.experiment.Seed) + uint64(r.Runs)
	}
	hooks := r.Asked.Hooks
	hooks.Abandon = true
	hooks.Replay = &experiment.ReplayHooks{
		Of: r.original, RuntimeSeed: runtimeSeed, Trace: r.Asked.Trace, Until: r.Until, States: r.Asked.Until > 0,
	}
	rec, err := r.experiment.Record(ctx, hooks)
	if err != nil {
		return err
	}
	run, err := rec.Dir, rec.Outcome.Err
	if ctx.Err() != nil {
		if r.Exact {
			err = nil // the cancellation killed the child process
		}
		return errors.Join(err, os.RemoveAll(run.Dir()))
	}
	if err != nil {
		return fmt.Errorf("%w (the partial replay is in %s)", err, run.Dir())
	}
	r.Runs++
	r.States, r.Run = rec.Outcome.States, ""
	r.replayDirs = append(r.replayDirs, run.Dir())
	var d *rundiff.Difference
	if r.Exact {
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
	if r.Asked.Trace || d != nil || !r.Exact {
		r.Run = run.Dir()
		res, err := rec.Check(ctx)
		if res != nil {
			err = errors.Join(err, rec.Save(res))
		}
		if err != nil {
			return err
		}
		if d != nil || !r.Exact {
			if err := r.compareVerdicts(ctx, &res.Document); err != nil {
				return err
			}
			hash := rec.Manifest.Recording.SHA256
			r.Settled = r.Exact && !r.cannotBeIdentical() && r.Inexact == "" && slices.Contains(r.hashes, hash)
			r.hashes = append(r.hashes, hash)
		}
	}
	return r.removeUnneededReplays()
}

// firstDifference returns a replay's earliest difference before either run was stopped or
// interrupted, or nil.
func (r *replayer) firstDifference(replay *histories.Run) (*rundiff.Difference, error) {
	const never = time.Duration(math.MaxInt64)
	until := min(cmp.Or(r.Until, never), cmp.Or(r.original.Manifest.Recording.Stopped, never))
	return rundiff.First(r.original.Dir, replay, until, r.Killed)
}

// compareVerdicts increments Same if a complete, non-identical replay reproduces the failure.
func (r *replayer) compareVerdicts(ctx context.Context, verdict *report.Document) error {
	if r.Until != 0 {
		return nil
	}
	same, err := r.reproduces(ctx, verdict)
	if same {
		r.Same++
	}
	return err
}

// reproduces reports whether a replay's verdict has the failure of the original run.
func (r *replayer) reproduces(ctx context.Context, verdict *report.Document) (_ bool, err error) {
	if want := r.Asked.Failure; want != nil {
		return want.IsIn(verdict), nil
	}
	if r.verdict == nil {
		if r.verdict, err = CurrentVerdict(ctx, r.experiment.Catalog(), r.original.Dir.Dir()); err != nil {
			return false, err
		}
	}
	return reproducesFailure(r.verdict, verdict), nil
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
