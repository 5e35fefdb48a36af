// Node addresses. Each node keeps its loopback address and ports across restarts.

package local

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/internal/fleet"
	"github.com/assay-project/assay/harness/target"
)

const (
	// A node that cannot have its preferred port gets a random one from this range. The range is
	// below the ephemeral ports, so an outgoing connection cannot take a node's port while the node
	// is down.
	lowPort, highPort = 10000, 32000
	maxPortAttempts   = 200
)

// errPortInUse is returned (wrapped) when another process listens on a port of a node.
var errPortInUse = errors.New("another process uses one of its ports")

// endpoint is the address of one port of one node, host:port.
type endpoint = string

// addressTable maps nodes to their endpoints and back. It is immutable.
type addressTable struct {
	byNode     map[harness.NodeID][]endpoint // in the order of the node's ports
	byEndpoint map[endpoint]*node
}

// sharedHost is the address that all nodes share if per-node loopback addresses are unavailable.
const sharedHost = "127.0.0.1"

// hostOf returns the host of a node.
func (t *addressTable) hostOf(id harness.NodeID) string {
	host, _, _ := net.SplitHostPort(t.byNode[id][0]) // a listener's address always parses
	return host
}

// findNode returns the node that owns an address, or nil. A node with a dedicated host address owns
// all ports on it.
func (t *addressTable) findNode(address string) *node {
	host, _, err := net.SplitHostPort(address)
	for id, endpoints := range t.byNode {
		if err == nil && host != sharedHost && host == t.hostOf(id) {
			return t.byEndpoint[endpoints[0]]
		}
	}
	return t.byEndpoint[address]
}

func newAddressTable(nodes []*node, chosen [][]endpoint) *addressTable {
	t := &addressTable{byNode: make(map[harness.NodeID][]endpoint), byEndpoint: make(map[endpoint]*node)}
	for i, n := range nodes {
		t.byNode[n.ID] = chosen[i]
		for _, e := range chosen[i] {
			t.byEndpoint[e] = n
		}
	}
	return t
}

// allocateEndpoints chooses a free address for each port of each node. On Linux, each node can have
// a dedicated loopback address. It then keeps its declared port numbers, unless another process has
// bound one of them on the wildcard address.
func allocateEndpoints(ports [][]target.Port) ([][]endpoint, error) {
	defer blockForks()()
	var listeners []net.Listener // kept open until the end, so that no port is chosen twice
	defer func() {
		for _, l := range listeners {
			_ = l.Close() // the listener was only a probe
		}
	}()
	hosts, dedicated := loopbackHosts(len(ports))
	endpoints := make([][]endpoint, len(ports))
	for i, host := range hosts {
		for _, p := range ports[i] {
			preferred := 0
			if dedicated {
				preferred = p.Number
			}
			l, err := listenOn(host, preferred)
			if err != nil {
				return nil, err
			}
			listeners = append(listeners, l)
			endpoints[i] = append(endpoints[i], l.Addr().String())
		}
	}
	return endpoints, nil
}

// sharedHosts returns sharedHost once for each node.
func sharedHosts(nodes int) []string { return slices.Repeat([]string{sharedHost}, nodes) }

// listenOn listens on a host's preferred port, or on a random port if preferred is 0 or
// unavailable. The choice is not seeded, because it does not affect the test.
func listenOn(host string, preferred int) (net.Listener, error) {
	var err error
	for attempt := range maxPortAttempts {
		port := preferred
		if attempt > 0 || port == 0 {
			port = lowPort + rand.IntN(highPort-lowPort)
		}
		var l net.Listener
		if l, err = net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(port))); err == nil {
			return l, nil
		}
		if !errors.Is(err, syscall.EADDRINUSE) && !errors.Is(err, syscall.EACCES) { // EACCES: ports below 1024 need root
			return nil, err
		}
	}
	return nil, fmt.Errorf("all %d ports tried on %s are in use: %w", maxPortAttempts, host, err)
}

// checkPortsFree returns errPortInUse if any of the endpoints already has a listener.
func checkPortsFree(endpoints []endpoint) error {
	defer blockForks()()
	for _, e := range endpoints {
		l, err := net.Listen("tcp", e)
		if errors.Is(err, syscall.EADDRINUSE) {
			return fmt.Errorf("%w: %s", errPortInUse, e)
		}
		if err != nil {
			return fmt.Errorf("try the address %s: %w", e, err)
		}
		if err := l.Close(); err != nil {
			return fmt.Errorf("try the address %s: %w", e, err)
		}
	}
	return nil
}

// blockForks delays new child processes until release is called. Until its exec, a child would keep
// a probing listener open, so a node would seem ready before it has started.
func blockForks() (release func()) {
	if runtime.GOOS != "linux" {
		return func() {} // on other systems, net.Listen may take ForkLock itself
	}
	syscall.ForkLock.RLock()
	return syscall.ForkLock.RUnlock
}

// mentionsAddrInUse reports whether a node's last log lines contain an EADDRINUSE error. This
// detects a port conflict even if the other process has since released the port.
func mentionsAddrInUse(logTail string) bool {
	return strings.Contains(strings.ToLower(logTail), syscall.EADDRINUSE.Error())
}

// addr returns the host:port address of a node's named port, for target.Place.Addr. Before Start,
// it returns a placeholder that cannot be dialed: the node's name and the declared port number.
func (c *Cluster) addr(id harness.NodeID, port string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var ports []target.Port
	if c.portsOf != nil { // nil until the target has declared its ports
		ports = c.portsOf(id)
	}
	i := slices.IndexFunc(ports, func(p target.Port) bool { return p.Name == port })
	switch allocated := c.addresses != nil && len(c.addresses.byNode[id]) > 0; {
	case allocated && i >= 0:
		return c.addresses.byNode[id][i]
	case allocated:
		return net.JoinHostPort(c.addresses.hostOf(id), port)
	case i >= 0:
		port = strconv.Itoa(ports[i].Number)
	}
	return net.JoinHostPort(string(id), port)
}

// endpoints returns a node's addresses.
func (c *Cluster) endpoints(n *node) []endpoint {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.addresses.byNode[n.ID]
}

// dial implements target.Place.Dial, and is also the clients' dialer. It fails immediately for a
// node that is known to be down, because another process may have taken the port.
func (c *Cluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if err := c.Life.Usable(); err != nil {
		return nil, err
	}
	c.mu.Lock()
	n := c.addresses.findNode(address)
	c.mu.Unlock()
	if n == nil {
		return nil, fmt.Errorf("no node has the address %q", address)
	}
	if s, down := c.Down(n.ID); down {
		return nil, &net.OpError{
			Op:  "dial",
			Net: network,
			Err: fmt.Errorf("node %s is %s: %w", n.ID, s.Detail, syscall.ECONNREFUSED),
		}
	}
	return (&net.Dialer{Timeout: fleet.DialTimeout}).DialContext(ctx, network, address)
}

// dialUnchecked connects to an address without checking that a running node owns it.
func dialUnchecked(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{Timeout: fleet.DialTimeout}).DialContext(ctx, "tcp", address)
}
