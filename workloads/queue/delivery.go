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
//   - redelivered: repeated deliveries that the system flagged, or that follow an unconfirmed
//     acknowledgement.
//   - taken_in_doubt: missing messages that indeterminate dequeues may have consumed.
//   - weak_lost: missing messages whose enqueue had only a weak acknowledgement.
type deliveryChecker struct{}

// Name implements checker.Checker.
func (deliveryChecker) Name() string { return "queue" }

// message holds the ops that involve one value.
type message struct {
	value        int64
	invoke, done *histories.Op   // the enqueue's invocation and completion; nil if absent
	deliveries   []*histories.Op // the completions of the dequeues that returned the value
	dequeues     []*histories.Op // the invocation of each delivery
}

// analysis holds a history indexed by message, and the result of checking it.
type analysis struct {
	run           *recorded.Run
	messages      []*message // in the order in which their first ops completed
	indeterminate int        // the number of indeterminate dequeues
	// emptyFrom and emptyTo are the first and last of the empty responses at the end of the
	// history. emptyFrom is nil if the queue was not drained.
	emptyFrom, emptyTo *histories.Op
	res                checker.Result
}

// Check implements checker.Checker.
func (deliveryChecker) Check(ctx context.Context, h histories.Reader) checker.Result {
	// Index and validate the history.
	run, err := recorded.Validated(ctx, h)
	if err != nil {
		return checker.Result{Reason: err.Error()}
	}
	an := &analysis{run: run, res: checker.Result{Verdict: checker.Valid, Figures: make(map[string]float64)}}
	if err := an.indexHistory(); err != nil {
		return checker.Result{Reason: err.Error()}
	}
	var missing []*message
	for _, m := range an.messages {
		if len(m.deliveries) > 0 {
			an.checkDelivered(m)
		}
		switch {
		case slices.ContainsFunc(m.deliveries, mayConsume):
		case m.completedAs(histories.OK):
			missing = append(missing, m)
		case m.completedAs(histories.Weak):
			an.res.Figures["weak_lost"]++
		}
	}
	an.checkMissing(missing)
	an.countFates()
	if an.res.Reason != "" {
		an.res.Verdict = checker.Unknown
	}
	return an.res
}

func (m *message) completedAs(t histories.Type) bool { return m.done != nil && m.done.Type == t }

// allowedRedeliveries counts the deliveries that justify a duplicate. A delivery with an
// unconfirmed acknowledgement justifies only a later one. A delivery flagged as redelivered counts
// only if an earlier one was not abandoned, because an abandoned delivery already accounts for the
// same duplicate.
func (m *message) allowedRedeliveries() (n int) {
	for i, done := range m.deliveries {
		for j, other := range m.deliveries {
			later, earlier := other.Index > m.dequeues[i].Index, m.dequeues[j].Index < done.Index
			if i != j && (done.Type == histories.Weak && later || done.Seq > 1 && earlier && mayConsume(other)) {
				n++
				break
			}
		}
	}
	return n
}

func (an *analysis) indexHistory() error {
	byValue := make(map[int64]*message)
	messageFor := func(value int64) *message {
		if byValue[value] == nil {
			byValue[value] = &message{value: value}
			an.messages = append(an.messages, byValue[value])
		}
		return byValue[value]
	}
	for inv, done := range an.run.Pairs() {
		switch {
		case inv.F == histories.Enqueue:
			m := messageFor(inv.Value)
			if m.invoke != nil {
				return fmt.Errorf("value %d was enqueued twice, by op %d and op %d: values must be unique",
					m.value, m.invoke.Index, inv.Index)
			}
			m.invoke, m.done = inv, done
			if m.completedAs(histories.OK) {
				an.emptyFrom = nil
			}
		case inv.F != histories.Dequeue:
			return fmt.Errorf("op %d is a %s, which the queue workload does not support", inv.Index, inv.F)
		case done == nil || done.Type == histories.Info:
			an.indeterminate++
		case isDelivery(done):
			m := messageFor(done.Value)
			m.deliveries, m.dequeues, an.emptyFrom = append(m.deliveries, done), append(m.dequeues, inv), nil
		case isDequeueResponse(done) && inv.Index > an.run.FaultsOver:
			an.emptyTo = done
			if an.emptyFrom == nil {
				an.emptyFrom = done
			}
		}
	}
	return nil
}

// checkDelivered checks a message that was delivered at least once.
func (an *analysis) checkDelivered(m *message) {
	first, n := m.deliveries[0], len(m.deliveries)
	subject := fmt.Sprint("message ", m.value)
	if histories.IsCorrupt(m.value) {
		subject = first.DescribeCorrupt(histories.Unset)
	}
	firstDelivery := fmt.Sprintf("%s was dequeued from %s at %s",
		subject, recorded.OrSystem(first.Node), histories.Seconds(first.Time))
	switch {
	case m.invoke == nil || m.invoke.Index > first.Index:
		an.report(checker.Phantom, m, firstDelivery+", but was never enqueued", first)
	case m.completedAs(histories.Fail):
		an.report(checker.AbortedRead, m, firstDelivery+", although its enqueue was rejected: "+m.done.Err, first)
	case n-1 > m.allowedRedeliveries():
		an.reportDuplicate(m, firstDelivery)
	default:
		an.res.Figures["redelivered"] += float64(n - 1)
	}
}

