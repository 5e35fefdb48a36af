package target

import (
	"context"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// Remote specifies how to connect to an existing cluster, and which topic to use.
type Remote struct {
	Bootstrap []string // host:port of some nodes
	// ClientConfig is the path of the user's file with TLS settings and credentials, in the format
	// of the system's clients. It is empty if there is none. No secret from the file may appear in
	// an error.
	ClientConfig string
	// Dir is the directory against which relative paths in that file are resolved.
	Dir string
	// Topic is the name of the only topic that the run may touch. Generated names have only
	// lowercase letters, digits and hyphens after the user's prefix.
	Topic string
	// Group is the name of a new consumer group for the run. It is empty if the workload needs
	// none.
	Group string
	// Transactional means that the workload uses transactions. Their IDs start with Group.
	Transactional bool
	// Canary means that the run is a continuous monitor, which may never end. Inspect should return
	// ErrUnavailable and ErrNoTopic where they apply, and a new topic should not outgrow its
	// retention.
	Canary bool
	// AllowLeaderless means that Inspect should accept an existing topic if any of its partitions has a
	// leader. Found.Ends is 0 for the others.
	AllowLeaderless bool
	// Faults means that assay can inject faults, so the run needs Found.Election.
	Faults bool
	// Existing means that the topic belongs to the user, or that a canary resumes it. The target must
	// never create, delete or reconfigure it, or delete records from it.
	Existing bool
	// SavedTopicID is the result of Attached.TopicID before a canary's restart, or else empty.
	SavedTopicID string
	// Partitions is the number of partitions that the run uses, starting with partition 0. If it is
	// 0, the target chooses: all partitions of an existing topic, or else enough for each node to
	// lead one.
	Partitions int
	Dial       DialFunc
}

// Attached is a target's handle for an existing cluster. Only Lagging, Observe, Settings, TopicID and
// Audit are optional.
//
// A run calls Inspect and Prepare, and then uses Open and Survey concurrently. Another process may
// call only Remove, with a Config in which only Mode is set.
type Attached struct {
	// Inspect describes the cluster without changing it. Its errors are shown to users, so each
	// should state the problem and the remedy in one sentence.
	Inspect func(ctx context.Context) (Found, error)
	// Prepare creates the topic as Inspect described it, unless the topic belongs to the user.
	Prepare func(ctx context.Context) error
	// Open returns the client of a process, which is a logical client, as in Jepsen. Partition p of
	// an operation is partition p of the topic. The client also returns other producers' messages,
	// with arbitrary values; the environment filters them out.
	Open func(ctx context.Context, process int) (harness.Client, error)
	// Survey polls the state of every node, and returns within about three seconds. One goroutine
	// calls it several times a second.
	Survey func(ctx context.Context) View
	// Lagging returns the nodes that have an out-of-sync replica of any topic, also the user's. A
	// fault waits for them. It is nil if all topics share their replicas' state with the run's topic.
	Lagging func(ctx context.Context) ([]harness.NodeID, error)
	// Observe returns each partition's leader, epoch and replica offsets, in more detail than
	// Survey, as harness.PartitionObserver does. It may be nil.
	Observe func(ctx context.Context) []histories.Observation
	// Settings reads the current values of the topic settings in Found.Options, and omits any that
	// it is not authorized to read. It is called after Prepare, and its values replace those from
	// Inspect. It may add the settings of __consumer_offsets and __transaction_state, named
	// TOPIC/OPTION.
	Settings func(ctx context.Context) (map[string]string, error)
	// TopicID returns the topic's id after Prepare, or "" if the cluster has no topic ids. A
	// restarted canary reuses its topic, with Remote.Existing set, only if TopicID is provided. If
	// the topic has parts that can vanish separately, such as streams, the id must list them.
	TopicID func() string
	// Audit reports what the named topics can lose, or all topics if none is named. It is called
	// instead of a run, and must not create or change anything.
	Audit func(ctx context.Context, topics []string) (*Audit, error)
	// Remove deletes the topic and the consumer group, if they exist. Remote.Topic is empty if the
	// topic belongs to the user.
	Remove func(ctx context.Context) error
	// Close releases the connections.
	Close func()
}

// Found is the description of an existing cluster that Attached.Inspect returns.
type Found struct {
	Nodes []harness.NodeID // named after the system's own ids: n0, n101
	// Addrs are the nodes' own addresses. They are a fallback for reaching the topic when the
	// bootstrap addresses fail.
	Addrs []string
	// Options are the effective options: the client options, and the settings that the topic has or
	// will be created with. The manifest records them, and Target.Promise receives them. Each must
	// be in Target.Options or be accepted by Target.Passes.
	Options    map[string]string
	Partitions int // number of partitions that the run uses
	// Sources records whether each system setting in Options was read, stated by the user, or
	// assumed.
	Sources map[string]histories.Source
	// Ends holds the end offset of each partition of an existing topic.
	Ends []int64
	// Election is how long a leader must be unreachable before it is replaced. If it is 0,
	// Target.Timeouts applies.
	Election time.Duration
	// GroupSession is the shortest session timeout that the brokers give the members of a KIP-848
	// consumer group, or 0 if it is unknown.
	GroupSession time.Duration
	// Notes are shown with the verdict. Each is one sentence.
	Notes []string
	// Unforced means that unclean leader election is impossible, as with Raft: an operator cannot
	// promote a replica that lacks acknowledged messages. Otherwise, once an out-of-sync replica
	// has been the leader, a loss counts as neither allowed nor forbidden.
	Unforced bool
}

// View is a snapshot of the state reported by a cluster's nodes.
type View struct {
	Up []harness.NodeID // the nodes that responded
	// Partitions has the replicas of the run's partitions. Partitions that no node reported are
	// omitted.
	Partitions map[int32]harness.Partition
	// Missing lists the partitions that do not exist according to every node that responded. A
	// timeout, an authorization error or a response from a starting node does not count as such
	// evidence.
	Missing []int32
	// Replaced lists the partitions whose topic has a new topic id according to every node that
	// responded.
	Replaced []int32
	// Disputed means that some node reports the topic as unknown or with a new id, so Partitions
	// may be stale.
	Disputed bool
}
