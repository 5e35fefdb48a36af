package docker

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/process/osproc"
)

const sigkillExitCode = 128 + 9

// injectFault calls fn while holding the node's lock. fn returns the fault's effect: a count and a
// description of what it actually did. Stop waits for fn instead of canceling it.
func (c *Cluster) injectFault(ctx context.Context, id harness.NodeID, fn func(context.Context, *engine, *node) (harness.Effect, error)) (harness.Effect, error) {
	return fleet.WithNode(ctx, c.lifecycle, c.nodes, id,
		func(lockCtx context.Context, n *node) (harness.Effect, error) {
			if err := n.state.Lock(lockCtx); err != nil {
				return harness.Effect{}, err
			}
			defer n.state.Unlock()
			return fn(ctx, c.engine, n)
		})
}

// withNode is like injectFault, for operations that do not report a harness.Effect.
func (c *Cluster) withNode(ctx context.Context, id harness.NodeID, fn func(*engine, *node) error) error {
	_, err := c.injectFault(ctx, id, func(_ context.Context, e *engine, n *node) (harness.Effect, error) {
		return harness.Effect{}, fn(e, n)
	})
	return err
}

// holdNode calls fn while holding the node's lock. It is a fleet.WithLockFunc.
func (c *Cluster) holdNode(ctx context.Context, id harness.NodeID, fn func(context.Context) error) error {
	return c.withNode(ctx, id, func(*engine, *node) error { return fn(ctx) })
}

// Kill sends SIGKILL to a node, even a paused one. It implements harness.Killer.
func (c *Cluster) Kill(ctx context.Context, id harness.NodeID) (harness.Effect, error) {
	return c.injectFault(ctx, id, c.kill)
}

func (c *Cluster) kill(ctx context.Context, e *engine, n *node) (harness.Effect, error) {
	if c.disks != nil {
		return c.disks.kill(ctx, e, n)
	}
	before, err := c.inspectBeforeStop(ctx, e, n)
	if err != nil || !before.Running {
		return harness.Effect{}, err
	}
	if _, err := e.api.ContainerKill(ctx, n.name, client.ContainerKillOptions{Signal: "SIGKILL"}); err != nil {
		return harness.Effect{}, fmt.Errorf("kill node %s: %w", n.ID, err)
	}
	code, err := e.awaitExit(ctx, n.name)
	if err != nil {
		return harness.Effect{}, err
	}
	n.clearFrozen()
	if code != sigkillExitCode {
		n.markUnexpectedExit(container.State{ExitCode: int(code)})
		return harness.Effect{}, fmt.Errorf("node %s exited with code %d before it could be killed; see its log", n.ID, code)
	}
	n.markDown("it was killed")
	return fleet.KillEffect(n.ID, before.Pid), nil
}

// inspectBeforeStop returns the container state of a node that is about to be killed or shut down.
// It collects the packet counters of a running node, and otherwise records the exit.
func (c *Cluster) inspectBeforeStop(ctx context.Context, e *engine, n *node) (container.State, error) {
	state, err := e.containerState(ctx, n)
	if err == nil && !state.Running {
		n.markUnexpectedExit(state)
	} else if err == nil {
		c.collectRuleCounters(ctx, e, n)
	}
	return state, err
}

// Shutdown sends the stop signal. It kills a node that does not exit within 10 s or a third of the target's
// StartTime, whichever is longer. The effect reports such a kill. It implements harness.Killer.
func (c *Cluster) Shutdown(ctx context.Context, id harness.NodeID) (harness.Effect, error) {
	return c.injectFault(ctx, id, c.shutdown)
}

