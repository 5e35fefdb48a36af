// Power and disk fault injection. The agent (internal/nodes/agent), an assay process that is PID 1 of
// each container, serves the node's disk through FUSE.

package docker

import (
	"archive/tar"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/nodes/powerfs"
)

// containerExitTimeout is how long a container may take to exit after its node has exited.
const containerExitTimeout = 10 * time.Second

// Disk describes disks that can lose power, fail, fill up, slow down and flip bits.
type Disk struct {
	Seed uint64 // determines which unsynced data survives a power loss
	// POSIX makes a power loss preserve only the data that POSIX guarantees. Otherwise the disk
	// behaves like ext4.
	POSIX bool
	// Writeback is the age at which unsynced data becomes durable without an fsync. Zero means
	// never.
	Writeback time.Duration
}

// DiskError is returned by Start if the containers cannot have a Disk. They may work without one.
type DiskError struct{ Err error }

func (e *DiskError) Error() string {
	return "the containers cannot have assay's disk: " + e.Err.Error()
}

func (e *DiskError) Unwrap() error { return e.Err }

// diskManager injects power and disk faults into the nodes of a cluster.
type diskManager struct {
	fleet.Disks
	cluster *Cluster
	cfg     Disk
}

var _ harness.PowerCutter = (*diskManager)(nil)

// nodeDisk is the state of one node's disk. The node's lock guards the fields after exitCause.
type nodeDisk struct {
	exitCause atomic.Value // a histories.Cause, if the node exited unexpectedly

	isLog        func(file string) bool
	current      *incarnation     // nil once reapIfExited has seen the container exit
	pastCounters powerfs.Counters // totals of all earlier incarnations
}

// incarnation is one run of a container, from start to exit.
type incarnation struct {
	*fleet.Process
	counters powerfs.Counters // as last reported by the agent
}

func newDiskManager(c *Cluster, cfg *Disk) *diskManager {
	if cfg == nil {
		return nil
	}
	d := &diskManager{cluster: c, cfg: *cfg}
	d.WithLock = c.holdNode
	d.Do = func(ctx context.Context, id harness.NodeID, req machine.Request) (machine.Reply, error) {
		e, engineErr := c.activeEngine()
		n, nodeErr := c.findNode(id)
		if err := cmp.Or(engineErr, nodeErr); err != nil {
			return machine.Reply{}, err
		}
		return d.execute(ctx, e, n, req)
	}
	d.IsLogFile = func(id harness.NodeID, file string) bool {
		n, err := c.findNode(id)
		return err == nil && n.disk.isLog(file)
	}
	return d
}

// configure checks that the target declares a data directory, and determines which files hold the
// node's log. By default, these are all files that the target does not supply.
func (d *nodeDisk) configure(c target.Container) error {
	if c.Data == "" {
		return &DiskError{errors.New("disk faults need a data directory, and the target declares none")}
	}
	d.isLog = c.Log
	if c.Log == nil {
		d.isLog = func(file string) bool {
			_, isConfig := c.Files[path.Join(c.Data, file)]
			_, isInitial := c.Initial[path.Join(c.Data, file)]
			return !isConfig && !isInitial
		}
	}
	return nil
}

// allowMounts grants a container the privileges for a FUSE mount, and for delaying the syncs of a
// node that has changed its user.
func allowMounts(h *container.HostConfig) {
	h.CapAdd = append(h.CapAdd, "SYS_ADMIN", "SYS_PTRACE")
	h.Devices = []container.DeviceMapping{{PathOnHost: "/dev/fuse", PathInContainer: "/dev/fuse", CgroupPermissions: "rw"}}
	h.SecurityOpt = append(h.SecurityOpt, "apparmor=unconfined") // the default profile denies all mounts
}

