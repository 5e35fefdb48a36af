package canary

import (
	"context"
	"sync"

	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/harness"
)

// workload is the monitored workload of a canary.
type workload struct {
	live.Workload
	canary *Canary
}

// Setup sets up the wrapped workload, and then saves the topic in the state file.
func (w workload) Setup(ctx context.Context, c harness.Cluster) error {
	if err := w.Workload.Setup(ctx, c); err != nil {
		return err
	}
	return w.canary.saveTopic(c)
}

// Finals returns no reads of the whole log, because the last window replaces them.
func (workload) Finals(harness.Cluster) [][]harness.FinalRead { return nil }

// Act also rechecks the messages from before the canary's restart, and finally checks the last
// window.
func (w workload) Act(ctx context.Context, s harness.Scene) {
	watchCtx, stop := context.WithCancel(ctx)
	var recheckPanic error
	var rechecking sync.WaitGroup
	defer func() {
		stop()
		rechecking.Wait()
		if recheckPanic != nil {
			panic(recheckPanic) // the harness turns a panic of this goroutine into an error of the run
		}
	}()
	if r := w.canary.rechecker; r != nil {
		rechecking.Go(func() {
			defer harness.Guard("the check of earlier messages", &recheckPanic)
			r.Watch(watchCtx)
			r.Finish(ctx)
		})
	}
	w.Workload.Act(ctx, s)
	stop()
	if ctx.Err() == nil {
		w.Monitor.Finish(ctx)
	}
}
