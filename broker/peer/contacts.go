package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"syscall"
)

// Contact says where a node is reached.
type Contact struct {
	Peer  string `json:"peer,omitempty"`  // host:port for other nodes
	Kafka string `json:"kafka,omitempty"` // host:port for clients
	Rack  string `json:"rack,omitempty"`  // its location; empty: unknown
}

// contacts is the only place that translates nodes to addresses. A log or a disk says which nodes
// exist, but its addresses may be stale, because nodes move.
//
// This node's configuration comes first. If that address fails, or another node answers there, the
// node's own announced address is used. So a moved node comes back before the other configurations
// are corrected. A wrong address does no harm: a connection names the node, and the disk where that
// matters.
type contacts struct {
	configured map[int32]Contact
	logger     *slog.Logger

	mu     sync.Mutex // guards what follows; held for in-memory work only
	given  map[int32]given
	failed map[int32]string // the address of a node that has failed last
	warned map[int32]string // the address that the log has named
	errs   map[int32]error  // why a node did not answer, the latest time
}

// given is what a node says of itself.
type given struct {
	Contact
	disk string
}

// mostGiven bounds how many nodes are remembered.
const mostGiven = 1024

func newContacts(cfg *Config) contacts {
	return contacts{
		configured: cfg.Nodes, logger: cfg.Logger,
		given: make(map[int32]given), failed: make(map[int32]string), warned: make(map[int32]string), errs: make(map[int32]error),
	}
}

// note remembers what a node says of itself.
func (c *contacts) note(node int32, disk string, at Contact) {
	if node == 0 || at.Peer == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.given[node]; known || len(c.given) < mostGiven {
		c.given[node] = given{Contact: at, disk: disk}
	}
}

// find returns the addresses to try for a node, the best one first. logged is the one that a log
// has, for nodes that the configuration does not name.
func (c *contacts) find(node int32, disk, logged string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []string
	if first := cmp.Or(c.configured[node].Peer, logged); first != "" {
		all = append(all, first)
	}
	g := c.given[node]
	if g.Peer != "" && (disk == "" || g.disk == "" || g.disk == disk) && (len(all) == 0 || all[0] != g.Peer) {
		all = append(all, g.Peer)
	}
	if len(all) == 2 && c.failed[node] == all[0] {
		all[0], all[1] = all[1], all[0]
	}
	return all
}

// result notes whether a node has answered at an address.
func (c *contacts) result(node int32, addr string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		delete(c.errs, node)
		return
	}
	c.failed[node], c.errs[node] = addr, err
}

// moved logs that a node was reached at an address other than the configured one.
func (c *contacts) moved(node int32, addr string) {
	was := c.configured[node].Peer
	if was == "" || was == addr {
		return
	}
	c.mu.Lock()
	known := c.warned[node] == addr
	c.warned[node] = addr
	c.mu.Unlock()
	if !known {
		c.logger.Warn("a node is not at its configured address: trying its advertised address; correct this node's list of nodes",
			"peer", node, "configured", was, "trying", addr)
	}
}

// Contact returns where clients and nodes reach a node. A node knows best where it is, so what it
// has said itself comes before this node's configuration. It is false if neither names the node.
func (p *Port) Contact(node int32) (Contact, bool) {
	p.contacts.mu.Lock()
	defer p.contacts.mu.Unlock()
	if g, ok := p.contacts.given[node]; ok && node != p.cfg.Node {
		return g.Contact, true
	}
	c, ok := p.contacts.configured[node]
	return c, ok
}

// Down reports whether a node refused the last connection to it: its machine runs, and its process
// does not. A node that is silent may be cut off from this one alone, so it does not count.
func (p *Port) Down(node int32) bool {
	p.contacts.mu.Lock()
	defer p.contacts.mu.Unlock()
	return errors.Is(p.contacts.errs[node], syscall.ECONNREFUSED)
}

// Note remembers where a node is, as the node has told others.
func (p *Port) Note(node int32, at Contact) { p.contacts.note(node, "", at) }

// errUnknown is returned for a node without any address.
var errUnknown = errors.New("no address is known: it is not in this node's list of nodes")

// open opens a connection to the node that h names, wherever it is. It fills in the rest of h.
func (p *Port) open(ctx context.Context, h Hello, logged string) (*Conn, error) {
	if p.cfg.Runs.older() {
		return nil, ErrOlder
	}
	node := h.To
	h.Cluster, h.From, h.FromDisk, h.At = p.cfg.Cluster, p.cfg.Node, p.cfg.Disk, p.cfg.Nodes[p.cfg.Node]
	err := fmt.Errorf("node %d: %w", node, errUnknown)
	for _, addr := range p.contacts.find(node, h.ToDisk, logged) {
		r := Remote{Addr: addr, Dial: p.cfg.Dial, Hello: h}
		p.cfg.Runs.greet(&r.Hello)
		var c *Conn
		if c, err = r.Open(ctx); err == nil {
			c.result = func(err error) { p.contacts.result(node, addr, err) }
			p.contacts.moved(node, addr)
			return c, nil
		}
		p.contacts.result(node, addr, errors.Unwrap(err))
		if ctx.Err() != nil {
			break
		}
	}
	return nil, err
}
