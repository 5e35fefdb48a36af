// Package replication defines the interface between a replication mode and the rest of the broker.
// Each mode is a subpackage.
//
// The replication protocol, leader election and admin operations are not part of the interface,
// because they differ too much between modes.
package replication

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"github.com/google/uuid"

	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/wall"
	"github.com/assay-project/assay/internal/vfs"
)

// Config configures a node's part in replication, except for the options of its mode. Everything
// but Observer, Events, Guests, Clock and Poll must be set.
type Config struct {
	Cluster  string
	Node     int32
	Members  []Member // of the whole cluster, in the order of the configuration
	FS       vfs.FS
	Dial     peer.DialFunc
	Rand     *rand.Rand // owned by the mode
	Logger   *slog.Logger
	Observer Observer      // may be nil
	Events   events.Sink   // is told what the node does; may be nil
	Guests   []*peer.Guest // share the node's port for peers
	// Clock dates segments and drives retention. nil: the machine's.
	Clock wall.Clock
	// Poll is called within about a second after the node has learned of a topic, also at its start,
	// and possibly at other times. It may call Broker.Replica, and must not block. It may be nil.
	Poll func()
}

// Member is a node of the cluster, as the others see it.
type Member struct {
	ID    int32  `yaml:"id"`
	Group int32  `yaml:"group"`          // replication group, from 0; the first one listed leads first
	Kafka string `yaml:"kafka"`          // host:port advertised to clients
	Peer  string `yaml:"peer"`           // host:port for replication and administration
	Rack  string `yaml:"rack,omitempty"` // its location (broker.rack); empty: unknown
	// Controller makes the node a controller without messages, in mode isr. If no node has it, all
	// nodes are controllers.
	Controller bool `yaml:"controller,omitempty"`
}

// Observer gets durations for metrics. Its methods must not block. They are called from several
// goroutines.
type Observer interface {
	// Appended gets the time from a batch's append to its acknowledgement, for every batch whose
	// producer waits for it.
	Appended(d time.Duration)
	// Flushed gets the duration of every flush of a log.
	Flushed(d time.Duration)
}

// Broker is one node's part in replication. Opening it recovers its logs. It runs from Start on.
type Broker interface {
	Life
	Topics
	// State returns the node's report of itself.
	State() State
	// Replica finds this node's copy of a partition. It uses the topic's id, or the name if the id
	// is uuid.Nil. Without a copy on this node, the error is NOT_LEADER_OR_FOLLOWER. An unknown
	// partition is UNKNOWN_TOPIC_OR_PARTITION, and an unknown id is UNKNOWN_TOPIC_ID.
	Replica(topic string, id uuid.UUID, partition int32) (Replica, error)
	// Settable returns the names of the settings that a topic can have.
	Settable() []string
}

// Life starts and stops a Broker.
type Life interface {
	// Start runs the broker. It serves peers on the listener, and owns it.
	Start(peers net.Listener)
	// Close waits for all goroutines, and flushes and closes the logs. Waiting producers get
	// REQUEST_TIMED_OUT.
	Close() error
	// Failed returns a channel that is closed when the node's disk fails. The node then takes no
	// more writes until it is restarted.
	Failed() <-chan struct{}
}

// Topics is the view of the cluster that clients can see and change. Errors are Kafka's.
type Topics interface {
	// Cluster describes the topics as this node knows them. It may wait while a leader is elected,
	// and after a start.
	Cluster(ctx context.Context) Cluster
	// CreateTopic creates a topic, or finds it (created=false). After an error, the topic may exist
	// in part, and a second call completes it.
	CreateTopic(ctx context.Context, spec TopicSpec) (t Topic, created bool, err error)
	// GrowTopic increases the number of a topic's partitions to that of the spec. Existing
	// partitions keep their records. If the topic already has as many, the error is
	// INVALID_PARTITIONS. After an error, some of the new partitions may exist, and a second call
	// completes them.
	GrowTopic(ctx context.Context, spec TopicSpec) (Topic, error)
	// ConfigureTopic changes settings of a topic; see Settings. An unknown setting is
	// INVALID_CONFIG.
	ConfigureTopic(ctx context.Context, name string, c Settings) error
	// DeleteTopic deletes a topic by name, or by id if the name is empty.
	DeleteTopic(ctx context.Context, name string, id uuid.UUID) error
}

