package availability

// This file finds the stalls of a queue's deliveries: long periods in which consumers asked for a
// message and got none, although one was waiting. Only its later delivery proves that a message was
// waiting, and had not been lost. Dequeues that keep failing need no such proof.

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/consumers"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// pollInterval is how long (ns) after an unsuccessful dequeue its consumer counts as still asking.
const pollInterval = int64(2 * time.Second)

// DeliveryChecker checks that a queue keeps delivering. It uses Budget and Exempt of its Config.
type DeliveryChecker struct {
	Config
	Guarantee contract.Queue
}

var _ checker.Checker = DeliveryChecker{}

// Name implements checker.Checker.
func (DeliveryChecker) Name() string { return "queue-stalls" }

// Check implements checker.Checker.
func (c DeliveryChecker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return finding.Unknown(err.Error())
	}
	check := deliveryCheck{DeliveryChecker: c, run: run, q: run.Queue()}
	check.connections = sync.OnceValue(func() consumers.Periods { return consumers.Of(run) })
	q := check.q
	var oldest *recorded.Send // among the messages that are first delivered from end on
	for end := len(q.Dequeues); end > 0; {
		start := end
		for start > 0 && !q.Dequeues[start-1].IsDelivery() {
			start--
		}
		gap := deliveryGap{earlier: q.Dequeues[:start], attempts: q.Dequeues[start:end]}
		if oldest == nil || !check.checkWait(gap, oldest) {
			check.checkFailures(gap)
		}
		if end = start - 1; end >= 0 {
			oldest = olderOf(q, oldest, &q.Dequeues[end])
		}
	}
	return check.findings.Result()
}

// deliveryCheck is the state of one check.
type deliveryCheck struct {
	DeliveryChecker
	run         *recorded.Run
	q           *recorded.Queue
	connections func() consumers.Periods
	findings    finding.Set
}

// olderOf returns the enqueue of a first delivery, if that was acknowledged before oldest, which may be nil.
func olderOf(q *recorded.Queue, oldest *recorded.Send, d *recorded.Dequeue) *recorded.Send {
	enqueue := q.Enqueue(d.Value)
	isFirst := enqueue != nil && enqueue.Type == histories.OK && q.FirstDelivery(d.Value) == d
	if isFirst && (oldest == nil || enqueue.Return < oldest.Return) {
		return enqueue
	}
	return oldest
}

// deliveryGap holds dequeues between two deliveries.
type deliveryGap struct {
	earlier  []recorded.Dequeue // all up to the first of those deliveries
	attempts []recorded.Dequeue
	allFail  bool
}

// previous returns the delivery before the gap, or nil.
func (gap *deliveryGap) previous() *recorded.Dequeue {
	if len(gap.earlier) == 0 {
		return nil
	}
	return &gap.earlier[len(gap.earlier)-1]
}

// precedes reports whether a message had not been delivered before the gap.
func (gap *deliveryGap) precedes(first *recorded.Dequeue) bool {
	return first == nil || gap.previous() == nil || first.Done > gap.previous().Done
}

// checkWait checks a gap after which a message was first delivered. It reports whether that is a stall.
func (c *deliveryCheck) checkWait(gap deliveryGap, waiting *recorded.Send) bool {
	during := Span{waiting.Return, c.q.FirstDelivery(waiting.Value).Call}
	if previous := gap.previous(); previous != nil {
		during.From = max(during.From, previous.Return)
	}
	return c.checkGap(gap, waiting, during)
}

