// Package recorded indexes a history once for all checkers and reports: sends and their outcomes,
// reads, the final contents of each partition, fault intervals and node events. It finds no
// anomalies.
//
// A checker gets a histories.Reader. Of turns it into the Run, at no cost if it is one already.
// Callers must not change a Run or anything that it points to.
//
// The log workload sends unique values to partitions and reads from assigned offsets. After the
// faults, a client reads every partition to its high watermark (final), and every replica is read
// to its log end offset (scan). Replicas may also be scanned between faults: see Part.Interim.
package recorded

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// Send is one message that a client sent. A batch is one Send per message. Value is the unique
// integer that identifies the message, Proc is the client's process number in the history, and Part
// is the partition.
type Send struct {
	Value  int64
	Offset int64 // the acknowledged offset, or histories.Unset
	Invoke int64 // index of the invocation
	Done   int64 // index of the completion, or histories.Unset
	Call   int64 // time of the invocation, ns
	Return int64 // time of the completion in ns, or Never
	Proc   int
	Part   int32
	Type   histories.Type // OK, Weak (under-replicated or unflushed), Fail, or Info (unknown)
	// Removed means that retention or compaction may have removed the message, and that no response
	// shows an earlier loss. It counts as present in the final log. See Retained and Compacted.
	Removed bool
	NotSent bool   // it failed with histories.CodeNotSent
	Node    string // the responding node, or else the request's target; may be empty
	// Producer identifies the producer, and Seq is the send's position in that producer's order.
	// See histories.Op for the meaning of 0.
	Producer int
	Seq      int64
	Stamp    int64  // record timestamp in Unix ms; 0 if unknown
	Acks     string // see histories.Op
	// Key is the message key, and Nth is the message's position among those with that key. See
	// histories.Op for the meaning of 0.
	Key, Nth int64
	// Txn is the number of its transaction, or 0. Type only says whether the record was appended.
	Txn int64
}

// Read is one successful poll, final read or scan, and F says which. From is its fetch offset, and
// HW is the high watermark in the response.
type Read struct {
	F      string
	Node   string
	Invoke int64 // index of the invocation
	Done   int64 // index of the completion
	Call   int64 // ns
	Return int64 // ns
	From   int64
	Start  int64 // the log start offset; see histories.Op
	HW     int64
	Proc   int
	Part   int32
	// ReadCommitted means that Msgs omits aborted records, and ends before LSO.
	ReadCommitted bool
	LSO           int64
	Resume        int64 // the next fetch offset; see histories.Op.Next
	Msgs          []histories.Message
}

// List is one successful offset lookup (ListOffsets).
type List struct {
	Node   string
	Invoke int64 // index of the invocation
	Done   int64 // index of the completion
	Call   int64 // ns
	Return int64 // ns
	Stamp  int64 // the requested timestamp, histories.Latest or histories.Earliest
	Offset int64 // the result; histories.Unset if no message matched
	Found  int64 // the timestamp in the response, or histories.Unset
	Proc   int
	Part   int32
}

// Next returns the position after the read: the first offset that it does not cover.
func (r *Read) Next() int64 {
	next := max(r.From, r.Resume)
	if n := len(r.Msgs); n > 0 {
		next = max(next, r.Msgs[n-1].Offset+1)
	}
	return next
}

// End returns the offset up to which the reader could read at its isolation level.
func (r *Read) End() int64 {
	if r.ReadCommitted {
		return r.LSO
	}
	return r.HW
}

// Chain is a full read of a partition, or of a replica of one, in chunks that follow each other
// from offset 0.
type Chain struct {
	Node     string
	Proc     int
	Reads    []int32 // indexes into Run.Reads
	End      int64   // Read.End of the last chunk
	Complete bool    // the chunks reach End without a gap

	nextOffset int64
}

