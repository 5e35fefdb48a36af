// This file derives a partition's leader terms from its samples. They tell which failover a rollback
// belongs to.

package cause

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// sampledTerm is a period in which the samples name one leader in one epoch. Times are in ns.
type sampledTerm struct {
	leader string
	epoch  *int64
	// It began between the sample before it and its own first one.
	notBefore, firstSeen int64
	// lastReport is when the leader last reported its exact log end before the term, or 0. logEnd is the
	// highest end that it reported then or during the term.
	lastReport, logEnd int64
	logEpoch           *int64   // of the last entry that the leader had from earlier terms; nil if unknown
	inSync             []string // the nodes that were seen in its ISR; nil if no ISR was observed

	start *evidence.LogEnd // see takeoverIn
}

func sampledTermsOf(samples []histories.Observation) (terms []sampledTerm) {
	type report struct {
		at, end int64
		epoch   *int64
	}
	reports, previous := make(map[string]report), int64(0)
	for i := range samples {
		o := &samples[i]
		if o.Leader != "" && (len(terms) == 0 || terms[len(terms)-1].endsWith(o)) {
			last := reports[o.Leader]
			terms = append(terms, sampledTerm{
				leader: o.Leader, epoch: o.Epoch, notBefore: previous, firstSeen: o.Answered, lastReport: last.at, logEnd: last.end, logEpoch: last.epoch,
			})
		}
		if n := len(terms) - 1; n >= 0 && terms[n].leader == o.Leader {
			for _, node := range o.ISR {
				terms[n].inSync = appendNew(terms[n].inSync, node)
			}
		}
		for _, log := range o.Logs {
			reports[log.Node] = report{o.Asked, log.End, log.Epoch}
			if log.AtLeast {
				delete(reports, log.Node)
			}
			if n := len(terms) - 1; n >= 0 && terms[n].leader == log.Node {
				terms[n].addLeadersLog(&log)
			}
		}
		previous = o.Asked
	}
	return terms
}

func (t *sampledTerm) addLeadersLog(log *histories.ReplicaLog) {
	t.logEnd = max(t.logEnd, log.End)
	if log.Epoch != nil && t.epoch != nil && *log.Epoch < *t.epoch {
		t.logEpoch = log.Epoch
	}
}

// takeoverIn returns the start of a partition's i-th term, as evidence without an offset. The term had begun
// by its first sample, or when its leader acknowledged a write while it could not reach the previous one.
func (an *analyzer) takeoverIn(part int32, i int) *evidence.LogEnd {
	terms := an.viewOf(part).terms
	t, previous := &terms[i], terms[i-1].leader
	if t.start != nil {
		return t.start
	}
	t.start = &evidence.LogEnd{Leader: t.leader, Offset: histories.Unset, From: t.notBefore, To: t.firstSeen, Epoch: t.epoch}
	for _, ack := range slices.Backward(an.acksBy(part, t.leader, t.firstSeen)) {
		if ack.Return < t.notBefore || previous == t.leader {
			break
		}
		if an.run.Timeline.Separated(previous, t.leader, timeline.Between(ack.Call, ack.Return)) {
			t.start.To = ack.Return
		}
	}
	return t.start
}

// endsWith reports whether a sample that names a leader shows a later term.
func (t *sampledTerm) endsWith(o *histories.Observation) bool {
	if t.epoch != nil && o.Epoch != nil {
		return *o.Epoch > *t.epoch
	}
	return o.Leader != t.leader
}

// termsSeenBy counts the terms that were first seen at or before a time.
func (v *partitionView) termsSeenBy(at int64) int {
	return sort.Search(len(v.terms), func(i int) bool { return v.terms[i].firstSeen > at })
}

// termOf returns the position of the term that a log end belongs to. That is the next term to be seen
// if the current one has another leader, or if its leader has crashed.
func (v *partitionView) termOf(end *evidence.LogEnd, faults timeline.Timeline) int {
	n := v.termsSeenBy(end.To)
	if n == 0 || v.terms[n-1].leader != end.Leader || v.terms[n-1].crashedBy(end.To, faults) {
		return n
	}
	return n - 1
}

// crashedBy reports whether a fault ended the leader's process between the start of its term and a time.
func (t *sampledTerm) crashedBy(until int64, faults timeline.Timeline) bool {
	later := func(fault *histories.Strike) bool { return fault.From >= t.firstSeen }
	return faults.Any(timeline.Between(t.firstSeen, until), timeline.On(t.leader), endsProcess, later)
}

