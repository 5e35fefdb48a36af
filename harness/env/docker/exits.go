package docker

import (
	"context"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
)

var _ harness.Supervisor = (*Cluster)(nil)

// OnExit implements harness.Supervisor.
func (c *Cluster) OnExit(report func(harness.Exit)) { c.exits.OnExit(report) }

// HasExited implements harness.Supervisor.
func (c *Cluster) HasExited(id harness.NodeID) bool {
	state, _ := c.stateIfDown(id)
	return state.Role == harness.RoleFailed
}

// superviseNode waits until a container that has just started exits, and reports the exit unless it
// was requested. output identifies that start.
func (c *Cluster) superviseNode(e *engine, n *node, output *nodeOutput, started time.Time, listened bool) {
	ctx, release := c.lifecycle.Bound(context.Background())
	defer release()
	if _, err := e.awaitExit(ctx, n.name); err != nil {
		return
	}
	// A fault that stops the node holds the lock until it has marked the node as down.
	err := c.withNode(ctx, n.ID, func(e *engine, n *node) error {
		if down := n.down.Load(); n.output.Load() != output || down != nil && !down.unexpected {
			return nil
		}
		state, err := e.containerState(ctx, n)
		if err == nil && c.disks != nil {
			err = c.disks.reapIfExited(ctx, e, n)
		}
		if err != nil || state.Running {
			return err
		}
		n.markUnexpectedExit(state)
		n.copied.MarkFailed()
		down, _ := c.stateIfDown(n.ID)
		exit := harness.Exit{Node: n.ID, Status: state.ExitCode, Started: started, Listened: listened, Cause: down.Cause}
		c.exits.Report(exit, output.lastBytes(ctx))
		if listened { // otherwise Boot has returned the error
			c.failStart(fmt.Errorf("node %s: %w with exit code %d: %s", n.ID, harness.ErrNodeExited, state.ExitCode, output.lastLines(ctx)))
		}
		return nil
	})
	if err != nil && !c.lifecycle.Over() {
		c.logger.Warn("a node's exit could not be recorded", "node", n.ID, "err", err)
	}
}