func (c *Cluster) shutdown(ctx context.Context, e *engine, n *node) (harness.Effect, error) {
	before, err := c.inspectBeforeStop(ctx, e, n)
	if err != nil || !before.Running {
		return harness.Effect{}, err
	}
	begin, timeout := time.Now(), fleet.ShutdownTimeoutFor(c.sys)
	var servers machine.ServerExits
	left := timeout
	switch {
	case c.disks != nil: // let the agent kill the node before the engine does
		left += containerExitTimeout
	case n.frozen != nil: // the agent cannot run
		servers.HasUnseen = true
	default: // the engine would signal only the first process
		servers = e.stopThroughAgent(ctx, n, timeout)
		left = max(0, timeout-time.Since(begin))
	}
	seconds := int(math.Ceil(left.Seconds()))
	if _, err := e.api.ContainerStop(ctx, n.name, client.ContainerStopOptions{Timeout: &seconds}); err != nil {
		return harness.Effect{}, fmt.Errorf("stop node %s: %w", n.ID, err)
	}
	after, err := e.containerState(ctx, n)
	if err != nil {
		return harness.Effect{}, err
	}
	outcome := fleet.ShutdownOutcome{
		Node: n.ID, Signal: n.stopSignal, Took: time.Since(begin), Timeout: timeout,
		Exit: servers.NodeStatus(machine.ExitStatus(after.ExitCode)), HasUnseenExit: servers.HasUnseen,
	}
	outcome.WasKilled = outcome.Exit == machine.Killed && outcome.Took >= timeout
	if outcome.Exit.IsCrash() {
		started, _ := time.Parse(time.RFC3339Nano, before.StartedAt) // the engine always sets it
		exit := harness.Exit{Node: n.ID, Status: int(outcome.Exit), Started: started, Listened: true, Stopping: true}
		c.exits.Report(exit, n.output.Load().lastBytes(ctx))
	}
	n.markDown("it was shut down")
	n.clearFrozen()
	return outcome.Effect(), nil
}

// stopThroughAgent shuts down a node without a disk. After a failure, it is left to the engine.
func (e *engine) stopThroughAgent(ctx context.Context, n *node, timeout time.Duration) machine.ServerExits {
	ctx, cancel := context.WithTimeout(ctx, timeout+containerExitTimeout)
	defer cancel()
	call := func(isFirstPaused bool) (reply agent.StopReply, err error) {
		req, err := json.Marshal(agent.StopRequest{Signal: n.stopSignal, Timeout: timeout, IsFirstPaused: isFirstPaused})
		if err == nil {
			err = e.execAgent(ctx, n.name, agent.CmdStop, req, &reply)
		}
		return reply, err
	}
	reply, err := call(false)
	if err == nil && reply.NeedsPause {
		if _, err = e.api.ContainerKill(ctx, n.name, client.ContainerKillOptions{Signal: "SIGSTOP"}); err == nil {
			reply, err = call(true)
		}
	}
	if err != nil {
		_, _ = e.api.ContainerKill(ctx, n.name, client.ContainerKillOptions{Signal: "SIGCONT"}) // it may have exited
		return machine.ServerExits{HasUnseen: true}
	}
	return reply.Servers
}

// Boot starts a node, unless it is already running. It implements harness.Killer.
func (c *Cluster) Boot(ctx context.Context, id harness.NodeID) error {
	return c.withNode(ctx, id, func(e *engine, n *node) error {
		current, err := e.containerState(ctx, n)
		if err != nil || current.Running {
			return err
		}
		return c.startWithCurrentSpec(ctx, e, n)
	})
}

// Wipe kills a node and deletes its data by replacing its container and volumes, even if the node is
// already down. It implements harness.Wiper.
func (c *Cluster) Wipe(ctx context.Context, id harness.NodeID) (effect harness.Effect, err error) {
	err = c.withNode(ctx, id, func(e *engine, n *node) error {
		killEffect, err := c.kill(ctx, e, n)
		if err != nil {
			return err
		}
		size, err := e.diskSize(ctx, n)
		if err != nil {
			return err
		}
		if err := c.eraseDisk(ctx, e, n); err != nil {
			return err
		}
		remaining, err := e.diskSize(ctx, n)
		if err != nil {
			return err
		}
		effect = fleet.WipeEffect(n.ID, killEffect.Count > 0, size-remaining)
		return nil
	})
	return effect, err
}

