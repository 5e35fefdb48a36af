// Cluster shutdown.

package local

import (
	"context"
	"errors"
	"fmt"

	"github.com/assay-project/assay/harness/env/internal/fleet"
)

// Stop implements harness.Cluster. It kills all processes and removes the directories, even if
// Start did not complete. It first cancels the node operations in progress and waits for them to
// return.
func (c *Cluster) Stop(ctx context.Context) error {
	c.Events.End()
	if err := c.Life.End(ctx); err != nil {
		return err
	}
	select {
	case c.stopLock <- struct{}{}:
		defer func() { <-c.stopLock }()
	case <-ctx.Done():
		return fmt.Errorf("stop the cluster: another stop is in progress: %w", ctx.Err())
	}
	c.starter.close() // no process can start after this
	ctx, cancel := context.WithTimeout(ctx, fleet.DrainTimeout)
	defer cancel()
	defer fleet.LockAll(ctx, c.nodes, fleet.DrainTimeout/2)() // leaves half of the timeout for processes to exit
	errs := []error{c.sys.Close()}
	for _, n := range c.nodes {
		if p := n.proc.Load(); p != nil {
			p.Asked.CompareAndSwap(false, !p.Over())
			errs = append(errs, p.kill(ctx))
		}
	}
	errs = append(errs, c.runDir.killStrayProcesses(ctx))
	c.logTimes.Stop(c.Logger)
	errs = append(errs, c.runDir.remove())
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("stop the cluster (run assay clean to retry): %w", err)
	}
	return nil
}
