package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"
)

// Backend is what the protocol server serves. Any number of goroutines may call its methods. An
// error that a Kafka client must see is a *kerr.Error, possibly wrapped. The text of the outermost
// error becomes the error message of the response. Any other error is logged, and the client gets
// UNKNOWN_SERVER_ERROR.
type Backend interface {
	Topics
	// Partition finds this node's replica of a partition. It uses the topic's id, or the name if
	// the id is uuid.Nil. Without a replica on this node, the error is NOT_LEADER_OR_FOLLOWER. An
	// unknown partition is UNKNOWN_TOPIC_OR_PARTITION, and an unknown id is UNKNOWN_TOPIC_ID.
	Partition(topic string, id uuid.UUID, partition int32) (Partition, error)
	// Settable returns the names of the settings that a topic can have. CreateTopic and
	// ConfigureTopic get no others.
	Settable() []string
}

// Topics is the view of the cluster that clients can see and change.
type Topics interface {
	// Cluster describes brokers and topics as this node knows them. It may wait while a leader is
	// elected.
	Cluster(ctx context.Context) ClusterView
	// CreateTopic creates a topic. If it exists, it is returned with created=false. CreateTopic
	// returns when the leaders of all groups have recorded the topic.
	CreateTopic(ctx context.Context, spec TopicSpec) (view TopicView, created bool, err error)
	// GrowTopic increases the number of a topic's partitions to that of the spec. Existing
	// partitions keep their records. If the topic already has as many, the error is
	// INVALID_PARTITIONS.
	GrowTopic(ctx context.Context, spec TopicSpec) (TopicView, error)
	// ConfigureTopic changes settings of a topic; see TopicSettings. An unknown setting is
	// INVALID_CONFIG.
	ConfigureTopic(ctx context.Context, name string, c TopicSettings) error
	// DeleteTopic deletes a topic by name, or by id if the name is empty.
	DeleteTopic(ctx context.Context, name string, id uuid.UUID) error
}

// Placer is a Backend that places each replica of a partition by itself. Clients may choose the
// places: it accepts a TopicSpec with Factor or Replicas. Errors are like the Backend's.
type Placer interface {
	Backend
	// ElectLeader makes the preferred replica the leader, which is the first one. With unclean, it
	// makes any replica the leader, if there is no leader.
	ElectLeader(ctx context.Context, topic string, partition int32, unclean bool) error
	// MovePartition starts to move a partition to other replicas. nil cancels the move.
	MovePartition(ctx context.Context, topic string, partition int32, replicas []int32) error
}

// ClusterView is a snapshot. The caller must not change it.
type ClusterView struct {
	ClusterID    string
	NodeID       int32
	ControllerID int32
	Brokers      []BrokerView
	Topics       []TopicView
	Dir          string // this node's directory for messages
	DirFailed    bool   // it takes no more writes
}

// BrokerView is one broker's advertised address.
type BrokerView struct {
	ID   int32
	Host string
	Port int32
	Rack string // empty: none
	// Fenced says that the cluster counts the broker as down. Clients are not sent there.
	Fenced bool
}

// alive returns the brokers that are not fenced, as Kafka's answers have them. If all are, this
// node knows too little, and returns all.
func (v *ClusterView) alive() []BrokerView {
	alive := slices.DeleteFunc(slices.Clone(v.Brokers), func(b BrokerView) bool { return b.Fenced })
	if len(alive) == 0 {
		return v.Brokers
	}
	return alive
}

// rack is the broker's rack as responses have it.
func (b *BrokerView) rack() *string {
	if b.Rack == "" {
		return nil
	}
	return &b.Rack
}

// TopicSpec describes a topic to create. Partitions 0 means the default number.
type TopicSpec struct {
	Name         string
	Partitions   int32
	Configs      map[string]string
	ValidateOnly bool
	// Only for a Placer:
	Factor   int       // replicas of each partition; 0: the default
	Replicas [][]int32 // of each partition, or of each new one; nil: the cluster chooses
}

// TopicSettings changes settings of a topic. A nil value removes a setting. Replace removes all
// settings that are not in Set.
type TopicSettings struct {
	Set          map[string]*string
	Replace      bool
	ValidateOnly bool
}

// TopicView is one topic with its partitions, by number.
type TopicView struct {
	Name       string
	ID         uuid.UUID
	Partitions []PartitionView
	Configs    map[string]string // set on the topic
}

// PartitionView says which node leads a partition, and which ones replicate it. Leader is -1 if no
// leader is known. In mode master-slave, Leader stays the same when the leader is dead.
type PartitionView struct {
	Leader      int32
	LeaderEpoch int32
	Replicas    []int32
	ISR         []int32
	Offline     []int32
	Eligible    []int32 // eligible leader replicas (KIP-966)
	Adding      []int32 // added by a move that is not finished
	Removing    []int32
}

// Reader says who reads. It decides how far the read may go, and which replicas may answer.
type Reader uint8

const (
	// Consumer reads below the committed offset, from the leader, or from a follower that may serve
	// consumers.
	Consumer Reader = iota
	// Scanner (replica id -2) reads everything that this replica has, whatever its role.
	Scanner
)