// checkFailures checks each series of failed dequeues in a gap. If the enqueues fail too, the outage is
// not one of delivery. Unless the last message arrived, a series includes the responses of consumers that
// may never have subscribed, or whose subscription may hang.
func (c *deliveryCheck) checkFailures(gap deliveryGap) {
	lastsToEnd := len(gap.earlier)+len(gap.attempts) == len(c.q.Dequeues) && !c.run.Events.Interrupted()
	hasFailed := func(d *recorded.Dequeue) bool {
		mayHang := d.MayBeUnsubscribed || d.Silent && lastsToEnd
		return !d.Succeeded() && d.Done != histories.Unset || mayHang && !c.deliveredLastMessage()
	}
	for rest := gap.attempts; len(rest) > 0; {
		n := 0
		for n < len(rest) && hasFailed(&rest[n]) {
			n++
		}
		gap.attempts, gap.allFail, rest = rest[:n], true, rest[min(n+1, len(rest)):]
		if n == 0 {
			continue
		}
		during := Span{gap.attempts[0].Call, gap.attempts[n-1].Return}
		if during.Until-during.From <= int64(c.Budget) {
			continue
		}
		enqueues := c.q.Enqueues[:sort.Search(len(c.q.Enqueues), func(i int) bool { return c.q.Enqueues[i].Return > during.Until })]
		oldest := slices.IndexFunc(enqueues, func(m recorded.Send) bool {
			return m.Type == histories.OK && gap.precedes(c.q.FirstDelivery(m.Value))
		})
		if oldest >= 0 && isAcknowledged(&enqueues[len(enqueues)-1]) {
			during.From = max(during.From, enqueues[oldest].Return)
			c.checkGap(gap, &enqueues[oldest], during)
		}
	}
}

// deliveredLastMessage reports whether the last acknowledged message, normally a probe, was delivered.
func (c *deliveryCheck) deliveredLastMessage() bool {
	for _, m := range slices.Backward(c.q.Enqueues) {
		if m.Type == histories.OK {
			return c.q.FirstDelivery(m.Value) != nil
		}
	}
	return false
}

// checkGap reports a stall if consumers asked for longer than the budget while nothing explains the wait.
// The first completion among its witnesses is that of the dequeue that exceeded the budget.
func (c *deliveryCheck) checkGap(gap deliveryGap, waiting *recorded.Send, during Span) bool {
	if during.Until-during.From <= int64(c.Budget) {
		return false
	}
	gap.attempts = slices.DeleteFunc(slices.Clone(gap.attempts), func(d recorded.Dequeue) bool {
		return d.Call < during.From || d.Call > during.Until
	})
	if len(gap.attempts) == 0 {
		return false
	}
	first, last := &gap.attempts[0], &gap.attempts[len(gap.attempts)-1]
	during.Until = min(during.Until, last.Return)
	asking := func(d recorded.Dequeue) intervals.Interval {
		return intervals.Between(d.Call, d.Return).Extended(pollInterval)
	}
	exempt := c.exemptPeriods(&gap, during)
	asked := intervals.UnionOf(gap.attempts, asking)
	unexplainedAt := func(at int64) (sum int64) {
		at = min(at, during.Until)
		for _, period := range asked.Overlapping(intervals.UpTo(at)) {
			sum += exempt.Uncovered(intervals.Between(period.Low, min(period.High, at)))
		}
		return sum
	}
	unexplained := unexplainedAt(during.Until)
	if unexplained <= int64(c.Budget) {
		return false
	}
	overdue := &gap.attempts[sort.Search(len(gap.attempts), func(i int) bool {
		return unexplainedAt(gap.attempts[i].Return) > int64(c.Budget)
	})]
	explanation := fmt.Sprintf("the queue delivered nothing from %s to %s, although %s attempted, and "+
		"message %d had been waiting since %s; no fault explains %s of that",
		histories.Seconds(during.From), histories.Seconds(during.Until), text.CountOf(len(gap.attempts), "dequeue was", "dequeues were"), waiting.Value,
		histories.Seconds(waiting.Return), histories.Seconds(unexplained))
	if !last.Succeeded() && last.Done != histories.Unset {
		explanation += "; the last dequeue failed: " + c.run.Op(last.Done).Err
	}
	if last.Silent && gap.allFail {
		explanation += "; the broker does not confirm a subscription, so either that hangs or every message is dropped"
	}
	c.findings.Addf(checker.Anomaly{
		Class: checker.Stall, Kind: checker.OfDelivery, Values: []int64{waiting.Value},
		Witnesses: []int64{first.Invoke, overdue.Done, last.Invoke, last.Done},
	}, "%s", explanation)
	return true
}

