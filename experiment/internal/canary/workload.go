package canary

import (
	"context"
	"errors"
	"sync"

	"github.com/assay-project/assay/harness"
)

// Monitored returns a workload that also runs the live check.
func (l *LiveCheck) Monitored(w harness.Workload) harness.Workload { return monitoredWorkload{w, l} }

// monitoredWorkload runs a live check concurrently with a workload.
type monitoredWorkload struct {
	harness.Workload
	live *LiveCheck
}

var _ harness.Acting = monitoredWorkload{}

// Setup sets up the wrapped workload, and then saves a canary's topic in its state file.
func (w monitoredWorkload) Setup(ctx context.Context, c harness.Cluster) error {
	if err := w.Workload.Setup(ctx, c); err != nil || w.live.Canary == nil {
		return err
	}
	return w.live.Canary.saveTopic(c)
}

// Finals returns the reads of the whole log that end a run. A canary has none, because its last
// window replaces them.
func (w monitoredWorkload) Finals(c harness.Cluster) [][]harness.FinalRead {
	if w.live.Canary != nil {
		return nil
	}
	return w.Workload.Finals(c)
}

// Settle forwards the call if the wrapped workload implements harness.Settling.
func (w monitoredWorkload) Settle(ctx context.Context, s harness.Scene) {
	if inner, ok := w.Workload.(harness.Settling); ok {
		inner.Settle(ctx, s)
	}
}

// Act runs the monitor alongside the wrapped workload's background activity, until that activity
// and the workload's reads have ended. A canary also rechecks the messages from before its restart,
// and finally checks its last window.
func (w monitoredWorkload) Act(ctx context.Context, s harness.Scene) {
	watchCtx, stop := context.WithCancel(ctx)
	var actorPanic error
	var actors sync.WaitGroup
	actors.Go(func() {
		defer stop()
		defer harness.Guard("the workload's actors", &actorPanic)
		if inner, ok := w.Workload.(harness.Acting); ok {
			inner.Act(ctx, s)
		}
		select {
		case <-s.ReadOver:
		case <-ctx.Done():
		}
	})
	var recheckPanic error
	var rechecking sync.WaitGroup
	if c := w.live.Canary; c != nil && c.rechecker != nil {
		rechecking.Go(func() {
			defer harness.Guard("the check of earlier messages", &recheckPanic)
			c.rechecker.Watch(watchCtx)
			c.rechecker.Finish(ctx)
		})
	}
	w.live.monitor.Watch(watchCtx)
	actors.Wait()
	if actorPanic == nil && w.live.Canary != nil && ctx.Err() == nil {
		w.live.monitor.Finish(ctx)
	}
	rechecking.Wait()
	if err := errors.Join(actorPanic, recheckPanic); err != nil {
		panic(err) // the harness turns a panic of this goroutine into an error of the run
	}
}
