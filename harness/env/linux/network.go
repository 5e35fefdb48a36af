// Node addresses, dialers and network faults.

package linux

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/nodes/sandbox"
)

// nodeIP returns a node's IP address, or the zero address for an unknown node.
func (c *Cluster) nodeIP(id harness.NodeID) netip.Addr {
	n, err := fleet.Find(c.Members, id)
	if err != nil {
		return netip.Addr{}
	}
	return sandbox.NodeAddr(n.Number)
}

// portAddr returns the host:port address of a node's named port, for target.Place.Addr. Until the
// target has declared its nodes and ports, the result contains their unresolved names.
func (c *Cluster) portAddr(id harness.NodeID, port string) string {
	return fleet.Addr(c.sys, id, c.nodeIP(id), port)
}

// resolve returns the node that an address belongs to, and the address as ip:port. The host may be
// a node name or an IP address. Any port is accepted.
func (c *Cluster) resolve(address string) (*fleet.Member, string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, "", fmt.Errorf("bad address %q: %w", address, err)
	}
	i := slices.IndexFunc(c.Members, func(n *fleet.Member) bool {
		return host == string(n.ID) || host == sandbox.NodeAddr(n.Number).String()
	})
	if i < 0 {
		return nil, "", fmt.Errorf("no node has the address %q", address)
	}
	return c.Members[i], net.JoinHostPort(sandbox.NodeAddr(i).String(), port), nil
}

// dial implements target.Place.Dial for the admin client. If the node is down, it fails immediately
// with ECONNREFUSED, even after a power loss.
func (c *Cluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if err := c.Life.Usable(); err != nil {
		return nil, err
	}
	if n, _, err := c.resolve(address); err == nil && n.Running() == nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("node %s is down: %w", n.ID, syscall.ECONNREFUSED)}
	}
	return c.dialFrom(ctx, sandbox.OperatorAddr(), network, address)
}

// clientDialer returns the dial function of the workload client with the given number. Its
// connections are subject to that client's network rules.
func (c *Cluster) clientDialer(process int) target.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		return c.dialFrom(ctx, sandbox.ClientAddr(process), network, address)
	}
}

func (c *Cluster) dialFrom(ctx context.Context, from netip.Addr, network, address string) (net.Conn, error) {
	_, address, err := c.resolve(address)
	if err = cmp.Or(c.Life.Usable(), err); err != nil {
		return nil, err
	}
	return c.sandbox.Load().Dial(ctx, from, network, address)
}

// dialUnchecked is like dial, but does not check whether the node is up.
func (c *Cluster) dialUnchecked(ctx context.Context, address string) (net.Conn, error) {
	return c.dialFrom(ctx, sandbox.OperatorAddr(), "tcp", address)
}

// Granularity implements harness.Network. Connections are selected by a hash of their addresses and
// ports.
func (c *Cluster) Granularity() harness.Granularity {
	return harness.Granularity{Clients: true, Conns: true}
}

// Shape injects a network fault, and implements harness.Network. The kernel drops and delays the
// packets, including those of clients. The rules persist across a node's restart or power loss.
func (c *Cluster) Shape(ctx context.Context, rules []harness.Rule) (harness.Undo, error) {
	if err := fleet.CheckRules(rules, c.sys.Nodes); err != nil {
		return nil, err
	}
	fault := c.rules.Add(rules, nil)
	undo := func(ctx context.Context) (harness.Effect, error) {
		c.rules.Remove(fault)
		if err := c.applyRules(ctx); err != nil {
			return c.rules.CollectEffect(fault, 0), fmt.Errorf("heal the network: %w", err)
		}
		return c.rules.CollectEffect(fault, 0), nil
	}
	if err := c.applyRules(ctx); err != nil {
		_, _ = undo(ctx) // best-effort rollback; a failure would repeat err
		return nil, fmt.Errorf("shape the network: %w", err)
	}
	return undo, nil
}

// applyRules installs the active rules on all nodes, and collects the packet counts of their
// previous rules. It ignores cancellation, because an older rule set must never overtake a newer
// one.
func (c *Cluster) applyRules(ctx context.Context) error {
	if err := c.Life.Usable(); err != nil {
		return err
	}
	c.rulesLock <- struct{}{}
	defer func() { <-c.rulesLock }()
	errs := make([]error, len(c.Members))
	var wg sync.WaitGroup
	for i, n := range c.Members {
		wg.Go(func() {
			report, err := c.sandbox.Load().Apply(context.WithoutCancel(ctx),
				i, c.rules.RulesFor(n.ID, c.nodeIP, sandbox.ClientAddr))
			c.rules.AddCounts(report)
			errs[i] = err
		})
	}
	wg.Wait()
	return errors.Join(slices.CompactFunc(errs, func(a, b error) bool { return fmt.Sprint(a) == fmt.Sprint(b) })...)
}