// writersTerm returns the position of the term in which s was acknowledged, or -1. Only epochs prove the
// order of terms.
func (v *partitionView) writersTerm(s *recorded.Send) int {
	n := v.termsSeenBy(s.Return)
	if n < len(v.terms) && v.terms[n].notBefore <= s.Return {
		n++ // the acknowledgement may have preceded the term's first sample
	}
	for i, t := range slices.Backward(v.terms[:n]) {
		if t.leader == s.Node && t.epoch != nil {
			return i
		}
	}
	return -1
}

// successorTerm returns the term of a rollback's leader, if it directly followed that of another node
// that acknowledged s. Otherwise it returns nil.
func (an *analyzer) successorTerm(s *recorded.Send, rollback *evidence.LogEnd) *sampledTerm {
	view := an.viewOf(s.Part)
	s = view.WithAckingNode(s)
	own, next := view.writersTerm(s), view.termOf(rollback, an.run.Timeline)
	if own < 0 || next != own+1 || next >= view.termsSeenBy(rollback.To) || rollback.Leader == s.Node {
		return nil
	}
	return &view.terms[next]
}

// isOfPredecessor reports whether a log end belongs to a term before the one in which s was acknowledged. Its
// time alone does not tell: the samples leave the start of a term open, and a deposed leader can still respond.
func (v *partitionView) isOfPredecessor(end *evidence.LogEnd, s *recorded.Send) bool {
	n := v.termsSeenBy(end.To)
	if n == 0 {
		return false
	}
	mayContainAck := func(t sampledTerm) bool { return t.notBefore <= s.Return }
	writerLedLater := slices.ContainsFunc(v.terms[n:], func(t sampledTerm) bool { return t.leader == s.Node && mayContainAck(t) })
	isCurrentLeader := v.terms[n-1].leader == end.Leader
	wasDeposedByWriter := n > 1 && v.terms[n-2].leader == end.Leader && v.writersTerm(s) == n-1
	// The samples must show the writer's term after both, because a successor may not have been sampled yet.
	later := v.SamplesFrom(max(end.To, s.Return))
	writerKeptLeading := len(later) > 0 && later[0].Leader == s.Node && v.termsSeenBy(later[0].Answered) == n
	return (writerLedLater && (isCurrentLeader || end.To < s.Call) || wasDeposedByWriter && writerKeptLeading) && v.mayUseProof()
}

// termOfAck is writersTerm for sparse samples: a term that was first seen after the writer's next crash
// is a later one.
func (an *analyzer) termOfAck(s *recorded.Send) int {
	view := an.viewOf(s.Part)
	own := view.writersTerm(s)
	wasElectedAgain := own > 0 && view.terms[own-1].leader == s.Node
	if wasElectedAgain && an.lastCrashOf(s.Node, view.terms[own].firstSeen) >= s.Call-evidence.InjectionDelay {
		return own - 1
	}
	return own
}

// steadyLeader returns the node that led a partition throughout a period, or "" if the samples prove none.
// Unless those on either side have the same epoch, no fault may have deposed the leader between them, and
// no other node may have acknowledged a write. The first leader needs no earlier sample.
func (an *analyzer) steadyLeader(part int32, from, to int64) string {
	view := an.viewOf(part)
	before, after := view.SamplesAround(from, to)
	leader := after.Leader
	if leader == "" || view.KeptSameEpoch(leader, from, to) {
		return leader
	}
	between := timeline.Between(before.Asked, after.Answered)
	isSameTerm := before.Leader == leader && view.termsSeenBy(before.Answered) == view.termsSeenBy(after.Answered)
	ledFromStart := view.Tenures.LeaderThroughout(timeline.Until(to)) == leader
	mayBeDeposed := an.run.Timeline.Any(between, timeline.On(leader), mayDepose) ||
		an.run.Timeline.Any(between, timeline.Harming(histories.HarmLeadership))
	hasRival := slices.ContainsFunc(view.replicas, func(node string) bool {
		return node != leader && an.acknowledgedWithin(part, node, between.From, between.To)
	})
	if !isSameTerm && !ledFromStart || mayBeDeposed || hasRival {
		return ""
	}
	return leader
}

// lastCrashOf returns when a node last crashed before a time, or 0.
func (an *analyzer) lastCrashOf(node string, before int64) int64 {
	if crash := an.run.Timeline.Last(timeline.Until(before), timeline.On(node), endsProcess); crash != nil {
		return crash.From
	}
	return 0
}

