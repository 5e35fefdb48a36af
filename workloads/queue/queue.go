// Package queue is the workload for queues in which consuming a message removes it. Clients enqueue
// and dequeue unique values, and one client drains the queue at the end. It needs no offsets.
//
// histories.Enqueue and histories.Dequeue specify the client's behaviour.
package queue

import (
	"context"
	"sync"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

// Name is the name of the workload and of its topic.
const Name = "queue"

const (
	// drainAttempts is how many clients drain the queue, one after another. A client stops after an
	// indeterminate dequeue.
	drainAttempts = 5
	// stallWait is how long the drain waits for the probe. While that has not been delivered either,
	// the broker may have stopped delivering, and need not have lost anything.
	stallWait = time.Minute
	// slowDequeue is the time that the drain allows for each message.
	slowDequeue = 10 * time.Millisecond
)

// Workload is the queue workload, for one run.
type Workload struct {
	queue                       contract.Queue
	abandonPercent, holdPercent int // percentages of the dequeues under load
	largePercent                int // of the enqueues

	mu sync.Mutex // guards the fields below, which the load, the probes and the drain update
	// outstanding has an entry for each acknowledged or consumed message. The entry is true until
	// the message is consumed.
	outstanding map[int64]bool
	missing     int   // the number of true entries in outstanding
	probe       int64 // the value of the last acknowledged probe, or histories.Unset
	drained     bool  // a drain has completed
}

var _ harness.Workload = (*Workload)(nil)

// New returns the workload.
func New() *Workload { return &Workload{outstanding: make(map[int64]bool), probe: histories.Unset} }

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

// Finals implements harness.Workload. It drains the queue.
func (w *Workload) Finals(harness.Cluster) [][]harness.FinalRead {
	stages := make([][]harness.FinalRead, drainAttempts)
	for i := range stages {
		stages[i] = []harness.FinalRead{w.newDrain()}
	}
	return stages
}

// newDrain returns a final read that dequeues until the queue is empty. If a message is still
// missing, the queue must stay empty for drainWait.
func (w *Workload) newDrain() harness.FinalRead {
	wait := drainWait(w.queue)
	emptySince := int64(histories.Never) // the time of the first consecutive empty response
	w.mu.Lock()
	defer w.mu.Unlock()
	// A redelivery at the end of one wait starts another.
	read := harness.FinalRead{Op: dequeue(), ExtraTime: 2*wait + stallWait + time.Duration(w.missing)*slowDequeue}
	read.Op.From = 0
	read.Next = func(req, resp histories.Op) (histories.Op, bool) {
		w.trackCompletion(&resp)
		w.mu.Lock()
		defer w.mu.Unlock()
		if !isEmpty(&resp) {
			emptySince, w.drained = histories.Never, false
			req.From++ // counts the deliveries, so that the harness sees progress and does not back off
			return req, false
		}
		emptySince = min(emptySince, resp.Time)
		emptyFor, mayBeStalled := time.Duration(resp.Time-emptySince), w.outstanding[w.probe]
		hasWaited := emptyFor >= wait && (!mayBeStalled || emptyFor >= stallWait)
		w.drained = w.drained || w.missing == 0 || hasWaited
		return req, w.drained
	}
	read.Failed = func(histories.Op) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.queue.Redelivery > 0 { // the broker may have handed it a message
			emptySince, w.drained = histories.Never, false
		}
	}
	return read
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
