package docker

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"syscall"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
)

// nodeIP returns a node's fixed IP address. It is invalid until the network exists.
func (c *Cluster) nodeIP(id harness.NodeID) netip.Addr {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.findNode(id)
	if err != nil || !c.subnet.IsValid() {
		return netip.Addr{}
	}
	return hostAddr(c.subnet, n.hostOctet)
}

// nodeAddr returns the host:port address of a node's named port, for target.Place.Addr. Until the
// network exists, the host is the node's name, which is enough to determine roles and replication
// groups. Until c.sys is set, the port is also a name.
func (c *Cluster) nodeAddr(id harness.NodeID, port string) string {
	c.mu.Lock()
	sys := c.sys
	c.mu.Unlock()
	return fleet.Addr(sys, id, c.nodeIP(id), port)
}

// dial opens an admin connection, to which network faults do not apply. The address must come from
// nodeAddr. It implements target.Place.Dial.
func (c *Cluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if _, err := c.activeEngine(); err != nil {
		return nil, err
	}
	n, err := c.nodeByAddr(address)
	if err != nil {
		return nil, err
	}
	if n.down.Load() != nil {
		// A stopped container loses its IP address, so a connection attempt would hang for minutes.
		// A node failure should look like a dead process on a live machine, which refuses
		// connections.
		return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("node %s is down: %w", n.ID, syscall.ECONNREFUSED)}
	}
	ctx, cancel := context.WithTimeout(ctx, fleet.DialTimeout)
	defer cancel()
	tunnel := c.tunnel.Load()
	if tunnel == nil {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	conn, err := tunnel.Dial(ctx, address)
	if err != nil {
		remote, _ := netip.ParseAddrPort(address) // only for the message
		return nil, &net.OpError{Op: "dial", Net: network, Addr: net.TCPAddrFromAddrPort(remote), Err: err}
	}
	return conn, nil
}

// clientDialer returns the dial function of the workload client with the given number. Its
// connections are subject to that client's network rules.
func (c *Cluster) clientDialer(process int) target.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		n, err := c.nodeByAddr(address)
		if err != nil {
			return nil, err
		}
		return c.clientShaper.dial(ctx, link{process: process, node: n.ID}, func(ctx context.Context) (net.Conn, error) {
			return c.dial(ctx, network, address)
		})
	}
}

func (c *Cluster) nodeByAddr(address string) (*node, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, fmt.Errorf("bad address %q: %w", address, err)
	}
	for _, n := range c.nodes {
		if c.nodeIP(n.ID).String() == host {
			return n, nil
		}
	}
	return nil, fmt.Errorf("no node has the address %q", address)
}
