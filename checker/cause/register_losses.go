// This file explains a lost register write. It has no offset, so no log end shows which leader lacked
// it. The proof comes from the faults, the trace of the disks and the reads instead. Given that leader,
// observed.go derives the cause as it does for a message.

package cause

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/fates"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// registerLoss is the evidence about one lost register write.
type registerLoss struct {
	*analyzer
	anomaly *checker.Anomaly
	write   *recorded.Send
	// revealedBy is the completion of the first operation that found an older value.
	revealedBy *histories.Op
}

// registerLossOf returns nil for any other anomaly.
func (an *analyzer) registerLossOf(a *checker.Anomaly) *registerLoss {
	if a.Response == 0 || a.Class != checker.LostWrite {
		return nil
	}
	w, response := an.lostWriteOf(a), an.run.Op(a.Response)
	if w == nil || response == nil {
		return nil
	}
	return &registerLoss{an, a, w, response}
}

// explain returns nil if the evidence proves no cause.
func (l *registerLoss) explain() (ex *explanation) {
	if end := l.rollback(); end != nil {
		if ex = l.explainRollback(l.anomaly, l.write, end); ex != nil {
			ex.event = event{rollback: end}
		}
	} else if ex = l.explainLossOnAllReplicas(l.anomaly, l.revealedBy.Time); ex != nil {
		if last, ok := l.lastRead(); ok && last.call > ex.event.fault.To {
			return nil // it outlived that fault
		}
	}
	if ex != nil {
		ex.Register = true
	}
	return ex
}

// lastRead returns the last operation that found the value before its loss was revealed.
func (l *registerLoss) lastRead() (_ registerRead, ok bool) {
	for _, r := range slices.Backward(l.indexRegisters().reads[l.write.Value]) {
		if r.answer < l.revealedBy.Time {
			return r, true
		}
	}
	return registerRead{}, false
}

// rollback returns the start of the term after the writer's, if its leader provably went on without the
// write. Otherwise it returns nil.
func (l *registerLoss) rollback() *evidence.LogEnd {
	terms, own := l.viewOf(l.write.Part).Terms, l.termOfAck(l.write)
	if own < 0 || own+1 == len(terms) || terms[own+1].NotBefore > l.revealedBy.Time {
		return nil
	}
	next, ended := l.takeoverIn(l.write.Part, own+1), int64(histories.Never)
	if own+2 < len(terms) {
		ended = terms[own+2].NotBefore
	}
	// An acknowledgement shows that the sampled leader really took over.
	tookOver := l.acknowledgedWithin(l.write.Part, next.Leader, max(next.From, l.lastCrashOf(next.Leader, next.To)), ended)
	lackedWrite := l.wasRevealedInTerm(next, ended) || tookOver && l.wasMissingAt(next)
	if !lackedWrite || l.tailOutlived(next, terms[own+1:]) {
		return nil
	}
	return next
}

// wasRevealedInTerm reports whether a new leader revealed the loss before its term ended, and before any
// fault that can have taken the write from it.
func (l *registerLoss) wasRevealedInTerm(takeover *evidence.LogEnd, ended int64) bool {
	read := l.revealedBy
	isInTerm := l.run.Invocation(read.Index).Time > takeover.To && read.Time < ended
	afterTakeover := func(fault *histories.Strike) bool { return fault.To > takeover.To }
	mayHaveLostIt := l.run.Timeline.Any(timeline.Between(takeover.To, read.Time), timeline.On(takeover.Leader), endsProcess, afterTakeover)
	return read.Node == takeover.Leader && isInTerm && !mayHaveLostIt
}

// wasMissingAt reports whether a new leader never received the write, or had it only in a form that a
// fault before its takeover destroyed.
func (l *registerLoss) wasMissingAt(takeover *evidence.LogEnd) bool {
	node, window := takeover.Leader, timeline.Between(l.write.Call, max(takeover.To, l.write.Return))
	fate := fates.Of(l.run, l.write, window.To)[node].Fate
	wasWiped := l.run.Timeline.Any(window, timeline.On(node), startedSince(l.write), timeline.Damaging(histories.HarmDisk))
	return wasWiped || fate.LackedSync() || l.neverReached(node, window)
}

// tailOutlived reports whether the write, or a later one of its term, was read after a takeover, which
// began the following terms. A failover loses the end of a log, so it did not lose this write then.
func (l *registerLoss) tailOutlived(takeover *evidence.LogEnd, following []*epochs.Term) bool {
	w := l.write
	ledAgain := int64(histories.Never)
	if i := slices.IndexFunc(following, func(t *epochs.Term) bool { return t.Leader == w.Node }); i >= 0 {
		ledAgain = following[i].NotBefore
	}
	outlived := func(r registerRead) bool {
		isFromDeposedWriter := r.node == w.Node && l.run.Timeline.Separated(w.Node, takeover.Leader, timeline.At(r.call))
		return r.call > takeover.To && !isFromDeposedWriter
	}
	for _, later := range slices.Backward(l.acksBy(w.Part, w.Node, max(ledAgain, w.Return))) {
		if later.Return < w.Return {
			break
		}
		isInTail := later == w || later.Call > w.Return
		if isInTail && slices.ContainsFunc(l.indexRegisters().reads[later.Value], outlived) {
			return true
		}
	}
	return false
}

// neverReached reports whether a node is known not to have received the write in a period that starts with its request.
func (l *registerLoss) neverReached(node string, period timeline.Interval) bool {
	c := fates.Of(l.run, l.write, period.To)[node]
	if c.Fate.WasWritten() || node == l.write.Node {
		return false
	}
	return l.run.Timeline.Separated(l.write.Node, node, period) || provesAbsence(c, l.run.Timeline, node, period)
}
