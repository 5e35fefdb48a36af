// This file explains a stale read of a log or a register without event logs. It compares the node that
// served the read with the one that acknowledged the missed write, using the sampled terms and the faults.

package cause

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/wording"
	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// staleRead is a response, and the last write that it should have reflected.
type staleRead struct {
	*analyzer
	response *histories.Op
	call     int64 // when the read began, in ns
	missed   *recorded.Send
	// wasOnlyRead means that the write was not acknowledged before the response, but that an earlier read had
	// shown it. missed then has the node and the times of that read.
	wasOnlyRead bool
}

// staleReadOf returns nil for any other anomaly, and if the read missed no write that the system kept.
func (an *analyzer) staleReadOf(a *checker.Anomaly) *staleRead {
	if a.Class != checker.StaleRead || an.hasCompleteTrace() || !an.mayUseProof() {
		return nil
	}
	r := &staleRead{analyzer: an, response: an.lastResponse(a, histories.Poll)}
	if a.Response > 0 {
		r.response = an.run.Op(a.Response)
	}
	if r.response == nil {
		return nil
	}
	r.call = an.run.Invocation(r.response.Index).Time
	if a.Response > 0 {
		r.missed = r.missedValue(a)
	} else {
		r.missed = r.missedMessage(a)
	}
	if r.missed == nil {
		r.missed, r.wasOnlyRead = r.shownByEarlierRead(a), true
	}
	if r.missed == nil {
		return nil
	}
	return r
}

// shownByEarlierRead returns the write that the response missed, as of the last witness that had read it.
func (r *staleRead) shownByEarlierRead(a *checker.Anomaly) *recorded.Send {
	for _, op := range slices.Backward(r.witnessedOps(a)) {
		if op.Type != histories.OK || op.Time >= r.call {
			continue
		}
		w := &recorded.Send{Key: op.Key, Part: op.Part, Node: op.Node, Done: op.Index, Call: r.run.Invocation(op.Index).Time, Return: op.Time}
		switch {
		case op.F == histories.Get && op.Value != histories.Unset && op.Value != valueFoundBy(r.response):
			w.Value, w.Offset = op.Value, unknownPosition
			return w
		case op.F == histories.Poll && len(a.Offsets) > 0 && max(op.HW, nextOffset(op)) > a.Offsets[0] && r.keptAll(a.Values):
			w.Value, w.Offset = a.Values[0], a.Offsets[0]
			return w
		}
	}
	return nil
}

// keptAll reports whether there are messages, and the log has lost none of them.
func (r *staleRead) keptAll(values []int64) bool {
	return len(values) > 0 && !slices.ContainsFunc(values, func(value int64) bool {
		i := r.run.SendOf(value)
		return i < 0 || r.run.Lost(i)
	})
}

func (r *staleRead) missedMessage(a *checker.Anomaly) (last *recorded.Send) {
	values := slices.Clone(a.Values)
	for _, op := range r.witnessedOps(a) {
		if sent := op.Sent(); op.F == histories.Send && len(sent) > 0 {
			values = append(values, sent[len(sent)-1])
		}
	}
	if !r.keptAll(values) {
		return nil
	}
	for _, value := range values {
		if s := &r.run.Sends[r.run.SendOf(value)]; s.Type == histories.OK && s.Return < r.call && (last == nil || s.Return > last.Return) {
			last = s
		}
	}
	return last
}

// missedValue returns the last write that followed the value that was found, or that is a witness.
func (r *staleRead) missedValue(a *checker.Anomaly) *recorded.Send {
	registers, found := r.indexRegisters(), r.response.Value
	older, witnesses := registers.writes[found], r.witnessedOps(a)
	for _, w := range slices.Backward(registers.byKey[r.response.Key]) {
		isNewer := found == histories.Unset || older != nil && w.Invoke > older.Done
		isWitness := w != older && slices.ContainsFunc(witnesses, func(op *histories.Op) bool { return op.Value == w.Value })
		if w.Return < r.call && (isNewer || isWitness) {
			return w
		}
	}
	return nil
}

// explainStaleRead returns nil if the evidence proves no cause, or if the read only shows a loss.
func (an *analyzer) explainStaleRead(d *diagnosis) *explanation {
	if d.loss != nil {
		return nil
	}
	r := an.staleReadOf(d.Anomaly)
	if r == nil || r.response.Node == "" || r.missed.Node == "" {
		return nil
	}
	ex := r.explainByFormerLeader()
	if ex == nil {
		ex = r.explainByLag()
	}
	if ex != nil {
		ex.Register = d.Response > 0
		ex.missed = &wording.MissedWrite{
			Value: r.missed.Value, Node: r.missed.Node, WasOnlyRead: r.wasOnlyRead, VisibleAt: r.missed.Return, ReadAt: r.response.Time,
		}
		ex.addNodes(r.missed.Node)
	}
	return ex
}

// termsUntilResponse returns the terms that may have begun before the response.
func (r *staleRead) termsUntilResponse() []*epochs.Term {
	terms := r.viewOf(r.response.Part).Terms
	return terms[:sort.Search(len(terms), func(i int) bool { return terms[i].NotBefore > r.response.Time })]
}

