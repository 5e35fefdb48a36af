package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness/internal/extraops"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

// Run runs t. It starts the cluster, puts load on it and injects faults. Then it heals the faults,
// waits for the recovery, reads every partition and every replica to its end, and stops the
// cluster. Whenever Run returns, even after an error or a panic, all faults are healed and the
// cluster is stopped.
//
// An error means that the harness or the environment failed, so the run is inconclusive. The
// history keeps the ops recorded until then. Run returns no error for a bug in the system under
// test, an interruption, or a failure to remove the cluster: see Execution.
//
// Inside a synctest bubble, ctx must have been created in that bubble.
func Run(ctx context.Context, t Test) (ex Execution, err error) {
	start := time.Now()
	if err := t.validate(); err != nil {
		return ex, err
	}
	r := &run{test: &t, startTime: start, result: &ex}
	r.functions, _ = functionsByName(t.Workload) // validate has checked the error
	defer func() {
		stopErr := r.stop(ctx)
		panicked, noteErr := r.recordPanics()
		_, exitErr := r.exits.recorded()
		_, isReal := Can[Supervisor](t.Cluster) // a real server may also panic because it is misconfigured
		if panicked && !isReal && r.startupFailed {
			err = nil // a node panic, not the harness, caused the startup failure
		}
		err = errors.Join(r.checkUserClient(err), stopErr, noteErr, exitErr, r.recordCaveats())
		ex.Took = time.Since(start)
	}()
	defer Guard("the harness", &err)
	watched, release := r.withClientWatch(ctx)
	defer release()
	tracked, tracker := waits.Track(watched)
	r.waits = tracker
	if t.OnWait != nil {
		defer tracker.Report(t.OnWait)()
	}
	return ex, r.execute(tracked)
}

// run is the state of one call of Run.
type run struct {
	writeSuspensions atomic.Int32 // see Stage.SuspendWrites
	pendingWrites    atomic.Int32 // see Stage.PendingWrites

	test        *Test
	result      *Execution
	startTime   time.Time
	nemesisLog  nemesisLog
	endOffsets  endOffsets
	exits       exitLog
	admission   admission
	firstWrite  firstWrite
	waits       *waits.Tracker
	load        *loadDriver
	nextProcess int // the first unused process number

	actors        *actorGroup         // nil: the workload has none
	health        *healthMonitor      // nil until the first wait for the recovery
	recoveryWait  time.Duration       // spent on a wait for the recovery that has failed
	probesFailed  bool                // the probes before the closing crash have used up their time
	failedRereads atomic.Int64        // the rereads of a partition whose last poll failed
	sampler       *sampler            // nil: the cluster is not observed
	functions     map[string]Function // the workload's functions, by name
	sawCatchUp    bool                // the target has reported a follower as caught up
	startupFailed bool                // starting the cluster or setting it up returned an error
}

func (r *run) execute(ctx context.Context) (err error) {
	if err := r.runPhases(ctx, r.start); err != nil || r.result.Interrupted {
		return err
	}
	if r.test.OnStart != nil {
		if err := r.test.OnStart(r.test.Cluster); err != nil {
			return err
		}
	}
	r.sampler = newSampler(r.test)
	ctx, extra := extraops.New(ctx, r.test.Recorder, firstExtraProcess)
	stopRestarts := r.startRestarts(ctx)
	defer func() { err = cmp.Or(err, stopRestarts()) }()
	stopWatching := r.watchDeniedWrites()
	defer func() { err = cmp.Or(err, stopWatching()) }()
	stopMeasuring := r.watchOverload()
	defer func() { err = cmp.Or(err, stopMeasuring()) }()
	err = r.withEnvironmentWatch(ctx, func(ctx context.Context) error {
		return r.runPhases(ctx, r.setUp, r.recordSettings, r.runWorkloadSampled, r.recordRecreatedTopics, r.recordUnusedDisks,
			r.shutDownBrokers)
	})
	return cmp.Or(err, extra.Close())
}

// runPhases runs phases in order, until one fails or the run is interrupted.
func (r *run) runPhases(ctx context.Context, phases ...func(context.Context) error) error {
	for _, phase := range phases {
		if err := phase(ctx); err != nil {
			return err
		}
		if r.result.Interrupted { // a nested runPhases call has recorded the interruption
			return nil
		}
		if ctx.Err() != nil {
			r.result.Interrupted = true
			note := histories.NewNote(histories.NoteInterrupted)
			note.Err = r.waits.Aborted()
			return r.recordNote(note)
		}
	}
	return nil
}

// start brings the cluster up.
func (r *run) start(ctx context.Context) error {
	ctx, end := waits.Begin(ctx, "the cluster to start")
	defer end()
	sctx, cancel := context.WithTimeout(ctx, r.withStartupTime(setupTimeout))
	defer cancel()
	if err := r.test.Cluster.Start(sctx); err != nil && ctx.Err() == nil {
		r.startupFailed = true
		return fmt.Errorf("starting the cluster: %w", err)
	}
	return nil
}

// setUp prepares the cluster for the load. It stops waiting if a node exits.
func (r *run) setUp(ctx context.Context) (err error) {
	defer func() {
		err = cmp.Or(r.exits.firstStartError(), err)
		r.startupFailed = err != nil
	}()
	ctx, end := waits.Begin(ctx, "the workload to be set up")
	defer end()
	sctx, cancel := context.WithTimeout(ctx, r.withStartupTime(setupTimeout))
	defer cancel()
	if err := r.watchExits(cancel); err != nil {
		return err
	}
	if err := r.test.Workload.Setup(sctx, r.test.Cluster); err != nil && ctx.Err() == nil {
		return fmt.Errorf("setting up the workload %s: %w", r.test.Workload.Name(), err)
	}
	// Let an external cluster record the faults that it detects.
	if w, ok := Can[External](r.test.Cluster); ok {
		w.DetectFaults(r.record)
	}
	if err := r.recordGroups(sctx); err != nil {
		return err
	}
	return r.probeAdmission(sctx)
}

// withStartupTime extends the timeout of a step during which nodes start. It adds three start
// times: an injection may wait for one, and its heal for two more (until the node listens, and
// until it responds).
func (r *run) withStartupTime(timeout time.Duration) time.Duration {
	return timeout + 3*StartTimeOf(r.test.Cluster)
}

// stop stops the cluster. It uses a separate context, because ctx may already be canceled.
func (r *run) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	err := r.stopCluster(ctx)
	if _, simulated := Can[Simulator](r.test.Cluster); err != nil && !simulated {
		r.result.Leftover, err = err.Error(), nil
	}
	if err != nil { // a simulation has no leftover resources, so this indicates an earlier failure
		err = fmt.Errorf("stopping the cluster: %w", err)
	}
	return errors.Join(err, r.awaitWorkers())
}

func (r *run) stopCluster(ctx context.Context) (err error) {
	defer Guard("stopping the cluster", &err)
	return r.test.Cluster.Stop(ctx)
}
