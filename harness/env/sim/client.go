package sim

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync/atomic"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/simulation/netsim"
)

func clientHost(process int) string { return fmt.Sprint(clientHostPrefix, process) }

const clientHostPrefix = "c"

// client is the client of one workload process. As in Jepsen, a process is a numbered logical
// client, not an OS process. Each has its own simulated host.
type client struct {
	harness.Client
	cluster *Cluster
	host    *netsim.Host
	closed  atomic.Bool
}

// Open creates the client of a workload process, which has one client at a time. It implements
// harness.Cluster.
func (c *Cluster) Open(ctx context.Context, process int) (harness.Client, error) {
	host := c.net.Host(clientHost(process))
	inner, err := c.system.Open(ctx, process, host.Dial)
	if err != nil {
		host.Close()
		return nil, err
	}
	cl := &client{Client: inner, cluster: c, host: host}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clients[cl] = struct{}{}
	return cl, nil
}

// Dial connects to the first port of a node, from the host of a process that has no client.
func (c *Cluster) Dial(ctx context.Context, process int, n harness.NodeID) (net.Conn, error) {
	return c.net.Host(clientHost(process)).Dial(ctx, "tcp", c.addr(n, c.system.PortsOf(n)[0].Name))
}

// Close implements harness.Client. It also removes the host of the process.
func (cl *client) Close() error {
	if cl.closed.Swap(true) {
		return nil
	}
	err := cl.Client.Close()
	cl.host.Close()
	cl.cluster.mu.Lock()
	defer cl.cluster.mu.Unlock()
	delete(cl.cluster.clients, cl)
	return err
}

func (c *Cluster) openClients() []*client {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.clients))
}
