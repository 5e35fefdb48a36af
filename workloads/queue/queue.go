// Package queue is the workload for queues in which consuming a message removes it. Clients enqueue
// and dequeue unique values, and one client drains the queue at the end. It needs no offsets, and
// checks neither message order nor empty responses under load.
//
// histories.Enqueue and histories.Dequeue specify the client's behaviour.
package queue

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

// Name is the name of the workload and of its topic.
const Name = "queue"

const (
	// targetBacklog is how many messages the load tries to keep in the queue: enough for a fault to
	// lose some, but few enough to drain in time.
	targetBacklog = 100
	// redeliveryWait is how long the queue must stay empty before a missing message counts as lost.
	// A system needs time to notice that a consumer which holds a message is gone.
	redeliveryWait = 8 * time.Second
	// drainAttempts is how many clients drain the queue, one after another. A client stops after an
	// indeterminate dequeue.
	drainAttempts = 5
	// maxHolding limits the clients that hold a delivery, so that the others keep up the load.
	maxHolding = 2
)

// Workload is the queue workload, for one run.
type Workload struct {
	abandonPercent, holdPercent int // percentages of the dequeues under load

	mu sync.Mutex // guards the fields below, which the load, the probes and the drain update
	// outstanding has an entry for each acknowledged or consumed message. The entry is true until
	// the message is consumed.
	outstanding map[int64]bool
	missing     int  // the number of true entries in outstanding
	drained     bool // a drain has completed
}

var _ harness.Workload = (*Workload)(nil)

// New returns the workload.
func New() *Workload { return &Workload{outstanding: make(map[int64]bool)} }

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
// missing, the queue must stay empty for redeliveryWait.
func (w *Workload) newDrain() harness.FinalRead {
	emptySince := int64(histories.Never) // the time of the first consecutive empty response
	next := func(req, resp histories.Op) (histories.Op, bool) {
		w.trackCompletion(&resp)
		w.mu.Lock()
		defer w.mu.Unlock()
		if resp.Value != histories.Unset {
			emptySince, w.drained = histories.Never, false
			req.From++ // counts the deliveries, so that the harness sees progress and does not back off
			return req, false
		}
		emptySince = min(emptySince, resp.Time)
		w.drained = w.drained || w.missing == 0 || resp.Time-emptySince >= int64(redeliveryWait)
		return req, w.drained
	}
	return harness.FinalRead{Op: histories.New(histories.Invoke, 0, histories.Dequeue), Next: next}
}

// trackCompletion updates the outstanding messages from a completed op.
func (w *Workload) trackCompletion(op *histories.Op) {
	w.mu.Lock()
	defer w.mu.Unlock()
	isAcknowledged := op.Type == histories.OK || op.Type == histories.Weak
	switch outstanding, known := w.outstanding[op.Value]; {
	case op.F == histories.Enqueue && isAcknowledged && !known:
		w.outstanding[op.Value] = true
		w.missing++
	case mayConsume(op):
		w.outstanding[op.Value] = false
		if outstanding {
			w.missing--
		}
	}
}

// isDequeueResponse reports whether op is a successful dequeue, with or without a message.
func isDequeueResponse(op *histories.Op) bool {
	return op.F == histories.Dequeue && (op.Type == histories.OK || op.Type == histories.Weak)
}

// isDelivery reports whether op is a dequeue that returned a message.
func isDelivery(op *histories.Op) bool { return isDequeueResponse(op) && op.Value != histories.Unset }

// mayConsume reports whether op is a delivery that its client may have acknowledged.
func mayConsume(op *histories.Op) bool { return isDelivery(op) && op.Code != histories.CodeAbandoned }

// Generator implements harness.Workload.
func (w *Workload) Generator(seed uint64) harness.Generator {
	return &generator{w: w, rng: rand.New(rand.NewPCG(seed, 0)), lastValue: partitions.FirstValue(seed)}
}

type generator struct {
	w         *Workload
	rng       *rand.Rand
	lastValue int64
	queued    int // the estimated queue length
	holding   int // dequeues with AcksHold in progress
}

var _ harness.Prober = (*generator)(nil)

// Next implements harness.Generator. Standby clients, which run during faults and often time out,
// only enqueue, because each indeterminate dequeue could hide a lost message.
func (g *generator) Next(c harness.Context) (histories.Op, harness.Status) {
	dequeueProbability := 0.3
	if g.queued > targetBacklog {
		dequeueProbability = 0.6
	}
	if !c.Standby && g.rng.Float64() < dequeueProbability {
		return g.dequeue(), harness.Ready
	}
	return g.enqueue(), harness.Ready
}

func (g *generator) dequeue() histories.Op {
	op := histories.New(histories.Invoke, 0, histories.Dequeue)
	if g.w.abandonPercent+g.w.holdPercent == 0 {
		return op // using rng here would change the later ops of recorded seeds
	}
	switch n := g.rng.IntN(100); {
	case n < g.w.abandonPercent:
		op.Acks = histories.AcksAbandon
	case n < g.w.abandonPercent+g.w.holdPercent && g.holding < maxHolding:
		g.holding++
		op.Acks = histories.AcksHold
	}
	return op
}

func (g *generator) enqueue() histories.Op {
	g.lastValue++
	op := histories.New(histories.Invoke, 0, histories.Enqueue)
	op.Value = g.lastValue
	return op
}

// Observe implements harness.Generator.
func (g *generator) Observe(_ harness.Context, op histories.Op) {
	if op.Acks == histories.AcksHold {
		g.holding--
	}
	g.w.trackCompletion(&op)
	switch {
	case op.F == histories.Enqueue && op.Type != histories.Fail:
		g.queued++
	case mayConsume(&op):
		g.queued = max(0, g.queued-1)
	case isDequeueResponse(&op) && !isDelivery(&op):
		g.queued = 0
	}
}

// Probed implements harness.Prober. The queue counts as partition 0.
func (*generator) Probed() []int32 { return []int32{0} }

// Probe implements harness.Prober. It enqueues a message to test availability after the faults. The
// drain reads the message back.
func (g *generator) Probe(int32) harness.FinalRead {
	return harness.FinalRead{Op: g.enqueue(), Next: func(req, resp histories.Op) (histories.Op, bool) {
		g.w.trackCompletion(&resp)
		return req, true
	}}
}
