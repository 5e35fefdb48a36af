package harness

import (
	"context"
	"time"

	"github.com/assay-project/assay/histories"
)

// Context is a generator's input for creating an op.
type Context struct {
	Now     time.Duration // since the start of the load
	Process int           // the logical client that will invoke the op
	Clients int           // the maximum number of concurrent ops; 0: unknown
	// Number is the op's sequence number in the load. It does not change when other ops are skipped
	// (see Window), so a generator that depends only on the seed and Number reproduces the same op.
	Number int64
	// Standby is true if the process is one of Test.Standby. Its op is likely to time out.
	Standby bool
	// WritesSuspended is true if an op that is not read-only would occupy its process until
	// Stage.SuspendWrites is over. A generator should then prefer reads.
	WritesSuspended bool
	Queue           QueueContext
}

// Status is the result of a generator's Next.
type Status uint8

// Results of Generator.Next.
const (
	Done    Status = iota // no more ops, ever
	Ready                 // invoke the op
	Pending               // no op for this process now
	Starved               // no op, because too many processes are busy; an open loop counts it as starved
)

// Generator generates the load: the ops that clients perform while faults are injected. It is
// called from one goroutine at a time, and must do no I/O. It may also implement Prober,
// ClosedLoop and QueueGenerator.
type Generator interface {
	Next(c Context) (histories.Op, Status)
	// Observe is called with every completion, for example to track consumer positions.
	Observe(c Context, op histories.Op)
}

// Workload defines the ops that clients perform during and after a run. It does not check the
// history: see checker/judge.
type Workload interface {
	Name() string
	// Functions returns all operation types (Op.F) that the workload uses, including those of
	// Finals.
	Functions() []Function
	// Setup creates any missing resources that the load needs, such as topics. It may be called
	// again under load.
	Setup(ctx context.Context, c Cluster) error
	Generator(seed uint64) Generator
	// Finals returns the reads after the recovery, in stages. The reads of a stage run in parallel,
	// each by a new process. A stage starts when the one before it has ended. Stage.Scan also calls
	// it under load, to list the scans.
	Finals(c Cluster) [][]FinalRead
}

// Function describes one operation type of a workload, and how the harness handles it.
type Function struct {
	Name string // Op.F
	// ReadOnly: the op has no side effects, so it completes as fail if there is no response. Any
	// other op then completes as info.
	ReadOnly bool
	// Answer selects the fields of the client's result that are recorded with ok and weak. The node,
	// member and transactor are always recorded. If a client changes any other field, or the op's
	// partition or position, the run ends with an error.
	Answer Fields
	// Dies is the fraction (0..1) of these ops during which the client crashes, in the load phase.
	// The harness closes the client a few milliseconds after the op starts.
	Dies float64
	// Patience is the minimum timeout of these ops under load. Each op gets a random timeout
	// between Patience and Test.OpTimeout. 0: always Test.OpTimeout.
	Patience time.Duration
}

// Fields is a bit set of an op's result fields.
type Fields uint8

// The result fields of an op.
const (
	FieldValue  Fields = 1 << iota // Op.Value
	FieldOffset                    // Op.Offset
	FieldHW                        // Op.HW, with Op.LSO and Op.Next
	FieldMsgs                      // Op.Msgs
	// FieldSeq is Op.Seq. It is recorded with every completion but info.
	FieldSeq
	// FieldStart is Op.Start, for logs with retention.
	FieldStart
	// FieldAcks is Op.Acks. It is recorded with every completion. Without it, a leader-only
	// acknowledgement counts as a full one.
	FieldAcks
	// FieldStamp is Op.Stamp. It is recorded with every completion, because the client chose it.
	FieldStamp
)

// FinalRead is a read after the cluster has recovered from the faults, or a probe: a write that
// tests availability and is then read back. It may take several steps, each of which is one op.
type FinalRead struct {
	Op histories.Op // the first step; the harness sets type and process
	// Next returns the step that follows an ok response or a weak dequeue, or reports that the read is
	// done. If Next is nil, there is only one step. The harness backs off before a step that has
	// the same function, node, partition, key, value and position as the previous one.
	Next func(req, resp histories.Op) (next histories.Op, done bool)
	// Failed takes every other completion, like Next. If it is nil, the step is repeated.
	Failed func(req, resp histories.Op) (next histories.Op, done bool)
	// ExtraTime extends the time limit of a final read, as long as it gets responses.
	ExtraTime time.Duration
}