// startContainer starts a container with the disk faults that are currently active. If offlineReq
// is set, the agent executes only that request and exits. Otherwise the node runs, and a goroutine
// watches for its exit.
func (d *diskManager) startContainer(ctx context.Context, e *engine, n *node, offlineReq *machine.Request) error {
	if err := d.reapIfExited(ctx, e, n); err != nil {
		return err
	}
	options := powerfs.Options{POSIX: d.cfg.POSIX, Writeback: d.cfg.Writeback}
	if d.cluster.diskTraces != nil && offlineReq == nil {
		options.TraceDir = containerTraceDir
	}
	text, err := json.Marshal(agent.Disk{
		Data: n.spec.dataDir, Options: options, StopSignal: n.stopSignal,
		Faults: d.ActiveFaults(n.ID), Grace: fleet.ShutdownTimeoutFor(d.cluster.sys), Only: offlineReq,
	})
	if err != nil {
		return err
	}
	if err := e.writeFile(ctx, n.name, agent.DiskPath, text); err != nil {
		return fmt.Errorf("describe its disk: %w", err)
	}
	if err := e.startWithStep(ctx, n); err != nil {
		if n.starts == 0 { // the engine may lack the device or a capability
			return fmt.Errorf("%w: %s", err, agent.MountHelp)
		}
		return err
	}
	if offlineReq == nil {
		n.disk.current = &incarnation{Process: fleet.NewProcess()}
		n.disk.exitCause.Store(histories.Cause(""))
		go d.watchExit(e, n, n.disk.current)
	}
	return nil
}

// watchExit waits for an incarnation to exit, and records the exit. Brokers often exit when their
// disk fails.
func (d *diskManager) watchExit(e *engine, n *node, inc *incarnation) {
	ctx, release := d.cluster.lifecycle.Bound(context.Background())
	defer release()
	if _, err := e.awaitExit(ctx, n.name); err == nil {
		_ = d.cluster.withNode(ctx, n.ID, func(e *engine, n *node) error { // on failure, the next request retries
			if n.disk.current != inc {
				return nil
			}
			return d.reapIfExited(ctx, e, n)
		})
	}
}

// reapIfExited records the final disk counters and the exit cause of a container that has exited.
// It does nothing if the container is running.
func (d *diskManager) reapIfExited(ctx context.Context, e *engine, n *node) error {
	inc := n.disk.current
	if inc == nil {
		return nil
	}
	state, err := e.containerState(ctx, n)
	if err != nil || state.Running {
		return err
	}
	switch last, err := e.readFinalReply(ctx, n); {
	case err == nil:
		inc.counters = last.Counters
	case errdefs.IsNotFound(err) && !d.cluster.lifecycle.Over():
		d.SetCaveat(n.ID, fmt.Sprintf("the agent that served the disk of %s died with exit code %d", n.ID, state.ExitCode))
	}
	n.disk.exitCause.Store(d.ExitCause(n.ID, powerfs.Counters{}, inc.counters))
	n.markUnexpectedExit(state)
	n.disk.current, n.disk.pastCounters = nil, addCounters(n.disk.pastCounters, inc.counters)
	inc.End()
	return nil
}

func addCounters(a, b powerfs.Counters) powerfs.Counters {
	return powerfs.Counters{
		FailedSyncs: a.FailedSyncs + b.FailedSyncs, FailedWrites: a.FailedWrites + b.FailedWrites,
		SlowedOps: a.SlowedOps + b.SlowedOps, SlowedTime: a.SlowedTime + b.SlowedTime, SyncAlls: a.SyncAlls + b.SyncAlls,
		Usage: a.Usage.Plus(b.Usage), Stop: b.Stop, DeniedHolds: a.DeniedHolds + b.DeniedHolds,
	}
}

// readFinalReply reads the reply file that the agent wrote before its container exited.
func (e *engine) readFinalReply(ctx context.Context, n *node) (reply agent.DiskReply, err error) {
	copied, err := e.api.CopyFromContainer(ctx, n.name, client.CopyFromContainerOptions{SourcePath: agent.LastReplyPath(n.spec.dataDir)})
	if err != nil {
		return reply, err
	}
	defer copied.Content.Close()
	archive := tar.NewReader(copied.Content)
	if _, err = archive.Next(); err == nil {
		err = json.NewDecoder(archive).Decode(&reply)
	}
	return reply, err
}

