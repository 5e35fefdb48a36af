package systems

// This file has the optional methods with which a user's own protocol administers its nodes. Faults do not
// affect their connections, and their dial function reaches every node.

import (
	"context"

	"github.com/assay-project/assay/internal/nodes/ownadmin"
	"github.com/assay-project/assay/systems/internal/ownclient"
)

// Node describes a node that stores data, with the values that its templates have. Its fields are
// Name, Host, Addr, Observer, Ports, Peers, Options, Secret and ConfigDir.
type Node = ownadmin.Node

// NodeOf returns the node that a connect function connects to. ctx must be that function's context.
// For any other, it returns the zero Node.
func NodeOf(ctx context.Context) Node { return ownadmin.NodeOf(ctx) }

// SetupConn is a connection on which a cluster is made usable.
type SetupConn interface {
	// Setup creates tables, or initiates the cluster and adds the joining nodes to it. It is repeated
	// until it succeeds, so it must be idempotent.
	Setup(ctx context.Context, joining []Node) error
}

// WithSetup calls Setup once all nodes listen, with all other nodes as the joining ones, and again for each
// node that returns with an empty disk. It connects to the leader. If Status shows none, it connects to
// the first node, and to the next after ErrNotApplied. See WithLog for connect.
func WithSetup[C SetupConn](connect func(ctx context.Context, addr string, dial DialFunc) (C, error)) ProtocolPart {
	return ProtocolPart{func(p *ownclient.Protocol) {
		p.Setup = adapt(connect, func(c C) ownclient.SetupFunc { return c.Setup })
	}}
}

// PromoteConn is a connection to a node of a system with manual failover.
type PromoteConn interface {
	// Promote makes this follower the leader. It is repeated until Status shows that.
	Promote(ctx context.Context) error
}

// WithPromote enables the fault promote and the failover episodes. It needs WithStatus. assay stops the old
// leader, chooses a follower by its Status, calls Promote, and then restarts the other nodes with the
// file's rejoin command. See WithLog for connect.
func WithPromote[C PromoteConn](connect func(ctx context.Context, addr string, dial DialFunc) (C, error)) ProtocolPart {
	return ProtocolPart{func(p *ownclient.Protocol) {
		p.Promote = adapt(connect, func(c C) func(context.Context) error { return c.Promote })
	}}
}

// SnapshotConn is a connection to a node that can be made to take a snapshot.
type SnapshotConn interface {
	// Snapshot makes this node take a snapshot or checkpoint, or compact its log.
	Snapshot(ctx context.Context) error
}

// WithSnapshot makes every run call Snapshot on random nodes, also during faults. See WithLog for connect.
func WithSnapshot[C SnapshotConn](connect func(ctx context.Context, addr string, dial DialFunc) (C, error)) ProtocolPart {
	return ProtocolPart{func(p *ownclient.Protocol) {
		p.Snapshot = adapt(connect, func(c C) func(context.Context) error { return c.Snapshot })
	}}
}

// MembershipConn is a connection to the leader of a cluster whose members can change. Both methods
// must be idempotent, and return when the change is committed.
type MembershipConn interface {
	// AddMember adds a removed node again. It has its old data or an empty disk. The call is repeated
	// until it succeeds.
	AddMember(ctx context.Context, node Node) error
	// RemoveMember removes a node, which may be the leader itself. That node must keep running.
	RemoveMember(ctx context.Context, node Node) error
}

// WithMembership enables the faults remove and add, and their episodes. The copies that the guarantee
// requires then follow the membership. It needs WithStatus, and excludes WithPromote. See WithLog for connect.
func WithMembership[C MembershipConn](connect func(ctx context.Context, addr string, dial DialFunc) (C, error)) ProtocolPart {
	return ProtocolPart{func(p *ownclient.Protocol) {
		p.Members = adapt(connect, func(c C) ownclient.Members { return ownclient.Members{Add: c.AddMember, Remove: c.RemoveMember} })
	}}
}
