// Package replication defines the interface between a replication mode and the rest of the broker.
// Each of the three modes is a subpackage, whose package comment is the guide to its protocol:
//
//   - Package masterslave follows RocketMQ's master-slave replication. Followers replicate the
//     commit log of their replication group from its leader, and failover is manual
//     (failover=controller runs package isr instead). The protocol's state machine is in
//     masterslave/protocol.
//   - Package dledger follows RocketMQ's DLedger. A replication group's commit log is a Raft log.
//     Leader election and commitment are in broker/consensus, which builds on hashicorp/raft.
//   - Package isr follows Kafka. Each partition has its own log, leader and in-sync replicas (ISR).
//     Leader election and the approval of ISR changes are in broker/controller.
//
// A mode implements [Broker] for a node, and [Replica] for each partition on that node. The tests
// that all modes must pass are in internal/conformance. The replication protocol, leader election
// and admin operations are not part of the interface, because they differ too much between modes.
//
// Throughout these packages, an offset numbers the records of a partition, and a position counts
// the bytes of a commit log. A Kafka error is an error that is or wraps a *kerr.Error.
package replication

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"github.com/google/uuid"

	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/internal/wall"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// Config is the mode-independent replication configuration of a node. Observer, Events, Guests,
// Clock and Poll are optional; all other fields are required.
type Config struct {
	Cluster  string
	Node     int32
	Members  []Member // all nodes of the cluster, in configuration order
	FS       vfs.FS
	Dial     peer.DialFunc
	Rand     *rand.Rand // owned by the mode
	Logger   *slog.Logger
	Observer Observer      // may be nil
	Events   events.Sink   // receives the node's events; may be nil
	Guests   []*peer.Guest // other services that share the node's peer port
	// Clock provides the time for segment timestamps and retention. If nil, the system clock is
	// used.
	Clock wall.Clock
	// Poll is a callback for topic changes. It is called within about a second after the node
	// learns of a topic, including at startup, and possibly at other times. It may call
	// Broker.Replica, and must not block. It may be nil.
	Poll func()
}

// Member holds the id and the advertised addresses of a cluster node.
type Member struct {
	ID    int32  `yaml:"id"`
	Group int32  `yaml:"group"`          // replication group, from 0; its first member is the initial leader
	Kafka string `yaml:"kafka"`          // host:port advertised to clients
	Peer  string `yaml:"peer"`           // host:port for replication and administration
	Rack  string `yaml:"rack,omitempty"` // Kafka's broker.rack; empty if unknown
	// Controller makes the node a dedicated controller, which hosts no partitions (isr mode only).
	// If it is set on no node, all nodes are controllers.
	Controller bool `yaml:"controller,omitempty"`
}

// Observer receives latencies for metrics. Its methods must not block, and are called concurrently.
type Observer interface {
	// Appended records the time from a batch's append to its acknowledgment, for every batch whose
	// producer waits for one.
	Appended(d time.Duration)
	// Flushed records the duration of a log flush.
	Flushed(d time.Duration)
}

// Broker is the replication layer of one node. Opening a Broker recovers its logs, and Start begins
// replication.
type Broker interface {
	Life
	Topics
	// State returns the node's replication status.
	State() State
	// Replica returns this node's replica of a partition. It looks the topic up by id, or by name
	// if the id is uuid.Nil. The error is NOT_LEADER_OR_FOLLOWER if this node hosts no replica,
	// UNKNOWN_TOPIC_OR_PARTITION for an unknown partition, and UNKNOWN_TOPIC_ID for an unknown id.
	Replica(topic string, id uuid.UUID, partition int32) (Replica, error)
	// Settable returns the names of the supported topic settings.
	Settable() []string
}

// Life is the lifecycle of a Broker.
type Life interface {
	// Start starts the broker. It takes ownership of the listener, and serves peers on it.
	Start(peers net.Listener)
	// Close waits for all goroutines, and flushes and closes the logs. Waiting producers get
	// REQUEST_TIMED_OUT.
	Close() error
	// Failed returns a channel that is closed when the node's disk fails. The node then rejects
	// writes until it is restarted.
	Failed() <-chan struct{}
}