// Placer is a Broker that places each replica of a partition by itself. Clients may choose the
// places: it accepts a TopicSpec with Factor or Replicas. Errors are Kafka's.
type Placer interface {
	// ElectLeader makes the first replica the leader. With unclean, it makes any replica the leader
	// if there is none, whatever messages it lacks.
	ElectLeader(ctx context.Context, topic string, partition int32, unclean bool) error
	// MovePartition starts to move a partition to other replicas. nil cancels the move.
	MovePartition(ctx context.Context, topic string, partition int32, replicas []int32) error
}

// TopicSpec describes a topic to create, or to grow.
type TopicSpec struct {
	Name       string
	Partitions int32 // 0: the default
	Configs    map[string]string
	Validate   bool // only check, and change nothing
	// Only for a Placer:
	Factor   int       // replicas of each partition; 0: the default
	Replicas [][]int32 // of each new partition, the preferred leader first; nil: the broker chooses
}

// GroupsTopic is the internal topic of consumer groups. It exists once a cluster has had one.
const GroupsTopic = "__consumer_offsets"

// TransactionsTopic is the internal topic of transactions. It exists once a client has looked for a
// transaction coordinator.
const TransactionsTopic = "__transaction_state"

// Internal reports whether only the broker may write to a topic.
func Internal(topic string) bool { return topic == GroupsTopic || topic == TransactionsTopic }

// Cluster is a snapshot. The caller must not change it.
type Cluster struct {
	Controller int32 // the node that decides about topics; -1: not known
	// Fenced are the nodes that the controllers count as down, or that were never up. Other modes
	// have no controllers, and name only nodes that refuse connections and lead nothing, once there
	// are coordinators. They name a leader, up or not, until another one leads.
	Fenced []int32
	Topics []Topic
	// Nodes are the nodes for clients, with those that the configuration does not name. nil: the
	// configured ones.
	Nodes []Member
}

// Settings changes a topic's settings. A nil value removes a setting. Replace removes all settings
// that are not in Set. With Validate, nothing changes.
type Settings struct {
	Set      map[string]*string
	Replace  bool
	Validate bool
}

// Topic is one topic with its partitions, by number.
type Topic struct {
	ID         uuid.UUID
	Name       string
	Partitions []Placement
	Configs    map[string]string // set on the topic
}

// Placement says where the replicas of a partition are. Leader is -1 if no leader is known. In
// mode master-slave, it stays the same when the leader is dead.
type Placement struct {
	Leader   int32
	Epoch    int32
	Replicas []int32
	ISR      []int32
	Eligible []int32 // not in sync, but may lead if no replica in sync can (KIP-966)
	Offline  []int32 // the Replicas that are down, as far as this node knows
	Adding   []int32 // the Replicas that a move adds
	Removing []int32 // the Replicas that a move removes
}

// State is a node's report of itself, in terms that all modes share. Positions are bytes of its
// log.
type State struct {
	Role      string
	Epoch     int32
	End       int64
	Flushed   int64
	Committed int64
	Refused   string // why the leader refuses this node's log: a kind, a colon, and details
	Refusing  bool   // as a leader: it refuses writes that wait for copies, since followers do not confirm in time
	Degraded  bool   // as a leader: it acknowledges alone, since followers do not confirm in time
	Failed    string // why the disk takes no more writes
	Err       error  // the error behind Failed
	Followers []Follower
}

// Holding says what a node has of a partition. The values are offsets.
type Holding struct {
	Topic     uuid.UUID `json:"topic"`
	Partition int32     `json:"partition"`
	Flushed   int64     `json:"flushed"`   // everything below it is on the node's disk
	Committed int64     `json:"committed"` // the node knows that everything below it is committed
	End       int64     `json:"end"`
}

