package order

// This file checks that a queue is first in, first out. A message is late if another one was enqueued
// after its acknowledgement, and yet delivered before its own dequeue began. Concurrent enqueues and
// concurrent dequeues may therefore take effect in any order.
//
// Only a first delivery has a place in that order, and the history need not show it: a consumer can
// receive a message and lose it with its connection. A message that may have met this fate is not late.

import (
	"context"
	"slices"
	"sort"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/consumers"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// The figures of QueueChecker. It sets the last two only if the guarantee has an order.
const (
	FigureOrdered   = "order_checked"   // the messages whose first delivery is known
	FigureLate      = "overtaken"       // those of them that were late
	FigureRecovered = "order_recovered" // those of them that waited during a crash or restart
	FigureUnchecked = "order_unchecked" // the other messages that were acknowledged and delivered
)

// CloseTime is how long after the consumers went offline a broker may still push messages to them.
// No consumer has seen a message that is sent later, so its place in the order survives a restart.
const CloseTime = time.Duration(consumers.CloseTime)

// QueueChecker finds nonmonotonic-send in a queue. If the guarantee has no order, it only sets its figures.
type QueueChecker struct{ Guarantee contract.Queue }

var _ checker.Checker = QueueChecker{}

// Name implements checker.Checker.
func (QueueChecker) Name() string { return "queue-order" }

// Check implements checker.Checker.
func (c QueueChecker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return finding.Unknown(err.Error())
	}
	o := queueOrder{Queue: run.Queue(), stops: stopsOf(run)}
	if c.Guarantee.Subscribes {
		o.compareWithinConsumers(c.requeuePeriods(run))
	} else {
		o.compareAcrossConsumers()
	}
	var findings finding.Set
	findings.SetMetric(FigureOrdered, float64(o.checked))
	findings.SetMetric(FigureLate, float64(len(o.late)))
	if !c.Guarantee.FIFO {
		return findings.Result()
	}
	findings.SetMetric(FigureRecovered, float64(o.recovered))
	findings.SetMetric(FigureUnchecked, float64(o.countDelivered()-o.checked))
	if o.checked == 0 {
		findings.AddInconclusive("no delivery is known to be a message's first, so the order was not checked")
	}
	for _, pair := range o.late {
		o.report(&findings, pair)
	}
	return findings.Result()
}

// requeuePeriods returns when a broker may have pushed messages to a consumer that never reported them.
func (c QueueChecker) requeuePeriods(run *recorded.Run) intervals.Union {
	connections, absences := consumers.Of(run), absencesOf(run)
	var periods []intervals.Interval
	for _, closing := range slices.Concat(connections.Disconnects, connections.Failures) {
		period := closing.Extended(consumers.CloseTime)
		if a := absenceAfter(absences, closing); a != nil {
			period.High = min(period.High, max(closing.High, a.Low))
		}
		periods = append(periods, period)
	}
	for _, fault := range run.Events.Struck() {
		silence := consumers.SilencedBy(&fault)
		period := silence.Extended(int64(c.Guarantee.RedeliveryTimeout()))
		if a := absenceAfter(absences, intervals.Between(fault.From, fault.To)); a != nil {
			if hitsNoConsumer := fault.From >= a.Low; hitsNoConsumer {
				continue
			}
			period.High = min(period.High, max(silence.Extended(consumers.CloseTime).High, a.Low))
		}
		periods = append(periods, period)
	}
	return intervals.Merge(periods)
}

// absencesOf returns the periods in which the consumers were offline, each from when the broker knew
// that. It can push no message that is sent in one before the period ends, even if it restarts.
func absencesOf(run *recorded.Run) (absences []intervals.Interval) {
	for _, offline := range run.Events.OfflinePeriods() {
		if noticed := offline.From + consumers.CloseTime; noticed < offline.To {
			absences = append(absences, intervals.Between(noticed, offline.To))
		}
	}
	return absences
}

// absenceAfter returns the first absence that outlasts an event, or nil.
func absenceAfter(absences []intervals.Interval, event intervals.Interval) *intervals.Interval {
	if i := slices.IndexFunc(absences, func(a intervals.Interval) bool { return event.High < a.High }); i >= 0 {
		return &absences[i]
	}
	return nil
}

// stopsOf returns the times (ns) at which a fault crashed or restarted a node.
func stopsOf(run *recorded.Run) intervals.Union {
	var stops []intervals.Interval
	for _, fault := range run.Events.Struck() {
		if fault.Felt() && fault.Has(histories.Crashes|histories.StopsCleanly) {
			stops = append(stops, intervals.At(fault.From))
		}
	}
	return intervals.Merge(stops)
}

// queueOrder is the state of one check.
type queueOrder struct {
	*recorded.Queue
	stops              intervals.Union
	checked, recovered int
	late               []overtaking
}

// countChecked counts a message that was due for delivery at a time (ns).
func (o *queueOrder) countChecked(enqueue *recorded.Send, due int64) {
	o.checked++
	if enqueue.Return < due && len(o.stops.Overlapping(intervals.Between(enqueue.Return, due))) > 0 {
		o.recovered++
	}
}

// countDelivered counts the messages that were acknowledged and delivered.
func (o *queueOrder) countDelivered() (n int) {
	for i := range o.Enqueues {
		if m := &o.Enqueues[i]; m.Type == histories.OK && o.FirstDelivery(m.Value) != nil {
			n++
		}
	}
	return n
}

// overtaking holds the deliveries of a late message, and of a newer message that preceded it.
type overtaking struct{ late, newer *recorded.Dequeue }