// Part is one partition.
type Part struct {
	ID     int32
	Sends  []int32  // indexes into Run.Sends, in order of completion
	Reads  []int32  // polls and finals, indexes into Run.Reads, in order of completion
	Lists  []int32  // indexes into Run.Lists, in order of completion
	Finals []Chain  // read_uncommitted
	Scans  []Chain  // per node, the last complete scan, or else the last attempt
	Tried  []string // the nodes on which a scan was attempted
	Asked  Asked    // when final reads were attempted
	// Interim has the successful scans during the workload, in order of completion. Each shows one replica
	// from From to Next(), which may lag or end in an uncommitted tail. They are not in Run.Reads,
	// Scans or Tried.
	Interim []Read
	// Leader is the last recorded leader of the partition, or empty if it is unknown.
	Leader   string
	FinalLog FinalLog
	// Committed is the last complete read_committed final read; zero if there is none.
	Committed Chain
	// Over is the topic's deletion: the first Delete that was not rejected, or zero if there was
	// none. Later ops do not count for this partition, and the read just before the deletion (the
	// read-back) replaces the final read.
	Over Over
	// Brief means that the topic was created or deleted during the workload.
	Brief bool
	// Start is the final log start offset (see StartOf). It is 0 unless the run is Retained.
	Start int64

	fullReads       []int32  // finals and scans, indexes into Run.Reads
	maxDeleteOffset int64    // the highest offset of a DeleteRecords that may have succeeded
	maxStart        int64    // see highestStart
	last            *lastLog // nil unless a view may lack some of its records

	readBack        []int32 // the polls of the latest read-back, indexes into Run.Reads
	readBackAttempt int64
}

// Asked is the period in which final reads of a partition were attempted. The zero value means
// never.
type Asked struct {
	First int64 // index of the first invocation
	Last  int64 // index of the last completion, or invocation
	From  int64 // time of First, ns
	To    int64 // time of Last, ns
}

// FinalLog is the final log contents of a partition. They come from the complete final reads, or
// else from the complete scan of the leader. For a deleted topic, they come from the read-back
// before the deletion, whose reads are polls. They include the records of aborted and open
// transactions.
type FinalLog struct {
	Known  bool
	Source string // a description for explanations, e.g. "the final read"
	Began  int64  // op index at which the latest chain began; later sends may be missing
	Done   int64  // op index of the last completion
	At     int64  // when the first chain began, in ns; missing messages were lost by about then
	Client bool   // the source is a client's read, not a replica scan
	Gone   bool   // it is empty because the cluster has lost the topic
	// Chains are complete reads, whose union is the final log.
	Chains []Chain
}

// Run is a history, indexed for checkers. It is read only, so goroutines may share it.
type Run struct {
	Sends []Send
	Reads []Read
	Lists []List
	Parts []*Part // by ID

	// These are in order of completion; a transaction counts by its first completed operation.
	Txns         []Txn
	Inits        []Init
	Membership   []Step        // joins and heartbeats, once a transaction has begun
	GroupOffsets []GroupOffset // all fetches, and the commits outside transactions

	// Events are the actions of the nemesis and the harness. Strikes are the fault injections that
	// took place, in order.
	Events  *histories.Events
	Strikes []histories.Strike
	// Problem says why the history cannot be checked at all; empty if it can.
	Problem string
	// LoadOver is the index of the op that ended the workload ("the load"), or Never.
	LoadOver int64
	// FaultsOver is LoadOver, or the index of the heal of the closing crash that followed it.
	FaultsOver int64
	// FinalPhase is the index after which ops show that the cluster has recovered, and what it has kept. The
	// clients may run the workload again between LoadOver and it, for the closing crash.
	FinalPhase int64
	// LoadEnd is the invocation time of the workload's last send, in ns.
	LoadEnd int64
	// Scanned is the index of the first invocation of a final scan; histories.Never without one.
	Scanned int64
	// LoadFrom and LoadTo are the times, in ns, of the workload's first and last op. See OfLoad.
	LoadFrom, LoadTo int64
	// Topics has the topic of each partition that a client used, whatever the workload. A topic is
	// empty if the run has only one.
	Topics map[int32]string
	// Timeline looks up which faults were active when.
	Timeline timeline.Timeline
	// Firsts locates each topic among the history's partition numbers, which run across all topics.
	// It has the topic's lowest number, followed by the first number of each Create or Delete.
	Firsts map[string][]int32
	// Nemesis are the ops of the fault injector and the harness, except the periodic samples of
	// partition state and of the machine's load, which are in Events.
	Nemesis []*histories.Op

	ops          histories.History
	packed       *packedOps // instead of ops
	log          *NodeLog
	passes       *atomic.Int64  // shared by the copies that WithNodes makes
	derived      *sync.Map      // see Derived
	pairs        []opPair       // in the order of Pairs
	invoked      map[string]int // the number of client operations, by function
	incarnations incarnations
	original     *Run        // nil unless the run is Retained or Compacted
	byValue      Grid[int32] // value -> index of its Send + 1
	presence     []presence  // by index of Send
	parts        map[int32]*Part

	byNumber   Grid[int32]  // transaction number -> its index in Txns + 1
	visibility []Visibility // by index of Send; nil without transactions

	deletesRecords bool
	hasRetention   bool // the run is Retained
	hasCompaction  bool // the run is Compacted
}

