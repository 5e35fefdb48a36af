// This file explains what only a queue can do: undo the removal of a message, fail to redeliver one, and
// drop messages while its consumers are disconnected. Its other losses have the causes of observed.go.

package diagnosis

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/failover"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// explainQueueLoss returns nil if the evidence proves no cause.
func (dg *diagnoser) explainQueueLoss(a *checker.Anomaly, l *failover.QueueLoss) (ex *Explanation) {
	if l.Rollback != nil {
		if ex = dg.explainRollback(a, l.Write, &l.Rollback.LogEnd); ex != nil {
			ex.Origin = Origin{Rollback: &l.Rollback.LogEnd}
		}
	}
	if ex == nil && (l.MayFollowFault || l.WasForwarded) {
		ex = dg.explainLossOnAllReplicas(a, l.GoneBy)
	}
	if ex != nil && ex.Cause == NeverFlushed && l.MayBeFlushed {
		return nil
	}
	if ex != nil && l.WasForwarded {
		ex.Opening = fact.Fact{Kind: fact.AcknowledgedByAll}
	}
	return ex
}

// explainMissingRedelivery explains a message that a consumer abandoned, unless a takeover may have lost it since.
func (dg *diagnoser) explainMissingRedelivery(a *checker.Anomaly) *Explanation {
	l := dg.failovers.QueueLossOf(a)
	if l == nil || l.MayFollowFault {
		return nil
	}
	var last *recorded.Dequeue
	for d := range dg.Run.Queue().Deliveries(l.Write.Value) {
		last = d
	}
	if last == nil || !last.Abandoned {
		return nil
	}
	ex := LossOf(NotRedelivered, fact.Fact{Kind: fact.DeliveredUnacked, Nodes: fact.On(last.Node)}, last.Call)
	for fault := range dg.Run.Timeline.All(timeline.Between(last.Call, last.Return), timeline.On(last.Node), records.StopsProcess) {
		if fault.From > last.Call { // the delivery was in flight
			ex.Events = append(ex.Events, ex.Cite(dg.Run, fact.Injected, fault))
		}
	}
	return ex
}

const (
	// offlineLossFactor is how many times more often a queue must lose the messages that waited for a
	// disconnected consumer than others.
	offlineLossFactor = 3
	minOfflineLosses  = 5 // fewer may be a coincidence
	// minSample is the number of other messages that is assumed in a run with fewer.
	minSample = 20
)

// explainOfflineLosses gives a cause to the unexplained losses of messages that waited while the consumers
// were disconnected, unless the queue lost others at a similar rate.
func (dg *diagnoser) explainOfflineLosses(all []Diagnosis, accounts *AccountTree) {
	var offline []*Diagnosis
	lostOnline := 0
	for i := range all {
		d := &all[i]
		switch s := dg.EnqueueOf(d.Anomaly); {
		case d.IsExplained() || !dg.failovers.IsLostWhileRunning(d.Anomaly):
		case dg.offlinePeriodOf(s) == nil:
			lostOnline++
		default:
			offline = append(offline, d)
		}
	}
	if len(offline) == 0 {
		return
	}
	if !dg.exceedsChance(len(offline), lostOnline) {
		// A group's ID must not depend on how many messages were lost, so it needs only that no other one was.
		isInDoubt := lostOnline > 0 || slices.ContainsFunc(offline, func(d *Diagnosis) bool { return !dg.WasSentOffline(dg.EnqueueOf(d.Anomaly)) })
		if isInDoubt || dg.MayUseProof() {
			return
		}
	}
	slices.SortStableFunc(offline, func(a, b *Diagnosis) int { return cmp.Compare(a.From, b.From) })
	backlogs := make(map[*histories.OfflinePeriod]int64) // when the first lost message was sent
	for _, d := range offline {
		s := dg.EnqueueOf(d.Anomaly)
		period, ex := dg.offlinePeriodOf(s), LossOf(ConsumerOffline, acknowledgedBy(s.Node), s.Return)
		outcome := fact.Fact{Kind: fact.WaitedOffline, At: period.From}
		if ex.Opening.Offline = dg.WasSentOffline(s); ex.Opening.Offline {
			if _, known := backlogs[period]; !known {
				backlogs[period] = dg.backlogAt(s.Call)
			}
			outcome.Kind, outcome.Count = fact.DroppedOffline, backlogs[period]
		} else if s.Call > period.To {
			outcome = fact.Fact{Kind: fact.FollowedOffline, At: period.To}
		}
		ex.Outcome, ex.Until = []fact.Fact{outcome}, min(period.To, dg.Run.End())
		d.Account, d.Particulars, d.Cause = accounts.Shared(ex), ex.Particulars, ex.Cause
	}
}

