package queue

// This file decides which of the messages that no consumer took are lost.

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// drainWait is how long the queue must stay empty before a missing message counts as lost.
func drainWait(q contract.Queue) time.Duration {
	const margin = 3 * time.Second
	return q.RedeliveryTimeout() + margin
}

// emptyPeriod holds the first and the last of the empty responses at the end of a history. Both are nil
// if the queue was not drained.
type emptyPeriod struct {
	from, to  *recorded.Dequeue
	lastAck   int64 // the op index of the last acknowledged enqueue
	waited    bool  // any message that a consumer still held would have been redelivered between them
	heldUntil int64 // ns; see lateClose
	// mayHang means that the responses are silent, and that no probe was delivered after the wait.
	mayHang bool
}

func (an *analysis) findEmptyPeriod() (empty emptyPeriod) {
	if an.run.Events.Interrupted() {
		return empty
	}
	var lastMissing int64 // like lastAck, of the messages that no consumer took
	for i := range an.Enqueues {
		if m := &an.Enqueues[i]; m.Type == histories.OK {
			empty.lastAck = m.Done
			if !an.wasConsumed(m.Value) {
				lastMissing = m.Done
			}
		}
	}
	isProbed := false
	for i := range an.Dequeues {
		d := &an.Dequeues[i]
		// A dequeue that failed may have received a message, whose redelivery timeout starts then.
		mayHoldMessage := !d.Succeeded() && d.Done != histories.Unset && an.guarantee.Redelivery > 0
		switch {
		case empty.waited && empty.mayHang && an.deliversProbe(d, empty.from):
			isProbed = true
		case d.IsDelivery() || mayHoldMessage:
			empty, isProbed = emptyPeriod{lastAck: empty.lastAck}, false
		case d.Succeeded() && !d.MayBeUnsubscribed && d.Invoke > an.run.FinalPhase && d.Done > lastMissing:
			empty.from, empty.to, empty.mayHang = cmp.Or(empty.from, d), d, d.Silent && !isProbed
			empty.waited = d.Return-empty.from.Return >= int64(drainWait(an.guarantee))
		}
	}
	if empty.waited {
		empty.heldUntil = an.lateClose(empty.to.Return)
	}
	return empty
}

// deliversProbe reports whether d delivered a message that the drain sent after an empty response.
func (an *analysis) deliversProbe(d, after *recorded.Dequeue) bool {
	enqueue := an.Enqueue(d.Value)
	return d.IsDelivery() && !d.Abandoned && enqueue != nil && enqueue.Invoke > max(after.Done, an.run.LoadOver)
}

// lateClose returns by when (ns) a broker has noticed the connections that were closed while the clients
// were cut off, if it need not have redelivered their messages by a time. Otherwise it returns 0. TCP
// backs off during a cut, so the close can take as long again after the heal.
func (an *analysis) lateClose(by int64) (noticed int64) {
	for _, fault := range an.run.Events.Struck() {
		if !fault.CutsClients() || !fault.Healed() {
			continue
		}
		if end := fault.To + (fault.To - fault.From); end+int64(an.guarantee.RedeliveryTimeout()) > by {
			noticed = max(noticed, end)
		}
	}
	return noticed
}

// mayBeHeld reports whether a dead connection may have held a message throughout the period.
func (empty emptyPeriod) mayBeHeld(m *recorded.Send) bool { return m.Call < empty.heldUntil }

// covers reports whether the drain would have returned a message that was still in the queue. One that
// is known to have been stored gets time for a redelivery.
func (an *analysis) covers(empty emptyPeriod, m *recorded.Send) bool {
	if empty.from == nil || m.Done > empty.from.Done {
		return false
	}
	wasStored := m.Type == histories.OK || m.Type == histories.Weak || an.FirstDelivery(m.Value) != nil
	return !wasStored || empty.waited && !empty.mayHang && !empty.mayBeHeld(m)
}

// checkMissing counts the fates of all messages, and reports the acknowledged ones that are lost.
func (an *analysis) checkMissing() {
	unconsumed := make(map[histories.Type][]*recorded.Send) // by the outcome of the enqueue
	for i := range an.Enqueues {
		if m := &an.Enqueues[i]; an.wasConsumed(m.Value) {
			an.res.Messages.Count(m.Type, checker.Survived)
		} else {
			unconsumed[m.Type] = append(unconsumed[m.Type], m)
		}
	}
	if n := len(unconsumed[histories.Weak]); n > 0 {
		an.res.Figures["weak_lost"] = float64(n)
	}
	empty, deadlines := an.findEmptyPeriod(), an.run.IndeterminateDequeueDeadlines()
	var lost []*recorded.Send
	for outcome, messages := range unconsumed { // an indeterminate dequeue may have taken one with any outcome
		left, taken := withoutTaken(messages, deadlines)
		for range taken {
			an.res.Messages.Count(outcome, checker.Undetermined)
		}
		for _, m := range left {
			fate := checker.Undetermined
			if an.covers(empty, m) {
				fate = checker.Missing
			}
			an.res.Messages.Count(outcome, fate)
		}
		if outcome == histories.OK {
			lost = left
		}
	}
	an.reportLost(lost, len(unconsumed[histories.OK])-len(lost), empty)
}

