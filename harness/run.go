package harness

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/waits"
)

// Run runs t. It starts the cluster, puts load on it and injects faults. Then it heals everything,
// waits for the recovery, reads every partition and every replica to its end, and stops the
// cluster. Whenever Run returns, even after an error or a panic, all faults are healed and the
// cluster is stopped.
//
// An error means that the harness or the environment failed, so the run says nothing about the
// system. The history has what was recorded until then. A mistake of the system under test is never
// an error, nor is an interruption, nor a cluster that cannot be removed: see Execution.
//
// Inside a synctest bubble, ctx must have been created in that bubble.
func Run(ctx context.Context, t Test) (ex Execution, err error) {
	start := time.Now()
	if err := t.check(); err != nil {
		return ex, err
	}
	r := &run{t: &t, began: start, ex: &ex}
	r.functions, _ = functionsOf(t.Workload) // check has looked at the error
	defer func() {
		stopErr := r.stop(ctx)
		panicked, noteErr := r.notePanics()
		if panicked && r.unstarted {
			err = nil // the panic is why the cluster did not come up
		}
		err = errors.Join(err, stopErr, noteErr, r.noteDoubts())
		ex.Took = time.Since(start)
	}()
	defer Guard("the harness", &err)
	tracked, tracker := waits.Track(ctx, func() bool { return r.interrupted(ctx) })
	r.waits = tracker
	if t.OnWait != nil {
		defer tracker.Report(t.OnWait)()
	}
	return ex, r.phases(tracked)
}

// run is one call of Run.
type run struct {
	t     *Test
	ex    *Execution
	began time.Time
	notes notebook
	ends  ends
	waits *waits.Tracker
	load  *load
	next  int // the first process number that was not used yet

	actors    *acting             // nil: the workload has none
	sampler   *sampler            // nil: the cluster is not observed
	functions map[string]Function // of the workload, by name
	unstarted bool                // starting the cluster or setting it up returned an error
}

func (r *run) phases(ctx context.Context) error {
	r.progress(Starting, 0, 0)
	if err := r.inTurn(ctx, r.start); err != nil || r.ex.Interrupted {
		return err
	}
	r.sampler = newSampler(r.t)
	return r.watched(ctx, func(ctx context.Context) error {
		return r.inTurn(ctx, r.setUp, r.noteSettings, r.actObserved, r.noteRecreatedTopics, r.noteUnusedDisks)
	})
}

// inTurn runs phases until one fails or the run is interrupted.
func (r *run) inTurn(ctx context.Context, phases ...func(context.Context) error) error {
	for _, phase := range phases {
		if err := phase(ctx); err != nil {
			return err
		}
		if r.ex.Interrupted { // a phase that has phases has noted it
			return nil
		}
		if r.interrupted(ctx) {
			r.ex.Interrupted = true
			note := histories.NewNote(histories.NoteInterrupted)
			note.Err = r.waits.Aborted()
			return r.note(note)
		}
	}
	return nil
}

// start brings the cluster up.
func (r *run) start(ctx context.Context) error {
	ctx, end := waits.Begin(ctx, "the cluster to start")
	defer end()
	sctx, cancel := context.WithTimeout(ctx, r.slower(setupTimeout))
	defer cancel()
	if err := r.t.Cluster.Start(sctx); err != nil && !r.interrupted(ctx) {
		r.unstarted = true
		return fmt.Errorf("starting the cluster: %w", err)
	}
	return nil
}

// setUp prepares the cluster for the load.
func (r *run) setUp(ctx context.Context) (err error) {
	defer func() { r.unstarted = err != nil }()
	ctx, end := waits.Begin(ctx, "the workload to be set up")
	defer end()
	sctx, cancel := context.WithTimeout(ctx, r.slower(setupTimeout))
	defer cancel()
	if err := r.t.Workload.Setup(sctx, r.t.Cluster); err != nil && !r.interrupted(ctx) {
		return fmt.Errorf("setting up the workload %s: %w", r.t.Workload.Name(), err)
	}
	if w, ok := Can[Witness](r.t.Cluster); ok {
		w.Witness(r.record)
	}
	return r.noteGroups(sctx)
}

// slower returns a limit for something during which nodes start. A strike may wait for one start,
// and its heal for two more: until the node listens, and until it answers.
func (r *run) slower(limit time.Duration) time.Duration { return limit + 3*StartTimeOf(r.t.Cluster) }

// stop ends the cluster with a context of its own, because ctx may be over.
func (r *run) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	err := r.stopCluster(ctx)
	if _, simulated := Can[Simulator](r.t.Cluster); err != nil && !simulated {
		r.ex.Leftover, err = err.Error(), nil
	}
	if err != nil { // a simulation leaves nothing behind: it has gone wrong before
		err = fmt.Errorf("stopping the cluster: %w", err)
	}
	return errors.Join(err, r.leaked())
}

func (r *run) stopCluster(ctx context.Context) (err error) {
	defer Guard("stopping the cluster", &err)
	return r.t.Cluster.Stop(ctx)
}

// interrupted reports whether the run was asked to end early.
func (r *run) interrupted(ctx context.Context) bool {
	return ctx.Err() != nil || r.t.Stop != nil && r.t.Stop()
}

func (r *run) progress(p Phase, elapsed, total time.Duration) {
	if r.t.OnProgress == nil {
		return
	}
	pr := Progress{Phase: p, Elapsed: elapsed, Total: total}
	if r.load != nil {
		pr.Ops = r.load.ops
	}
	if r.t.Nemesis != nil && p == Load {
		pr.Faults = r.t.Nemesis.Now()
	}
	r.t.OnProgress(pr)
}

// pause waits for d, and reports whether the run may go on.
func (r *run) pause(ctx context.Context, d time.Duration) bool {
	return Sleep(ctx, d) && !r.interrupted(ctx)
}
