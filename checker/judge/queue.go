package judge

// This file has what is particular to the exemptions of a queue.

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// rulingFromUndoneRemoval rules on a message that was delivered after its confirmed removal. A removal
// is a write, so a fault may undo it if it may lose a message that was acknowledged at the same time.
func (a anomaly) rulingFromUndoneRemoval() ruling {
	for _, witness := range a.Witnesses {
		removal := a.run.Op(witness)
		if removal == nil || removal.F != histories.Dequeue || removal.Type != histories.OK {
			continue
		}
		requested := a.run.Invocation(witness).Time
		r := a.losses.RulingOnUndone(requested, removal.Time, a.endTime)
		if !a.run.Timeline.Any(timeline.Between(requested, a.endTime)) {
			return r.Unproven() // an exemption outlasts its fault only because a deposed leader may still respond
		}
		return r
	}
	return ruling{}
}

// decideDeliveryStall rules on a stall of delivery when it ended, and when it exceeded its budget. A fault
// that came later cannot excuse it.
func (a anomaly) decideDeliveryStall(c contract.Case) ruling {
	decideAt := func(at int64) ruling {
		c.Began, c.Seen = min(c.Began, at), at
		if a.deliveredSinceDiskErrors(at) {
			return a.losses.Messages.Decide(checker.Stall, c, func(p *contract.Permit) bool { return p.StallReason.Cause != histories.CauseDisk })
		}
		return a.losses.Messages.Decide(checker.Stall, c, appliesTo(a.Part))
	}
	overdue := a.endTime
	for _, witness := range a.Witnesses {
		if op := a.run.Op(witness); op != nil && op.Type != histories.Invoke {
			overdue = min(overdue, op.Time)
		}
	}
	return losses.Strictest(decideAt(a.endTime), decideAt(overdue))
}

// deliveredSinceDiskErrors reports whether the queue had resumed after the last fault that failed writes: before
// a time (ns), a consumer received and acknowledged a message.
func (a anomaly) deliveredSinceDiskErrors(at int64) bool {
	fault := a.run.Timeline.Last(timeline.Until(at), timeline.Harming(histories.HarmWrites))
	return fault != nil && slices.ContainsFunc(a.run.Queue().Dequeues, func(d recorded.Dequeue) bool {
		return d.IsDelivery() && !d.Abandoned && fault.To < d.Call && d.Return < at
	})
}

// resubscribedAfter returns by when (ns) the consumer was subscribed again after a restart. Until then,
// a broker that has lost its subscription drops new messages, as an MQTT broker does. The delivery of
// a new message proves the subscription, and a consumer that has connected again must soon have one.
func resubscribedAfter(run *recorded.Run, restart int64) int64 {
	q := run.Queue()
	latest := int64(histories.Never)
	dequeues := q.Dequeues[sort.Search(len(q.Dequeues), func(i int) bool { return q.Dequeues[i].Return > restart }):]
	provesSessionSurvived := func(d recorded.Dequeue) bool {
		m := q.Enqueue(d.Value)
		return d.IsDelivery() && m != nil && m.Return < restart && run.Op(d.Connected).Time > restart
	}
	if slices.ContainsFunc(dequeues, provesSessionSurvived) {
		return restart
	}
	for i := range dequeues {
		if d := &dequeues[i]; d.Call > restart && d.Succeeded() {
			latest = losses.SaturatingAdd(d.Return, checker.Fenced)
			break
		}
	}
	first := sort.Search(len(q.Enqueues), func(i int) bool { return q.Enqueues[i].Return > restart })
	for i := first; i < len(q.Enqueues) && q.Enqueues[i].Return < latest; i++ {
		if m := &q.Enqueues[i]; m.Call > restart && q.FirstDelivery(m.Value) != nil {
			return m.Return
		}
	}
	return latest
}
