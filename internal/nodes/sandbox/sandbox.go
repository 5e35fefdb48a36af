// Package sandbox is a rootless sandbox that runs the nodes of a cluster in Linux namespaces. A
// supervisor is the first process of new PID, mount and network namespaces. It gives each node a
// network namespace on a bridge, the packet rules of internal/nodes/agent, and a machine
// (internal/nodes/machine). The sandbox cannot reach any other network.
//
// The supervisor exits when its socket to the caller closes, and the kernel then destroys the
// sandbox, so nothing is left if either process dies. Package harness/env/linux decides which
// programs to start and which faults to inject.
//
//	10.66.0.1 to .250   the nodes
//	10.66.0.254         the bridge, and connections that belong to no client process
//	10.66.128.0/17      the client processes
package sandbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"sync"

	"github.com/assay-project/assay/internal/nodes/agent"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/nodes/powerfs"
)

// CmdSupervisor is the agent subcommand that runs Supervise.
const CmdSupervisor = "room"

// The paths at which a node finds its disk, its machine.Spec.Config and its $TMPDIR.
const (
	DataDir   = machine.NodeDir + "/data"
	ConfigDir = machine.NodeDir + "/config"
	tempDir   = machine.NodeDir + "/tmp"
)

// MaxNodes is the number of node addresses in a sandbox.
const MaxNodes = 250

// NodeAddr returns the address of the node with zero-based index i.
func NodeAddr(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 66, 0, byte(i + 1)}) }

// OperatorAddr returns the source address for admin connections. No packet rule applies to it.
func OperatorAddr() netip.Addr { return netip.AddrFrom4([4]byte{10, 66, 0, 254}) }

// ClientHostBits is the number of low bits in which the addresses of clients differ.
const ClientHostBits = 15

// ClientAddr returns the address of a client process. Addresses repeat after 32,000 processes.
func ClientAddr(process int) netip.Addr {
	n := 1 + uint(process)%32000
	return netip.AddrFrom4([4]byte{10, 66, 128 + byte(n>>8), byte(n)})
}

// Config describes a sandbox.
type Config struct {
	// Dir is the directory for the nodes' disks. It must be an absolute path that does not exist
	// yet. The supervisor removes it on exit.
	Dir   string
	Nodes []string // host names
	Disk  powerfs.Options
	// TraceDirs has the powerfs.Options.TraceDir of each node whose disk is traced.
	TraceDirs map[string]string `json:",omitempty"`
}

// ErrGone is returned, possibly wrapped, after the supervisor has exited.
var ErrGone = errors.New("the node supervisor has exited")

// request is one JSON line sent to the supervisor. Exactly one of its pointer fields is set.
type request struct {
	ID      uint64
	Node    int
	Open    *Config          `json:",omitempty"`
	Machine *machine.Request `json:",omitempty"`
	Rules   *agent.RuleSet   `json:",omitempty"`
	Probe   *bool            `json:",omitempty"` // true: also probe optional features
}

// reply is one JSON line sent by the supervisor. Lacks lists the optional features that a probe
// found missing.
type reply struct {
	ID      uint64
	Err     string        `json:",omitempty"`
	Machine machine.Reply `json:",omitzero"`
	Report  agent.Report  `json:",omitzero"`
	Lacks   []string      `json:",omitempty"`
}

// rpcClient multiplexes concurrent requests to the supervisor over one connection.
type rpcClient struct {
	conn      io.ReadWriteCloser
	writeLock chan struct{} // capacity 1; serializes writes
	gone      chan struct{} // closed when readLoop returns
	exitError func() error  // wraps ErrGone, and says why the supervisor has exited

	mu      sync.Mutex // guards the fields below; never held across a wait
	lastID  uint64
	pending map[uint64]chan reply
}

func newRPCClient(conn io.ReadWriteCloser, exitError func() error) *rpcClient {
	c := &rpcClient{
		conn:      conn,
		exitError: exitError,
		writeLock: make(chan struct{}, 1),
		gone:      make(chan struct{}),
		pending:   make(map[uint64]chan reply),
	}
	go c.readLoop()
	return c
}

// readLoop dispatches replies to their callers until the connection closes.
func (c *rpcClient) readLoop() {
	defer close(c.gone)
	for replies := json.NewDecoder(c.conn); ; {
		var r reply
		if replies.Decode(&r) != nil {
			return
		}
		c.mu.Lock()
		replyCh := c.pending[r.ID]
		delete(c.pending, r.ID)
		c.mu.Unlock()
		if replyCh != nil {
			replyCh <- r
		}
	}
}

// call sends a request and waits for its reply. If ctx is done first, the request may still be
// executed.
func (c *rpcClient) call(ctx context.Context, req request) (reply, error) {
	replyCh := make(chan reply, 1)
	c.mu.Lock()
	c.lastID++
	req.ID, c.pending[c.lastID] = c.lastID, replyCh
	c.mu.Unlock()
	c.writeLock <- struct{}{}
	err := json.NewEncoder(c.conn).Encode(req)
	<-c.writeLock
	if err != nil {
		return reply{}, fmt.Errorf("%w: %w", c.exitError(), err)
	}
	select {
	case r := <-replyCh:
		if r.Err != "" {
			return r, errors.New(r.Err)
		}
		return r, nil
	case <-c.gone:
		return reply{}, c.exitError()
	case <-ctx.Done():
		return reply{}, context.Cause(ctx)
	}
}

// Do sends a request to the machine of node i. machine.OpPower also disconnects the node, and
// discards its connections without notifying peers.
func (c *rpcClient) Do(ctx context.Context, i int, req machine.Request) (machine.Reply, error) {
	r, err := c.call(ctx, request{Node: i, Machine: &req})
	return r.Machine, err
}

// Apply replaces the packet rules of node i, and returns the counters of the previous rules. Rules
// stay in force whether or not the node is running.
func (c *rpcClient) Apply(ctx context.Context, i int, rules agent.RuleSet) (agent.Report, error) {
	r, err := c.call(ctx, request{Node: i, Rules: &rules})
	return r.Report, err
}

// ExitError says why the supervisor has exited. It wraps ErrGone. Call it once Gone is closed.
func (c *rpcClient) ExitError() error { return c.exitError() }

// Gone returns a channel that is closed when the connection to the supervisor is lost.
func (c *rpcClient) Gone() <-chan struct{} { return c.gone }
