package queue

// This file generates the load.

import (
	"math/rand/v2"
	"time"

	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/workloads/internal/partitions"
)

const (
	// targetBacklog is how many messages the load tries to keep in the queue, so that a fault can lose
	// some. At twice as many, consumers catch up as fast as they can.
	targetBacklog = 100
	// offlineBacklog is how many messages are added while the consumers are offline. It exceeds the
	// common length limit of 1,000.
	offlineBacklog = 2100
	// maxRejections is the number of consecutive unsuccessful enqueues at which the queue counts as full.
	maxRejections = 10

	// A large message spans several disk pages and socket reads, and is below the common limit of 64 KiB.
	minLargeBytes, maxLargeBytes = 16 << 10, 48 << 10
	// maxLargeRejections is how many large messages a broker gets if it accepts none.
	maxLargeRejections = 3

	// maxHolding limits the clients that hold a delivery, so that the others keep up the load.
	maxHolding = 2
	// singleHoldInterval separates the random holds of a single consumer, which each stop all delivery.
	singleHoldInterval = 10 * time.Second
	// orderedTime is how long a FIFO queue gets no abandoned delivery, which would excuse reordering.
	orderedTime = 2 * time.Second
	// orderedInterval separates its later ones. Each leaves the order of all waiting messages unchecked.
	orderedInterval = 30 * time.Second
)

type generator struct {
	w         *Workload
	rng       *rand.Rand
	lastValue int64
	slots     int // see slotOf

	queued     int          // the estimated queue length
	catchingUp map[int]bool // the slots that dequeue without a pause
	isOwed     bool         // a dequeue was due on another slot than the single consumer's
	lastSlot   int          // the slot that got the latest delivery

	holding     int           // held dequeues in progress
	nextHold    time.Duration // of a single consumer
	nextAbandon time.Duration // of a FIFO queue

	isOffline   bool
	offlineAcks int // the enqueues that were acknowledged since the consumers went offline
	// closedAt is when the offline consumers had all closed their connections, or 0 before that.
	closedAt time.Duration
	// backlogEnd is the last value of a FIFO queue's backlog, until a newer one is delivered; otherwise 0.
	backlogEnd   int64
	rejections   int // consecutive unsuccessful enqueues of small messages
	acceptsLarge bool
	// largeRejections counts the unsuccessful large messages that followed a successful small one.
	largeRejections  int
	probeWasRejected bool
}

var (
	_ harness.Prober         = (*generator)(nil)
	_ harness.QueueGenerator = (*generator)(nil)
)

// Generator implements harness.Workload.
func (w *Workload) Generator(seed uint64) harness.Generator {
	g := &generator{w: w, rng: rand.New(rand.NewPCG(seed, 0)), lastValue: partitions.FirstValue(seed), catchingUp: make(map[int]bool)}
	g.nextAbandon = orderedTime
	w.newEnqueue = g.enqueue
	return g
}

// slotOf returns a number that a process shares with those that replace it.
func (g *generator) slotOf(process int) int { return process % max(1, g.slots) }

// Next implements harness.Generator. Standby clients, which run during faults and often time out,
// only enqueue, because each indeterminate dequeue could hide a lost message.
func (g *generator) Next(c harness.Context) (histories.Op, harness.Status) {
	g.slots = c.Clients
	if c.Queue.Offline != g.isOffline {
		g.isOffline, g.offlineAcks, g.closedAt = c.Queue.Offline, 0, 0
	}
	if c.Queue.IsExtra {
		return g.extra(c)
	}
	dequeueProbability := 0.3
	if mayBeFull := g.rejections > 0 && g.queued > 0; g.queued > targetBacklog || mayBeFull {
		dequeueProbability = 0.6
	}
	switch {
	case c.Standby || g.isOffline || g.rng.Float64() >= dequeueProbability:
		return g.enqueueAnySize(), harness.Ready
	case g.w.hasSingleConsumer() && g.slotOf(c.Process) != 0:
		g.isOwed = true
		return histories.Op{}, harness.Pending
	}
	return g.randomDequeue(c), harness.Ready
}

// extra returns an op that should not wait until it is due. Each needs an earlier success, so a
// cluster that is down gets only the regular ops.
func (g *generator) extra(c harness.Context) (histories.Op, harness.Status) {
	if g.isOffline && g.closedAt == 0 { // the harness offers no extra op while they are closing
		g.closedAt = c.Now
	}
	switch slot := g.slotOf(c.Process); {
	case g.isOffline && g.w.queue.FIFO && c.Now < g.closedAt+order.CloseTime:
		g.offlineAcks = 0 // the order of these messages cannot be checked
	case g.isOffline && !g.HasBacklog() && !g.w.keepsRate:
		return g.enqueueAnySize(), harness.Ready
	case g.isOffline:
	case c.Queue.WantsHold && slot == g.lastSlot:
		return g.heldDequeue(histories.AcksHoldAbandon), harness.Ready
	case g.catchingUp[slot]:
		return dequeue(), harness.Ready
	case g.isOwed && slot == 0:
		g.isOwed = false
		return g.randomDequeue(c), harness.Ready
	}
	return histories.Op{}, harness.Pending
}