// overlapping is the kind of a duplicate whose dequeues all began before any was confirmed. It does
// not show that the system forgot an acknowledgement.
const overlapping checker.Kind = "overlapping"

// reportDuplicate reports a message that was delivered too often. firstDelivery starts the
// explanation.
func (an *analysis) reportDuplicate(m *message, firstDelivery string) {
	n := len(m.deliveries)
	witnesses := []*histories.Op{m.deliveries[0], m.deliveries[n-1]}
	explanation := fmt.Sprintf("%s, and again at %s (%d times in total)",
		firstDelivery, histories.Seconds(m.deliveries[n-1].Time), n)
	var kind checker.Kind
	if i := slices.IndexFunc(m.deliveries, func(op *histories.Op) bool { return op.Type == histories.OK }); i >= 0 {
		confirmed := m.deliveries[i]
		witnesses = slices.Compact(slices.Insert(witnesses, 1, confirmed))
		if !slices.ContainsFunc(m.dequeues, func(op *histories.Op) bool { return op.Index > confirmed.Index }) {
			kind = overlapping
			explanation += "; all these dequeues began before an acknowledgement was confirmed"
		}
	}
	an.report(checker.Duplicate, m, explanation, witnesses...)
	an.res.Anomalies[len(an.res.Anomalies)-1].Kind = kind
}

// checkMissing checks the acknowledged messages that were never consumed.
func (an *analysis) checkMissing(missing []*message) {
	// Each indeterminate dequeue may have consumed one message, at any later time. Exemptions cover
	// the messages sent up to some time, so the latest messages are attributed to these dequeues. A
	// loss is then a violation only if every other attribution would also yield one.
	slices.SortFunc(missing, func(a, b *message) int { return int(a.invoke.Index - b.invoke.Index) })
	lost := missing[:max(0, len(missing)-an.indeterminate)]
	an.res.Figures["taken_in_doubt"] = float64(len(missing) - len(lost))
	switch {
	case an.emptyFrom == nil:
		an.res.Reason = "the queue was not drained at the end of the run"
		return
	case len(lost) > 0 && !an.waitedForRedelivery():
		an.res.Reason = fmt.Sprintf("%d messages are missing, but the drain did not wait %v for their redelivery",
			len(lost), redeliveryWait)
		return
	}
	var caveat string
	if an.indeterminate > 0 {
		caveat = fmt.Sprintf(" (%d messages are missing, and indeterminate dequeues can account for only %d)",
			len(missing), an.indeterminate)
	}
	for _, m := range lost {
		outcome := "never dequeued"
		if n := len(m.deliveries); n > 0 {
			outcome = "never redelivered after a consumer abandoned it at " + histories.Seconds(m.deliveries[n-1].Time)
		}
		an.report(checker.LostWrite, m, fmt.Sprintf("message %d was acknowledged at %s by %s to process %d "+
			"but %s, although the queue was empty from %s to %s%s",
			m.value, histories.Seconds(m.done.Time), recorded.OrSystem(m.done.Node), m.done.Process, outcome,
			histories.Seconds(an.emptyFrom.Time), histories.Seconds(an.emptyTo.Time), caveat), an.emptyTo)
	}
}

// waitedForRedelivery reports whether the drained queue stayed empty for redeliveryWait.
func (an *analysis) waitedForRedelivery() bool {
	return an.emptyTo.Time-an.emptyFrom.Time >= int64(redeliveryWait)
}

// countFates counts what became of the enqueued messages. Each indeterminate dequeue may have consumed
// a message with any outcome, so it leaves one of each undetermined.
func (an *analysis) countFates() {
	unconsumed := make(map[histories.Type]int)
	for _, m := range an.messages {
		if m.invoke == nil {
			continue
		}
		outcome, fate := histories.Info, checker.Undetermined
		if m.done != nil {
			outcome = m.done.Type
		}
		if slices.ContainsFunc(m.deliveries, mayConsume) {
			fate = checker.Survived
		} else if an.drainCovers(m) {
			unconsumed[outcome]++
			if unconsumed[outcome] > an.indeterminate {
				fate = checker.Missing
			}
		}
		an.res.Messages.Count(outcome, fate)
	}
}

// drainCovers reports whether the drain would have returned a message that was still in the queue. One
// that is known to have been stored gets time for a redelivery.
func (an *analysis) drainCovers(m *message) bool {
	if an.emptyFrom == nil || m.done != nil && m.done.Index > an.emptyFrom.Index {
		return false
	}
	wasStored := m.completedAs(histories.OK) || m.completedAs(histories.Weak) || len(m.deliveries) > 0
	return !wasStored || an.waitedForRedelivery()
}

// report adds an anomaly. Its witnesses are ops and the message's enqueue.
func (an *analysis) report(class checker.Class, m *message, explanation string, ops ...*histories.Op) {
	a := checker.Anomaly{Class: class, Values: []int64{m.value}, Explanation: explanation}
	for _, op := range append(ops, m.invoke, m.done) {
		if op != nil {
			a.Witnesses = append(a.Witnesses, op.Index)
		}
	}
	slices.Sort(a.Witnesses)
	an.res.Anomalies = append(an.res.Anomalies, a)
}

// drainWait is how long the queue must stay empty before a missing message counts as lost. A system
// needs time to notice that a consumer which holds a message is gone.
func drainWait(q contract.Queue) time.Duration {
	const defaultRedelivery, margin = 5 * time.Second, 3 * time.Second
	return max(q.Redelivery, defaultRedelivery) + margin
}
