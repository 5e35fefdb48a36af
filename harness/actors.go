package harness

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/assay-project/assay/harness/internal/pinned"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

// firstActorProcess is the first process number (logical client ID) given to an Actor. The clients
// that run the Generator's ops have far lower numbers.
const firstActorProcess = 1_000_000_000

// actorTimeout limits Settling.Settle, and how long actors may keep running after the final reads.
const actorTimeout = 5 * time.Minute

// Acting is a Workload with actors: clients that schedule their own operations, such as the members
// of a consumer group. They run alongside the load (the ops from the Generator), and continue
// during the recovery and the final reads. The harness does not apply Test.Rate, Test.Clients and
// Test.Windows to them.
type Acting interface {
	// Act is called when the load starts. It returns soon after the final reads, or when ctx ends.
	// It closes its actors, and leaves no goroutine behind.
	Act(ctx context.Context, s Scene)
}

// Settling is an Acting workload that has work to finish between the recovery and the final reads,
// such as ending open transactions.
type Settling interface {
	// Settle runs concurrently with Act. The final reads wait until its writes are replicated. It
	// must return when ctx ends, which happens after five minutes or when the run is interrupted.
	Settle(ctx context.Context, s Scene)
}

// Scene is the run context passed to Acting.Act.
type Scene struct {
	Seed uint64
	// Rate and Windows are those of the Test, for actors that pace themselves.
	Rate    float64
	Windows []Window
	// LoadOver is closed when the load and the faults have ended. ReadOver is closed after the
	// final reads.
	LoadOver, ReadOver <-chan struct{}
	// NewActor returns another client. It may be called from any goroutine.
	NewActor func() *Actor
}

// actorGroup is the state shared by all actors during one call of Acting.Act.
type actorGroup struct {
	r                   *run
	loadDone, readsDone chan struct{}
	exited              chan struct{} // closed when Act has returned
	stop                context.CancelFunc

	mu          sync.Mutex // guards the fields below; held only to access them
	nextProcess int
	err         error // the first harness error
}

// runWorkload runs the load, the recovery and the final reads. The workload's actors, if any, run
// concurrently.
func (r *run) runWorkload(ctx context.Context) (err error) {
	w, ok := r.test.Workload.(Acting)
	if !ok {
		return r.runPhases(ctx, r.runLoad, r.runRecovery, r.runFinalReads)
	}
	actx, stop := context.WithCancel(ctx)
	a := &actorGroup{
		r:           r,
		loadDone:    make(chan struct{}),
		readsDone:   make(chan struct{}),
		exited:      make(chan struct{}),
		stop:        stop,
		nextProcess: firstActorProcess,
	}
	go func() {
		var harnessErr error
		defer close(a.exited)
		defer func() { a.fail(harnessErr) }()
		defer Guard("the workload's actors", &harnessErr)
		w.Act(actx, a.scene())
	}()
	defer func() { err = errors.Join(err, a.shutdown()) }()
	signalLoadDone := func(context.Context) error { close(a.loadDone); return nil }
	r.actors = a
	return r.runPhases(ctx, r.runLoad, signalLoadDone, r.runRecovery, r.runFinalReads, a.awaitDone)
}

func (a *actorGroup) scene() Scene {
	t := a.r.test
	return Scene{
		Seed: t.Seed, Rate: t.Rate, Windows: t.Windows, LoadOver: a.loadDone, ReadOver: a.readsDone,
		NewActor: func() *Actor { return &Actor{group: a} },
	}
}

// runFinalWrites runs the probes, which write to each partition to test its availability. It then
// calls Settling.Settle if the workload implements it. Without a quorum, neither can succeed.
func (r *run) runFinalWrites(ctx context.Context) (err error) {
	if r.hasLostQuorum() {
		return nil
	}
	if !r.probesFailed { // a second round would double the outage that passes
		if _, err := r.runProbes(ctx); err != nil {
			return err
		}
	}
	w, ok := r.test.Workload.(Settling)
	if !ok || r.actors == nil || ctx.Err() != nil {
		return nil
	}
	ctx, end := waits.Begin(ctx, "the workload to finish its open work")
	defer end()
	ctx, cancel := context.WithTimeout(ctx, actorTimeout)
	defer cancel()
	defer Guard("settling the workload", &err)
	w.Settle(ctx, r.actors.scene())
	return nil
}

