package docker

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/records/datadirs"
	"github.com/assay-project/assay/internal/records/eventlog"
)

// node is one container with its volumes. The embedded field is the node's lock, which serializes the
// operations on the node. The fields before down never change.
type node struct {
	name      string // the container name
	hostOctet int    // its host number in the subnet

	down    atomic.Pointer[downState]  // nil if the node is believed to be up; read without the lock
	output  atomic.Pointer[nodeOutput] // of the latest start, or nil
	hasData atomic.Bool                // its disk is not empty

	fleet.Turn
	// state guards the fields after it. An operation takes it after the node's lock, and releases it only
	// in awaitPreparation. Network faults take it alone.
	state   fleet.Turn
	spec    containerSpec
	images  map[string]string // derived images by containerSpec.baseImage, one for each version
	volumes []mount.Mount
	starts  int            // of all its containers
	copied  *datadirs.Copy // from before the latest start, or nil
	disk    nodeDisk       // unused without Config.Disk
	// containerID is the Docker ID of the current container. A wipe replaces the container.
	containerID  string
	stopSignal   string         // what the node gets from a shutdown
	hasRun       bool           // its server has been started
	isPreparing  bool           // the container runs a Format or Prepare command
	frozen       *fleet.Process // nil unless the engine has paused the container
	appliedRules []byte         // the encoded network rules that are active in the container, or nil
	storedRules  []byte         // the container's rules file, which applies at its next start, or nil
	nextStep     []byte         // the encoded agent.Step of its next start, or nil
	storedStep   []byte         // the container's step file, or nil
}

// downState records why a node is down.
type downState struct {
	reason     string
	unexpected bool // the harness did not stop the node
}

func newNode(runID string, id harness.NodeID, host int) *node {
	name := "assay-" + runID + "-" + string(id)
	n := &node{Turn: fleet.NewNodeLock(id), state: fleet.NewNodeLock(id), name: name, hostOctet: host}
	n.markDown("it has not been started")
	return n
}

// markDown records that the harness stopped the node.
func (n *node) markDown(reason string) { n.down.Store(&downState{reason: reason}) }

// markUnexpectedExit records the exit code of a container that the harness did not stop. It does
// nothing if the node is already known to be down.
func (n *node) markUnexpectedExit(s container.State) {
	n.down.CompareAndSwap(nil, &downState{
		reason:     fmt.Sprintf("it exited unexpectedly with exit code %d", s.ExitCode),
		unexpected: true,
	})
}

// createContainer creates the container and volumes of n without starting it. Canceling ctx does not
// interrupt the engine call, because the container could then appear after Stop has cleaned up.
func (c *Cluster) createContainer(ctx context.Context, e *engine, n *node) (err error) {
	if err := ctx.Err(); err != nil {
		return err
	}
	callCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineCallTimeout)
	defer cancel()
	if n.stopSignal, err = e.stopSignal(callCtx, n.spec); err != nil {
		return err
	}
	request := c.containerRequest(n)
	if err := e.createVolumes(callCtx, n, request.config.Labels); err != nil {
		return err
	}
	id, err := e.createContainer(callCtx, request, c.logger)
	if err != nil && c.disks != nil { // a policy may reject the privileges, in any words
		return fmt.Errorf("%w: %s", err, agent.MountHelp)
	} else if err != nil {
		return err
	}
	n.containerID = id
	n.storedRules, n.storedStep, n.nextStep = nil, nil, nil
	return nil
}

// containerRequest describes n's container.
func (c *Cluster) containerRequest(n *node) containerRequest {
	request := containerRequest{
		name: n.name,
		config: container.Config{
			Image: n.spec.image, Hostname: string(n.ID), Cmd: n.spec.args, StopSignal: n.stopSignal,
			Labels: labels(c.runID, map[string]string{LabelNode: string(n.ID)}),
		},
		host: container.HostConfig{
			// A node that replaced the agent's executable would get its capabilities. The paths in
			// /proc are Docker's defaults, which this list overrides.
			ReadonlyPaths: []string{binaryPath, agent.Dir, "/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"},
			NetworkMode:   container.NetworkMode(c.networkName()),
			CapAdd:        []string{"NET_ADMIN"},
			Mounts:        n.volumes,
			LogConfig:     container.LogConfig{Type: "json-file"},
		},
		address: c.nodeIP(n.ID),
	}
	env := maps.Clone(n.spec.env)
	env[agent.StartsEnv] = strconv.Itoa(n.starts)
	if c.events != nil {
		env[eventlog.DirVariable] = containerEventDir
	}
	for key, value := range env {
		request.config.Env = append(request.config.Env, key+"="+value)
	}
	if c.disks != nil {
		allowMounts(&request.host)
		request.config.StopSignal = "SIGTERM" // for the agent, which sends the node's
	}
	const firstUnprivilegedPort = 1024
	if slices.ContainsFunc(c.sys.PortsOf(n.ID), func(p target.Port) bool { return p.Number < firstUnprivilegedPort }) {
		request.host.Sysctls = map[string]string{"net.ipv4.ip_unprivileged_port_start": "0"} // Podman does not set it
	}
	return request
}

