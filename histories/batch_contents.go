package histories

import (
	"encoding/json"
	"fmt"
)

// BatchContents describes the records of a batch in a node's log. See NodeEvent.Contents.
type BatchContents struct {
	// Values identify the batch's messages, in order of offset.
	Values []int64 `json:"values,omitempty"`
	// Transactional means that the messages are part of their producer's open transaction.
	Transactional bool `json:"transactional,omitempty"`
	// Marker is CommitTxn or AbortTxn if the batch is a transaction marker.
	Marker string `json:"marker,omitempty"`
	// State has the records of a group coordinator or a transaction coordinator.
	State []StateRecord `json:"state,omitempty"`
}

// Kinds of StateRecord. Their comments name the fields that they use.
const (
	StateOffset     = "offset"     // a committed offset: Offsets; Key is the partition's index
	StatePending    = "pending"    // the Offsets of an open transaction; Key is its producer ID
	StateGeneration = "generation" // a generation of the classic protocol: Epoch and Members
	StateMember     = "member"     // a KIP-848 member: its Epoch, and itself in Members; Key is its ID
	StateTxn        = "txn"        // Producer, Epoch and Decision; Key is the transactional ID
)

// StateRecord is a coordinator's record. It replaces any earlier one with its Kind and Key.
type StateRecord struct {
	Kind     string         `json:"kind"`
	Key      string         `json:"key,omitempty"`
	Deleted  bool           `json:"deleted,omitempty"` // a tombstone
	Producer int64          `json:"producer,omitempty"`
	Epoch    int64          `json:"epoch,omitempty"`
	Decision string         `json:"decision,omitempty"` // CommitTxn or AbortTxn, until the next transaction begins
	Offsets  []StoredOffset `json:"offsets,omitempty"`
	Members  []StoredMember `json:"members,omitempty"`
}

// StoredPartition is a partition in a StateRecord.
type StoredPartition struct {
	Topic uint64 `json:"topic,omitempty,string"` // as in NodeEvent; 0 if the record has no topic IDs
	Index int32  `json:"part"`
}

// StoredOffset is a consumer offset in a StateRecord.
type StoredOffset struct {
	StoredPartition
	Offset int64 `json:"offset"`
}

// StoredMember is a member of a consumer group in a StateRecord.
type StoredMember struct {
	ID       string            `json:"id"`
	Assigned []StoredPartition `json:"assigned,omitempty"`
	Revoking []StoredPartition `json:"revoking,omitempty"` // it owns these until it confirms their revocation
}

// String returns the contents in the form of NodeEvent.Contents.
func (c *BatchContents) String() string {
	b, err := json.Marshal(c)
	if err != nil {
		panic(err) // unreachable: the fields hold only numbers, strings and lists
	}
	return string(b)
}

// ParseBatchContents is the inverse of BatchContents.String.
func ParseBatchContents(text string) (c BatchContents, err error) {
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		return c, fmt.Errorf("bad contents of a batch: %w", err)
	}
	return c, nil
}