// readersTerm returns the position of the last of those terms that the responding node led, or -1.
func (r *staleRead) readersTerm() int {
	for i, t := range slices.Backward(r.termsUntilResponse()) {
		if t.Leader == r.response.Node {
			return i
		}
	}
	return -1
}

// explainByFormerLeader needs a fault that deposed the node without stopping it, and that lasted until
// the leader of a later term wrote what the read missed.
func (r *staleRead) explainByFormerLeader() *explanation {
	node, terms, own := r.response.Node, r.termsUntilResponse(), r.readersTerm()
	if r.wasOnlyRead || own < 0 || r.termOfAck(r.missed) <= own || own+1 == len(terms) {
		return nil
	}
	successor := terms[own+1]
	if leaderCrashedBy(terms[own], r.response.Time, r.run.Timeline) {
		return nil
	}
	fault := r.run.Timeline.First(timeline.Between(r.missed.Call, r.missed.Return), func(fault *histories.Strike) bool {
		return r.keptWriteAway(fault) && fault.From < successor.FirstSeen
	})
	if fault == nil {
		return nil
	}
	ex := explained(FormerLeader, fact.Fact{Kind: fact.ServedWhenDeposed, Nodes: fact.On(node)}, r.response.Time)
	ex.addNodes(node, successor.Leader)
	ex.event.takeover = successor
	tookOverBy := r.takeoverIn(r.response.Part, own+1).To
	ex.Outcome = []fact.Fact{
		{Kind: fact.TakenOver, At: tookOverBy, Sampled: true, Nodes: fact.On(successor.Leader)}, r.cite(ex, fact.DeposedBy, fault),
	}
	return ex
}

// keptWriteAway reports whether a fault paused the responding node, or cut its network, while the missed
// write was made.
func (r *staleRead) keptWriteAway(fault *histories.Strike) bool {
	isOnReader := slices.Contains(fault.Nodes, r.response.Node) && fault.Has(histories.Freezes|histories.CutsNetwork)
	return isOnReader || fault.Parts(r.response.Node, r.missed.Node, r.missed.Call, r.missed.Return)
}

// explainByLag needs a reason why the node had to catch up: it restarted, or another node was the leader
// that acknowledged the write. If the write was only read, the node must be a follower, because a leader
// may withhold a write that is not committed. Nothing may show that it had caught up before the read.
func (r *staleRead) explainByLag() *explanation {
	node := r.response.Node
	restart := r.run.Timeline.Last(timeline.Between(r.missed.Call, r.response.Time), timeline.On(node), endsProcess)
	isolation := r.run.Timeline.Last(timeline.Between(r.missed.Call, r.missed.Return), r.keptWriteAway)
	writersTerm := r.termOfAck(r.missed)
	leader := r.steadyLeader(r.response.Part, r.call, r.response.Time)
	isFollower := leader != "" && leader != node
	wasWrittenElsewhere := r.missed.Node != node && (writersTerm >= 0 || isolation != nil || r.missed.Node == leader)
	hadToCatchUp := restart != nil || wasWrittenElsewhere
	if r.wasOnlyRead {
		hadToCatchUp = isFollower && (restart != nil || r.missed.Node != node)
	}
	behindSince := r.missed.Return
	if restart != nil {
		behindSince = max(behindSince, restart.From)
	}
	if !hadToCatchUp || r.hadCaughtUp(behindSince) {
		return nil
	}
	ex := explained(LaggingReplica, fact.Fact{Kind: fact.ServedWhenBehind, Nodes: fact.On(node)}, r.response.Time)
	ex.addNodes(node)
	terms := r.termsUntilResponse()
	last := len(terms) - 1
	if isFollower {
		ex.Opening.Kind = fact.ServedAsFollower
	} else if last > max(writersTerm, 0) && terms[last].Leader == node {
		ex.Outcome = []fact.Fact{{Kind: fact.ElectedBy, At: terms[last].FirstSeen}}
	}
	for _, fault := range []*histories.Strike{isolation, restart} {
		if fault != nil && !slices.Contains(ex.faults, r.faultIndex(fault)) {
			ex.Context = append(ex.Context, r.cite(ex, fact.Injected, fault))
		}
	}
	return ex
}

// hadCaughtUp reports whether the node acknowledged a write, or served the missed one, between a time and
// the start of the read.
func (r *staleRead) hadCaughtUp(since int64) bool {
	node := r.response.Node
	if r.acknowledgedWithin(r.response.Part, node, since, r.call) {
		return true
	}
	if r.response.F != histories.Poll {
		return slices.ContainsFunc(r.indexRegisters().reads[r.missed.Value], func(earlier registerRead) bool {
			return earlier.node == node && earlier.call > since && earlier.answer < r.call
		})
	}
	reads := r.readsOf(r.response.Part)
	for i := sort.Search(len(reads), func(i int) bool { return reads[i].Return >= r.call }) - 1; i >= 0 && reads[i].Return > since; i-- {
		reachedIt := r.missed.Offset != histories.Unset && reads[i].HW > r.missed.Offset
		if reads[i].Node == node && reads[i].Call > since && reachedIt {
			return true
		}
	}
	return false
}