// Validated is like Of, but validates the run for checkers that need unique message values. It
// fails if the run has a Problem, or if ctx has ended.
func Validated(ctx context.Context, h histories.Reader) (*Run, error) {
	v := Of(h)
	if v.Problem != "" {
		return nil, errors.New(v.Problem)
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("timed out while reading the history: %w", err)
	}
	return v, nil
}

// Of indexes a history in one read of h, or returns h itself if it is already a Run. The Run keeps
// a histories.History without copying it.
func Of(h histories.Reader) *Run {
	if v, ok := h.(*Run); ok {
		return v
	}
	ops, ok := h.(histories.History)
	if !ok {
		for op := range h.Ops() {
			ops = append(ops, *op)
		}
	}
	ops = histories.Upgrade(ops)
	var scan prescan
	for i := range ops {
		scan.add(&ops[i])
	}
	return indexer{&Run{ops: ops}}.buildIndex(scan)
}

// OfLoad reports whether an op is a client op during the workload. Ops after the recovery note are
// excluded, whatever their function. Without that note, final reads and scans are recognized by
// their usual function names.
func (v *Run) OfLoad(op *histories.Op) bool {
	return op.Process != histories.NemesisProcess && op.Index < v.LoadOver && op.F != histories.Final && op.F != histories.Scan
}

// Derived returns the result of build, and keeps it with the run under a key, so that several
// packages can share one index. As with context values, the key should have a private type.
func (v *Run) Derived(key any, build func() any) any {
	if v.derived == nil {
		return build()
	}
	value, ok := v.derived.Load(key)
	if !ok {
		value, _ = v.derived.LoadOrStore(key, build())
	}
	return value
}

// Part returns a partition, nil if the history does not name it.
func (v *Run) Part(id int32) *Part { return v.parts[id] }

// SendOf returns the index of the Send of a value, -1 if the value was never sent.
func (v *Run) SendOf(value int64) int32 { return v.byValue.Get(value) - 1 }

// Full reports whether a message was fully acknowledged: with the configured guarantee, and not
// only by the leader. It is false for a Removed message, which replicas no longer hold.
func (s *Send) Full() bool {
	return s.Type == histories.OK && !s.Removed && (s.Acks == "" || s.Acks == histories.AcksAll)
}

// Visible reports whether a read that begins after the acknowledgement must see the message. A
// message sent with acks=1 may be committed later.
func (s *Send) Visible() bool { return s.Type == histories.OK && s.Acks != histories.AcksLeader }

// SentAt returns when the send of a message was invoked, ns; 0 if it was never sent.
func (v *Run) SentAt(value int64) int64 {
	if s := v.SendOf(value); s >= 0 {
		return v.Sends[s].Call
	}
	return 0
}

// InFinalLog reports whether the final log contains the i-th Send. It is false if the final log is
// unknown. In a Retained or Compacted view, it is also true for a removed message.
func (v *Run) InFinalLog(i int32) bool { return v.presence[i] != absent }

// Lost reports whether the i-th Send is missing from a known final log that was read after the send
// completed. A send without a completion counts as completed.
func (v *Run) Lost(i int32) bool {
	s := &v.Sends[i]
	if v.InFinalLog(i) {
		return false
	}
	t := &v.parts[s.Part].FinalLog
	return t.Known && s.Done < t.Began
}

// Moved reports whether the final log contains the i-th Send, but not at its acknowledged offset.
func (v *Run) Moved(i int32) bool { return v.presence[i] == atOtherOffset }

// SentAfter reports whether a send to p completed after the read of p's final log began, so that
// its absence proves nothing. It is false for a send without a completion.
func (v *Run) SentAfter(value int64, p *Part) bool {
	i := v.SendOf(value)
	return i >= 0 && v.Sends[i].Part == p.ID && p.FinalLog.Known && v.Sends[i].Done >= p.FinalLog.Began
}

// Count returns the number of sends with the outcome t.
func (v *Run) Count(t histories.Type) int {
	n := 0
	for i := range v.Sends {
		if v.Sends[i].Type == t {
			n++
		}
	}
	return n
}
