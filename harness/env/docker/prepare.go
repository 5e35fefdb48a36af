// The commands that prepare a node's disk: target.Container.Format and Prepare. Each has a start of the
// node's container to itself, so its exit cannot be mistaken for the node's.

package docker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/moby/moby/client"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/nodes/machine"
)

// isEmpty implements target.Place.IsEmpty.
func (c *Cluster) isEmpty(id harness.NodeID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.findNode(id)
	return err != nil || !n.hasData.Load()
}

// prepareDisk runs the command that a stopped node's disk needs, if any. On an empty disk, it also
// arranges for the initial files.
func (c *Cluster) prepareDisk(ctx context.Context, e *engine, n *node, desired target.Container) error {
	preparation := fleet.Preparation{Node: n.ID, IsFormat: !n.hasData.Load(), IsFirst: n.starts == 0}
	step := agent.Step{Command: desired.Prepare}
	if preparation.IsFormat {
		step = agent.Step{IsNewDisk: true, Files: desired.Initial, Command: desired.Format}
	}
	if !step.IsNewDisk && len(step.Command) == 0 {
		return nil
	}
	var err error
	if n.nextStep, err = json.Marshal(step); err != nil {
		return fmt.Errorf("prepare node %s: %w", n.ID, err)
	}
	if len(step.Command) == 0 {
		return nil
	}
	n.markDown("its preparation has not succeeded")
	c.copyBeforeRestart(ctx, e, n, desired)
	output, err := c.startContainer(ctx, e, n)
	if err != nil {
		return err
	}
	err = preparation.Await(ctx, c.sys,
		func(ctx context.Context) (machine.ExitStatus, error) { return c.awaitPreparation(ctx, e, n) },
		func() string { return output.lastLines(ctx) })
	if err == nil {
		n.hasData.Store(true)
		c.diskTraces.Started(string(n.ID))
	}
	if err == nil || c.lifecycle.Over() {
		return err
	}
	n.copied.MarkFailed()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineCallTimeout)
	defer cancel()
	_, _ = c.kill(ctx, e, n) // it may be exiting by itself
	if preparation.IsFormat {
		err = errors.Join(err, c.eraseDisk(ctx, e, n))
	}
	return err
}

// startWithStep starts n's container, whose agent executes n.nextStep. The step file is written even
// if there is no step, because the engine protects agent.Dir only if it exists.
func (e *engine) startWithStep(ctx context.Context, n *node) error {
	step := n.nextStep
	if step == nil {
		step = []byte("{}")
	}
	if !bytes.Equal(step, n.storedStep) {
		n.storedStep = nil // unknown if the write fails
		if err := e.writeFile(ctx, n.name, agent.StepPath, step); err != nil {
			return fmt.Errorf("describe its preparation: %w", err)
		}
	}
	n.storedStep, n.nextStep = step, nil
	_, err := e.api.ContainerStart(ctx, n.name, client.ContainerStartOptions{})
	return err
}

// awaitPreparation waits for the command to exit. It lets the network rules change meanwhile, because
// the command may be waiting for a partition to heal.
func (c *Cluster) awaitPreparation(ctx context.Context, e *engine, n *node) (machine.ExitStatus, error) {
	ctx, release := c.lifecycle.Bound(ctx)
	defer release()
	n.isPreparing = true
	n.state.Unlock()
	code, err := e.awaitExit(ctx, n.name)
	_ = n.state.Lock(context.WithoutCancel(ctx)) // cannot fail without a deadline
	n.isPreparing = false
	return machine.ExitStatus(code), err
}
