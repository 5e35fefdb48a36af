package harness

// This file takes a queue's load into the states in which brokers lose messages: consumers that are
// offline while a backlog grows, and a delivery in flight at a crash.

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/waits"
)

const (
	// backlogTimeout limits the waits for a backlog to be built and read, which a slow broker may not achieve.
	backlogTimeout = 20 * time.Second
	// deliveryTime is how long a consumer gets to receive a message that it is to hold.
	deliveryTime = 50 * time.Millisecond
	// holdTimeout limits the wait for a consumer that is free to do so.
	holdTimeout = 500 * time.Millisecond
	// queuePollInterval is how often the nemesis checks for those states.
	queuePollInterval = 10 * time.Millisecond
)

// QueueGenerator is the Generator of a queue. It follows Context.Queue.
type QueueGenerator interface {
	// HasBacklog reports whether the backlog of the offline consumers is complete, or the queue is full.
	HasBacklog() bool
	// ReadsBacklog reports whether the consumers have yet to read a backlog whose order is checked. A
	// fault would leave the rest of it unchecked.
	ReadsBacklog() bool
	// HoldsDeliveries reports whether it follows QueueContext.WantsHold.
	HoldsDeliveries() bool
}

// QueueContext is the part of a Context that concerns only a QueueGenerator.
type QueueContext struct {
	// IsExtra means that no op is due. An idle process may still get one, to build or consume a
	// backlog faster than Test.Rate allows. The usual result is Pending.
	IsExtra bool
	// Offline means that the op must not be a dequeue.
	Offline bool
	// WantsHold means that a crash is about to happen, so the next dequeue should have AcksHoldAbandon.
	// An acknowledgement without a response would leave open whether the crash has lost the message.
	WantsHold bool
	// Quiet means that requests are sent one at a time, so a held delivery would stop the load.
	Quiet bool
}

// consumerState says whether a queue's consumers are connected.
type consumerState uint8

const (
	consumersOnline        consumerState = iota
	consumersDisconnecting               // no dequeue starts, but some clients still have to close
	consumersOffline                     // all have closed, and the history says so
)

// queueLoad is the state of a queue's load. The nemesis makes requests, and the loadDriver serves them.
type queueLoad struct {
	gen QueueGenerator
	// consumers has the slots whose clients have dequeued. An entry is true once the client has been
	// told to close. The loadDriver owns it.
	consumers map[int]bool

	wantsHold    atomic.Bool
	hasBacklog   atomic.Bool
	readsBacklog atomic.Bool
	// undeliveredSince is when the first message was acknowledged that followed the last delivery, or nil.
	undeliveredSince atomic.Pointer[time.Time]
	hasStalled       atomic.Bool // a wait for a delivery has expired

	mu        sync.Mutex // guards the fields below, and keeps the notes in the order of the states
	state     consumerState
	requests  int   // calls of Stage.DisconnectConsumers that have not been undone
	recordErr error // of the nemesis's last note
}

// enableQueue lets the nemesis control the consumers, if the workload is a queue.
func (l *loadDriver) enableQueue(stage *Stage) {
	gen, ok := l.gen.(QueueGenerator)
	if !ok {
		return
	}
	l.queue = &queueLoad{gen: gen, consumers: make(map[int]bool)}
	stage.DisconnectConsumers, stage.AwaitDelivery = l.disconnectConsumers, l.awaitDelivery
	if gen.HoldsDeliveries() {
		stage.HoldDelivery = l.queue.holdDelivery
	}
}

func (q *queueLoad) currentState() consumerState {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.state
}

// disconnectConsumers implements Stage.DisconnectConsumers.
func (l *loadDriver) disconnectConsumers(ctx context.Context) (reconnect func()) {
	q := l.queue
	q.mu.Lock()
	if q.requests++; q.requests == 1 {
		q.state = consumersDisconnecting
		q.hasBacklog.Store(false)
	}
	q.mu.Unlock()
	ctx, end := waits.Begin(ctx, "a backlog for the offline consumers")
	defer end()
	awaitCondition(ctx, backlogTimeout, q.hasBacklog.Load)
	return l.reconnectConsumers
}

func (l *loadDriver) reconnectConsumers() {
	q := l.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.requests--; q.requests > 0 {
		return
	}
	if q.state == consumersOffline {
		q.recordErr = l.r.recordNote(histories.NewNote(histories.NoteConsumersOnline))
	}
	q.state = consumersOnline
}