// exceedsChance reports whether too many of the lost messages waited for a disconnected consumer to be a coincidence.
func (dg *diagnoser) exceedsChance(lostOffline, lostOnline int) bool {
	enqueues := dg.Run.Queue().Enqueues
	exposed := search.Count(enqueues, func(s recorded.Send) bool { return s.Type == histories.OK && dg.offlinePeriodOf(&s) != nil })
	// One more loss is assumed for the others, so that a few losses in a large backlog prove nothing.
	return lostOffline >= minOfflineLosses && lostOffline*max(len(enqueues)-exposed, minSample) >= offlineLossFactor*(lostOnline+1)*exposed
}

// offlinePeriodOf returns the period without consumers in which a lost message was sent, whose backlog the
// consumers were still working off, or in which the message was still waiting. It returns nil if there is none.
func (dg *diagnoser) offlinePeriodOf(s *recorded.Send) *histories.OfflinePeriod {
	if dg.WasSentOffline(s) {
		return dg.OfflinePeriodAt(s.Call)
	}
	periods := dg.OfflinePeriods()
	next := sort.Search(len(periods), func(i int) bool { return periods[i].To > s.Call })
	if next > 0 && s.Call <= dg.caughtUpAfter(&periods[next-1]) {
		return &periods[next-1]
	}
	if other := dg.Overtaking(s); next < len(periods) && (other == nil || other.Return >= periods[next].From) {
		return &periods[next]
	}
	return nil
}

// caughtUpAfter returns when the consumers had returned from a period, and had received its backlog or a newer
// message.
func (dg *diagnoser) caughtUpAfter(p *histories.OfflinePeriod) int64 {
	at, known := dg.caughtUp[p]
	if known {
		return at
	}
	q := dg.Run.Queue()
	for _, d := range q.Dequeues[sort.Search(len(q.Dequeues), func(i int) bool { return q.Dequeues[i].Return >= p.To }):] {
		if !d.Succeeded() {
			continue
		}
		if s := q.Enqueue(d.Value); s == nil || s.Call > p.To {
			at = cmp.Or(at, d.Return)
			break
		}
		at = d.Return
	}
	dg.caughtUp[p] = at
	return at
}

// backlogAt counts the messages that were acknowledged by a time, and first delivered after it.
func (dg *diagnoser) backlogAt(at int64) int64 {
	q := dg.Run.Queue()
	return int64(search.Count(q.Enqueues, func(s recorded.Send) bool {
		first := q.FirstDelivery(s.Value)
		return s.Return <= at && first != nil && first.Return > at
	}))
}

// explainRedelivery explains a message that a queue delivered again after it had confirmed its removal.
// It returns nil if no restart or failover came in between, or if the run has such duplicates without one.
func (dg *diagnoser) explainRedelivery(a *checker.Anomaly) *Explanation {
	if !dg.Run.IsQueue() || !dg.MayUseProof() {
		return nil
	}
	if ex := dg.explainDeliveryByRival(a); ex != nil {
		return ex
	}
	removal, again := dg.UndoneRemovalOf(a)
	if removal == nil {
		return nil
	}
	takeovers := dg.failovers.TakeoversBetween(removal, again)
	if len(takeovers) == 0 || dg.redeliversWithoutFault() {
		return nil
	}
	ex := explained(RemovalUndone, fact.Fact{Kind: fact.Removed, Nodes: fact.On(removal.Node)}, removal.Return)
	for _, t := range takeovers {
		if t.Restart != nil {
			since := timeline.Between(t.StoppedAt, t.To)
			for fault := range dg.Run.Timeline.All(since, timeline.On(t.Leader), records.EndsProcess) {
				ex.Events = append(ex.Events, ex.Cite(dg.Run, fact.Injected, fault))
			}
			continue
		}
		if fault := dg.Run.Timeline.Last(timeline.Between(removal.Call, t.To), timeline.On(t.Previous), records.MayDepose); fault != nil {
			ex.Events = append(ex.Events, ex.Cite(dg.Run, fact.Injected, fault))
		}
		ex.Events = append(ex.Events, fact.Fact{Kind: fact.TookOver, Nodes: fact.On(t.Leader), At: t.To, Sampled: true})
	}
	ex.Events, ex.Outcome = slices.Compact(ex.Events), []fact.Fact{{Kind: fact.DeliveredAgain, Nodes: fact.On(again.Node)}}
	ex.AddNodes(again.Node)
	ex.Origin.takeoverOfQueue = takeovers[len(takeovers)-1]
	return ex
}

// redeliversWithoutFault reports whether the queue undid a removal although no fault came in between. A
// crash between another removal and its redelivery may then be a coincidence.
func (dg *diagnoser) redeliversWithoutFault() bool {
	if dg.hasSpontaneousRedelivery == nil {
		dg.hasSpontaneousRedelivery = new(false)
		for a := range dg.Judgement.Report.All() {
			removal, again := dg.UndoneRemovalOf(a)
			if removal != nil && removal.Node == again.Node && !dg.Run.Timeline.Any(timeline.Between(removal.Call, again.Return)) {
				*dg.hasSpontaneousRedelivery = true
			}
		}
	}
	return *dg.hasSpontaneousRedelivery
}
