package live

import (
	"context"
	"sync"

	"github.com/assay-project/assay/harness"
)

// Workload runs a Monitor concurrently with another workload.
type Workload struct {
	harness.Workload
	Monitor *Monitor
}

var _ harness.Acting = Workload{}

// Settle forwards the call if the wrapped workload implements harness.Settling.
func (w Workload) Settle(ctx context.Context, s harness.Scene) {
	if inner, ok := w.Workload.(harness.Settling); ok {
		inner.Settle(ctx, s)
	}
}

// Act runs the monitor alongside the wrapped workload's background activity, until that activity
// and the workload's reads have ended.
func (w Workload) Act(ctx context.Context, s harness.Scene) {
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
	w.Monitor.Watch(watchCtx)
	actors.Wait()
	if actorPanic != nil {
		panic(actorPanic) // the harness turns a panic of this goroutine into an error of the run
	}
}
