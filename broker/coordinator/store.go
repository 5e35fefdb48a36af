package coordinator

import "context"

// Record is one change of a shard. The last record of a key counts.
type Record struct {
	Key   []byte
	Value []byte // nil: the key is deleted
}

// Store keeps the records of all shards, and decides which node coordinates each. Any number of
// goroutines may call its methods. Errors are Kafka's, for groups: NOT_COORDINATOR and
// COORDINATOR_NOT_AVAILABLE make clients look for the coordinator again.
type Store interface {
	// Coordinators returns the node that coordinates each shard; -1: none is known. Their number
	// never changes. Before the first call with create, there may be no shards.
	Coordinators(ctx context.Context, create bool) ([]int32, error)
	// Open starts this node's term as the coordinator of a shard. It calls apply with the durable
	// records, in order, among them all that were acknowledged. apply keeps no record. An earlier
	// Log of the shard is not used any more.
	Open(ctx context.Context, shard int32, apply func(Record) error) (Log, error)
}

// Log is a shard's records during one term of its coordinator.
type Log interface {
	// Append stores all records or none, after those of earlier calls. Calls must not overlap. An
	// error that wraps ErrRefused means that nothing was stored. wait returns nil when the records
	// are durable. It is called at most once, in the order of the appends.
	Append(ctx context.Context, records []Record) (wait func(context.Context) error, err error)
	// Current reports whether the term goes on, as far as this node knows. It does not block.
	Current() bool
	// Epoch returns the leader epoch of the term.
	Epoch() int32
	// Confirm must return before a read is answered. If the configuration promises that readers see
	// everything acknowledged before the call, Confirm makes sure of it.
	Confirm(ctx context.Context) error
}
