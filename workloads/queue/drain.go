package queue

// This file empties the queue at the end of a run.

import (
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

const (
	// drainAttempts is how many clients drain the queue, one after another. A client stops after an
	// indeterminate operation.
	drainAttempts = 5
	// stallWait is how long the drain waits for a probe. While that has not been delivered either,
	// the broker may have stopped delivering, and need not have lost anything. All attempts end when
	// dequeues still fail that long after a failure, with no delivery in between.
	stallWait = time.Minute
	// slowDequeue is the time that the drain allows for each message.
	slowDequeue = 10 * time.Millisecond
	// nodeWait is how long a client that moves from node to node stays with an empty one, at most.
	nodeWait = 5 * time.Second
)

// Finals implements harness.Workload. It drains the queue.
func (w *Workload) Finals(c harness.Cluster) [][]harness.FinalRead {
	w.mu.Lock()
	defer w.mu.Unlock()
	// A redelivery at the end of one wait starts another.
	extraTime := 2*drainWait(w.queue) + stallWait + time.Duration(w.missing)*slowDequeue
	if nodes := len(c.Nodes()); nodes > 1 { // one round for the messages, and one after each wait
		extraTime += time.Duration(3*nodes) * nodeWait
	}
	stages := make([][]harness.FinalRead, drainAttempts)
	for i := range stages {
		d := &drain{Workload: w, emptySince: histories.Never, silentSince: histories.Never, lastEmpty: make(map[string]int64)}
		d.owesAbandon = i == 0 && w.abandonPercent > 0
		stages[i] = []harness.FinalRead{{Op: d.dequeue(), Next: d.next, Failed: d.failed, ExtraTime: extraTime}}
	}
	return stages
}

// drain is a final read that dequeues until the queue is empty. If a message is still missing, the
// queue must stay empty for drainWait. A subscription that the broker does not confirm must then deliver
// a new probe, because it may hang.
type drain struct {
	*Workload
	deliveries  int64
	emptySince  int64 // the time of the first consecutive empty response
	silentSince int64 // likewise, but a probe that is not delivered does not reset it
	hasProbed   bool
	hasWaited   bool // the last probe followed a whole drainWait
	// isSubscribed means that the connection has delivered. Otherwise a failure voids its empty responses.
	isSubscribed bool
	// owesAbandon means that the drain has yet to abandon a delivery. No restart can requeue that one,
	// so it shows whether the broker notices that a consumer has gone.
	owesAbandon bool

	node          string           // of the last response
	arrived       int64            // the time of the first consecutive response from that node
	previousVisit int64            // the time of its last empty response before that one
	lastEmpty     map[string]int64 // by node
}

// dequeue counts the deliveries in Op.From, so that the harness sees progress and does not back off.
func (d *drain) dequeue() histories.Op {
	op := dequeue()
	op.From = d.deliveries
	if d.owesAbandon && !d.hasWaited {
		op.Acks = histories.AcksAbandon
	}
	return op
}

// trackNode notes which node has responded to a dequeue.
func (d *drain) trackNode(resp *histories.Op) {
	if resp.Node != d.node {
		d.node, d.arrived, d.previousVisit = resp.Node, resp.Time, d.lastEmpty[resp.Node]
	}
	if isEmpty(resp) {
		d.lastEmpty[resp.Node] = resp.Time
	}
}

// hasReadEveryNode reports whether the client stays with one node, or has gone round all of its nodes
// since any redelivery was due. Independent nodes each have their own messages.
func (d *drain) hasReadEveryNode(now int64) bool {
	return time.Duration(now-d.arrived) >= nodeWait || time.Duration(d.previousVisit-d.emptySince) >= d.queue.RedeliveryTimeout()
}

func (d *drain) next(_, resp histories.Op) (_ histories.Op, done bool) {
	d.trackCompletion(&resp)
	d.mu.Lock()
	defer d.mu.Unlock()
	if resp.F == histories.Enqueue {
		d.probe, d.emptySince = resp.Value, histories.Never
		return d.dequeue(), false
	}
	if d.trackNode(&resp); !isEmpty(&resp) {
		d.deliveries++
		d.failingSince, d.isSubscribed = histories.Never, consumes(&resp)
		d.owesAbandon = d.owesAbandon && consumes(&resp)
		d.emptySince, d.silentSince = histories.Never, histories.Never
		d.drained, d.hasWaited = d.hasWaited && resp.Value == d.probe, false
		return d.dequeue(), false
	}
	mayBeStalled := d.outstanding[d.probe]
	// The probe was sent while no consumer was connected, so it may have been dropped. Now one is.
	if mayBeStalled && !d.hasProbed && !d.drained {
		d.hasProbed = true
		return d.newEnqueue(), false
	}
	d.emptySince, d.silentSince = min(d.emptySince, resp.Time), min(d.silentSince, resp.Time)
	emptyFor, silentFor := time.Duration(resp.Time-d.emptySince), time.Duration(resp.Time-d.silentSince)
	switch mayHang := resp.Code == histories.CodeUnconfirmed; {
	case d.drained || d.missing == 0:
		d.drained = true
	case emptyFor < drainWait(d.queue) || !d.hasReadEveryNode(resp.Time):
	case !mayHang:
		d.drained = !mayBeStalled || emptyFor >= stallWait
	case d.hasWaited && silentFor >= stallWait:
		d.drained = true
	default: // a broker that loses some messages may drop a probe too, so there can be several
		d.hasWaited = true
		return d.newEnqueue(), false
	}
	return d.dequeue(), d.drained
}

func (d *drain) failed(_, resp histories.Op) (_ histories.Op, done bool) {
	d.trackCompletion(&resp)
	d.mu.Lock()
	defer d.mu.Unlock()
	if resp.F == histories.Dequeue && d.queue.Redelivery > 0 { // the broker may have handed it a message
		d.emptySince, d.drained = histories.Never, false
	}
	if resp.F == histories.Dequeue && !d.isSubscribed {
		d.emptySince = histories.Never
	}
	if resp.F == histories.Dequeue {
		d.isSubscribed, d.hasWaited = false, false
	}
	d.failingSince = min(d.failingSince, resp.Time)
	return d.dequeue(), time.Duration(resp.Time-d.failingSince) >= stallWait
}
