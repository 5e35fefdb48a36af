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

// formAttempts is how often a cluster is started before Form gives up.
const formAttempts = 4

// Resetter can start a node again with an empty disk.
type Resetter interface {
	harness.Wiper
	Boot(ctx context.Context, n harness.NodeID) error
}

// Form calls await, which waits until running nodes have formed a cluster. If that takes longer than
// sys.FormTime, Form logs the reason and starts all nodes again with empty disks. The limit doubles
// with each attempt, in case the machine is only slow.
func Form(ctx context.Context, sys *target.System, nodes Resetter, log *slog.Logger, await func(context.Context) error) error {
	if sys.FormTime <= 0 {
		return await(ctx)
	}
	start := time.Now()
	for attempt, limit := 1, sys.FormTime; ; attempt, limit = attempt+1, 2*limit {
		limited, cancel := context.WithTimeout(ctx, limit)
		err := await(limited)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
		if attempt == formAttempts {
			return fmt.Errorf("no cluster formed in %d attempts (%v): %w", attempt, time.Since(start).Round(time.Second), err)
		}
		warning := fmt.Sprintf("no cluster formed within %v, so all nodes were restarted with empty disks (%v)", limit, err)
		log.Warn("retrying the start", "attempt", attempt, "warning", warning) // shown with the verdict
		if err := reset(ctx, nodes, sys.Nodes); err != nil {
			return fmt.Errorf("restart the cluster: %w", err)
		}
	}
}

// reset wipes all nodes before it starts any, so that no state of the failed attempt survives.
func reset(ctx context.Context, r Resetter, nodes []harness.NodeID) error {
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
