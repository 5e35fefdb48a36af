package recorded

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/rows"
)

// Queue holds the operations of the workload queue.
type Queue struct {
	Enqueues []Send    // in order of completion; those without one are last
	Dequeues []Dequeue // likewise
	// Problem says why the history cannot be checked as that of a queue; empty if it can.
	Problem string

	enqueues *Run
	first    Grid[int32] // value -> the index of its first delivery + 1
}

// Dequeue is one attempt to remove a message from a queue.
type Dequeue struct {
	Value  int64 // histories.Unset if it received no message
	Invoke int64 // index of the invocation
	Done   int64 // index of the completion, or histories.Unset
	Call   int64 // ns
	Return int64 // ns, or Never
	// Connected is the Invoke of the first dequeue on its connection. A subscription begins there.
	Connected int64
	Proc      int
	Node      string         // the responding node, or else the request's target; may be empty
	Type      histories.Type // Info if it never completed
	// Abandoned means that the client certainly did not acknowledge the message, and Held that it was
	// asked to wait before it did.
	Abandoned, Held bool
	Flagged         bool // the system marked the message as redelivered
	Disconnects     bool // it had an error or was abandoned, so the client closed its connection
	// MayBeUnsubscribed marks an empty response after the faults, on a connection that then failed without
	// ever delivering. Its client may still have been subscribing, so it does not show an empty queue.
	MayBeUnsubscribed bool
	// Silent marks an empty response in a protocol that does not respond to a subscription. One that hangs
	// looks the same.
	Silent bool

	next int32 // the index of the message's next delivery + 1
}

// Succeeded reports whether the system responded, with or without a message.
func (d *Dequeue) Succeeded() bool { return d.Type == histories.OK || d.Type == histories.Weak }

// IsDelivery reports whether the dequeue returned a message.
func (d *Dequeue) IsDelivery() bool { return d.Succeeded() && d.Value != histories.Unset }

type queueKey struct{}

// Queue returns the enqueues and dequeues of the run. It is empty for other workloads.
func (v *Run) Queue() *Queue {
	if v.invoked[histories.Enqueue]+v.invoked[histories.Dequeue] == 0 {
		return &Queue{enqueues: new(Run)}
	}
	return v.once(queueKey{}, func() any { return v.indexQueue() }).(*Queue)
}

func (v *Run) indexQueue() *Queue {
	enqueues := v.WritesAsSends(histories.Enqueue)
	q := &Queue{Enqueues: enqueues.Sends, Problem: enqueues.Problem, enqueues: enqueues}
	q.Dequeues = rows.MakeNoScan[Dequeue](v.invoked[histories.Dequeue], v.packed)
	for inv, done := range v.Walk() {
		switch {
		case inv.F == histories.Dequeue:
			q.Dequeues = append(q.Dequeues, dequeueOf(inv, done))
		case inv.F != histories.Enqueue && q.Problem == "":
			q.Problem = fmt.Sprintf("op %d is a %s, which the queue workload does not support", inv.Index, inv.F)
		}
	}
	var last Grid[int32] // like q.first
	for i := range q.Dequeues {
		d := &q.Dequeues[i]
		if !d.IsDelivery() {
			continue
		}
		if previous := last.Get(d.Value); previous > 0 {
			q.Dequeues[previous-1].next = int32(i + 1)
		} else {
			*q.first.At(d.Value) = int32(i + 1)
		}
		*last.At(d.Value) = int32(i + 1)
	}
	q.markConnections(v.Events.OfflinePeriods())
	if !v.Events.Interrupted() { // that fails a dequeue too
		q.markUnsubscribed(v.FinalPhase)
	}
	return q
}

// markConnections sets Connected. Each process has its own connection.
func (q *Queue) markConnections(offline []histories.OfflinePeriod) {
	previous := make(map[int]*Dequeue) // by process
	for i := range q.Dequeues {
		d, before := &q.Dequeues[i], previous[q.Dequeues[i].Proc]
		wentOffline := func(p histories.OfflinePeriod) bool { return before.Return <= p.From && p.From < d.Call }
		if before == nil || before.Disconnects || slices.ContainsFunc(offline, wentOffline) {
			d.Connected = d.Invoke
		} else {
			d.Connected = before.Connected
		}
		previous[d.Proc] = d
	}
}

// markUnsubscribed sets MayBeUnsubscribed in the dequeues that were invoked after an op index.
func (q *Queue) markUnsubscribed(after int64) {
	empties, hasDelivered := make(map[int][]*Dequeue), make(map[int]bool) // by process, of its connection
	for i := range q.Dequeues {
		switch d := &q.Dequeues[i]; {
		case d.IsDelivery():
			empties[d.Proc], hasDelivered[d.Proc] = nil, !d.Disconnects
		case d.Type == histories.Fail:
			for _, empty := range empties[d.Proc] {
				empty.MayBeUnsubscribed = true
			}
			empties[d.Proc], hasDelivered[d.Proc] = nil, false
		case d.Succeeded() && d.Invoke > after && !hasDelivered[d.Proc]:
			empties[d.Proc] = append(empties[d.Proc], d)
		}
	}
}

func dequeueOf(inv, done *histories.Op) Dequeue {
	d := Dequeue{
		Value: histories.Unset, Invoke: inv.Index, Done: histories.Unset, Call: inv.Time, Return: Never,
		Proc: inv.Process, Node: inv.Node, Type: histories.Info, Held: inv.Holds(),
	}
	if done != nil {
		d.Value, d.Done, d.Return, d.Type, d.Node = done.Value, done.Index, done.Time, done.Type, cmp.Or(done.Node, inv.Node)
		d.Abandoned, d.Flagged = done.Code == histories.CodeAbandoned, done.Seq > 1
		d.Silent = done.Code == histories.CodeUnconfirmed && done.Value == histories.Unset
	}
	d.Disconnects = d.Type != histories.OK && (done == nil || done.Code != histories.CodeUnconfirmed)
	return d
}

// Enqueue returns the enqueue of a value, or nil if there was none.
func (q *Queue) Enqueue(value int64) *Send {
	if i := q.enqueues.SendOf(value); i >= 0 {
		return &q.Enqueues[i]
	}
	return nil
}

// FirstDelivery returns the first dequeue that returned a value, or nil.
func (q *Queue) FirstDelivery(value int64) *Dequeue {
	if i := q.first.Get(value); i > 0 {
		return &q.Dequeues[i-1]
	}
	return nil
}

// Deliveries iterates over the dequeues that returned a value, in order of completion.
func (q *Queue) Deliveries(value int64) iter.Seq[*Dequeue] {
	return func(yield func(*Dequeue) bool) {
		for i := q.first.Get(value); i > 0 && yield(&q.Dequeues[i-1]); {
			i = q.Dequeues[i-1].next
		}
	}
}