// compareAcrossConsumers is for consumers that fetch one message at a time. Each dequeue that failed may
// have hidden the first delivery of one message.
func (o *queueOrder) compareAcrossConsumers() {
	newest := make([]*recorded.Dequeue, 1, len(o.Dequeues)+1) // newest[n] is among the first n dequeues
	var failures []int64                                      // the indexes of their invocations
	for i := range o.Dequeues {
		d := &o.Dequeues[i]
		newest = append(newest, o.newerOf(newest[i], d))
		if !d.Succeeded() {
			failures = append(failures, d.Invoke)
		}
	}
	slices.Sort(failures)
	for i := range o.Dequeues {
		d := &o.Dequeues[i]
		enqueue := o.enqueueIfFirst(d)
		if enqueue == nil || o.wasRepeated(d) {
			continue
		}
		o.countChecked(enqueue, d.Return)
		newer := newest[sort.Search(i, func(n int) bool { return o.Dequeues[n].Done > d.Invoke })]
		switch {
		case !o.isNewer(newer, enqueue):
		case len(failures) > 0 && failures[0] < d.Done:
			failures = failures[1:]
		default:
			o.late = append(o.late, overtaking{d, newer})
		}
	}
}

// compareWithinConsumers is for subscriptions. A consumer that disconnects can return any number of
// messages, so a message counts only if none did while it waited. With one consumer at a time, that wait
// ends when a newer message overtakes it: no later disconnect or fault explains that. With several, it can
// wait in one consumer's buffer while another gets newer ones, so only its own consumer's deliveries count.
func (o *queueOrder) compareWithinConsumers(requeues intervals.Union) {
	isSerial := o.hasOneConsumerAtATime()
	newest := make(map[int][]*recorded.Dequeue) // by consumer: each delivery that was newer than all before it
	for i := range o.Dequeues {
		d, consumer := &o.Dequeues[i], o.Dequeues[i].Proc
		if isSerial {
			consumer = 0
		}
		earlier := newest[consumer]
		var last *recorded.Dequeue
		if len(earlier) > 0 {
			last = earlier[len(earlier)-1]
		}
		if o.newerOf(last, d) == d {
			newest[consumer] = append(earlier, d)
		}
		enqueue := o.enqueueIfFirst(d)
		if enqueue == nil || !isSerial && o.wasRepeated(d) {
			continue
		}
		var newer *recorded.Dequeue
		if o.isNewer(last, enqueue) {
			newer = earlier[sort.Search(len(earlier), func(n int) bool { return o.isNewer(earlier[n], enqueue) })]
		}
		due := d.Return
		if newer != nil && isSerial {
			due = newer.Return
		}
		if len(requeues.Overlapping(intervals.Between(enqueue.Call, due))) > 0 {
			continue
		}
		o.countChecked(enqueue, due)
		if newer != nil {
			o.late = append(o.late, overtaking{d, newer})
		}
	}
}

// hasOneConsumerAtATime reports whether each process completed all its dequeues before the next one began.
func (o *queueOrder) hasOneConsumerAtATime() bool {
	replaced := make(map[int]bool)
	for i := 1; i < len(o.Dequeues); i++ {
		before, d := &o.Dequeues[i-1], &o.Dequeues[i]
		if d.Call < before.Return || replaced[d.Proc] {
			return false
		}
		replaced[before.Proc] = before.Proc != d.Proc
	}
	return true
}

// wasRepeated reports whether a delivery's message has another. With several consumers, that leaves open
// which of them the broker made first.
func (o *queueOrder) wasRepeated(d *recorded.Dequeue) bool {
	for other := range o.Deliveries(d.Value) {
		if other != d {
			return true
		}
	}
	return false
}

// enqueueIfFirst returns the acknowledged enqueue of a delivery's message, or nil if the history shows
// that the message had been delivered before.
func (o *queueOrder) enqueueIfFirst(d *recorded.Dequeue) *recorded.Send {
	if !d.IsDelivery() || d.Flagged || o.FirstDelivery(d.Value) != d {
		return nil
	}
	if enqueue := o.Enqueue(d.Value); enqueue != nil && enqueue.Type == histories.OK {
		return enqueue
	}
	return nil
}

// newerOf returns the delivery whose message was sent later. newest may be nil, and d need not be a delivery.
func (o *queueOrder) newerOf(newest, d *recorded.Dequeue) *recorded.Dequeue {
	enqueue := o.Enqueue(d.Value)
	if !d.IsDelivery() || enqueue == nil || newest != nil && o.Enqueue(newest.Value).Invoke > enqueue.Invoke {
		return newest
	}
	return d
}

// isNewer reports whether the message of a delivery was sent after an enqueue had completed. d may be nil.
func (o *queueOrder) isNewer(d *recorded.Dequeue, than *recorded.Send) bool {
	return d != nil && o.Enqueue(d.Value).Invoke > than.Done
}

func (o *queueOrder) report(findings *finding.Set, pair overtaking) {
	late, newer := o.Enqueue(pair.late.Value), o.Enqueue(pair.newer.Value)
	findings.Addf(checker.Anomaly{
		Class: checker.NonmonotonicSend, Values: []int64{late.Value, newer.Value},
		Witnesses: []int64{late.Invoke, late.Done, newer.Invoke, pair.newer.Done, pair.late.Done},
	}, "message %d was acknowledged at %s, before message %d was enqueued at %s, but it was first delivered "+
		"after that one, at %s, although the queue is first in, first out",
		late.Value, histories.Seconds(late.Return), newer.Value, histories.Seconds(newer.Call), histories.Seconds(pair.late.Return))
}
