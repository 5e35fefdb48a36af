package harness

import (
	"context"

	"github.com/assay-project/assay/histories"
)

// Reassigner moves partitions and their leaders between nodes. The cluster must be Partitioned,
// too.
type Reassigner interface {
	// FewestReplicas returns how many replicas a partition needs for the guarantees to hold.
	FewestReplicas() int
	// Reassign requests that the replicas of every partition move to the given nodes. It returns
	// when the system has accepted the request, which may be before any replica has moved. Some
	// partitions may move even after an error.
	Reassign(ctx context.Context, to []NodeID) error
	// Balance requests a preferred leader election for every partition, like Kafka's
	// kafka-leader-election tool, even if the preferred replica lags. It returns how many elections
	// the system accepted and rejected.
	Balance(ctx context.Context) (elected, rejected int, err error)
}

// Promotion is the result of a manual failover.
type Promotion struct {
	Group  int
	Leader NodeID
	Epoch  int64
	Safe   bool // no acknowledged message can have been lost
	Forced bool // the promotion was unsafe, and the caller forced it
	Named  bool // the caller chose the leader
	// Held has each responding node's log offsets for each partition of the group, after the node
	// stopped following the old leader. nil: unknown.
	Held []histories.Held
}

// Promoter performs a manual failover: it makes a node the leader of a replication group.
type Promoter interface {
	// Promote makes n the leader. If n is empty, the system picks the node. Without force, an
	// unsafe promotion fails with ErrUnsafePromote. It may skip the nodes in Unreachable(ctx).
	Promote(ctx context.Context, group int, n NodeID, force bool) (Promotion, error)
}

type unreachableKey struct{}

// WithUnreachable returns a context for a promotion by an operator who cannot reach some nodes,
// such as those on the other side of a network partition.
func WithUnreachable(ctx context.Context, nodes []NodeID) context.Context {
	return context.WithValue(ctx, unreachableKey{}, nodes)
}

// Unreachable returns the nodes that WithUnreachable stored in ctx.
func Unreachable(ctx context.Context) []NodeID {
	nodes, _ := ctx.Value(unreachableKey{}).([]NodeID)
	return nodes
}

// Partition describes the leader and replicas of a topic partition.
type Partition struct {
	Leader NodeID   // empty: none is known
	InSync []NodeID // the in-sync replicas, including the leader
	Behind []NodeID // the out-of-sync replicas
}

// Partitioned is a cluster in which each topic partition has its own leader, as in Kafka. It is
// unrelated to network partitions.
type Partitioned interface {
	// Partitions returns the replicas of all partitions, by partition number (histories.Op.Part).
	Partitions(ctx context.Context) (map[int32]Partition, error)
}

// Controlled is a cluster with a controller: a node that elects leaders.
type Controlled interface {
	// Controller returns the active controller; empty if there is none at the moment.
	Controller(ctx context.Context) (NodeID, error)
}

// Coordinated is a cluster with consumer groups.
type Coordinated interface {
	// Coordinator returns the coordinator of the consumer group histories.ConsumerGroup, or "" if
	// it is currently unknown.
	Coordinator(ctx context.Context) (NodeID, error)
}

// Transferrer moves the leadership of a group without loss, as operators do before they shut a node
// down.
type Transferrer interface {
	// Transfer makes n the leader, and returns when the transfer is complete.
	Transfer(ctx context.Context, group int, n NodeID) error
}

// Membership changes the members of a group.
type Membership interface {
	Recoverer
	// Leave removes a node from its group. The node keeps running. After ErrUnclear it may have
	// left; after any other error it is still a member.
	Leave(ctx context.Context, group int, n NodeID) error
}

// Recoverer repairs groups that elect their leaders, after members have left or lost their disks.
type Recoverer interface {
	// Join adds a running node to a group, regardless of the contents of its disk. It returns when
	// the node has replicated the log, or will do so without further help. It does nothing if the
	// node is already a member.
	Join(ctx context.Context, group int, n NodeID) error
	// Recover performs unsafe recovery: it forces a single-node quorum on the node with the longest
	// log. lostDisks lists the nodes whose disks are lost or corrupt. It returns ErrNotStranded if
	// enough disks remain for an election, and ErrNothingLeft if no log remains. With ErrUnclear,
	// the Promotion names the node that may have formed the quorum.
	Recover(ctx context.Context, group int, lostDisks []NodeID) (Promotion, error)
}