// holdDelivery implements Stage.HoldDelivery.
func (q *queueLoad) holdDelivery(ctx context.Context) {
	if q.currentState() != consumersOnline {
		return
	}
	q.wantsHold.Store(true)
	defer q.wantsHold.Store(false)
	awaitCondition(ctx, holdTimeout, func() bool { return !q.wantsHold.Load() })
	Sleep(ctx, deliveryTime)
}

// awaitDelivery implements Stage.AwaitDelivery. One stall is enough evidence, so it awaits no second one.
// The limit counts from the last heal, because a fault explains the time before it.
func (l *loadDriver) awaitDelivery(ctx context.Context, limit time.Duration) {
	q := l.queue
	q.awaitBacklogRead(ctx)
	since := q.undeliveredSince.Load()
	if since == nil || q.hasStalled.Load() {
		return
	}
	ctx, end := waits.Begin(ctx, "the queue to deliver a message")
	defer end()
	hasResumed := func() bool { return q.undeliveredSince.Load() != since }
	sinceHeal := time.Since(l.start) - time.Duration(l.overtime.lastActivity.Load())
	awaitCondition(ctx, limit-min(time.Since(*since), sinceHeal), hasResumed)
	q.hasStalled.Store(!hasResumed())
}

func (q *queueLoad) awaitBacklogRead(ctx context.Context) {
	if !q.readsBacklog.Load() {
		return
	}
	ctx, end := waits.Begin(ctx, "the consumer to read the backlog")
	defer end()
	awaitCondition(ctx, backlogTimeout, func() bool { return !q.readsBacklog.Load() })
}

// onCompleted takes each op of the load after its completion. q may be nil.
func (q *queueLoad) onCompleted(op *histories.Op) {
	switch {
	case q == nil || op.Type != histories.OK && op.Type != histories.Weak:
	case op.F == histories.Dequeue && op.Value != histories.Unset, q.currentState() != consumersOnline:
		q.undeliveredSince.Store(nil)
	case op.F == histories.Enqueue:
		q.undeliveredSince.CompareAndSwap(nil, new(time.Now()))
	}
}

func awaitCondition(ctx context.Context, limit time.Duration, holds func() bool) {
	for began := time.Now(); !holds() && time.Since(began) < limit; {
		if !Sleep(ctx, queuePollInterval) {
			return
		}
	}
}

// queueContext returns Context.Queue.
func (l *loadDriver) queueContext(isExtra bool) QueueContext {
	q := l.queue
	if q == nil {
		return QueueContext{}
	}
	return QueueContext{
		IsExtra: isExtra, Offline: q.currentState() != consumersOnline, WantsHold: q.wantsHold.Load(), Quiet: l.hasQuietPeriods(),
	}
}

// onIssued takes each op of the load before its invocation. q may be nil.
func (q *queueLoad) onIssued(slot int, op *histories.Op) {
	if q == nil || op.F != histories.Dequeue {
		return
	}
	q.consumers[slot] = false
	if op.Holds() {
		q.wantsHold.Store(false)
	}
}

// serveQueue does what the nemesis has requested, and offers an extra op to each idle client.
func (l *loadDriver) serveQueue() {
	q := l.queue
	if q == nil || l.finished || l.err != nil {
		return
	}
	l.closeConsumers()
	state := q.currentState()
	if state == consumersDisconnecting {
		return
	}
	l.genMu.Lock()
	if state == consumersOffline {
		q.hasBacklog.Store(q.gen.HasBacklog() || !l.isInWindow())
	}
	q.readsBacklog.Store(q.gen.ReadsBacklog() && l.isInWindow())
	l.genMu.Unlock()
	if l.isInWindow() {
		for _, slot := range slices.Clone(l.idle) {
			l.offer(slot, 0, true)
		}
	}
}

// closeConsumers closes the idle clients that have dequeued, if they are to disconnect. It records
// when the last one has closed.
func (l *loadDriver) closeConsumers() {
	q := l.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if l.fail(q.recordErr); q.state != consumersDisconnecting {
		return
	}
	for _, slot := range slices.Clone(l.idle) {
		switch wasTold, isConsumer := q.consumers[slot]; {
		case wasTold:
			delete(q.consumers, slot)
		case isConsumer:
			q.consumers[slot] = true
			l.workers[slot].task = task{closesClient: true}
			l.startTask(slot)
		}
	}
	if len(q.consumers) == 0 {
		q.state = consumersOffline
		l.fail(l.r.recordNote(histories.NewNote(histories.NoteConsumersOffline)))
	}
}
