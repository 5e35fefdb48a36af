package availability

// This file finds the stalls of a queue's deliveries: long periods in which consumers asked for a
// message and got none, although one was waiting. Only its later delivery proves that a message was
// waiting, and had not been lost.

import (
	"context"
	"slices"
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
	var findings finding.Set
	q := run.Queue()
	exempt := exemptions{
		always:     sync.OnceValue(func() intervals.Union { return c.exemptPeriods(run, nil) }),
		recovering: sync.OnceValue(func() intervals.Union { return c.exemptPeriods(run, c.Exempt) }),
	}
	var oldest *recorded.Send // among the messages that are first delivered from end on
	for end := len(q.Dequeues); end > 0; {
		start := end
		for start > 0 && !q.Dequeues[start-1].IsDelivery() {
			start--
		}
		if oldest != nil {
			gap := deliveryGap{attempts: q.Dequeues[start:end], waiting: oldest, from: oldest.Return}
			if start > 0 {
				gap.previous = &q.Dequeues[start-1]
				gap.from = max(gap.from, gap.previous.Return)
			}
			c.checkGap(run, gap, exempt, &findings)
		}
		if end = start - 1; end >= 0 {
			oldest = olderOf(q, oldest, &q.Dequeues[end])
		}
	}
	return findings.Result()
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

// deliveryGap holds the dequeues between two deliveries.
type deliveryGap struct {
	attempts []recorded.Dequeue
	previous *recorded.Dequeue // the delivery before them, or nil
	waiting  *recorded.Send    // a message that was first delivered after them
	from     int64             // ns, the later of its acknowledgement and the previous delivery
}

// exemptions returns the periods in which a queue need not deliver. recovering adds those in which it
// need not acknowledge writes either, such as the time that a node may take to start.
type exemptions struct{ always, recovering func() intervals.Union }

// followsRecovery reports whether the queue had delivered since the last fault, and kept acknowledging
// messages until the end of the gap.
func (gap *deliveryGap) followsRecovery(run *recorded.Run, until int64) bool {
	if gap.previous == nil || run.Timeline.Any(timeline.Between(gap.previous.Call, until)) {
		return false
	}
	var acks []int64
	during := Span{gap.from, until}
	for _, m := range intervals.Within(run.Queue().Enqueues, during.interval(), func(m recorded.Send) int64 { return m.Return }) {
		if isAcknowledged(&m) {
			acks = append(acks, m.Return)
		}
	}
	return longestGap(acks, during) <= pollInterval
}

func (c DeliveryChecker) checkGap(run *recorded.Run, gap deliveryGap, exemptions exemptions, findings *finding.Set) {
	until := run.Queue().FirstDelivery(gap.waiting.Value).Call
	if until-gap.from <= int64(c.Budget) {
		return
	}
	attempts := slices.DeleteFunc(slices.Clone(gap.attempts), func(d recorded.Dequeue) bool {
		return d.Call < gap.from || d.Call > until
	})
	if len(attempts) == 0 {
		return
	}
	first, last := &attempts[0], &attempts[len(attempts)-1]
	until = min(until, last.Return)
	asking := func(d recorded.Dequeue) intervals.Interval {
		return intervals.Between(d.Call, d.Return).Extended(pollInterval)
	}
	exempt := exemptions.recovering
	if gap.followsRecovery(run, until) {
		exempt = exemptions.always
	}
	var unexplained int64
	for _, period := range intervals.UnionOf(attempts, asking) {
		unexplained += exempt().Uncovered(intervals.Between(period.Low, min(period.High, until)))
	}
	if unexplained <= int64(c.Budget) {
		return
	}
	findings.Addf(checker.Anomaly{
		Class: checker.Stall, Kind: checker.OfDelivery, Values: []int64{gap.waiting.Value},
		Witnesses: []int64{first.Invoke, first.Done, last.Invoke, last.Done},
	}, "the queue delivered nothing from %s to %s, although %d dequeues were attempted, and message %d had been "+
		"waiting since %s; no fault explains %s of that",
		histories.Seconds(gap.from), histories.Seconds(until), len(attempts), gap.waiting.Value,
		histories.Seconds(gap.waiting.Return), histories.Seconds(unexplained))
}

// exemptPeriods returns when a queue need not deliver. Any fault counts while it is active, even one
// that the writes must tolerate, because a consumer stays with its node.
func (c DeliveryChecker) exemptPeriods(run *recorded.Run, writeOutages func(part int32) []Span) intervals.Union {
	var periods []intervals.Interval
	if writeOutages != nil {
		for _, outage := range writeOutages(0) {
			periods = append(periods, outage.interval())
		}
	}
	for _, offline := range run.Events.OfflinePeriods() {
		periods = append(periods, intervals.Between(offline.From, offline.To))
	}
	// A consumer that has gone may hold every waiting message, or the one that blocks the others. Without
	// a declared timeout, the budget covers that.
	redelivery, connections := int64(c.Guarantee.Redelivery), consumers.Of(run)
	for _, fault := range (&checkState{run: run}).disruptiveFaults() {
		periods = append(periods, consumers.SilencedBy(&fault).Extended(redelivery))
	}
	for _, disconnect := range connections.Disconnects {
		periods = append(periods, intervals.At(disconnect.High).Extended(redelivery))
	}
	if c.Guarantee.Subscribes {
		periods = append(periods, connections.Idle...)
	}
	return intervals.Merge(periods)
}