// awaitDone signals the end of the final reads, and waits for the actors to finish.
func (a *actorGroup) awaitDone(ctx context.Context) error {
	close(a.readsDone)
	ctx, end := waits.Begin(ctx, "the workload's consumers to finish")
	defer end()
	for began := time.Now(); time.Since(began) < actorTimeout; {
		select {
		case <-a.exited:
			return nil
		default:
		}
		if a.r.hasLostQuorum() || !Sleep(ctx, actorPollInterval) {
			return nil
		}
	}
	return fmt.Errorf("the workload's actors were still running %v after the final reads", actorTimeout)
}

// shutdown stops the actors, and returns their first error.
func (a *actorGroup) shutdown() error {
	a.stop()
	timer := time.NewTimer(attemptTimeout)
	defer timer.Stop()
	select {
	case <-a.exited:
	case <-timer.C:
		return fmt.Errorf("the workload's actors have not returned %v after their context was cancelled", attemptTimeout)
	}
	return a.firstError()
}

// firstError returns the first harness error of the actors.
func (a *actorGroup) firstError() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

// fail stores the first harness error and stops the actors. It ignores nil.
func (a *actorGroup) fail(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err != nil && a.err == nil {
		a.err = err
		a.stop()
	}
}

// Actor performs and records ops for one goroutine of an Acting workload or a Nemesis. After an
// indeterminate (info) completion it continues under a new process number, with a new client.
type Actor struct {
	group   *actorGroup
	process int // 0: not assigned yet
	client  Client
}

// Do invokes an op of one of the workload's Functions with the given timeout, and returns its
// completion. If the op could not be invoked, the result is a fail that is not recorded in the
// history.
func (a *Actor) Do(ctx context.Context, op histories.Op, timeout time.Duration) histories.Op {
	r := a.group.r
	f, ok := r.functions[op.F]
	if !ok {
		a.group.fail(undeclaredFunctionError(r.test.Workload, op.F))
	}
	if ok && a.client == nil && ctx.Err() == nil {
		var err error
		if a.client, err = openClient(ctx, r.test.Cluster, a.processID()); err != nil {
			r.test.Logger.Debug("no client", "process", a.process, "err", err)
			a.client = nil
			op.Type, op.Err = histories.Fail, err.Error()
			return op
		}
	}
	if !ok || a.client == nil || ctx.Err() != nil || !a.record(&op, histories.Invoke) {
		op.Type = histories.Fail
		return op
	}
	if op.Node != "" {
		ctx = pinned.With(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	op, harnessErr := invoke(ctx, a.client, f, op)
	a.group.fail(harnessErr)
	a.record(&op, op.Type)
	if op.Type == histories.Info {
		a.Close()
	}
	return op
}

// Did records the invocation and ok completion of a local op, which needs no client.
func (a *Actor) Did(op histories.Op) {
	invoked := op
	invoked.Msgs = nil
	if a.record(&invoked, histories.Invoke) {
		a.record(&op, histories.OK)
	}
}

// Close closes the client. The actor may be used again.
func (a *Actor) Close() {
	if a.client != nil {
		if err := closeClient(a.client); err != nil {
			a.group.r.test.Logger.Debug("closing a client", "process", a.process, "err", err)
		}
	}
	a.client, a.process = nil, 0
}

// processID returns the actor's process number, and assigns one if necessary.
func (a *Actor) processID() int {
	if a.process == 0 {
		a.group.mu.Lock()
		defer a.group.mu.Unlock()
		a.process = a.group.nextProcess
		a.group.nextProcess++
	}
	return a.process
}

// record writes op to the history with type t, and reports whether it succeeded.
func (a *Actor) record(op *histories.Op, t histories.Type) bool {
	op.Type, op.Process = t, a.processID()
	var err error
	*op, err = a.group.r.test.Recorder.Record(*op)
	a.group.fail(err)
	return err == nil
}
