package nemesis

import (
	"context"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
)

// This file tells the disks that wait for a step when writes are acknowledged. They hold the steps of background
// tasks until then, so that the crash follows a write in each window between two of those steps.

// writePollInterval is well below the time for which a disk holds a step.
const writePollInterval = 10 * time.Millisecond

// stepHolder is a cluster whose disks hold background steps.
type stepHolder interface {
	// ReportWrite says that a write was sent and acknowledged since the last call.
	ReportWrite(ctx context.Context, n harness.NodeID) error
}

// reportWrites calls ReportWrite for the running ones of some nodes, until stop is called. It may be called again.
func (inj *injection) reportWrites(ctx context.Context, nodes []harness.NodeID) (stop func()) {
	holder, ok := harness.Can[stepHolder](inj.stage.Cluster)
	if !ok || inj.stage.Writes == nil || inj.stage.PendingWrites == nil {
		return func() {}
	}
	waitCtx, cancel := context.WithCancel(ctx)
	var reporters sync.WaitGroup
	for _, n := range nodes {
		reporters.Go(func() {
			for awaitNewWrite(waitCtx, inj.stage) {
				if !inj.nemesis.nodes.Down(n) {
					_ = holder.ReportWrite(ctx, n) // the hold expires, and the wait for the step reports errors
				}
			}
		})
	}
	return func() {
		cancel()
		reporters.Wait()
	}
}

// awaitNewWrite waits for the acknowledgement of a write that has not been sent yet. It returns false if ctx ends.
func awaitNewWrite(ctx context.Context, stage harness.Stage) bool {
	pending := int64(stage.PendingWrites())
	for sent := pending + stage.Writes(); harness.Sleep(ctx, writePollInterval); {
		if stage.Writes() > sent {
			return true
		}
	}
	return false
}
