package systems

// This file lets a Go program supply the protocol of a target file. docs/new-target.md teaches it.

import (
	"context"
	"net"

	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/systems/internal/ownclient"
)

// DialFunc opens a connection to the node that a connect function was given. Faults affect only such
// connections. It refuses other hosts, because assay must know which node responded.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// ErrNotApplied says that a node refused a request, which therefore has no effect and never will. A node
// that is not the leader typically does that. assay then asks the next node. Any other error leaves the
// outcome of a write indeterminate, which is always safe.
var ErrNotApplied = harness.ErrNotApplied

// LogConn is a connection to one node of a replicated log. Partitions count from 0, and begin empty.
type LogConn interface {
	// Append adds a payload to a partition, and returns its offset. Offsets increase, and may have gaps.
	Append(ctx context.Context, partition int, payload string) (offset int64, err error)
	// Read returns the first committed entries of a partition from an offset on: any number, but at least
	// one if there is one. end is the offset of the partition's last committed entry plus one, or 0.
	Read(ctx context.Context, partition int, from int64) (entries []Entry, end int64, err error)
}

// Entry is a payload in a log.
type Entry struct {
	Offset  int64
	Payload string
}

// RegisterConn is a connection to one node of a key-value store.
type RegisterConn interface {
	// Get returns the value of a key, or "" if it has none.
	Get(ctx context.Context, key string) (value string, err error)
	Put(ctx context.Context, key, value string) error
}

// CASRegisterConn is a RegisterConn that can also compare and set.
type CASRegisterConn interface {
	RegisterConn
	// CompareAndSet stores value if the key has the value old, which is never "". It returns false
	// only if the key had another value, which assay checks. Any other refusal is ErrNotApplied.
	CompareAndSet(ctx context.Context, key, old, value string) (swapped bool, err error)
}

// StatusConn is a connection on which a node reports its own state, without asking other nodes.
type StatusConn interface {
	Status(ctx context.Context) (Status, error)
}

// Status is the state of one node.
type Status struct {
	Leader bool  // the node believes that it leads
	Term   int64 // the Raft term or leader epoch that the node is in; 0 if the system has none
	// Applied is the node's position in the replicated log, such as Raft's applied index. A follower has
	// caught up when it has reached the term and the position of its leader. For WithPromote, it must include
	// all that the node would keep if it were promoted.
	Applied int64
}

// ProtocolPart is a group of methods that a server supports. It selects the workloads and faults that can run.
type ProtocolPart struct{ addTo func(*ownclient.Protocol) }

// WithLog enables the workloads log and keyed.
//
// connect returns a connection to the node at addr, which is the host and the port named "client". It
// must reach the node only through dial, at once or later. Its ctx limits only the call itself, and NodeOf reads it. One
// goroutine uses a connection at a time. assay drops it after an error other than ErrNotApplied, and
// when a request times out: it closes everything that dial has opened, and then calls the connection's
// Close method, if it has one. Methods must not retry a write. Payloads, keys and values are printable ASCII.
func WithLog[C LogConn](connect func(ctx context.Context, addr string, dial DialFunc) (C, error)) ProtocolPart {
	return ProtocolPart{func(p *ownclient.Protocol) {
		p.Log = adapt(connect, func(c C) ownclient.Log { return ownclient.Log{Append: c.Append, Read: adaptRead(c.Read)} })
	}}
}

func adaptRead(read func(context.Context, int, int64) ([]Entry, int64, error)) func(context.Context, int, int64) ([]ownclient.Entry, int64, error) {
	return func(ctx context.Context, partition int, from int64) ([]ownclient.Entry, int64, error) {
		entries, end, err := read(ctx, partition, from)
		converted := make([]ownclient.Entry, len(entries))
		for i, e := range entries {
			converted[i] = ownclient.Entry(e)
		}
		return converted, end, err
	}
}

// WithRegister enables the workload register, without compare-and-set. See WithLog for connect.
func WithRegister[C RegisterConn](connect func(ctx context.Context, addr string, dial DialFunc) (C, error)) ProtocolPart {
	return ProtocolPart{func(p *ownclient.Protocol) {
		p.HasCAS = false
		p.Register = adapt(connect, func(c C) ownclient.Register { return ownclient.Register{Get: c.Get, Put: c.Put} })
	}}
}

// WithCASRegister is like WithRegister, with compare-and-set.
func WithCASRegister[C CASRegisterConn](connect func(ctx context.Context, addr string, dial DialFunc) (C, error)) ProtocolPart {
	return ProtocolPart{func(p *ownclient.Protocol) {
		p.HasCAS = true
		p.Register = adapt(connect, func(c C) ownclient.Register {
			return ownclient.Register{Get: c.Get, Put: c.Put, CompareAndSet: c.CompareAndSet}
		})
	}}
}

// WithStatus lets faults select leaders and followers, lets a run wait for the recovery, and gives the
// causes of failures their leader changes. See WithLog for connect. Faults do not affect these connections.
func WithStatus[C StatusConn](connect func(ctx context.Context, addr string, dial DialFunc) (C, error)) ProtocolPart {
	return ProtocolPart{func(p *ownclient.Protocol) {
		p.Status = adapt(connect, func(c C) ownclient.StatusFunc {
			return func(ctx context.Context) (ownclient.Status, error) {
				s, err := c.Status(ctx)
				return ownclient.Status(s), err
			}
		})
	}}
}

// adapt returns a connector that hides the type of a user's connection.
func adapt[C, M any](connect func(context.Context, string, DialFunc) (C, error), methods func(C) M) ownclient.Connector[M] {
	return func(ctx context.Context, addr string, dial DialFunc) (m M, conn any, err error) {
		c, err := connect(ctx, addr, dial)
		if err != nil {
			return m, nil, err
		}
		return methods(c), c, nil
	}
}

// CatalogWith returns Catalog with one more protocol for target files, which select it by its name. It
// replaces a built-in protocol of that name. The parts must include a log, a queue or a register.
func CatalogWith(protocol string, parts ...ProtocolPart) experiment.Catalog {
	var own ownclient.Protocol
	for _, part := range parts {
		part.addTo(&own)
	}
	c, all := Catalog(), protocols()
	all[protocol] = own.ForTargetFiles()
	c.ParseTarget = all.Parse
	return c
}
