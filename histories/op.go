// Package histories records and reads test histories. It defines operations, their validation, the
// JSON Lines format and the run store.
//
// Start with [Op], which is one line of a history: an invocation, a completion or a fault. To read a
// saved run, call [OpenRun] for its files and [ReadFile] for its history. [Pairs] then matches each
// invocation with its completion, and [EventsOf] lists the faults. To write a history, use a
// [Recorder]. docs/history-format.md describes the files.
//
// It finds no anomalies (see package checker) and imports no other package of assay. Callers must
// not modify an op returned by a Reader.
package histories

import "iter"

// Type says whether an op is an invocation or a completion, and gives the result of a completion.
type Type uint8

// The zero Type is invalid, so that an unset Type cannot be mistaken for a result.
const (
	Invalid Type = iota
	Invoke       // the operation begins
	OK           // completed with the configuration's full guarantee
	Weak         // stored, but reported as under-replicated or not flushed
	Info         // indeterminate: it may have taken effect, or may still do so
	Fail         // definitely did not take effect
)

// The operation names (Op.F, which Jepsen calls functions) that every workload and checker shares.
// The load is the phase of a run in which clients run the workload while faults are injected.
const (
	Send  = "send"  // append one or more values to a partition
	Poll  = "poll"  // consume from a position under load
	Final = "final" // consume after the faults, from offset 0 to the high watermark
	Scan  = "scan"  // read one replica's log (Op.Node), committed or not: see IsInterimScan
	List  = "list"  // look up the offset of a timestamp (Op.Stamp): Kafka's ListOffsets
	Trim  = "trim"  // DeleteRecords before Op.From; the result is Op.Start
	// Retry sends an acknowledged batch again, as if its response had been lost, for the fault serve
	// or the option vary. Op.Value is its first value, and Op.From its acknowledged offset. The result
	// is Op.Offset, which must be the same.
	Retry = "retry"

	// Functions that create and delete a topic (Op.Topic). Part is the number of its first
	// partition, and Value is its partition count.
	Create = "create"
	Delete = "delete"

	// Functions of the nemesis (the fault injector) and the harness. Inject starts a fault, and
	// Heal ends it. Op.Process is NemesisProcess, and Op.Type is Info.
	Inject = "inject"
	Heal   = "heal"
	Note   = "note" // an event that the harness records: see NoteGroup and the other notes
)

// Functions of the `queue` workload. Its queue is the topic "queue", with one partition.
const (
	Enqueue = "enqueue" // add the message Op.Value
	// Dequeue removes one message. The result is Op.Value, or Unset if the queue is empty. Op.From
	// is Unset under load, and counts the deliveries of the drain. The op is fail if any message that
	// it received will be redelivered, and weak if it returns a message whose removal the system did
	// not confirm. A system that never confirms a removal sets Op.Seq to 2 or more for a message that
	// it marks as redelivered. A message that a consumer received but did not remove must be
	// redelivered within 5 s of the recovery, unless the guarantee states a longer timeout.
	Dequeue = "dequeue"
)

// Functions of the `register` workload. Op.Key, from 1, identifies the register, which initially
// has no value.
const (
	// Get returns Op.Value, or Unset if the register has none. After the load phase, Op.From is 0,
	// and the read must see every completed write regardless of the options.
	Get = "get"
	// GetLocal is like Get, but returns the value that one replica (Op.Node) has applied. It follows
	// the final reads.
	GetLocal = "get-local"
	Put      = "put" // store Op.Value
	// CAS stores Op.Value if the register holds Op.From, which is never Unset. If it holds anything
	// else, the op is fail.
	CAS = "cas"
)

// NemesisProcess is the Process of every op of the nemesis or the harness. Clients count from 0.
const NemesisProcess = -1

// Acknowledgement levels (Op.Acks).
const (
	AcksAll    = "all"   // as many replicas as the configuration requires
	AcksLeader = "1"     // the leader has appended the message
	AcksNone   = "0"     // no acknowledgement
	AcksAlone  = "alone" // completions only: acks=all was requested, but only the leader has a copy
)

// Unset stands for "none" in Value, Offset, From and HW.
const Unset = -1

// Special timestamps of a List, as in Kafka's ListOffsets.
const (
	Latest   = -1 // the end offset visible to consumers
	Earliest = -2 // the log start offset
)

// Message is one value at one offset. In a send's invocation the offset is Unset.
type Message struct {
	Offset int64
	Value  int64
}

