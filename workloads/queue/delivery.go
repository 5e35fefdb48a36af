package queue

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// deliveryChecker checks that each acknowledged message is delivered once, and that no rejected or
// unknown message is delivered. It reports these metrics:
//
//   - redelivered: repeated deliveries that are no anomaly.
//   - taken_in_doubt: missing messages that indeterminate dequeues may have consumed.
//   - weak_lost: missing messages whose enqueue had only a weak acknowledgement.
type deliveryChecker struct {
	guarantee contract.Queue
	stalls    checker.Checker // of deliveries
}

// Name implements checker.Checker.
func (deliveryChecker) Name() string { return "queue" }

// analysis is the state of one check.
type analysis struct {
	*recorded.Queue
	run        *recorded.Run
	guarantee  contract.Queue
	hasStalled func() bool
	res        checker.Result
}

// Check implements checker.Checker.
func (c deliveryChecker) Check(ctx context.Context, h histories.Reader) checker.Result {
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return checker.Result{Reason: err.Error()}
	}
	an := &analysis{Queue: run.Queue(), run: run, guarantee: c.guarantee}
	if an.Problem != "" {
		return checker.Result{Reason: an.Problem}
	}
	an.res = checker.Result{Verdict: checker.Valid, Figures: make(map[string]float64)}
	for i := range an.Dequeues {
		if d := &an.Dequeues[i]; an.FirstDelivery(d.Value) == d {
			an.checkDelivered(d)
		}
	}
	an.hasStalled = func() bool { return len(c.stalls.Check(ctx, run).Anomalies) > 0 }
	an.checkMissing()
	if an.res.Reason != "" {
		an.res.Verdict = checker.Unknown
	}
	return an.res
}

// checkDelivered checks a message, given its first delivery.
func (an *analysis) checkDelivered(first *recorded.Dequeue) {
	switch enqueue := an.Enqueue(first.Value); {
	case enqueue == nil || enqueue.Invoke > first.Done:
		an.report(checker.Anomaly{Class: checker.Phantom, Explanation: an.describe(first) + ", but was never enqueued"},
			first.Value, first.Done)
	case enqueue.Type == histories.Fail:
		explanation := an.describe(first) + ", although its enqueue was rejected: " + an.run.Op(enqueue.Done).Err
		an.report(checker.Anomaly{Class: checker.AbortedRead, Explanation: explanation}, first.Value, first.Done)
	default:
		an.checkRedeliveries(first)
	}
}

// describe returns the start of an explanation.
func (an *analysis) describe(d *recorded.Dequeue) string {
	subject := fmt.Sprint("message ", d.Value)
	if histories.IsCorrupt(d.Value) {
		subject = an.run.Op(d.Done).DescribeCorrupt(histories.Unset)
	}
	return fmt.Sprintf("%s was dequeued from %s at %s", subject, recorded.OrSystem(d.Node), histories.Seconds(d.Return))
}

// checkRedeliveries reports a duplicate for each confirmed removal after which the message was delivered
// again. Each needs its own exemption.
func (an *analysis) checkRedeliveries(first *recorded.Dequeue) {
	var removal *recorded.Dequeue // the last confirmed one, unless it is known to have been undone
	for d := range an.Deliveries(first.Value) {
		mayPrecedeRemoval := removal != nil && an.mayPrecede(d, removal)
		switch {
		case d == first:
		case removal == nil || mayPrecedeRemoval || an.mayRepeat(removal, d):
			an.res.Figures["redelivered"]++
		default:
			an.reportDuplicate(removal, d)
		}
		if d.Type == histories.OK {
			removal = d
		} else if !mayPrecedeRemoval {
			removal = nil
		}
	}
}

// mayPrecede reports whether the broker may have sent an unconfirmed delivery before a removal that
// completed earlier. A subscription can keep a message in its buffer for any time.
func (an *analysis) mayPrecede(d, removal *recorded.Dequeue) bool {
	return d.Type != histories.OK && (d.Invoke < removal.Done || an.wasSubscribed(d, removal))
}

// wasSubscribed reports whether a repeated delivery came from a subscription that predates a removal.
func (an *analysis) wasSubscribed(d, removal *recorded.Dequeue) bool {
	return an.guarantee.Subscribes && d.Connected < removal.Done
}

// mayRepeat reports whether the broker need not have known of a removal when it sent another delivery. One
// that flags redeliveries confirms no removal, and one with a timeout takes a message from a slow consumer.
func (an *analysis) mayRepeat(removal, d *recorded.Dequeue) bool {
	isConcurrent := d.Invoke < removal.Done
	if d.Flagged || isConcurrent && removal.Flagged {
		return true
	}
	timeout, wasHeld := an.guarantee.Redelivery, isConcurrent && (d.Held || removal.Held)
	return timeout > 0 && (wasHeld || an.longestUnacknowledged(removal, d) >= timeout)
}

// longestUnacknowledged returns how long a consumer can have had a message before the broker sent it again,
// if that preceded the removal. A subscription has it from the push, and reads its buffer at any later time.
func (an *analysis) longestUnacknowledged(removal, d *recorded.Dequeue) time.Duration {
	var longest int64
	if d.Invoke < removal.Done {
		longest = max(d.Return-d.Call, removal.Return-removal.Call)
	}
	if an.wasSubscribed(d, removal) {
		subscribed := an.run.Op(min(removal.Connected, d.Connected)).Time
		longest = max(longest, removal.Return-max(subscribed, an.Enqueue(d.Value).Call))
	}
	return time.Duration(longest)
}

// overlapping is the kind of a duplicate whose dequeue began before the removal was confirmed. It does
// not show that the system forgot an acknowledgement.
const overlapping checker.Kind = "overlapping"

func (an *analysis) reportDuplicate(removal, d *recorded.Dequeue) {
	a := checker.Anomaly{Class: checker.Duplicate}
	a.Explanation = fmt.Sprintf("%s, and again at %s", an.describe(removal), histories.Seconds(d.Return))
	if d.Invoke < removal.Done {
		a.Kind = overlapping
		a.Explanation += "; both dequeues began before an acknowledgement was confirmed"
	}
	// No usual timeout is shorter than a second.
	if longest := an.longestUnacknowledged(removal, d); an.guarantee.Subscribes && an.guarantee.Redelivery == 0 && longest >= time.Second {
		a.Explanation += fmt.Sprintf("; a broker whose messages time out within %s must declare its redelivery timeout", histories.Seconds(int64(longest)))
	}
	an.report(a, d.Value, removal.Done, d.Done)
}

// report adds an anomaly of one message. Its witnesses are the given op indexes, and the message's enqueue.
func (an *analysis) report(a checker.Anomaly, value int64, witnesses ...int64) {
	if enqueue := an.Enqueue(value); enqueue != nil {
		witnesses = append(witnesses, enqueue.Invoke, enqueue.Done)
	}
	a.Values, a.Witnesses = []int64{value}, slices.DeleteFunc(witnesses, func(op int64) bool { return op == histories.Unset })
	slices.Sort(a.Witnesses)
	an.res.Anomalies = append(an.res.Anomalies, a)
}