// Partition is this node's replica of a partition.
type Partition interface {
	Readable
	// Append stores one record batch (magic 2, without offsets, already checked by the server). It
	// returns when the batch has its place in this node's log, and does not wait for a flush or for
	// copies: Appended.Wait does. Batches of sequential calls are stored in the order of the calls.
	// The server appends the next request of a connection before Wait has returned for the previous
	// one. The callee owns the batch, and may change and keep it.
	//
	// NOT_LEADER_OR_FOLLOWER, NOT_ENOUGH_REPLICAS, KAFKA_STORAGE_ERROR and sequence errors mean
	// that nothing was stored. Appended.Wait returns later errors. A duplicate of a known batch is
	// not an error. It gets the original's offset, and waits as long as the original. ctx ends when
	// the server closes.
	Append(ctx context.Context, batch []byte, acks int16) (Appended, error)
	// Remove removes the records before an offset, and returns the first remaining offset. Offset
	// -1 means the committed end. An offset after the committed end is OFFSET_OUT_OF_RANGE.
	Remove(ctx context.Context, offset int64) (start int64, err error)
}

// Selector is a Partition that may redirect consumers to another replica (KIP-392).
type Selector interface {
	// Closest returns the broker from which a consumer in a rack should read from offset on. 0:
	// this one.
	Closest(rack string, offset int64) int32
}

// Sized is a Partition that knows how large it is.
type Sized interface {
	// Size returns the bytes that the replica has on its disk, and how many committed records it
	// lacks.
	Size() (bytes, lag int64, err error)
}

// Readable is the part of a partition that readers need.
type Readable interface {
	// Read appends whole batches to dst, starting with the one that contains the query's offset. It
	// keeps no reference to dst or to the result: the caller uses their memory again. An offset
	// outside of [LogStart, limit] is OFFSET_OUT_OF_RANGE. A leader that may not serve yet returns
	// OFFSET_NOT_AVAILABLE.
	Read(dst []byte, q Query) (Fetched, error)
	// Offsets answers ListOffsets. timestamp is in ms, or Latest, Earliest or MaxTimestamp. It may
	// have to read batches, and stops when ctx ends.
	Offsets(ctx context.Context, as Reader, timestamp int64, leaderEpoch int32) (Listed, error)
	// EpochEnd answers OffsetForLeaderEpoch. It returns the greatest known epoch that is not above
	// epoch, and the offset at which it ended. An epoch older than the first known one ended where
	// that began. It returns -1 and -1 for one that is newer than the leader's.
	EpochEnd(epoch int32, leaderEpoch int32) (foundEpoch int32, endOffset int64, err error)
	// Watch sends to wake, without blocking, when the answers to consumers may change. It ends when
	// stop is called. Call Watch first, then read, then wait.
	Watch(wake chan<- struct{}) (stop func())
	// Confirm must return before a consumer gets an answer. since is when its request arrived. If
	// the configuration promises that consumers see everything that was acknowledged before,
	// Confirm makes sure of it.
	Confirm(ctx context.Context, since time.Time) error
}

// Timestamps with a special meaning in ListOffsets.
const (
	Latest       = -1 // the end of what the reader may see
	Earliest     = -2
	MaxTimestamp = -3 // the first record with the greatest timestamp (KIP-734)
)

// Appended says where a batch was stored.
type Appended struct {
	BaseOffset int64 // -1: Wait returns it
	LogStart   int64
	// Wait waits until the batch is acknowledged as acks demands (-1: everything that the
	// configuration promises). It is nil if there is nothing to wait for (acks 0 and 1). It is
	// called at most once, from any goroutine. It returns when the backend's own timeout has passed
	// since the append, or with ctx's error when ctx ends. Its other errors are
	// NOT_ENOUGH_REPLICAS_AFTER_APPEND (the batch is stored at the base offset, but lacks copies or
	// a flush), REQUEST_TIMED_OUT (unknown), and the errors of a later refusal.
	Wait func(ctx context.Context) (baseOffset int64, err error)
	// Note says, after Wait has returned without an error, what the acknowledgement lacks that the
	// configuration lets pass; empty: nothing. It is nil when there is never anything to say.
	Note func() string
}

// Query says what to read.
type Query struct {
	As         Reader
	Offset     int64
	MaxBytes   int  // of the batches
	AtLeastOne bool // the first batch is read whatever its size
	// LeaderEpoch is the client's, or -1. An older one is FENCED_LEADER_EPOCH, and a newer one
	// UNKNOWN_LEADER_EPOCH.
	LeaderEpoch int32
}

// Fetched is the result of a read.
type Fetched struct {
	Batches   []byte // dst, followed by the record batches
	Committed int64  // the high watermark: the first offset that consumers cannot read yet
	LogStart  int64
	LogEnd    int64
}

// Listed is the result of ListOffsets. Offset is -1 if no record has that timestamp.
type Listed struct {
	Timestamp   int64
	Offset      int64
	LeaderEpoch int32
}
