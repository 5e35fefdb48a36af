// Starting and signaling nodes for fleet.Processes, and the power loss fault. Each node runs on a
// machine (internal/nodes/machine): a set of Linux namespaces with an emulated disk.

package linux

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/process/osproc"
	"github.com/assay-project/assay/internal/records/eventlog"
)

// The paths at which a node finds its server logs, its event files, its clock file and the clock shim.
// It has no write access to the run's directory.
const (
	logsDir   = machine.NodeDir + "/logs"
	eventsDir = machine.NodeDir + "/events"
	clockFile = machine.NodeDir + "/clock"
	shimDir   = machine.NodeDir + "/lib"
)

// sendRequest sends a request to a node's machine. It ignores cancellation, because the request
// must complete before the next one, and the run must record its effect.
func (c *Cluster) sendRequest(ctx context.Context, id harness.NodeID, req machine.Request) (machine.Reply, error) {
	n, err := fleet.Find(c.Members, id)
	if err = cmp.Or(err, c.Life.Usable()); err != nil {
		return machine.Reply{}, err
	}
	r, err := c.sandbox.Load().Do(context.WithoutCancel(ctx), n.Number, req)
	if err == nil && req.Op == machine.OpWipe {
		c.disks.SetCorrupted(id, false)
	}
	return r, err
}

// spawn starts a program on the machine of a node.
func (c *Cluster) spawn(ctx context.Context, n *fleet.Member, spec machine.Spec, p *fleet.Process) (err error) {
	copied := c.copyBeforeRestart(n, spec)
	isTempDir := func(variable string) bool { return strings.HasPrefix(variable, "TMPDIR=") }
	inherited := slices.DeleteFunc(osproc.ToolchainEnv(), isTempDir) // the node has its own
	if spec.User != nil {
		inherited = append(inherited, spec.User.Env()...)
	}
	spec.Env = append(inherited, spec.Env...)
	spec.View = &machine.View{Binds: map[string]string{}, Sockets: hostSockets()}
	if c.Events != nil {
		spec.Env, spec.View.Binds[eventsDir] = append(spec.Env, eventlog.DirVariable+"="+eventsDir), c.Events.Dir(string(n.ID))
		if err := os.MkdirAll(spec.View.Binds[eventsDir], 0o700); err != nil {
			return err
		}
	}
	if spec.View.Writable, err = c.resolveWritable(n.Writable()); err != nil {
		return err
	}
	links := map[string]string{}
	for name, dir := range spec.Links { // at most one: target.Process.Logs
		links[name], spec.View.Binds[logsDir] = logsDir, dir
	}
	spec.Links = links
	spec.Program, spec.UID, spec.GID = cmp.Or(spec.Program, c.assayPath), os.Geteuid(), os.Getegid()
	if err := c.clocks.attach(n.ID, &spec); err != nil {
		return err
	}
	start, err := c.sendRequest(ctx, n.ID, machine.Request{Op: machine.OpStart, Spec: spec})
	if err != nil {
		return err
	}
	// Blind says why the program's sync(2) calls cannot be intercepted. It is empty if they can.
	p.Blind = start.Blind
	go func() {
		defer p.End()
		end, err := c.sendRequest(ctx, n.ID, machine.Request{Op: machine.OpWait})
		p.Exit, p.Lost, p.Cause = end.Exit, err, c.disks.ExitCause(n.ID, start.Counters, end.Counters)
		if !p.Asked.Load() {
			copied.MarkFailed()
		}
	}()
	return nil
}

// CutPower simulates a power loss, which kills a node and drops unsynced data. The node stops
// responding without closing its connections, so its peers are not notified. It has no effect on a
// node that is down. It implements harness.PowerCutter.
func (c *Cluster) CutPower(ctx context.Context, id harness.NodeID) (harness.Effect, error) {
	return fleet.WithNode(ctx, c.Life, c.Members, id, func(ctx context.Context, n *fleet.Member) (harness.Effect, error) {
		p := n.Running()
		if p == nil {
			return harness.Effect{}, nil
		}
		r, err := c.Strike(ctx, n, c.disks.NextPowerLossRequest(id, c.cfg.Seed, n.Number))
		r.Blind = p.Blind
		return c.disks.PowerLossEffect(id, r, c.sys), err
	})
}