// wasConsumed reports whether a consumer received a message, and may have acknowledged it.
func (an *analysis) wasConsumed(value int64) bool {
	for d := range an.Deliveries(value) {
		if !d.Abandoned {
			return true
		}
	}
	return false
}

func (an *analysis) lastDelivery(value int64) (last *recorded.Dequeue) {
	for d := range an.Deliveries(value) {
		last = d
	}
	return last
}

// withoutTaken returns the messages, oldest first, that remain if each indeterminate dequeue took one
// that was sent before its deadline. Exemptions cover the messages sent up to some time, so the latest
// are taken. A loss is then a violation only if every other choice would also yield one.
func withoutTaken(messages []*recorded.Send, deadlines []int64) (left []*recorded.Send, taken int) {
	slices.SortFunc(messages, func(a, b *recorded.Send) int { return cmp.Compare(a.Invoke, b.Invoke) })
	for _, m := range slices.Backward(messages) {
		if taken < len(deadlines) && m.Call <= deadlines[len(deadlines)-1-taken] {
			taken++
		} else {
			left = append(left, m)
		}
	}
	slices.Reverse(left)
	return left, taken
}

func describeMissing(n int) string { return text.CountOf(n, "message is", "messages are") + " missing" }

// reportLost reports acknowledged messages that were never consumed. Indeterminate dequeues account for
// a number of others.
func (an *analysis) reportLost(lost []*recorded.Send, taken int, empty emptyPeriod) {
	an.res.Figures["taken_in_doubt"] = float64(taken)
	isLast := func(m *recorded.Send) bool { return m.Done == empty.lastAck } // its delivery would show that any stall had ended
	switch {
	case empty.from == nil:
		an.res.Reason = "the queue was not drained at the end of the run"
		return
	case len(lost) > 0 && !empty.waited:
		an.res.Reason = fmt.Sprintf("%s, but the drain did not wait %v for a redelivery", describeMissing(len(lost)), drainWait(an.guarantee))
		return
	case len(lost) > 0 && empty.mayHang:
		an.res.Reason = describeMissing(len(lost)) + ", but the drain's subscription may hang: the broker does not " +
			"confirm one, and it delivered no new message"
		return
	case slices.ContainsFunc(lost, isLast) && an.hasStalled():
		an.res.Reason = describeMissing(len(lost)) + ", but the queue has stalled before, and may still have " + text.Plural(len(lost), "it", "them")
		return
	}
	missing := len(lost)
	if lost = slices.DeleteFunc(lost, empty.mayBeHeld); len(lost) < missing {
		an.res.Reason = fmt.Sprintf("%s, but a connection that was closed while the clients were cut off "+
			"may have held %s until %s; let the load continue for longer after the heal",
			describeMissing(missing-len(lost)), text.Plural(missing-len(lost), "it", "them"),
			histories.Seconds(empty.heldUntil+int64(an.guarantee.RedeliveryTimeout())))
	}
	var caveat string
	if taken > 0 {
		caveat = fmt.Sprintf(" (%s, and indeterminate dequeues can account for only %s)", describeMissing(missing+taken), text.Thousands(taken))
	}
	for _, m := range lost {
		outcome, hint := "never dequeued", ""
		if last := an.lastDelivery(m.Value); last != nil {
			outcome = "never redelivered after a consumer abandoned it at " + histories.Seconds(last.Return)
			if an.guarantee.Redelivery == 0 {
				hint = "; a broker that takes longer must declare its redelivery timeout"
			}
		}
		explanation := fmt.Sprintf("message %d was acknowledged at %s by %s to process %d but %s, although the queue was "+
			"empty from %s to %s%s%s", m.Value, histories.Seconds(m.Return), recorded.OrSystem(m.Node), m.Proc, outcome,
			histories.Seconds(empty.from.Return), histories.Seconds(empty.to.Return), caveat, hint)
		an.report(checker.Anomaly{Class: checker.LostWrite, Explanation: explanation}, m.Value, empty.to.Done)
	}
}