// HasBacklog implements harness.QueueGenerator.
func (g *generator) HasBacklog() bool {
	return g.isOffline && (g.offlineAcks >= offlineBacklog || g.rejections >= maxRejections)
}

// ReadsBacklog implements harness.QueueGenerator.
func (g *generator) ReadsBacklog() bool { return g.backlogEnd != 0 }

// HoldsDeliveries implements harness.QueueGenerator.
func (g *generator) HoldsDeliveries() bool { return g.w.holdPercent > 0 }

func dequeue() histories.Op { return histories.New(histories.Invoke, 0, histories.Dequeue) }

func (g *generator) heldDequeue(acks string) histories.Op {
	op := dequeue()
	op.Acks = acks
	g.holding++
	return op
}

func (g *generator) randomDequeue(c harness.Context) histories.Op {
	op := dequeue()
	if g.ReadsBacklog() {
		return op
	}
	mayAbandon := !g.w.queue.FIFO || c.Now >= g.nextAbandon
	mayHold := g.holding < maxHolding && c.Now >= g.nextHold && !c.Queue.Quiet
	switch n := g.rng.IntN(100); {
	case n < g.w.abandonPercent && mayAbandon:
		op.Acks = histories.AcksAbandon
	case n >= 100-g.w.holdPercent && mayHold:
		if g.w.hasSingleConsumer() {
			g.nextHold = c.Now + singleHoldInterval
		}
		return g.heldDequeue(histories.AcksHold)
	}
	return op
}

func (g *generator) enqueue() histories.Op {
	g.lastValue++
	if g.isOffline && g.w.queue.FIFO {
		g.backlogEnd = g.lastValue
	}
	op := histories.New(histories.Invoke, 0, histories.Enqueue)
	op.Value = g.lastValue
	return op
}

func (g *generator) enqueueAnySize() histories.Op {
	op := g.enqueue()
	mayBeLarge := g.acceptsLarge || g.largeRejections < maxLargeRejections
	if mayBeLarge && g.rng.IntN(100) < g.w.largePercent {
		op.Bytes = minLargeBytes + g.rng.Int64N(maxLargeBytes-minLargeBytes)
	}
	return op
}

// Observe implements harness.Generator.
func (g *generator) Observe(c harness.Context, op histories.Op) {
	if op.Code == histories.CodeAbandoned {
		g.nextAbandon = c.Now + orderedInterval
	}
	g.w.trackCompletion(&op)
	if op.F == histories.Enqueue {
		g.observeEnqueue(&op)
	} else {
		g.observeDequeue(&op)
	}
}

func (g *generator) observeEnqueue(op *histories.Op) {
	if op.Type != histories.Fail {
		g.queued++
	}
	switch isLarge := op.Bytes > 0; {
	case succeeded(op):
		g.offlineAcks++
		g.rejections, g.acceptsLarge = 0, g.acceptsLarge || isLarge
	case !isLarge:
		g.rejections++
	case g.rejections == 0:
		g.largeRejections++
	}
}

func (g *generator) observeDequeue(op *histories.Op) {
	slot := g.slotOf(op.Process)
	if op.Holds() {
		g.holding--
	}
	wasCatchingUp := g.catchingUp[slot]
	delete(g.catchingUp, slot)
	switch {
	case consumes(op):
		g.queued, g.lastSlot = max(0, g.queued-1), slot
		if op.Value > g.backlogEnd {
			g.backlogEnd = 0
		}
		isBehind := g.queued > 2*targetBacklog || wasCatchingUp && g.queued > targetBacklog || g.ReadsBacklog()
		if isBehind && !g.w.keepsRate {
			g.catchingUp[slot] = true
		}
	case isEmpty(op) && len(g.catchingUp) == 0: // otherwise another consumer may have prefetched the backlog
		g.queued = 0
	}
}

// Probed implements harness.Prober. The queue counts as partition 0.
func (*generator) Probed() []int32 { return []int32{0} }

// Probe implements harness.Prober. It enqueues a message to test availability after the faults. The
// drain reads the message back. After an unsuccessful enqueue, it first dequeues some messages, because
// the queue may be full.
func (g *generator) Probe(int32) harness.FinalRead {
	read := harness.FinalRead{Op: g.enqueue()}
	write, dequeued := read.Op, int64(0)
	if g.probeWasRejected {
		read.Op = dequeue()
	}
	read.Failed = func(req, resp histories.Op) (histories.Op, bool) {
		g.probeWasRejected = resp.F == histories.Enqueue
		return req, false
	}
	read.Next = func(req, resp histories.Op) (histories.Op, bool) {
		g.w.trackCompletion(&resp)
		switch dequeued++; {
		case resp.F == histories.Enqueue:
			g.probeWasRejected = false
			g.w.trackProbe(resp.Value)
			return req, true
		case isEmpty(&resp) || dequeued == targetBacklog:
			return write, false
		}
		req.From++ // as in the drain
		return req, false
	}
	return read
}
