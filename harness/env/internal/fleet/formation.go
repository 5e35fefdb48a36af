package fleet

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// maxFormationAttempts is the number of times that a cluster is started before AwaitFormation gives
// up.
const maxFormationAttempts = 4

// Resetter can restart a node with an empty disk.
type Resetter interface {
	harness.Wiper
	Boot(ctx context.Context, n harness.NodeID) error
}

// AwaitFormation calls await, which waits until the running nodes have formed a cluster. If that
// takes longer than sys.FormTime, it logs the reason and restarts all nodes with empty disks. The
// timeout doubles with each attempt, in case the machine is merely slow.
func AwaitFormation(ctx context.Context, sys *target.System, nodes Resetter, log *slog.Logger, await func(context.Context) error) error {
	if sys.FormTime <= 0 {
		return await(ctx)
	}
	start := time.Now()
	for attempt, timeout := 1, sys.FormTime; ; attempt, timeout = attempt+1, 2*timeout {
		attemptCtx, cancel := context.WithTimeout(ctx, timeout)
		err := await(attemptCtx)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
		if attempt == maxFormationAttempts {
			return fmt.Errorf("no cluster formed in %d attempts (%v): %w", attempt, time.Since(start).Round(time.Second), err)
		}
		warning := fmt.Sprintf("no cluster formed within %v, so all nodes were restarted with empty disks (%v)", timeout, err)
		log.Warn("retrying the start", "attempt", attempt, "warning", warning) // shown with the verdict
		if err := resetNodes(ctx, nodes, sys.Nodes); err != nil {
			return fmt.Errorf("restart the cluster: %w", err)
		}
	}
}

// resetNodes wipes all nodes before it starts any, so that no state of the failed attempt survives.
func resetNodes(ctx context.Context, r Resetter, nodes []harness.NodeID) error {
	for _, n := range nodes {
		if _, err := r.Wipe(ctx, n); err != nil {
			return err
		}
	}
	boots, ctx := errgroup.WithContext(ctx)
	for _, n := range nodes {
		boots.Go(func() error { return r.Boot(ctx, n) })
	}
	return boots.Wait()
}