// Topics serves metadata and topic administration requests. Its methods return Kafka errors.
type Topics interface {
	// Cluster returns this node's view of the cluster metadata. It may block during a leader
	// election, and shortly after startup.
	Cluster(ctx context.Context) Cluster
	// CreateTopic creates a topic, or returns the existing one with created=false. After an error,
	// the topic may be partially created, and a retry completes it.
	CreateTopic(ctx context.Context, spec TopicSpec) (t Topic, created bool, err error)
	// GrowTopic is Kafka's CreatePartitions: it raises a topic's partition count to
	// spec.Partitions. Existing partitions keep their records. If the topic already has that many,
	// the error is INVALID_PARTITIONS. After an error, some of the new partitions may exist, and a
	// retry creates the rest.
	GrowTopic(ctx context.Context, spec TopicSpec) (Topic, error)
	// ConfigureTopic is Kafka's AlterConfigs for a topic; see Settings. It rejects an unknown
	// setting with INVALID_CONFIG.
	ConfigureTopic(ctx context.Context, name string, c Settings) error
	// DeleteTopic deletes a topic by name, or by id if the name is empty.
	DeleteTopic(ctx context.Context, name string, id uuid.UUID) error
}

// Placer is a Broker with per-partition replica assignment. Clients may choose the assignment
// through TopicSpec.Factor or TopicSpec.Replicas. Its methods return Kafka errors.
type Placer interface {
	// ElectLeader elects the preferred (first) replica. With unclean, it elects any replica of a
	// leaderless partition, even one that lacks committed records.
	ElectLeader(ctx context.Context, topic string, partition int32, unclean bool) error
	// MovePartition starts a partition reassignment. If replicas is nil, it cancels the
	// reassignment.
	MovePartition(ctx context.Context, topic string, partition int32, replicas []int32) error
}

// TopicSpec describes a topic for CreateTopic or GrowTopic.
type TopicSpec struct {
	Name       string
	Partitions int32 // partition count; 0 means the default
	Configs    map[string]string
	Validate   bool // dry run (Kafka's validate_only)
	// Only a Placer supports the following fields.
	Factor   int       // replication factor; 0 means the default
	Replicas [][]int32 // assignment of each new partition, preferred leader first; nil means automatic
}

// GroupsTopic is the internal topic that stores consumer groups. It is created for the cluster's
// first consumer group.
const GroupsTopic = "__consumer_offsets"

// TransactionsTopic is the internal topic of transactions. It exists once a client has looked for a
// transaction coordinator.
const TransactionsTopic = "__transaction_state"

// Internal reports whether only the broker may write to a topic.
func Internal(topic string) bool { return topic == GroupsTopic || topic == TransactionsTopic }

// Cluster is a snapshot of the cluster metadata. The caller must not modify it.
type Cluster struct {
	Controller int32 // the node that owns the topic metadata; -1 if unknown
	// Fenced lists the nodes that the controllers consider down, or that have never been up. Modes
	// without controllers list only non-leaders that refuse connections, and only once the cluster
	// has coordinators. Those modes keep advertising a dead leader until it is replaced.
	Fenced []int32
	Topics []Topic
	// Nodes lists the nodes to advertise to clients, including any that are not in this node's
	// configuration. If it is nil, the configured nodes are advertised.
	Nodes []Member
}

// Settings is a change to a topic's settings. A nil value in Set removes that setting. Replace
// removes all settings that are not in Set. Validate makes the change a dry run.
type Settings struct {
	Set      map[string]*string
	Replace  bool
	Validate bool
}

// Topic is the metadata of a topic. Partitions is indexed by partition number.
type Topic struct {
	ID         uuid.UUID
	Name       string
	Partitions []Placement
	Configs    map[string]string // topic-level overrides only
}

// Placement is a partition's metadata: its leader, leader epoch, replica assignment and ISR. Leader
// is -1 if the leader is unknown. In master-slave mode, Leader does not change when the leader
// dies.
type Placement struct {
	Leader   int32
	Epoch    int32
	Replicas []int32
	ISR      []int32
	Eligible []int32 // eligible leader replicas: outside the ISR, but electable if no ISR member is (KIP-966)
	Offline  []int32 // the Replicas that are down, as far as this node knows
	Adding   []int32 // the Replicas that a reassignment is adding
	Removing []int32 // the Replicas that a reassignment is removing
}

// State is a node's replication status, in terms common to all modes. End, Flushed and Committed
// are byte positions in its log.
type State struct {
	Role      string
	Epoch     int32
	End       int64
	Flushed   int64
	Committed int64
	Refused   string // why the leader rejects this node's log, as "kind: details"
	Refusing  bool   // the leader rejects acks=all writes, because follower acks time out
	Degraded  bool   // the leader acknowledges unreplicated writes, because follower acks time out
	Failed    string // why the disk is marked as failed
	Err       error  // the error behind Failed
	Followers []Follower
}

// Holding reports the offsets of one replica: its flushed offset, high watermark and log end
// offset.
type Holding struct {
	Topic     uuid.UUID `json:"topic"`
	Partition int32     `json:"partition"`
	Flushed   int64     `json:"flushed"`   // all records below this offset are on disk
	Committed int64     `json:"committed"` // the high watermark known to this node
	End       int64     `json:"end"`
}