// eraseDisk replaces the container and the volumes of a stopped node.
func (c *Cluster) eraseDisk(ctx context.Context, e *engine, n *node) error {
	c.saveLogs(ctx, e, n)
	if err := c.removeNodeContainer(ctx, e, n); err != nil {
		return err
	}
	if err := e.removeVolumes(ctx, n); err != nil {
		return fmt.Errorf("wipe node %s: %w", n.ID, err)
	}
	n.appliedRules = nil
	n.hasData.Store(false)
	if c.disks != nil {
		c.disks.SetCorrupted(n.ID, false)
	}
	return c.createContainer(ctx, e, n)
}

// Pause implements harness.Pauser with the cgroup freezer, or with SIGSTOP if there is a
// Config.Disk. The node's threads stop, but the kernel still handles its connections. The effect
// counts the milliseconds for which it was frozen. For a node that is down, there is no effect.
func (c *Cluster) Pause(ctx context.Context, id harness.NodeID) (harness.Undo, error) {
	n, _ := c.findNode(id) // holdNode rejects an unknown node
	if c.disks != nil {    // the freezer would also stop the disk's FUSE server, blocking disk faults
		return fleet.Freeze(ctx, id, c.holdNode, c.disks.Do, func() *fleet.Process { return n.disk.current.Process })
	}
	freezer := func(ctx context.Context, _ harness.NodeID, req machine.Request) (r machine.Reply, err error) {
		r.Hit, err = c.freezeOrThaw(ctx, c.engine, n, req.Op)
		return r, err
	}
	return fleet.Freeze(ctx, id, c.holdNode, freezer, func() *fleet.Process { return n.frozen })
}

// freezeOrThaw pauses or unpauses a container through the engine. After a thaw it updates the
// network rules, which cannot be changed in a frozen container.
func (c *Cluster) freezeOrThaw(ctx context.Context, e *engine, n *node, op machine.Op) (applied bool, err error) {
	state, err := e.containerState(ctx, n)
	switch {
	case err != nil || !state.Running:
		return false, err
	case op == machine.OpThaw:
		if _, err := e.api.ContainerUnpause(ctx, n.name, client.ContainerUnpauseOptions{}); err != nil {
			return false, err
		}
		n.clearFrozen()
		return state.Paused, c.syncRules(ctx, e, n)
	case n.frozen != nil:
		return true, nil
	}
	if _, err := e.api.ContainerPause(ctx, n.name, client.ContainerPauseOptions{}); err != nil {
		return false, err
	}
	before, measurable := contextSwitches(state.Pid, n.containerID)
	p := fleet.NewProcess()
	// Moved is called when the pause ends, to verify that the container did not run.
	n.frozen, p.Moved = p, func() string {
		if current, err := e.containerState(context.WithoutCancel(ctx), n); !p.Over() && (err != nil || !current.Paused) {
			return "was not frozen"
		}
		if after, ok := contextSwitches(state.Pid, n.containerID); ok && measurable && after != before {
			return fmt.Sprintf("ran %d times while it should have been frozen", after-before)
		}
		return ""
	}
	return true, nil
}

// clearFrozen records that the container was thawed or has exited.
func (n *node) clearFrozen() {
	if n.frozen != nil {
		n.frozen.End()
		n.frozen = nil
	}
}

// contextSwitches counts the context switches of all threads of a container's first process. ok is
// false if pid is not visible on this host or does not belong to the container, because the engine
// may be on another machine.
func contextSwitches(pid int, containerID string) (count int64, ok bool) {
	cgroup, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cgroup")
	if err != nil || containerID == "" || !bytes.Contains(cgroup, []byte(containerID)) {
		return 0, false
	}
	return osproc.ContextSwitches(pid)
}