// startContainer starts n's container with the active network rules, and tails its log.
func (c *Cluster) startContainer(ctx context.Context, e *engine, n *node) (*nodeOutput, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	set := c.rules.RulesFor(n.ID, c.nodeIP, nil)
	rules, err := set.Encode()
	if err != nil {
		return nil, fmt.Errorf("encode the active rules: %w", err)
	}
	callCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineCallTimeout)
	defer cancel()
	// Rules applied at run time were lost when the container stopped. Only the rules file persists.
	if !bytes.Equal(rules, n.storedRules) && (n.storedRules != nil || len(set.Rules) > 0) {
		if err := e.writeFile(callCtx, n.name, agent.RulesPath, rules); err != nil {
			return nil, fmt.Errorf("copy the active rules to node %s: %w", n.ID, err)
		}
		n.storedRules = rules
	}
	n.output.Load().waitBriefly(callCtx) // keep the log in order
	output, err := c.followOutput(callCtx, e, n)
	if err != nil {
		return nil, err
	}
	n.output.Store(output)
	if c.disks != nil {
		err = c.disks.startContainer(callCtx, e, n, nil)
	} else {
		err = e.startWithStep(callCtx, n)
	}
	if err != nil {
		output.detach()
		return nil, fmt.Errorf("start container %s: %w", n.name, err)
	}
	n.starts++
	n.clearFrozen()
	n.appliedRules = rules
	return output, nil
}

// startNode starts n's container, and waits until it listens.
func (c *Cluster) startNode(ctx context.Context, e *engine, n *node) error {
	started := time.Now()
	output, err := c.startContainer(ctx, e, n)
	if err != nil {
		return err
	}
	n.down.Store(nil)
	n.hasData.Store(true)
	n.hasRun = true
	err = c.awaitListening(ctx, e, n)
	go c.superviseNode(e, n, output, started, err == nil)
	if err != nil {
		return err
	}
	// A process that accepts connections has created its event file.
	c.events.Started(string(n.ID))
	c.diskTraces.Started(string(n.ID))
	return nil
}

// awaitListening waits until the node accepts connections or its startup time has elapsed. A
// timeout is not an error, because recovery can be slow. If the node exits, the error wraps
// harness.ErrNodeExited.
func (c *Cluster) awaitListening(ctx context.Context, e *engine, n *node) error {
	output := n.output.Load()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		if code, err := e.awaitExit(ctx, n.name); err == nil {
			detail := fmt.Sprintf("with exit code %d: %s", code, output.lastLines(ctx))
			if code == 0 {
				detail += " (" + fleet.ForegroundHint + ")"
			}
			cancel(startupExitError(detail))
		}
	}()
	address := c.nodeAddr(n.ID, c.sys.PortsOf(n.ID)[0].Name)
	var disks *fleet.Disks
	if c.disks != nil {
		disks = &c.disks.Disks
	}
	err := fleet.AwaitListening(ctx, c.sys, n.ID, disks, func(ctx context.Context) (net.Conn, error) { return c.dial(ctx, "tcp", address) })
	if detail, ok := err.(startupExitError); ok {
		n.down.Store(&downState{reason: "it exited unexpectedly " + string(detail), unexpected: true})
		return fmt.Errorf("node %s: %w %s", n.ID, harness.ErrNodeExited, detail)
	}
	return err
}

// startupExitError describes the exit of a container that was not listening yet.
type startupExitError string

func (e startupExitError) Error() string { return string(e) }

// awaitExit waits until the named container is not running, and returns its exit code.
func (e *engine) awaitExit(ctx context.Context, name string) (int64, error) {
	waiting := e.api.ContainerWait(ctx, name, client.ContainerWaitOptions{Condition: container.WaitConditionNotRunning})
	select {
	case r := <-waiting.Result:
		if r.Error != nil {
			return 0, fmt.Errorf("wait for %s to exit: %s", name, r.Error.Message)
		}
		return r.StatusCode, nil
	case err := <-waiting.Error:
		return 0, fmt.Errorf("wait for %s to exit: %w", name, err)
	}
}

// containerState inspects n's container.
func (e *engine) containerState(ctx context.Context, n *node) (container.State, error) {
	info, err := e.api.ContainerInspect(ctx, n.name, client.ContainerInspectOptions{})
	if err != nil {
		return container.State{}, fmt.Errorf("inspect container %s: %w", n.name, err)
	}
	if info.Container.State == nil {
		return container.State{}, fmt.Errorf("inspect container %s: the engine returned no state", n.name)
	}
	return *info.Container.State, nil
}
