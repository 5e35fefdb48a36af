package kafka

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
)

// Backend is what the protocol server serves. Any number of goroutines may call its methods. An
// error that a Kafka client must see is a *kerr.Error, possibly wrapped. The text of the outermost
// error becomes the error message of the response. Any other error is logged, and the client gets
// UNKNOWN_SERVER_ERROR.
//
// Its Cluster must have Nodes, with addresses for clients. If it is also a replication.Placer,
// clients may choose where replicas are.
type Backend interface {
	replication.Topics
	// Node describes this node.
	Node() Node
	// Partition finds this node's replica of a partition. It uses the topic's id, or the name if
	// the id is uuid.Nil. Without a replica on this node, the error is NOT_LEADER_OR_FOLLOWER. An
	// unknown partition is UNKNOWN_TOPIC_OR_PARTITION, and an unknown id is UNKNOWN_TOPIC_ID.
	Partition(topic string, id uuid.UUID, partition int32) (Partition, error)
	// Settable returns the names of the settings that a topic can have. CreateTopic and
	// ConfigureTopic get no others.
	Settable() []string
}

// Node is what clients are told of the node that answers them.
type Node struct {
	Cluster   string
	ID        int32
	Dir       string // its directory for messages
	DirFailed bool   // it takes no more writes
}

// Reader says who reads. It decides how far the read may go, and which replicas may answer.
type Reader uint8

const (
	// Consumer reads below the committed offset, from the leader, or from a follower that may serve
	// consumers.
	Consumer Reader = iota
	// Scanner (replica id -2) reads everything that this replica has, whatever its role.
	Scanner
	// CommittedConsumer is a Consumer with isolation level read_committed. It reads below the last
	// stable offset.
	CommittedConsumer
)

// Partition is this node's replica of a partition, as clients use it. If it is also a
// replication.Selector, it may redirect consumers.
type Partition interface {
	replication.Changeable
	Readable
	ProducerState
	// Topic returns the topic's name, for the log.
	Topic() string
	// Size returns the bytes that the replica has on its disk, and how many committed records it
	// lacks.
	Size() (bytes, lag int64, err error)
}

// ProducerState is the part of a partition that tracks producers and their transactions.
type ProducerState interface {
	// Guard returns the precondition for AppendTxn of a transactional batch. Call it before asking
	// the coordinator. v2 selects transaction protocol 2.
	Guard(batch []byte, v2 bool) (partitions.Guard, error)
	// Producers answers DescribeProducers.
	Producers() ([]partitions.Producer, error)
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
	Stable    int64                // the last stable offset
	Aborted   []partitions.Aborted // for a CommittedConsumer: the transactions that overlap the batches
}

// Listed is the result of ListOffsets. Offset is -1 if no record has that timestamp.
type Listed struct {
	Timestamp   int64
	Offset      int64
	LeaderEpoch int32
}