// Op is one line of a history: an invocation or its completion. A completion repeats the fields of
// its invocation, and adds the results.
//
// Values are unique within a run, and not negative. A client that reads a damaged payload records a
// value below Unset, so checkers report it as a phantom, and an Excerpt: see AddMessage.
type Op struct {
	Index   int64 // line number from 0, dense
	Time    int64 // ns since the start of the run, never decreasing
	Type    Type
	Process int    // a logical client, not an OS process; runs one op at a time, and none after Info
	F       string // the function (operation name): Send, Poll, Final, Scan, ...
	Node    string // the contacted node or, for the nemesis, the comma-separated targets
	Topic   string // empty if the run has only one topic
	// Part is the number of a partition within the run. No two topics share a number. A topic that
	// is deleted and created again gets new ones.
	Part int32
	// ReadCommitted is the isolation level of a poll or final read; false means read_uncommitted. For
	// Committed, it means that the request fails while a transaction has a pending offset.
	ReadCommitted bool
	// Producer, from 1, is the producer of a send. Processes with the same number share one
	// producer. 0: the process has its own.
	Producer int
	// Seq, from 1, is the position of a send among its producer's sends to the partition. It is
	// known when the send completes. 0: unknown.
	Seq int64
	// Acks is the acknowledgement level that a completed send requested or received. If it is
	// empty, the run's configuration applies. For a dequeue, see AcksHold.
	Acks string
	// Key, from 1, is the key of a send. Messages of one key must be read in the order in which
	// they were sent. 0: none.
	Key int64
	// Nth is a counter from 1, or 0 if unused. Its meaning depends on the operation:
	//
	//   - In a send, it is the message's position among those of its key. A batch has the number of
	//     its first message. A retried message gets a new value and keeps its Nth.
	//   - In a poll, it numbers the attempts to read a topic back before its deletion: see
	//     IsReadBack.
	//   - In a scan, it numbers the rounds of scans during the load: see IsInterimScan.
	Nth int64
	// Value and Offset are set for a send of one value; a batch uses Msgs alone.
	Value  int64
	Offset int64
	From   int64 // poll, final, scan: the fetch offset
	HW     int64 // poll, final: the high watermark; scan: the log end offset
	Bytes  int64 // send: size of each value; poll: response limit; commit: metadata size; 0: default
	// Stamp is the timestamp of a send's records, in Unix ms. For a list, it is the requested
	// timestamp, Latest or Earliest. 0: none.
	Stamp int64
	// Start is the log start offset if a read requested an earlier offset, and 0 otherwise.
	Start  int64
	Msgs   []Message // poll, final, scan: the messages read; batch send: its values and offsets
	Member *Member   // the consumer group member, if any
	Err    string    // the human-readable error, if the op is not OK
	Code   Code      // identifies Err for checkers; read it with ErrorCode
	Fault  string    // nemesis: the fault, in command-line syntax
	Effect string    // nemesis: the measured effect of the fault; empty: none
	Event  *Event    // nemesis: structured details; nil for clients, and in format 1

	// Txn, from 1, identifies the op's transaction within the run. 0: none. See CommitTxn.
	Txn        int64
	Transactor *Transactor // the transactional producer, if any
	// LSO is the last stable offset in the response to a ReadCommitted read, or Unset if it is unknown.
	LSO int64
	// Next is the offset at which a reader continues, past any transaction markers and aborted
	// records. 0: after the last of Msgs.
	Next int64

	// Excerpts show what the server returned for the first few corrupt values in Value and Msgs.
	Excerpts []Excerpt
}

// New returns an Op with its value and offsets unset.
func New(t Type, process int, f string) Op {
	return Op{Type: t, Process: process, F: f, Value: Unset, Offset: Unset, From: Unset, HW: Unset}
}

// Sent returns the values that a send appends: one, or those of its batch.
func (op *Op) Sent() []int64 {
	if len(op.Msgs) == 0 {
		return []int64{op.Value}
	}
	values := make([]int64, len(op.Msgs))
	for i, m := range op.Msgs {
		values[i] = m.Value
	}
	return values
}

// StoredAt assigns consecutive offsets to the values of a send, starting at first.
func (op *Op) StoredAt(first int64) {
	if len(op.Msgs) == 0 {
		op.Offset = first
	}
	for i := range op.Msgs {
		op.Msgs[i].Offset = first + int64(i)
	}
}

// Reader is a recorded history that can be read any number of times. The ops belong to the Reader:
// callers must not change them. A Reader may reuse an op in the next iteration, so callers
// copy an op that they want to keep. Its Msgs stay valid.
type Reader interface {
	Ops() iter.Seq[*Op]
}

// History is a history in memory.
type History []Op

var _ Reader = History(nil)

// Ops iterates over the ops in order.
func (h History) Ops() iter.Seq[*Op] {
	return func(yield func(*Op) bool) {
		for i := range h {
			if !yield(&h[i]) {
				return
			}
		}
	}
}

// IsReadBack reports whether op is one of the polls that read a partition from offset 0 to its high
// watermark before its topic is deleted. If the deletion follows, they replace the final read.
func (op *Op) IsReadBack() bool { return op.F == Poll && op.Nth > 0 }

// IsInterimScan reports whether op scans a replica during the load. Such a scan may begin at any
// offset and end early, and says nothing about the final contents of the replica.
func (op *Op) IsInterimScan() bool { return op.F == Scan && op.Nth > 0 }
