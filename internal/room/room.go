// Package room is a rootless sandbox that runs the nodes of a cluster in Linux namespaces. A
// supervisor is the first process of new PID, mount and network namespaces. It gives each node a
// network namespace on a bridge, the packet rules of internal/agent, and a machine
// (internal/machine). The sandbox cannot reach any other network.
//
// The supervisor exits when its socket to the caller closes, and the kernel then destroys the
// sandbox, so nothing is left if either process dies. Package harness/cluster/linux decides which
// programs to start and which faults to inject.
//
//	10.66.0.1 to .250   the nodes
//	10.66.0.254         the bridge, and connections that belong to no client process
//	10.66.128.0/17      the client processes
package room

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"sync"

	"github.com/assay-project/assay/internal/agent"
	"github.com/assay-project/assay/internal/machine"
	"github.com/assay-project/assay/internal/powerfs"
)

// CmdRoom is the command of the agent that runs Supervise.
const CmdRoom = "room"

// MaxNodes is the number of nodes that a room has addresses for.
const MaxNodes = 250

// NodeAddr returns the address of the i-th node, from 0.
func NodeAddr(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 66, 0, byte(i + 1)}) }

// OperatorAddr returns the address that no rule is about.
func OperatorAddr() netip.Addr { return netip.AddrFrom4([4]byte{10, 66, 0, 254}) }

// ClientAddr returns the address of a client process. Addresses repeat after 32,000 processes.
func ClientAddr(process int) netip.Addr {
	n := 1 + uint(process)%32000
	return netip.AddrFrom4([4]byte{10, 66, 128 + byte(n>>8), byte(n)})
}

// Config describes a room.
type Config struct {
	// Dir gets the disks. It is an absolute path that does not exist. The supervisor removes it in the
	// end.
	Dir   string
	Nodes []string // their host names
	Disk  powerfs.Options
}

// ErrGone is returned (wrapped) when the supervisor has ended.
var ErrGone = errors.New("the node supervisor has exited")

// request is one line to the supervisor. One of its pointers is set.
type request struct {
	ID      uint64
	Node    int
	Open    *Config          `json:",omitempty"`
	Machine *machine.Request `json:",omitempty"`
	Rules   *agent.RuleSet   `json:",omitempty"`
	Probe   *bool            `json:",omitempty"` // true: also what only some faults need
}

// reply is one line from the supervisor.
type reply struct {
	ID      uint64
	Err     string        `json:",omitempty"`
	Machine machine.Reply `json:",omitzero"`
	Report  agent.Report  `json:",omitzero"`
	Lacks   []string      `json:",omitempty"`
}

// caller makes requests side by side over one connection.
type caller struct {
	conn    io.ReadWriteCloser
	writing chan struct{} // a lock of size 1
	gone    chan struct{} // closed by listen

	mu      sync.Mutex // guards what follows; held for field access only
	last    uint64
	waiting map[uint64]chan reply
}

func newCaller(conn io.ReadWriteCloser) *caller {
	c := &caller{conn: conn, writing: make(chan struct{}, 1), gone: make(chan struct{}), waiting: make(map[uint64]chan reply)}
	go c.listen()
	return c
}

// listen hands out replies until the connection ends.
func (c *caller) listen() {
	defer close(c.gone)
	for replies := json.NewDecoder(c.conn); ; {
		var r reply
		if replies.Decode(&r) != nil {
			return
		}
		c.mu.Lock()
		to := c.waiting[r.ID]
		delete(c.waiting, r.ID)
		c.mu.Unlock()
		if to != nil {
			to <- r
		}
	}
}

// call makes a request. If ctx ends first, the request may still be carried out.
func (c *caller) call(ctx context.Context, q request) (reply, error) {
	answer := make(chan reply, 1)
	c.mu.Lock()
	c.last++
	q.ID, c.waiting[c.last] = c.last, answer
	c.mu.Unlock()
	c.writing <- struct{}{}
	err := json.NewEncoder(c.conn).Encode(q)
	<-c.writing
	if err != nil {
		return reply{}, fmt.Errorf("%w: %w", ErrGone, err)
	}
	select {
	case r := <-answer:
		if r.Err != "" {
			return r, errors.New(r.Err)
		}
		return r, nil
	case <-c.gone:
		return reply{}, ErrGone
	case <-ctx.Done():
		return reply{}, context.Cause(ctx)
	}
}

// Do sends a request to the machine of the i-th node. During machine.OpPower, the node's network
// falls silent, and it forgets its connections.
func (c *caller) Do(ctx context.Context, i int, q machine.Request) (machine.Reply, error) {
	r, err := c.call(ctx, request{Node: i, Machine: &q})
	return r.Machine, err
}

// Apply replaces the packet rules of the i-th node, and reports what the replaced ones did. The
// rules hold whether the node runs or not.
func (c *caller) Apply(ctx context.Context, i int, rules agent.RuleSet) (agent.Report, error) {
	r, err := c.call(ctx, request{Node: i, Rules: &rules})
	return r.Report, err
}

// Gone returns a channel that is closed when the supervisor no longer answers.
func (c *caller) Gone() <-chan struct{} { return c.gone }
