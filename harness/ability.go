package harness

import (
	"context"
	"slices"
	"time"
)

// Composed is a Cluster whose capabilities come from several values, such as its environment and
// its target's admin client.
type Composed interface {
	// Parts returns the values that provide capabilities. Can returns the first match. A cluster
	// with capabilities of its own includes itself.
	Parts() []any
}

// Can returns a capability of a cluster (Killer, Network, Groups, Promoter, ...), and whether the
// cluster has it. Do not use a type assertion instead: it misses the capabilities of the cluster's
// Parts.
func Can[T any](c Cluster) (ability T, ok bool) {
	composed, is := c.(Composed)
	if !is {
		ability, ok = c.(T)
		return ability, ok
	}
	for _, part := range composed.Parts() {
		if ability, ok = part.(T); ok {
			return ability, true
		}
	}
	return ability, false
}

// GroupsOf returns the members of each replication group. A cluster without Groups is a single
// group of all nodes except the auxiliary ones.
func GroupsOf(c Cluster) [][]NodeID {
	if g, ok := Can[Groups](c); ok {
		return g.Groups()
	}
	helpers := HelpersOf(c)
	return [][]NodeID{slices.DeleteFunc(c.Nodes(), func(n NodeID) bool { return slices.Contains(helpers, n) })}
}

// Helped is a cluster with auxiliary nodes, such as name servers, which store no messages and
// belong to no replication group. A fault affects one only if its role or plan names it.
type Helped interface {
	Helpers() []NodeID
}

// HelpersOf returns the auxiliary nodes of a cluster, if any.
func HelpersOf(c Cluster) []NodeID {
	if h, ok := Can[Helped](c); ok {
		return h.Helpers()
	}
	return nil
}

// SlowStarter is a cluster whose nodes may become ready long after Killer.Boot has returned. The
// run's timeouts are extended by that time, and a fault counts as healed only when its nodes
// respond again.
type SlowStarter interface {
	// StartTime returns how long a node may take from its start until it serves.
	StartTime() time.Duration
}

// StartTimeOf returns the StartTime of a SlowStarter, and 0 for any other cluster.
func StartTimeOf(c Cluster) time.Duration {
	if s, ok := Can[SlowStarter](c); ok {
		return s.StartTime()
	}
	return 0
}

// Timeouts are the failure detection times of a system. Scenarios scale their steps by them.
type Timeouts struct {
	Election time.Duration // how long a leader may be unreachable before it is replaced
	Lag      time.Duration // how long a leader waits for a follower before it continues without it
}

// Reassigner moves partitions between nodes. The cluster must be Partitioned, too.
type Reassigner interface {
	// FewestReplicas returns how many replicas a partition needs for the guarantees to hold.
	FewestReplicas() int
	// Reassign asks for every partition to have its replicas on these nodes. It returns when the
	// system has accepted that, which may be before anything has moved. After an error, some
	// partitions may move all the same.
	Reassign(ctx context.Context, to []NodeID) error
}

// Setting is a value of one setting of a topic.
type Setting struct {
	Name  string
	Value string // empty: the topic has no value of its own
	// Quorum: this value makes writes require more replicas, so they may be rejected while the
	// partition should otherwise be available.
	Quorum bool
	// Flush: the value flushes more often. Election: it changes which replicas may be elected, and
	// adds no guarantee.
	Flush, Election bool
	// Grows: the value is a greater number of partitions. That cannot be undone.
	Grows bool
}

// Balancer asks for preferred leaders, as Kafka's tool for leader elections does.
type Balancer interface {
	// Balance requests one leader change for every partition, even if the preferred replica lags.
	// It returns how many elections the system accepted and rejected.
	Balance(ctx context.Context) (elected, refused int, err error)
}

// StateLoser deletes a node's metadata files, such as its Raft vote, and keeps its log.
type StateLoser interface {
	// LoseState deletes one such file of a node that is down. pick is the only source of randomness.
	// The effect counts the files: 0 if the node runs, or has none.
	LoseState(ctx context.Context, n NodeID, pick uint64) (Effect, error)
}

// Restorer restores disks from older backups.
type Restorer interface {
	// Backup copies the disk of a stopped node, and returns a function that restores the copy. Its
	// effect counts the files: 0 if the node was running at either call, or was wiped between them.
	Backup(ctx context.Context, n NodeID) (restore Undo, err error)
}

// Configurer changes the settings of one topic of the load, which no client deletes.
type Configurer interface {
	// Settings returns configuration changes that preserve the durability guarantees.
	Settings() []Setting
	// Configure changes a setting. nil means that the system has acknowledged the change. After an
	// error other than ErrNotApplied, the change may still happen.
	Configure(ctx context.Context, s Setting) error
	// Configured asks a node which value the topic has for a setting.
	Configured(ctx context.Context, n NodeID, name string) (value string, err error)
}

// Feature is a part of a configuration that only certain faults put to the test.
type Feature string

// Features for which --nemesis swarm has scenes.
const (
	FeatureCheckpoints   Feature = "checkpoints"    // a node starts from a checkpoint, and not from its whole log
	FeatureEligible      Feature = "eligible"       // some replicas that are not in sync may lead without a loss
	FeatureFollowerReads Feature = "follower-reads" // consumers ask followers
	FeatureLease         Feature = "lease"          // a leader answers consumers without asking the others
	FeatureRetention     Feature = "retention"      // old messages are removed during the run
	FeatureTimeout       Feature = "timeout"        // a leader changes its answers when its copies are late
	FeatureTrims         Feature = "trims"          // clients delete the oldest messages
	FeatureUnclean       Feature = "unclean"        // a replica that lacks messages may lead
	FeatureUnflushed     Feature = "unflushed"      // a copy counts before it is flushed
)

// Featured is a cluster that says which features its configuration has.
type Featured interface {
	Features() []Feature
}
