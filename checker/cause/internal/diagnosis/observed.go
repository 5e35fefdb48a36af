package diagnosis

import (
	"cmp"
	"maps"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/cause/internal/failover"
	"github.com/assay-project/assay/checker/cause/internal/records"
	"github.com/assay-project/assay/checker/fates"
	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// This file explains a loss without the nodes' event logs, from samples: periodic snapshots of a
// partition's leader, ISR and log end offsets. The writer is the leader that acknowledged the
// message, and the rollback is the point at which a leader continued the log without it.
//
// The evidence leaves several outcomes possible on each replica: it never had the message, kept it,
// or lost it. A cause is reported only if every combination of outcomes implies the same cause.

// observedLoss is the evidence about one lost message.
type observedLoss struct {
	claimedLoss
	send        *recorded.Send
	hasOffset   bool // the write was to a log, and not to a register or a queue
	view        *failover.View
	rollback    *evidence.LogEnd  // the log end of the new leader, which lacks the message
	writerCrash *histories.Strike // the fault that crashed the writer before the rollback, or nil
	promotion   *histories.Noted  // the new leader's promotion, or nil
	replicas    []replicaEvidence // the new leader comes first
	unclean     bool              // the new leader was not in the ISR
	minCopies   int               // how many replicas certainly had the message

	// fates are the copies at the rollback, which the sentence describes. provenFates are the same, or nil if the
	// name of the cause must not depend on them.
	fates, provenFates map[string]fates.Copy
}

// explainLossFromSamples explains a lost message, or returns nil if the evidence proves no cause.
func (dg *diagnoser) explainLossFromSamples(a *checker.Anomaly) *Explanation {
	if w := dg.CompactedWriteOf(a); w != nil && w.Node != "" {
		// In a compacted topic, the other causes need evidence that only sends provide.
		if ex := dg.explainRemovedReplicaElected(w); ex != nil || a.Response == 0 {
			return ex
		}
	}
	if l := dg.failovers.RegisterLossOf(a); l != nil {
		return dg.explainRegisterLoss(l)
	}
	if l := dg.failovers.QueueLossOf(a); l != nil {
		return dg.explainQueueLoss(a, l)
	}
	s := dg.SendOf(a)
	if s == nil {
		return dg.explainLossOnAllReplicas(a, histories.Never)
	}
	if s.Node == "" && dg.EarlierAck(s) != nil {
		return nil // two leaders were active, so the samples do not show which one acknowledged it
	}
	view := dg.failovers.ViewOf(s.Part)
	if s = view.TraceableAck(s); s == nil {
		return nil
	}
	if ex := dg.explainRemovedReplicaElected(s); ex != nil {
		return ex
	}
	ends := view.Rollbacks(s)
	if len(ends) == 0 && dg.wasReplicated(s) {
		return dg.explainLossOnAllReplicas(a, histories.Never)
	}
	if len(ends) > 0 && view.IsInDoubt(s, ends[len(ends)-1]) {
		return nil
	}
	var agreed *Explanation
	for _, end := range ends {
		next := dg.explainRollback(a, s, end)
		if next == nil || agreed != nil && agreed.Cause != next.Cause {
			return nil
		}
		agreed, next.Origin = next, Origin{Rollback: end}
	}
	return agreed
}

func (dg *diagnoser) wasReplicated(s *recorded.Send) bool { return s.Full() && dg.settings.Copies > 1 }

// explainRollback explains a lost message, given the log end of the first leader without it. It
// returns nil if the evidence proves no cause.
func (dg *diagnoser) explainRollback(a *checker.Anomaly, s *recorded.Send, end *evidence.LogEnd) *Explanation {
	l := &observedLoss{send: s, hasOffset: s.Offset != records.UnknownPosition, view: dg.failovers.ViewOf(s.Part), rollback: end}
	l.claimedLoss = dg.lossOf(offsetClaim{replay.AckOf(s), s, histories.Send})
	l.majorityAcks = dg.settings.Options["min.insync.replicas"] == ""
	if dg.Run.Timeline.Any(l.window(), timeline.On(l.rollback.Leader), records.HasUnknownEffects, records.StartedSince(s)) {
		return nil // the new leader may have had the message, and lost it
	}
	l.gatherEvidence()
	if l.Cause = l.commonCause(); l.Cause == NotKnown {
		if dg.wasReplicated(s) && !l.promotedByForce() && !l.unclean {
			return dg.explainLossOnAllReplicas(a, l.rollback.To)
		}
		return nil
	}
	l.recordFacts()
	if !slices.Contains(l.replicas[0].possible, discarded) { // no setting keeps a node from discarding its copy
		l.Remedy = l.preventiveSettings()
	}
	return l.Explanation
}

// window is the time from the send until the message was known to be lost.
func (l *observedLoss) window() timeline.Interval {
	return timeline.Between(l.send.Call, max(l.rollback.To, l.send.Return))
}

func (l *observedLoss) gatherEvidence() {
	s, leader := l.send, l.rollback.Leader
	// Ignore crashes after which the writer kept acknowledging, because they did not end
	// replication.
	lastTerm := timeline.Between(l.lastAckBy(l.rollback.From), l.window().To)
	if leader == s.Node {
		lastTerm.From = min(lastTerm.From, l.rollback.From-records.NoteTolerance) // its latest acknowledgements may belong to the new term
	}
	l.writerCrash = l.Run.Timeline.First(lastTerm, timeline.On(s.Node), timeline.With(histories.Crashes), records.StartedSince(s))
	nearby := l.promotions.between(min(s.Call, l.rollback.From-records.NoteTolerance), l.rollback.To+records.NoteTolerance)
	l.promotion = search.First(nearby, func(n *histories.Noted) bool { return n.Node() == leader })
	l.fates = fates.Of(l.Run, s, l.window().To)
	if l.fates != nil && !l.settings.Remedies.InMemory && l.MayUseProof() {
		l.provenFates = l.fates
	}
	if fault := l.provenFates[s.Node].Fault; fault != nil && fault.Has(histories.Crashes) {
		l.writerCrash = cmp.Or(l.writerCrash, fault) // it may have been recorded well before the send
	}
	l.replicas = make([]replicaEvidence, 0, max(2, len(l.view.Replicas)))
	for _, node := range append([]string{leader, s.Node}, l.view.Replicas...) {
		if !slices.ContainsFunc(l.replicas, func(r replicaEvidence) bool { return r.node == node }) {
			l.replicas = append(l.replicas, l.evidenceFor(node))
		}
	}
	last, _ := l.view.IsrAround(s.Node, l.rollback.To)
	l.unclean = last != nil && !slices.Contains(last, leader) && l.uncleanSetting() != ""
	l.minCopies = 1
	if s.Full() && l.ackSetting() == "" {
		l.minCopies = max(1, l.settings.Copies)
		if before, after := l.view.IsrAround(s.Node, s.Return); len(before) > 1 && len(after) != 1 {
			l.minCopies = max(2, l.minCopies)
		}
	}
	reached := slices.DeleteFunc(slices.Clone(l.replicas), func(r replicaEvidence) bool { return r.neverReceived })
	l.minCopies = min(l.minCopies, len(reached)) // the observations take precedence over the configured replica count
}

// lastAckBy returns the time of the writer's last acknowledgement up to a time, or else that of the lost one.
func (l *observedLoss) lastAckBy(at int64) int64 {
	if l.hasOffset {
		return l.view.LastAck(l.send, at).Return
	}
	acks := l.AcksBy(l.send.Part, l.send.Node, max(at, l.send.Return))
	if len(acks) == 0 { // followers forwarded all writes
		return l.send.Return
	}
	return acks[len(acks)-1].Return
}

func (l *observedLoss) promotedByForce() bool {
	return l.promotion != nil && l.promotion.Promote.Forced
}

// outcomeCombination is one possible combination of the replicas' outcomes.
type outcomeCombination struct {
	leader outcome
	count  [discarded + 1]int // replicas by outcome
}

// commonCause returns the cause that all possible combinations of outcomes have, or NotKnown.
func (l *observedLoss) commonCause() string {
	combinations := []outcomeCombination{{}}
	for i := range l.replicas {
		var next []outcomeCombination
		for _, combination := range combinations {
			for _, o := range l.replicas[i].possible {
				extended := combination
				extended.count[o]++
				if i == 0 {
					extended.leader = o
				}
				next = records.AppendNew(next, extended)
			}
		}
		combinations = next
	}
	mayBeUnclean := l.uncleanSetting() != "" // the new leader may have left the ISR after the last sample
	var names []string
	for _, combination := range combinations {
		if len(l.replicas)-combination.count[neverHad] >= l.minCopies {
			names = records.AppendNew(names, l.causeOf(combination, l.unclean))
			if mayBeUnclean {
				names = records.AppendNew(names, l.causeOf(combination, true))
			}
		}
	}
	if len(names) != 1 || names[0] == NeverFlushed && !l.provenUnflushed() {
		return NotKnown
	}
	return names[0]
}

// causeOf returns the cause name for a combination, by the rules that explainLeaderChange applies
// to event logs.
func (l *observedLoss) causeOf(combination outcomeCombination, unclean bool) string {
	copies, survivors := len(l.replicas)-combination.count[neverHad], combination.count[kept]
	bypassedSurvivor := survivors > 0 && (l.promotedByForce() || unclean)
	switch {
	case combination.leader == discarded:
		if survivors == 0 || l.costlyFaults.Any(l.window(), timeline.On(l.rollback.Leader)) {
			return NotKnown // the election does not explain the loss, or damage to another file may
		}
		return CutOff
	case combination.leader == dropped && !bypassedSurvivor:
		return NeverFlushed
	case copies == 1 && survivors == 0:
		return NeverCopied
	case copies == 1 && l.hasOffset && l.damagedBeforeTruncation(): // only a log's truncation is sampled
		return NotKnown
	case combination.count[dropped] > 0 && l.ackSetting() == "" && !bypassedSurvivor:
		return NeverFlushed
	case survivors > 0:
		return CutOff
	}
	return AllCopiesDestroyed
}

// damagedBeforeTruncation reports whether a fault after the election may have destroyed the
// writer's copy before the writer truncated it.
func (l *observedLoss) damagedBeforeTruncation() bool {
	writer, from := l.send.Node, l.window().To
	later := func(fault *histories.Strike) bool {
		return fault.From > from && !records.HasUnknownEffects(fault)
	}
	fault := l.costlyFaults.First(timeline.Since(from), timeline.On(writer), later)
	if fault == nil {
		return false
	}
	return !slices.ContainsFunc(l.view.SamplesBetween(from, fault.From), func(o histories.Observation) bool {
		writerLog, leader := o.Log(writer), o.Log(o.Leader)
		follows := slices.Contains(o.ISR, writer) || writerLog != nil && leader != nil && writerLog.End == leader.End
		return o.Leader != writer && follows && !l.Run.Timeline.Any(timeline.At(o.Asked), timeline.On(writer))
	})
}

// provenUnflushed reports whether a setting, a copy's fate or the bytes that a disk lost show a missing flush.
// Lost bytes prove nothing on a node that is configured to flush every write: they may belong to a
// store that it rebuilds from a flushed write-ahead log.
func (l *observedLoss) provenUnflushed() bool {
	remedies := &l.settings.Remedies
	configured := len(remedies.Flush) > 0 && len(l.settings.missingSettings(l.send.Part, l.From, remedies.Flush)) == 0
	return slices.ContainsFunc(l.replicas, func(r replicaEvidence) bool {
		flushes := configured && (!remedies.LeaderFlushOnly || r.node == l.send.Node)
		if !slices.Contains(r.possible, dropped) {
			return false
		}
		fate := l.provenFates[r.node].Fate
		lostUnsynced := fate == fates.NotSynced || l.droppedTail(r.damage, r.node, false)
		return fate == fates.NameLost || l.WasOnlyInMemory(l.send, r.damage) || l.flushSetting(r.node) != "" || lostUnsynced && !flushes
	})
}

// recordFacts fills in the account.
func (l *observedLoss) recordFacts() {
	s, leader := l.send, &l.replicas[0]
	before, after := l.view.IsrAround(s.Node, s.Return)
	switch ack, setting := &l.Opening, l.ackSetting(); {
	case l.Cause == NeverFlushed, l.Cause == AllCopiesDestroyed:
	case len(l.replicas) == 1:
		ack.OneCopy, ack.Reason.OnlyReplica = true, true
	case setting == "" && (len(before) == 1 || len(after) == 1):
		ack.OneCopy, ack.Reason.AloneInISR = true, true
	default:
		ack.OneCopy, ack.Reason = l.Cause == NeverCopied, fact.Because(setting)
	}
	l.AddNodes(leader.node)
	takeover := l.earlierTakeover()
	l.recordFaults(takeover)
	if l.mayHaveBeenPromotedWithIt() {
		l.promotion = nil
	}

	election := fact.Fact{Kind: fact.LedWithout, Nodes: fact.On(leader.node), At: l.rollback.To, Sampled: l.promotion == nil}
	if takeover != nil {
		election.At = takeover.FirstSeen
	}
	switch {
	case l.promotedByForce():
		election.Election, election.At = fact.Forced, l.promotion.Time
	case l.promotion != nil:
		election.Election, election.At = fact.Promoted, l.promotion.Time
	case l.unclean:
		election.Election, election.Reason = fact.Unclean, fact.Because(l.uncleanSetting())
	}
	mayBeAbsent := disktrace.Of(l.Run.Whole()).Problem != "" || l.fates[leader.node].Fate == fates.NeverWritten
	if l.Run.IsQueue() { // no log end shows that it did not discard the message
		mayBeAbsent = leader.neverReceived
	}
	if leader.node == s.Node && !l.promotedByForce() {
		election = fact.Fact{Kind: fact.LedAgainWithout, Nodes: election.Nodes, At: election.At, Sampled: election.Sampled}
		if l.Run.IsQueue() && len(l.replicas) == 1 { // it has no leader
			election.Kind = fact.RestartedWithout
		}
	} else if slices.Equal(leader.possible, []outcome{neverHad}) && mayBeAbsent {
		election.Kind = fact.LeaderNeverHad
	}
	if c := l.fates[leader.node]; slices.Contains(leader.possible, discarded) {
		l.Events = append(l.Events, l.discardOf(leader.node, c))
	}
	if takeover != nil && takeover.FirstSeen < s.Return {
		l.Opening.Deposed = true
		l.Context = append(l.Context, fact.Fact{Kind: fact.SeenLeading, Nodes: election.Nodes, At: takeover.FirstSeen})
		l.Outcome = append(l.Outcome, fact.Fact{Kind: fact.SuccessorLacked, Nodes: election.Nodes})
	} else {
		l.Events = append(l.Events, election)
	}
	l.LogSpan = logSpan{Node: leader.node, Part: s.Part, From: min(s.Call, l.rollback.From-records.NoteTolerance), To: l.rollback.To}
	if leader.damage != nil {
		l.LogSpan.From, l.LogSpan.Recovered = leader.damage.From, true
	}
}

// mayHaveBeenPromotedWithIt reports whether the new leader's promotion preceded the fault that can have taken
// its copy. The promotion is then not the event that continued the log without the message.
func (l *observedLoss) mayHaveBeenPromotedWithIt() bool {
	leader := &l.replicas[0]
	fault := leader.damage
	if leader.node == l.send.Node {
		fault = cmp.Or(fault, l.writerCrash)
	}
	if l.promotion == nil || fault == nil || leader.neverReceived {
		return false
	}
	return l.promotion.Time < fault.From
}

// refineByFates corrects the statement of a fault's damage by the fates of the copies on its nodes.
func refineByFates(damage fact.Fact, copies map[string]fates.Copy) (facts []fact.Fact) {
	nodes := make(map[fact.Kind][]string)
	for _, node := range damage.Nodes.Names() {
		c, kind := copies[node], damage.Kind
		byThisFault := c.Fault != nil && c.Fault.Inject == damage.Fault.Inject
		switch {
		case byThisFault && c.Fault.Harm == histories.HarmDisk:
			damage.At = max(damage.At, c.At) // the node may acknowledge writes between a wipe's record and its effect
		case kind != fact.LostUnflushed, !c.Fate.WasWritten():
		case byThisFault && c.Fate == fates.NameLost:
			kind = fact.LostFileName
		case !byThisFault || c.Fate != fates.NotSynced:
			kind = fact.Injected
		}
		nodes[kind] = append(nodes[kind], node)
	}
	for _, kind := range slices.Sorted(maps.Keys(nodes)) {
		damage.Kind, damage.Nodes = kind, fact.On(nodes[kind]...)
		facts = append(facts, damage)
	}
	return facts
}

// discardOf states how the new leader gave up its copy. If the trace lacks that event, its last restart stands for it.
func (l *observedLoss) discardOf(node string, c fates.Copy) fact.Fact {
	if removal, ok := removalOf(node, c); ok {
		return removal
	}
	if crash := l.Run.Timeline.Last(l.window(), timeline.On(node), records.EndsProcess); crash != nil && crash.To <= l.rollback.To {
		return fact.Fact{Kind: fact.RestartedWith, Nodes: fact.On(node), At: crash.To}
	}
	return fact.Fact{Kind: fact.HadWritten, Nodes: fact.On(node), At: l.rollback.To}
}

// removalOf states how a node itself removed its copy, if it did.
func removalOf(node string, c fates.Copy) (_ fact.Fact, ok bool) {
	kind, ok := map[fates.Fate]fact.Kind{fates.Truncated: fact.Truncated, fates.Deleted: fact.DeletedFile, fates.Overwritten: fact.Overwrote}[c.Fate]
	return fact.Fact{Kind: kind, Nodes: fact.On(node), At: c.At}, ok
}

// earlierTakeover returns the new leader's term, if a sample showed it before the rollback did. It
// returns nil if that leader may have had the message when its term began.
func (l *observedLoss) earlierTakeover() *epochs.Term {
	if !l.hasOffset || l.promotion != nil || l.replicas[0].damage != nil {
		return nil
	}
	term := l.failovers.SuccessorTerm(l.send, l.rollback)
	if term == nil || term.FirstSeen >= l.rollback.From || !l.MayUseProof() {
		return nil
	}
	return term
}

// recordFaults adds the faults that destroyed copies, the first fault that made the new leader lag, and
// the last fault on the writer before the failover. takeover may be nil.
func (l *observedLoss) recordFaults(takeover *epochs.Term) {
	for fault := range l.Run.Timeline.All(l.window()) {
		var nodes []string
		for _, r := range l.replicas {
			if r.damage == fault {
				nodes = append(nodes, r.node)
			}
		}
		if len(nodes) == 0 {
			continue
		}
		slices.Sort(nodes)
		damage := l.Cite(l.Run, fact.Injected, fault)
		damage.Nodes = fact.On(nodes...)
		effect, _ := l.effectOf(fault, nodes[0])
		if l.Cause == NeverFlushed && (effect == dropped || l.fates[nodes[0]].Fate.LackedSync()) {
			damage.Kind, damage.Reason = fact.LostUnflushed, fact.Because(l.flushSetting(nodes[0]))
		}
		if l.WasOnlyInMemory(l.send, fault) {
			damage.Kind = fact.LostUnwritten
		}
		l.Events = append(l.Events, refineByFates(damage, l.fates)...)
	}
	if l.Cause == NeverFlushed || l.Cause == AllCopiesDestroyed {
		return
	}
	failover := l.window()
	if takeover != nil {
		failover = timeline.Between(min(l.send.Call, takeover.NotBefore), takeover.FirstSeen)
	}
	l.addContext(l.Run,
		l.Run.Timeline.First(failover, timeline.On(l.rollback.Leader), disturbsNode),
		l.Run.Timeline.Last(failover, timeline.On(l.send.Node), disturbsNode))
}

// disturbsNode selects the faults that are more than an operator's change of the leader or of a setting.
func disturbsNode(fault *histories.Strike) bool {
	return fault.Harm != histories.HarmLeadership && !fault.Has(histories.ChangesConfig)
}

// promotions are the notes of the leaders that an operator chose.
type promotions []*histories.Noted

func promotionsOf(notes []histories.Noted) (all promotions) {
	for i := range notes {
		if notes[i].Promote != nil {
			all = append(all, &notes[i])
		}
	}
	return all
}

func (p promotions) between(from, to int64) promotions {
	return slices.DeleteFunc(slices.Clone(p), func(n *histories.Noted) bool { return n.Time < from || n.Time > to })
}

func (p promotions) anyForced(from, to int64) bool {
	return slices.ContainsFunc(p.between(from, to), func(n *histories.Noted) bool { return n.Promote.Forced })
}

// explainRegisterLoss returns nil if the evidence proves no cause.
func (dg *diagnoser) explainRegisterLoss(l *failover.RegisterLoss) (ex *Explanation) {
	if end := l.Rollback(); end != nil {
		if ex = dg.explainRollback(l.Anomaly, l.Write, end); ex != nil {
			ex.Origin = Origin{Rollback: end}
		}
	} else if ex = dg.explainLossOnAllReplicas(l.Anomaly, l.RevealedBy.Time); ex != nil {
		if l.LastRead().Call > ex.Origin.fault.To {
			return nil // it outlived that fault
		}
	}
	if ex != nil {
		ex.Register = true
	}
	return ex
}