// writersTermBounds returns a time before the start of the writer's term, or 0, and one before the start of
// the next term, or histories.Never.
func (v *partitionView) writersTermBounds(s *recorded.Send) (began, superseded int64) {
	switch i := v.writersTerm(s); i {
	case -1:
		return 0, histories.Never
	case len(v.terms) - 1:
		return v.terms[i].notBefore, histories.Never
	default:
		return v.terms[i].notBefore, v.terms[i+1].notBefore
	}
}

// isInDoubt reports whether a failover other than that of a rollback may have lost a message.
func (v *partitionView) isInDoubt(s *recorded.Send, rollback *evidence.LogEnd, faults timeline.Timeline) bool {
	return v.mayHaveBeenLostEarlier(s, rollback, faults) || v.mayHaveSkippedTerm(s, rollback, faults) ||
		v.mayHaveReturned(s, v.termOf(rollback, faults))
}

// mayHaveSkippedTerm reports whether a short term may have lost a message before a rollback did. The
// epochs must leave room for one, a later fault than the writer's must have hit another node, and no
// other node may have been seen with the message.
func (v *partitionView) mayHaveSkippedTerm(s *recorded.Send, rollback *evidence.LogEnd, faults timeline.Timeline) bool {
	own, last := v.writersTerm(s), v.termOf(rollback, faults)
	if own < 0 || last <= own || last >= len(v.terms) || v.terms[last].epoch == nil || *v.terms[last].epoch <= *v.terms[own].epoch+1 {
		return false
	}
	since := min(s.Call, v.terms[own+1].notBefore) // a deposed writer may acknowledge after its fault has ended
	onWriter := faults.First(timeline.Between(since, rollback.To), timeline.On(s.Node), mayDepose)
	if onWriter == nil {
		return false
	}
	hitsSuccessor := func(fault *histories.Strike) bool {
		return fault.From > onWriter.From && !slices.Contains(fault.Nodes, s.Node)
	}
	return faults.Any(timeline.Between(onWriter.From, rollback.To), mayDepose, hitsSuccessor) && !v.wasSeenReplicated(s, own)
}

// wasSeenReplicated reports whether a node other than the writer was seen with a message during the
// writer's term.
func (v *partitionView) wasSeenReplicated(s *recorded.Send, term int) bool {
	hasCopy := func(log histories.ReplicaLog) bool { return log.Node != s.Node && log.End > s.Offset }
	for _, o := range v.SamplesFrom(s.Return) {
		if o.Answered >= v.terms[term+1].firstSeen {
			break
		}
		if slices.ContainsFunc(o.Logs, hasCopy) {
			return true
		}
	}
	return false
}

// mayHaveBeenLostEarlier reports whether a node that was last seen without a message became the leader
// before a rollback, and was then deposed by another fault than the writer.
func (v *partitionView) mayHaveBeenLostEarlier(s *recorded.Send, rollback *evidence.LogEnd, faults timeline.Timeline) bool {
	first, own := v.termsSeenBy(s.Return), v.writersTerm(s)
	between := v.terms[first:max(first, v.termOf(rollback, faults))]
	return slices.ContainsFunc(between, func(t sampledTerm) bool {
		tooShort := t.lastReport > s.Return && t.logEnd <= s.Offset
		tooOld := own >= 0 && t.logEpoch != nil && *t.logEpoch < *v.terms[own].epoch
		if t.leader == s.Node || !tooShort && !tooOld {
			return false
		}
		during := timeline.Between(s.Call, rollback.To)
		onWriter, onSuccessor := faults.First(during, timeline.On(s.Node), mayDepose), faults.Last(during, timeline.On(t.leader), mayDepose)
		return onSuccessor != nil && (onWriter == nil || onSuccessor.From > onWriter.From)
	})
}

// mayHaveReturned reports whether the writer led again after a rollback, before it had rejoined the ISR.
// It may then have brought the message back, and a later failover lost it.
func (v *partitionView) mayHaveReturned(s *recorded.Send, rollbackTerm int) bool {
	for i, t := range v.terms[rollbackTerm:] {
		if t.leader == s.Node {
			return i > 0 && t.logEnd > s.Offset
		}
		if t.inSync == nil || slices.Contains(t.inSync, s.Node) {
			break
		}
	}
	return false
}

// lastLeaderWith returns the last sample before a rollback in which the leader had a message, or nil.
func (v *partitionView) lastLeaderWith(s *recorded.Send, rollback *evidence.LogEnd) *histories.Observation {
	samples := v.SamplesBefore(rollback.From)
	for i := len(samples) - 1; i >= 0 && samples[i].Asked >= s.Return; i-- {
		if log := samples[i].Log(samples[i].Leader); log != nil && log.End > s.Offset {
			return &samples[i]
		}
	}
	return nil
}