// execute executes a disk request, whether or not the node is running. The reply's counters are
// totals over all incarnations. The caller holds the node's lock.
func (d *diskManager) execute(ctx context.Context, e *engine, n *node, req machine.Request) (machine.Reply, error) {
	// Ignore cancellation, because this request must complete before the next one starts.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineCallTimeout)
	defer cancel()
	reply, err := d.callRunningAgent(ctx, e, n, req)
	if err == nil && n.disk.current == nil && (req.Op == machine.OpFiles || req.Op == machine.OpCorrupt) {
		if err = d.startContainer(ctx, e, n, &req); err == nil {
			_, err = e.awaitExit(ctx, n.name)
		}
		if err == nil {
			reply, err = e.readFinalReply(ctx, n)
		}
	}
	if err == nil && reply.Err != "" {
		err = errors.New(reply.Err)
	}
	if err != nil {
		return machine.Reply{}, fmt.Errorf("ask the agent of node %s for %s: %w", n.ID, req.Op, err)
	}
	reply.Counters = addCounters(n.disk.pastCounters, reply.Counters)
	return reply.Reply, nil
}

// callRunningAgent sends a request to the agent of a running node. If the node is down, the reply
// is empty.
func (d *diskManager) callRunningAgent(ctx context.Context, e *engine, n *node, req machine.Request) (reply agent.DiskReply, err error) {
	if n.disk.current == nil {
		return reply, nil
	}
	text, err := json.Marshal(req)
	if err != nil {
		return reply, err
	}
	if err = e.execAgent(ctx, n.name, agent.CmdDisk, text, &reply); err == nil {
		n.disk.current.counters = reply.Counters
		return reply, nil
	}
	exitCtx, cancel := context.WithTimeout(ctx, containerExitTimeout)
	defer cancel()
	if _, waitErr := e.awaitExit(exitCtx, n.name); waitErr != nil {
		return reply, err
	}
	return agent.DiskReply{}, d.reapIfExited(ctx, e, n)
}

// terminate sends the agent a request that kills the node, and waits for the container to exit. A
// kill through the engine would also kill the FUSE server, before it has received the node's dirty
// memory-mapped pages.
func (d *diskManager) terminate(ctx context.Context, e *engine, n *node, req machine.Request, reason string) (machine.Reply, error) {
	d.cluster.collectRuleCounters(ctx, e, n)
	r, err := d.execute(ctx, e, n, req)
	if err != nil {
		return r, err
	}
	if r.Hit {
		n.markDown(reason)
	}
	if _, err := e.awaitExit(ctx, n.name); err != nil {
		return r, err
	}
	return r, d.reapIfExited(ctx, e, n)
}

func (d *diskManager) kill(ctx context.Context, e *engine, n *node) (harness.Effect, error) {
	r, err := d.terminate(ctx, e, n, machine.Request{Op: machine.OpKill}, "it was killed")
	if !r.Hit {
		return harness.Effect{}, err
	}
	return fleet.KillEffect(n.ID, 0), err
}

// CutPower simulates a power loss, which kills a node and drops unsynced data. It does nothing to a
// node that is down. It implements harness.PowerCutter.
func (d *diskManager) CutPower(ctx context.Context, id harness.NodeID) (harness.Effect, error) {
	return d.cluster.injectFault(ctx, id, func(ctx context.Context, e *engine, n *node) (harness.Effect, error) {
		r, err := d.terminate(ctx, e, n, d.NextPowerLossRequest(id, d.cfg.Seed, n.hostOctet), "it lost power")
		return d.PowerLossEffect(id, r, d.cluster.sys), err
	})
}