// Follower is a leader's view of another node.
type Follower struct {
	Node     int32
	Appended int64
	Flushed  int64
	Refused  string // see State
}

// Replica is a node's copy of one partition. Any number of goroutines may call its methods.
type Replica interface {
	Changeable
	// View returns the present state of the replica. The error is UNKNOWN_TOPIC_OR_PARTITION if the
	// replica was deleted, or rebuilt after a truncation, since Broker.Replica returned it.
	View() (View, error)
	// Confirm must return before a View is taken that answers consumers. If the configuration
	// promises that they see everything that was acknowledged before since, Confirm makes sure of
	// it. Errors are Kafka's.
	Confirm(ctx context.Context, since time.Time) error
	// AppendBatches reads batches and appends them to dst, ready for the wire. It checks them on
	// every read.
	AppendBatches(dst []byte, entries []partitions.Entry) ([]byte, error)
	// Watch sends to wake, without blocking, when the View changes in a way that readers must know.
	// It ends when stop is called.
	Watch(wake chan<- struct{}) (stop func())
}

// Changeable is the part of a replica that writers need.
type Changeable interface {
	// Append stores one record batch (magic 2, without offsets). It returns when the batch has its
	// place in the order of the log: batches of sequential calls are stored in the order of the
	// calls. It does not wait for a flush or for copies: with all, Appended.Wait does, and the next
	// Append may come before that. The callee may change the batch, and use it until it has told the
	// offset: in Appended.BaseOffset, or else by a Wait without an error. Then its memory is reused.
	//
	// Errors are Kafka's. All but REQUEST_TIMED_OUT mean that nothing was stored. A duplicate of a
	// known batch is not an error: it gets the original's offset, and waits as long as the original.
	Append(ctx context.Context, batch []byte, all bool) (Appended, error)
	// AppendTxn is Append for a transactional batch or a marker. The guard is checked atomically
	// with the append.
	AppendTxn(ctx context.Context, batch []byte, all bool, g partitions.Guard) (Appended, error)
	// Remove removes the records before an offset, and returns the first remaining offset. Offset
	// -1 means the committed end, and a later one is OFFSET_OUT_OF_RANGE. It waits until the
	// configuration's promise is kept for the removal. Errors are Kafka's.
	Remove(ctx context.Context, offset int64) (start int64, err error)
	// Setting returns what was set on the topic, or "".
	Setting(name string) string
}

// Selector is a Replica that may redirect consumers to another one (KIP-392).
type Selector interface {
	// Closest returns the node from which a consumer in a rack should read from offset on. 0: this
	// one.
	Closest(rack string, offset int64) int32
}

// View is a consistent snapshot of a replica.
type View struct {
	Part    *partitions.Index // its offsets, epochs, timestamps and producers
	Cut     uint64            // grows with every truncation: reads under one Cut see one history
	Epoch   int32             // of its leader; 0: there was none yet
	Leading bool              // it takes appends
	Serves  bool              // consumers may read here once Readable is true
	// Readable says that consumers may read up to Visible now.
	Readable   bool
	Rebuilding bool  // a truncation is not finished: the log has less than Part says
	Visible    int64 // consumers may see offsets below it
	// Behind says that a new leader does not yet know how far consumers could read before it led.
	// It cannot tell yet where the end is (KIP-207).
	Behind bool
}

// Appended says where a batch is stored.
type Appended struct {
	BaseOffset int64 // -1: Wait returns it
	LogStart   int64 // of the partition
	// Wait waits until the configuration's promise is kept for the batch, and returns its offset.
	// It is nil if there is nothing to wait for. It is called at most once, from any goroutine,
	// and must not keep ctx. Its error is ctx's, or Kafka's:
	// NOT_ENOUGH_REPLICAS_AFTER_APPEND if the time is over and the batch is stored at
	// least on this node, REQUEST_TIMED_OUT if its state is unknown, and any other if the batch was
	// refused.
	Wait func(ctx context.Context) (baseOffset int64, err error)
	// Note says how a successful acknowledgement was weaker than usual; empty: it was not. Call it
	// after Wait. It is nil if that cannot happen.
	Note func() string
}
