// Package events traces a node's actions, for failure analysis and for checking replication
// invariants.
//
// Watch reports writes, syncs and truncations, with their results, at the file system level, so the
// trace exposes a log that wrongly considers itself durable. Leadership changes, commits,
// acknowledgements and reads are reported by the code that performs them.
//
// The package does not change what the node does. A nil Sink costs nothing.
package events

import (
	"encoding/binary"

	"github.com/google/uuid"
)

// Kind is the type of an event.
type Kind uint8

// Storage events. Positions are byte positions in the replication group's log.
const (
	// Opened means that the node has started and recovered its log, which ends at End with hash
	// Chain. Epoch, Leading and Joining are its persisted role. Epoch is 0 if it has none.
	Opened Kind = iota + 1
	// Found reports a recovered frame that is not known to have been flushed. These events precede
	// Opened.
	Found
	// Appended means that a frame was written to the log.
	Appended
	// Flushed means that the segment that starts at From is durable up to End.
	Flushed
	// Cut means that the log was truncated to End.
	Cut
	// Failed means that a write or sync of the log failed.
	Failed
	// Recorded means that the node's role (Epoch, Leading and Joining) was persisted.
	Recorded
	// Removed means that the log start advanced to End, through retention or compaction. After
	// compaction, the snapshot at the log start holds the surviving records.
	Removed
	// Begun means that the log was reset (a snapshot was installed). It is now empty and starts at
	// End. Chain is the hash of the source node's log up to there.
	Begun
)

// Replication protocol events.
const (
	// Led means that the node became the leader of Epoch, with a log that ends at End.
	Led Kind = iota + 64
	// Committed means that the leader of Epoch advanced its high watermark to End. The log up to
	// there is sufficiently replicated or, if Alone is set, the leader considers its own replica
	// enough.
	Committed
	// Acknowledged means that the node acknowledged the batch at Offset to a producer. It also
	// reports the acknowledgment of a topic creation or deletion, whose frame ends at End.
	Acknowledged
	// Served means that the node returned batches to a consumer. The last batch is at Offset.
	Served
	// Named means that the node now advertises Leader to clients as the leader of another
	// replication group, Group, in Epoch.
	Named
	// Assigned means that the node received a partition's leader and ISR from the controllers.
	// Leader (-1 for none) leads in Epoch, and Voters is the ISR. A higher Version is newer.
	Assigned
	// Asked means that the leader of Epoch proposed Voters as the new ISR (Kafka's AlterPartition).
	// If Voters is empty, it has abandoned the proposal.
	Asked
	// OutOfStep means that the leader of Epoch timed out waiting for followers to replicate up to
	// End. It now either rejects writes that require replication, or acknowledges them without it.
	OutOfStep
	// InStep means that enough followers have caught up to End, and the leader waits for
	// replication again.
	InStep
	// Eligible lists in Voters the eligible leader replicas (ELR), which may be elected although
	// they are outside the ISR. It follows the corresponding Assigned event, unless the list is
	// empty.
	Eligible
	// Sound means that the node now reports its log as complete: it contains all data that the node
	// has acknowledged.
	Sound
	// Counted reports replica progress (Raft's match index): in Epoch, the single node in Voters
	// has replicated up to End. A leader emits it for a follower, or a follower for itself. These
	// events are sampled; see Copies.
	Counted
	// Shows means that, in Epoch, the node began to expose End to consumers as its high watermark.
	// Leading gives its role. The event is not repeated while End only increases.
	Shows
	// Emptied means that, after a start or a reset, the partition's log has no batch and continues
	// at Offset.
	Emptied
)

// Event is one entry in a node's trace. Its Kind determines which fields are used. If each
// partition has its own log, Topic and Partition identify that log.
type Event struct {
	Kind    Kind
	Epoch   int32
	Leading bool
	Joining bool
	// Late is set in an Appended event if the write began after the disk had failed.
	Late  bool
	Alone bool   // Committed, Acknowledged: the leader declares that it did not wait for replication
	Group int32  // Opened: the node's replication group; Named: the advertised group
	From  int64  // position where a frame or a segment starts
	End   int64  // end position
	Chain uint64 // hash of the log up to End
	// Type is the frame's kind; see package partitions.
	Type uint8
	// Leader is the leader in an epoch's first frame, or in a Named or Assigned event. In a
	// Recorded event, it is the candidate that the node voted for.
	Leader int32
	// Vote, in a Recorded event, is the latest epoch in which the node voted, or 0 if it never has.
	Vote int32
	// Voters depends on the kind. For Appended, it is the new voter set, or empty if that is
	// unchanged. For Assigned, it is the ISR. For Committed in isr mode, it lists the replicas that
	// the leader counted.
	Voters  []int32
	Version int32
	Unclean int32 // Assigned: the epoch of the latest unclean leader election; 0 if there was none
	// Records, in an Appended or Found event, is the frame's encoded record batch, if it has one. It
	// is valid only during the call of the Sink.
	Records []byte
	Batch
	Change
}

// Change describes a frame that creates or reconfigures a topic (Makes is set), or deletes one
// (Deletes is set). It is empty for a frame that adds partitions.
type Change struct {
	Makes, Deletes uint64 // the TopicID of the created or deleted topic
	Name           string // the topic name
}

// Batch is a record batch of a partition.
type Batch struct {
	Topic      uint64 // see TopicID; 0: unknown
	Partition  int32
	Offset     int64 // offset of the first record
	LastOffset int64
	Producer   int64 // the producer id; -1 if there is none
	Generation int16 // the producer's epoch
	Sequence   int32 // base sequence number; -1 with a producer id means a transaction marker
}

// TopicID returns the short form of a topic id that events use: its first eight bytes.
func TopicID(id uuid.UUID) uint64 { return binary.BigEndian.Uint64(id[:]) }

// Sink receives events. It must not block, and must be safe for concurrent use.
type Sink func(Event)
