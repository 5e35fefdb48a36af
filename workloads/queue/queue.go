// Package queue is the workload for queues in which consuming a message removes it. Clients enqueue
// and dequeue unique values, and one client drains the queue at the end. It needs no offsets.
//
// About 100 messages wait in the queue. The load also reaches the states in which brokers lose
// messages:
//
//   - Large messages. The option large is the percentage of messages with 16 to 48 KiB. A broker
//     that rejects the first three gets no more.
//   - A delivery in flight at a crash. Consumers hold a percentage of their deliveries for 2 s (the
//     option hold), and one before each crash of an episode, which they never acknowledge. They
//     disconnect without acknowledging another percentage (the option abandon), but at most one in
//     30 s with "order: fifo", and the first delivery of the drain.
//   - An offline consumer, and a backlog of thousands. In the episode offline-consumer and some
//     random ones, all consumers disconnect. Producers add 2,100 messages before the fault,
//     regardless of the rate.
//   - A backlog whose order is checked after a crash or restart. With "order: fifo", that backlog
//     begins 1 s after the disconnect, so no consumer has seen it. The next fault waits up to 20 s
//     until it has been read.
//
// histories.Enqueue and histories.Dequeue specify the client's behaviour.
package queue

import (
	"context"
	"sync"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

// Name is the name of the workload and of its topic.
const Name = "queue"

// Workload is the queue workload, for one run.
type Workload struct {
	queue                       contract.Queue
	abandonPercent, holdPercent int  // percentages of the dequeues under load
	largePercent                int  // of the enqueues
	keepsRate                   bool // see Config.KeepsRate
	// newEnqueue returns an op with an unused value. The drain calls it, after the load.
	newEnqueue func() histories.Op

	mu sync.Mutex // guards the fields below, which the load, the probes and the drain update
	// outstanding has an entry for each acknowledged or consumed message. The entry is true until
	// the message is consumed.
	outstanding  map[int64]bool
	missing      int   // the number of true entries in outstanding
	probe        int64 // the value of the last acknowledged probe, or histories.Unset
	failingSince int64 // the time of the drain's first failure since a delivery, or histories.Never
	drained      bool  // a drain has completed
}

var _ harness.Workload = (*Workload)(nil)

// New returns the workload.
func New() *Workload {
	return &Workload{outstanding: make(map[int64]bool), probe: histories.Unset, failingSince: histories.Never}
}

// hasSingleConsumer reports whether only one process dequeues. Several would receive the messages of a
// FIFO queue in no defined order.
func (w *Workload) hasSingleConsumer() bool { return w.queue.SingleConsumer || w.queue.FIFO }

// Name implements harness.Workload.
func (*Workload) Name() string { return Name }

// Functions implements harness.Workload. It lists the operation types and their result fields.
func (*Workload) Functions() []harness.Function {
	return []harness.Function{{Name: histories.Enqueue}, {Name: histories.Dequeue, Answer: harness.FieldValue | harness.FieldSeq}}
}

// Setup implements harness.Workload. A cluster that cannot create topics must have the queue.
func (*Workload) Setup(ctx context.Context, c harness.Cluster) error {
	if maker, ok := harness.Can[harness.TopicMaker](c); ok {
		return partitions.CreateTopic(ctx, maker, harness.Topic{Name: Name, Partitions: 1})
	}
	return nil
}

// trackCompletion updates the outstanding messages from a completed op.
func (w *Workload) trackCompletion(op *histories.Op) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch outstanding, known := w.outstanding[op.Value]; {
	case op.F == histories.Enqueue && succeeded(op) && !known:
		w.outstanding[op.Value] = true
		w.missing++
	case consumes(op):
		w.outstanding[op.Value] = false
		if outstanding {
			w.missing--
		}
	}
}

func (w *Workload) trackProbe(value int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.probe = value
}

func succeeded(op *histories.Op) bool { return op.Type == histories.OK || op.Type == histories.Weak }

// isEmpty reports whether op is a dequeue that found no message.
func isEmpty(op *histories.Op) bool {
	return op.F == histories.Dequeue && succeeded(op) && op.Value == histories.Unset
}

// consumes reports whether op is a delivery that its client may have acknowledged.
func consumes(op *histories.Op) bool {
	return op.F == histories.Dequeue && succeeded(op) && op.Value != histories.Unset && op.Code != histories.CodeAbandoned
}
