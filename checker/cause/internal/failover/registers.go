// This file finds the rollback of a lost register write. It has no offset, so no log end shows which leader lacked
// it. The proof comes from the faults, the trace of the disks and the reads instead. Given that leader,
// package diagnosis derives the cause as it does for a message.

package failover

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// RegisterLoss is the evidence about one lost register write.
type RegisterLoss struct {
	*Finder
	Anomaly *checker.Anomaly
	Write   *recorded.Send
	// RevealedBy is the completion of the first operation that found an older value.
	RevealedBy *histories.Op
}

// RegisterLossOf returns nil for any other anomaly.
func (f *Finder) RegisterLossOf(a *checker.Anomaly) *RegisterLoss {
	if a.Response == 0 || a.Class != checker.LostWrite {
		return nil
	}
	w, response := f.LostWriteOf(a), f.Run.Op(a.Response)
	if w == nil || response == nil {
		return nil
	}
	return &RegisterLoss{f, a, w, response}
}

// LastRead returns the last operation that found the value before its loss was revealed, or the zero value.
func (l *RegisterLoss) LastRead() records.RegisterRead {
	return search.Last(l.RegisterReadsOf(l.Write.Value), func(r records.RegisterRead) bool { return r.Answer < l.RevealedBy.Time })
}

// Rollback returns the start of the term after the writer's, if its leader provably went on without the
// write. Otherwise it returns nil.
func (l *RegisterLoss) Rollback() *evidence.LogEnd {
	terms, own := l.ViewOf(l.Write.Part).Terms, l.TermOfAck(l.Write)
	if own < 0 || own+1 == len(terms) || terms[own+1].NotBefore > l.RevealedBy.Time {
		return nil
	}
	next := l.TakeoverIn(l.Write.Part, own+1)
	_, ended := l.ViewOf(l.Write.Part).boundsOf(own + 1)
	// An acknowledgement shows that the sampled leader really took over.
	tookOver := l.AcknowledgedWithin(l.Write.Part, next.Leader, max(next.From, l.LastCrashOf(next.Leader, next.To)), ended)
	lackedWrite := l.wasRevealedInTerm(next, ended) || tookOver && l.wasMissingAt(l.Write, next)
	if !lackedWrite || l.tailOutlived(next, terms[own+1:]) {
		return nil
	}
	return next
}

// wasRevealedInTerm reports whether a new leader revealed the loss before its term ended, and before any
// fault that can have taken the write from it.
func (l *RegisterLoss) wasRevealedInTerm(takeover *evidence.LogEnd, ended int64) bool {
	read := l.RevealedBy
	isInTerm := l.Run.Invocation(read.Index).Time > takeover.To && read.Time < ended
	afterTakeover := func(fault *histories.Strike) bool { return fault.To > takeover.To }
	mayHaveLostIt := l.Run.Timeline.Any(timeline.Between(takeover.To, read.Time), timeline.On(takeover.Leader), records.EndsProcess, afterTakeover)
	return read.Node == takeover.Leader && isInTerm && !mayHaveLostIt
}

// wasMissingAt reports whether a new leader never received a write, or had it only in a form that a
// fault before its takeover destroyed.
func (f *Finder) wasMissingAt(w *recorded.Send, takeover *evidence.LogEnd) bool {
	node, window := takeover.Leader, timeline.Between(w.Call, max(takeover.To, w.Return))
	fate := fates.Of(f.Run, w, window.To)[node].Fate
	wasWiped := f.Run.Timeline.Any(window, timeline.On(node), records.StartedSince(w), timeline.Damaging(histories.HarmDisk))
	return wasWiped || fate.LackedSync() || f.NeverReached(w, node, window)
}

// tailOutlived reports whether the write, or a later one of its term, was read after a takeover, which
// began the following terms. A failover loses the end of a log, so it did not lose this write then.
func (l *RegisterLoss) tailOutlived(takeover *evidence.LogEnd, following []*epochs.Term) bool {
	w := l.Write
	ledAgain := int64(histories.Never)
	if i := slices.IndexFunc(following, func(t *epochs.Term) bool { return t.Leader == w.Node }); i >= 0 {
		ledAgain = following[i].NotBefore
	}
	outlived := func(r records.RegisterRead) bool {
		isFromDeposedWriter := r.Node == w.Node && l.Run.Timeline.Separated(w.Node, takeover.Leader, timeline.At(r.Call))
		return r.Call > takeover.To && !isFromDeposedWriter
	}
	for _, later := range slices.Backward(l.AcksBy(w.Part, w.Node, max(ledAgain, w.Return))) {
		if later.Return < w.Return {
			break
		}
		isInTail := later == w || later.Call > w.Return
		if isInTail && slices.ContainsFunc(l.RegisterReadsOf(later.Value), outlived) {
			return true
		}
	}
	return false
}

// NeverReached reports whether a node is known not to have received a write in a period that starts with its request.
func (f *Finder) NeverReached(w *recorded.Send, node string, period timeline.Interval) bool {
	c := fates.Of(f.Run, w, period.To)[node]
	if c.Fate.WasWritten() || node == w.Node {
		return false
	}
	return f.Run.Timeline.Separated(w.Node, node, period) || records.ProvesAbsence(c, f.Run.Timeline, node, period)
}

// IsolationOfWriter returns the network partition that left the writer without a majority from the request
// until the response, or nil.
func (l *RegisterLoss) IsolationOfWriter() *histories.Strike {
	w := l.Write
	members := l.MembersOf(w.Part)
	if !slices.Contains(members, w.Node) {
		return nil
	}
	return l.Run.Timeline.First(timeline.Between(w.Call, w.Return), timeline.With(histories.CutsNetwork), func(fault *histories.Strike) bool {
		reachable := slices.DeleteFunc(slices.Clone(members), func(node string) bool {
			return node != w.Node && fault.Parts(w.Node, node, w.Call, w.Return)
		})
		return len(reachable) <= len(members)/2
	})
}