// followsRecovery reports whether the queue had delivered since the last fault, and kept acknowledging
// messages until the end of the gap.
func (c *deliveryCheck) followsRecovery(gap *deliveryGap, during Span) bool {
	if gap.previous() == nil || c.run.Timeline.Any(timeline.Between(gap.previous().Call, during.Until)) {
		return false
	}
	var acks []int64
	for _, m := range intervals.Within(c.q.Enqueues, during.interval(), func(m recorded.Send) int64 { return m.Return }) {
		if isAcknowledged(&m) {
			acks = append(acks, m.Return)
		}
	}
	return longestGap(acks, during) <= pollInterval
}

// exemptPeriods returns when a queue need not deliver in a gap. Any fault counts while it is active, even
// one that the writes must tolerate, because a consumer stays with its node. Until the queue has
// recovered, so does the time in which it need not acknowledge writes.
func (c *deliveryCheck) exemptPeriods(gap *deliveryGap, during Span) intervals.Union {
	var periods []intervals.Interval
	if c.Exempt != nil && !c.followsRecovery(gap, during) {
		for _, outage := range c.Exempt(0) {
			periods = append(periods, outage.interval())
		}
	}
	for _, offline := range c.run.Events.OfflinePeriods() {
		periods = append(periods, intervals.Between(offline.From, offline.To))
	}
	if c.Guarantee.Subscribes {
		periods = append(periods, c.connections().Idle...)
	}
	var closes []int64
	for _, fault := range (&checkState{run: c.run}).disruptiveFaults() {
		silence := consumers.SilencedBy(&fault)
		periods, closes = append(periods, silence), append(closes, silence.High)
	}
	for _, disconnect := range c.connections().Disconnects {
		if isRetry := gap.allFail && disconnect.Low > gap.attempts[0].Return; !isRetry {
			closes = append(closes, disconnect.High)
		}
	}
	return intervals.Merge(append(periods, c.redeliveryWaits(gap, closes)...))
}

// redeliveryWaits returns the periods in which connections that closed at the given times may have held
// back every waiting message. Without a declared timeout, the budget covers that.
func (c *deliveryCheck) redeliveryWaits(gap *deliveryGap, closes []int64) (waits []intervals.Interval) {
	if c.Guarantee.Redelivery == 0 {
		return nil
	}
	var waiting []*recorded.Send
	for i := range c.q.Enqueues {
		m := &c.q.Enqueues[i]
		if first := c.q.FirstDelivery(m.Value); m.Type == histories.OK && (first != nil || gap.allFail) && gap.precedes(first) {
			waiting = append(waiting, m)
		}
	}
	// In a queue with an order or with one consumer, the messages that are held may block the others.
	isSerial, awaitsRedelivery := c.Guarantee.FIFO || c.Guarantee.SingleConsumer, gap.awaitsRedelivery()
	for _, closed := range closes {
		wait := intervals.At(closed).Extended(int64(c.Guarantee.Redelivery))
		hasResumed := gap.previous() != nil && gap.previous().Return > closed && !awaitsRedelivery
		if !isSerial || hasResumed {
			wait.High = min(wait.High, firstSentAfter(waiting, intervals.At(closed).Extended(consumers.CloseTime).High))
		}
		waits = append(waits, wait)
	}
	return waits
}

// awaitsRedelivery reports whether an abandoned message had not been delivered again before the gap.
func (gap *deliveryGap) awaitsRedelivery() bool {
	abandoned := make(map[int64]bool)
	for i := range gap.earlier {
		if d := &gap.earlier[i]; d.Abandoned {
			abandoned[d.Value] = true
		} else if d.IsDelivery() {
			delete(abandoned, d.Value)
		}
	}
	return len(abandoned) > 0
}

// firstSentAfter returns the first acknowledgement (ns) of a message that was sent after a time, or Never.
func firstSentAfter(messages []*recorded.Send, after int64) int64 {
	for _, m := range messages[sort.Search(len(messages), func(i int) bool { return messages[i].Return > after }):] {
		if m.Call > after {
			return m.Return
		}
	}
	return histories.Never
}
