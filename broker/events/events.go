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

// Kind says what happened.
type Kind uint8

// What a node's disk has. Positions are those of the group's log.
const (
	// Opened: the node has started and recovered its log, which ends at End with Chain. Epoch,
	// Leading and Joining are what it remembers of its role; Epoch 0: nothing.
	Opened Kind = iota + 1
	// Found: a frame that the log has at the start, though nothing shows that it was durable. These
	// come before Opened.
	Found
	// Appended: a frame is in the log.
	Appended
	// Flushed: what lies between From, where a segment starts, and End is durable.
	Flushed
	// Cut: the log ends at End now.
	Cut
	// Failed: the disk refused a write or a sync of the log.
	Failed
	// Recorded: the node's role is durable: Epoch, Leading and Joining.
	Recorded
	// Removed: what the log has before End is removed: as too old, or by compaction. Then the start
	// of the log has the records that are left.
	Removed
	// Begun: the log is an empty one now that begins at End, where Chain is the hash of another
	// node's log.
	Begun
)

// What a node decided.
const (
	// Led: the node begins to lead Epoch with a log that ends at End.
	Led Kind = iota + 64
	// Committed: the node leads Epoch, and says that everything before End has its copies or, with
	// Alone, that its own copy is enough.
	Committed
	// Acknowledged: a producer was told that the batch at Offset is stored as promised. Or a client
	// was told that a topic was created or deleted, by the frame that ends at End.
	Acknowledged
	// Served: a consumer was given batches, the last of which is at Offset.
	Served
	// Named: from now on the node tells clients that Leader leads another group, Group, in Epoch.
	Named
	// Assigned: the controllers told the node that Leader (-1: nobody) leads a partition in Epoch,
	// and that the Voters are in sync. Of two such events, the one with the higher Version is
	// newer.
	Assigned
	// Asked: as the leader of Epoch, the node asked the controllers to make the Voters the replicas
	// in sync. With no Voters, it has given up that request.
	Asked
	// OutOfStep: as the leader of Epoch, the node has waited in vain for copies of what ends at End.
	// From now on it refuses writes that wait for copies, or acknowledges alone.
	OutOfStep
	// InStep: enough followers have everything before End, and it waits for them again.
	InStep
	// Eligible: by the decision that the node has just heard, the Voters may lead although they are
	// not in sync. It follows Assigned, unless there are none.
	Eligible
	// Sound: from now on the node tells others that its log has everything that it has confirmed.
	Sound
	// Counted: in Epoch, the copy of the one node in Voters counts up to End. A leader says so of a
	// follower, or a follower of itself. Only some are told: see Copies.
	Counted
	// Shows: in Epoch, the node begins to tell consumers that its log is committed up to End.
	// Leading says in which role. It is not repeated while End only grows.
	Shows
)

// Event is one thing that happened. Its kind decides which fields are used. If each partition has
// its own log, Topic and Partition name that log.
type Event struct {
	Kind    Kind
	Epoch   int32
	Leading bool
	Joining bool
	// Late, of Appended: the write began after the disk had failed.
	Late  bool
	Alone bool   // of Committed, and of Acknowledged: the answer says so
	Group int32  // of Opened: the node's replication group; of Named: the other one
	From  int64  // position where a frame or a segment starts
	End   int64  // position behind it
	Chain uint64 // hash of the log up to End
	// Type is that of a frame; see package partitions.
	Type uint8
	// Leader is the node named by an epoch's first frame, by Named, or by the vote of Recorded.
	Leader int32
	// Vote, of Recorded, is the latest epoch in which the node has voted; 0: it never has.
	Vote int32
	// Voters depends on the kind. Appended: the voters from that entry on; none if unchanged.
	// Assigned: the replicas in sync. Committed: the replicas that the leader counted, in mode isr.
	Voters  []int32
	Version int32
	Unclean int32 // of Assigned: the latest epoch whose leader was elected though it may have lacked what was committed; 0: none
	Batch
	Change
}

// Change is a frame that creates or deletes a topic. It sets one of Makes and Deletes. If a topic
// gets more partitions, it sets both.
type Change struct {
	Makes, Deletes uint64 // see TopicID
	Name           string // the topic's
}

// Batch is a record batch of a partition.
type Batch struct {
	Topic      uint64 // see TopicID; 0: unknown
	Partition  int32
	Offset     int64 // of the first record
	LastOffset int64
	Producer   int64 // -1: none
	Generation int16 // the producer's epoch
	Sequence   int32 // of the first record; -1 with a Producer: a transaction marker
}

// TopicID shortens the id of a topic.
func TopicID(id uuid.UUID) uint64 { return binary.BigEndian.Uint64(id[:]) }

// Sink takes events. It must not block, and is called from several goroutines.
type Sink func(Event)