// Follower is a leader's view of a follower's replication progress.
type Follower struct {
	Node     int32
	Appended int64
	Flushed  int64
	Refused  string // see State.Refused
}

// Replica is a node's replica of one partition. It is safe for concurrent use.
type Replica interface {
	Changeable
	// View returns the current state of the replica. The error is UNKNOWN_TOPIC_OR_PARTITION if the
	// replica was deleted, or rebuilt after a truncation, since Broker.Replica returned it.
	View() (View, error)
	// Confirm is a read barrier, like Raft's ReadIndex. Call it before taking a View to serve
	// consumers. If the configuration guarantees linearizable reads, that View then includes every
	// write acknowledged before the time since. It returns Kafka errors.
	Confirm(ctx context.Context, since time.Time) error
	// AppendBatches reads the given batches from the log, and appends them to dst in wire format.
	// It verifies their checksums on every read.
	AppendBatches(dst []byte, entries []partitions.Entry) ([]byte, error)
	// Watch sends to wake, without blocking, whenever the View changes in a way that affects
	// readers, until stop is called.
	Watch(wake chan<- struct{}) (stop func())
}

// Changeable is the write side of a Replica.
type Changeable interface {
	// Append stores one record batch (magic 2, offsets not yet assigned). It returns once the
	// batch's order in the log is fixed, so sequential calls are stored in call order. It does not
	// wait for a flush or for replication. With acksAll, Appended.Wait does that, and further
	// appends may be pipelined before it returns.
	//
	// The implementation may modify the batch, and may use it until it has reported the offset,
	// either in Appended.BaseOffset or from a successful Wait. The caller then reuses the memory.
	//
	// Append returns Kafka errors. All except REQUEST_TIMED_OUT mean that nothing was stored. A
	// duplicate batch is not an error: it gets the original's offset, and is acknowledged when the
	// original is.
	Append(ctx context.Context, batch []byte, acksAll bool) (Appended, error)
	// AppendTxn is Append for a transactional batch or a marker. The guard is checked atomically
	// with the append.
	AppendTxn(ctx context.Context, batch []byte, acksAll bool, g partitions.Guard) (Appended, error)
	// Remove is Kafka's DeleteRecords: it deletes the records before offset, and returns the new
	// log start offset. An offset of -1 means the high watermark, and an offset above the high
	// watermark fails with OFFSET_OUT_OF_RANGE. Remove waits until the deletion meets the
	// configured durability guarantee. It returns Kafka errors.
	Remove(ctx context.Context, offset int64) (start int64, err error)
	// Setting returns the topic-level value of a setting, or "" if it is not set.
	Setting(name string) string
}

// Selector is a Replica that can redirect consumers to a preferred read replica (KIP-392).
type Selector interface {
	// Closest returns the preferred read replica for a consumer in the given rack that fetches from
	// offset. It returns 0 for this replica.
	Closest(rack string, offset int64) int32
}

// View is a consistent snapshot of a replica.
type View struct {
	Part    *partitions.Index // the partition's offsets, epochs, timestamps and producer state
	Cut     uint64            // truncation counter; reads with the same value see the same history
	Epoch   int32             // leader epoch; 0 before the first leader
	Leading bool              // this replica is the leader, and accepts appends
	Serves  bool              // this replica serves consumers, once Readable is true
	// Readable reports whether consumers may currently read up to Visible.
	Readable   bool
	Rebuilding bool  // a truncation is in progress, so Part lists batches that the log lacks
	Visible    int64 // the high watermark for consumers, which may read only below it
	// Behind reports that a new leader's high watermark may still be below its predecessor's, so it
	// cannot yet report the latest offset (KIP-207).
	Behind bool
}

// Appended is the result of an append.
type Appended struct {
	BaseOffset int64 // -1 if it is not known until Wait returns
	LogStart   int64 // the partition's log start offset
	// Wait blocks until the batch meets the configured durability guarantee, and returns its base
	// offset. It is nil if there is nothing to wait for. It is called at most once, from any
	// goroutine, and must not retain ctx.
	//
	// It returns ctx's error or a Kafka error. NOT_ENOUGH_REPLICAS_AFTER_APPEND means that
	// replication timed out, and the batch is stored at least on this node. REQUEST_TIMED_OUT means
	// that the outcome is unknown. Any other Kafka error means that the batch was rejected.
	Wait func(ctx context.Context) (baseOffset int64, err error)
	// Note describes how a successful acknowledgment was degraded, or returns "" if it was not.
	// Call it after Wait. It is nil if acknowledgments cannot be degraded.
	Note func() string
}
