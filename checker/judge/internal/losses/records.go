package losses

// This file lists the records that were acknowledged or read, and then lost. Each loss gets a
// ruling: allowed, unspecified or forbidden. The ruling comes from the nodes' event logs if they
// show the loss (a logged loss), and otherwise from the guarantee's exemptions (permits).

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/internal/retention"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// ReusedEpoch is the exemption for a send that a partition acknowledged without storing it.
var ReusedEpoch = contract.Definition{
	Name:    "judge/reused-producer-epoch",
	Classes: []checker.Class{checker.LostWrite, checker.EarlyAck},
	Condition: "an allowed loss of transaction state gave two producers the same epoch, and a batch that was never read " +
		"was acknowledged at the offsets of the other producer's batch with the same sequence numbers",
	Reason: "the partition took the send for a retry by another producer with the same epoch",
	Source: "KIP-98: Idempotent Producer Guarantees",
}

// record is a value at one partition and offset. A retry can store the same value at another
// offset.
type record struct {
	part          int32
	offset, value int64 // offset is histories.Unset if it is unknown
}

// recordMap is a map that is fast for the usual record, which is at the offset of its
// acknowledgement. An absent record reads as the zero T.
type recordMap[T comparable] struct {
	run    *recorded.Run
	bySend recorded.Grid[T]
	others map[record]T
}

func (m *recordMap[T]) ackedSend(r record) (send int64, ok bool) {
	i := m.run.SendOf(r.value)
	return int64(i), i != noSend && m.run.Sends[i].Part == r.part && m.run.Sends[i].Offset == r.offset
}

func (m *recordMap[T]) get(r record) T {
	if send, ok := m.ackedSend(r); ok {
		return m.bySend.Get(send)
	}
	return m.others[r]
}

func (m *recordMap[T]) set(r record, value T) {
	if send, ok := m.ackedSend(r); ok {
		*m.bySend.At(send) = value
		return
	}
	if m.others == nil {
		m.others = make(map[record]T)
	}
	m.others[r] = value
}

// lostWrite is a record that was lost, or whose hypothetical loss is being evaluated.
type lostWrite struct {
	record
	contract.Case
	send      int32 // index into Run.Sends, or noSend
	sent      int64 // ns
	presentAt int64 // when it was acknowledged or first read, ns
	acked     bool  // at this offset; otherwise it was only read there
	reported  bool  // a checker reports it, so it needs an exemption

	report     *checker.Anomaly // nil unless a checker reports it
	candidate  lossCandidate
	boundaries []*termBoundary // nil until inLostTail needs them
}

// LossOfRecord returns the loss of a value at an offset, or nil if it is not known to be lost.
func (ls *List) LossOfRecord(part int32, offset, value int64) *Loss {
	return ls.records.get(record{part, offset, value})
}

// RulingOnReported returns the ruling on the loss that a lost-write or rolled-back-read reports.
func (ls *List) RulingOnReported(a *checker.Anomaly) Ruling {
	r := recordOf(a)
	if l := ls.records.get(r); l != nil && ls.run.SendOf(r.value) != noSend { // values of other operations may repeat
		return l.Ruling
	}
	return ls.decide(new(ls.reportedWrite(a))).Ruling
}

// Protected reports whether the loss of an acknowledged write is, or would have been, a violation.
// send is an index into Run.Sends, or -1 for any other write.
func (ls *List) Protected(send int32, c contract.Case) bool {
	w := lostWrite{record: record{offset: histories.Unset}, Case: c, send: send, sent: c.Began, acked: true, reported: true}
	if send != noSend {
		s := &ls.run.Sends[send]
		w.record = record{s.Part, s.Offset, s.Value}
		if l := ls.records.get(w.record); l != nil {
			return l.Ruling.Status == Forbidden
		}
	}
	return ls.decide(&w).Status == Forbidden
}

func recordOf(a *checker.Anomaly) record {
	r := record{a.Part, histories.Unset, histories.Unset}
	if len(a.Offsets) > 0 {
		r.offset = a.Offsets[0]
	}
	if len(a.Values) > 0 {
		r.value = a.Values[0]
	}
	return r
}

func (ls *List) reportedWrite(a *checker.Anomaly) lostWrite {
	w := lostWrite{record: recordOf(a), acked: a.Class == checker.LostWrite, reported: true, report: a}
	w.candidate.belowLogStart = a.Kind == retention.Premature
	w.send, w.Group = ls.run.SendOf(w.value), ls.Group(a.Part)
	w.Began, w.Seen = Period(ls.run, a)
	w.Began = max(w.Began, ls.deliveredAfter[w.value])
	if w.send != noSend {
		s := &ls.run.Sends[w.send]
		w.sent, w.presentAt = s.Call, s.Call
		if s.Type == histories.OK {
			w.acknowledge(s)
			return w
		}
		for op := range evidence.Witnesses(ls.run, a.Witnesses) {
			if op.F == histories.Poll {
				w.presentAt = op.Time
			}
		}
		return w
	}
	if op := writeOf(ls.run, a, w.value, histories.Invoke); op != nil && w.acked {
		w.sent, w.Ack = op.Time, contract.AckFull
	}
	if op := writeOf(ls.run, a, w.value, histories.OK); op != nil {
		w.Acked, w.presentAt = op.Time, op.Time
	}
	return w
}

func (w *lostWrite) acknowledge(s *recorded.Send) {
	w.acked, w.Ack, w.Acked, w.presentAt = true, contract.AckOf(s.Acks), s.Return, s.Return
}

// addPartitions lists the losses of topic partitions, queues and registers.
func (ls *List) addPartitions(report *checker.Report) {
	var lost []*lostWrite
	reported := recordMap[bool]{run: ls.run}
	for a := range report.All() {
		if a.Class.IsLoss() && a.Kind != checker.Unlisted {
			w := new(ls.reportedWrite(a))
			lost = append(lost, w)
			reported.set(w.record, true)
		}
	}
	ls.parts = make(map[int32]*partitionLog)
	for _, p := range ls.run.Parts {
		if len(p.Sends) == 0 {
			continue
		}
		log := ls.readPartition(p)
		ls.parts[p.ID] = log
		for _, seen := range log.lostRecords {
			if !reported.get(seen.record) {
				lost = append(lost, new(log.writeAt(seen)))
			}
		}
	}
	sortByRecord(lost)
	var previous *Loss
	type deferredWrite struct {
		*lostWrite
		alone decision // without regard to the other losses
	}
	var deferred []deferredWrite
	for i, w := range lost {
		if i > 0 && lost[i-1].record == w.record && w.send != noSend {
			continue
		}
		d := ls.decide(w)
		mayNeverHaveBeenStored := d.logged == nil && ls.mayBeDeduplicated(w)
		if d.Status == Forbidden || mayNeverHaveBeenStored {
			deferred = append(deferred, deferredWrite{w, d})
		} else {
			previous = ls.addRecord(w, d, previous)
		}
	}
	for _, later := range deferred { // deduplication depends on the other losses
		w, d := later.lostWrite, later.alone
		switch r := MostLenient(ls.decideDeduplicated(w), ls.decideByRival(w)); {
		case r.Status == Forbidden:
		case r.Status >= d.Status:
			d = decision{Ruling: r}
		default: // the permit allows a loss at its own time, and an earlier one is only possible
			ls.add(ls.lossOf(w, decision{Ruling: r}))
		}
		if w.reported || d.Status != Forbidden {
			previous = ls.addRecord(w, d, previous)
		}
	}
	for _, p := range ls.run.Parts {
		if ls.parts[p.ID] != nil {
			ls.addTruncations(ls.parts[p.ID])
		}
	}
}

// sortByRecord is stable, so the first report of a record decides. It sorts small keys, because
// there may be millions.
func sortByRecord(lost []*lostWrite) {
	type key struct {
		record
		position int
	}
	keys := make([]key, len(lost))
	for i, w := range lost {
		keys[i] = key{w.record, i}
	}
	slices.SortFunc(keys, func(a, b key) int {
		if a.part != b.part {
			return cmp.Compare(a.part, b.part)
		}
		if a.offset != b.offset {
			return cmp.Compare(a.offset, b.offset)
		}
		return cmp.Or(cmp.Compare(a.value, b.value), a.position-b.position)
	})
	unsorted := slices.Clone(lost)
	for i, k := range keys {
		lost[i] = unsorted[k.position]
	}
}

// addRecord lists the loss of one record, or extends the previous loss if the two are contiguous.
func (ls *List) addRecord(w *lostWrite, d decision, previous *Loss) *Loss {
	if d.logged != nil {
		ls.records.set(w.record, d.logged)
		return previous
	}
	switch l := ls.lossOf(w, d); {
	case previous == nil, previous.Ruling != l.Ruling, previous.FullyAcked != l.FullyAcked, !slices.Equal(previous.Parts, l.Parts),
		!previous.Overlaps(l.First-1, l.Last), (previous.Last == Unbounded) != (l.Last == Unbounded):
		previous = ls.add(l)
	default:
		previous.Last = max(previous.Last, l.Last)
		previous.StoredFrom, previous.StoredUntil =
			min(previous.StoredFrom, l.StoredFrom), max(previous.StoredUntil, l.StoredUntil)
		previous.Earliest, previous.Latest = min(previous.Earliest, l.Earliest), max(previous.Latest, l.Latest)
		clear(ls.exemptByLog)
	}
	ls.records.set(w.record, previous)
	return previous
}

// decision is the ruling on the loss of one write, with its basis.
type decision struct {
	Ruling
	logged *Loss            // the logged loss that includes the write, or nil
	permit *contract.Permit // the permit that covers the write, or nil
}

// decide rules on the loss of one write.
func (ls *List) decide(w *lostWrite) (d decision) {
	policy := ls.policyFor(w)
	// The event logs allow losses according to the run's weakest acks setting, so a stricter policy
	// must allow the loss too.
	canCause := func(p *contract.Permit) bool { return ls.canCauseLoss(p, w) }
	if l := ls.loggedLoss(w); l != nil &&
		(policy == &ls.Messages || policy.Decide(checker.LostWrite, w.Case, canCause).Status == Allowed) {
		return decision{Ruling: l.Ruling, logged: l}
	}
	// Among equal rulings, prefer an exemption that had not ended when the write was last seen.
	lastSeen := ls.sightings.get(w.record).call
	for p, r := range ls.lossPermitsFor(policy, &w.Case, ls.scopeFor(w)) {
		better := d.permit == nil || r.Status == d.Status && d.permit.Until < min(lastSeen, p.Until)
		if better && ls.covers(p, w) {
			d = decision{Ruling: r, permit: p}
		}
		if d.permit != nil && d.permit.Until >= lastSeen {
			break
		}
	}
	if d.permit != nil {
		return d
	}
	if p := w.candidate.inconclusiveExemption; p != nil {
		d = decision{Ruling: Ruling{Status: Unspecified, Exemption: p.Exemption()}, permit: p}
		d.Exemption.Reason = w.candidate.denialReason
		return d
	}
	return decision{Ruling: Ruling{DenialReason: w.candidate.denialReason}}
}

func (ls *List) policyFor(w *lostWrite) *Policy {
	if w.acked && w.send != noSend && ls.run.Sends[w.send].Txn != 0 {
		return ls.allAcks
	}
	return &ls.Messages
}

// covers reports whether a permit allows the loss of a write. One for rolled-back reads does not cover
// acknowledged writes.
func (ls *List) covers(p *contract.Permit, w *lostWrite) bool {
	if p.NeedsRead() && !ls.wasRevealedBy(p.Restart, w) {
		return false
	}
	return (p.Class == checker.LostWrite || !w.acked) && p.Covers(&w.Case) && ls.canCauseLoss(p, w)
}

// wasRevealedBy reports whether a restart accounts for the first read of a lost write, which is among the
// witnesses of its report.
func (ls *List) wasRevealedBy(restart contract.Restart, w *lostWrite) bool {
	if w.report == nil || w.acked {
		return false
	}
	sent := w.sent
	if op := writeOf(ls.run, w.report, w.value, histories.Invoke); op != nil {
		sent = op.Time
	}
	for _, index := range w.report.Witnesses {
		op := ls.run.Op(index)
		if op == nil || op.Type != histories.OK {
			continue
		}
		if op.F == histories.Poll || op.F == histories.Get && op.Value == w.value {
			return restart.MayHaveRevealed(sent, op.Node, op.Time)
		}
	}
	return false
}

// scopeFor limits the search for a write's permit to those that can change the decision. Without
// it, each write would be tried against every fault of the run.
func (ls *List) scopeFor(w *lostWrite) func(contract.Mechanism) permitScope {
	log := ls.parts[w.part]
	return func(mechanism contract.Mechanism) permitScope {
		c := &w.candidate
		switch {
		case mechanism == "":
			return permitScope{latestStart: histories.Never}
		case log != nil && w.hasOnlySightings():
			return permitScope{latestStart: log.latestCause(w)}
		case c.log == nil || c.denialReason == "": // the first permit that is ruled out gives the reason
			return permitScope{latestStart: histories.Never}
		case c.immunityTo(mechanism) != "":
			return permitScope{latestStart: -histories.Never}
		}
		return permitScope{latestStart: c.latestCause(), untilRecovery: c.byCurrentLeader}
	}
}

// hasOnlySightings reports whether a message is known to be lost only from an offset at which it was
// seen. The evidence is stronger for one that was acknowledged and is missing from the final log.
func (w *lostWrite) hasOnlySightings() bool { return w.send != noSend && (w.Acked == 0 || !w.reported) }

// canCauseLoss reports whether a permit's mechanism can have removed a write.
func (ls *List) canCauseLoss(p *contract.Permit, w *lostWrite) bool {
	log := ls.parts[w.part]
	if log != nil && w.hasOnlySightings() {
		return log.canCauseLoss(p, w)
	}
	if p.Mechanism == "" {
		return true
	}
	w.candidate.mechanismAnalyzer, w.candidate.send = ls.mechanismAnalyzer, w.send
	w.candidate.lifetime, w.candidate.part = timeline.Between(w.Began, w.Seen), AnyPartition
	if w.offset != histories.Unset {
		w.candidate.part = w.part
	}
	if !w.candidate.canBeCausedBy(p) {
		return false
	}
	if leavesHoles(p) {
		return true
	}
	if log == nil {
		return w.send != noSend || w.offset == histories.Unset || ls.inCompactedTail(p, w)
	}
	if lost := ls.sightings.get(w.record).exists; lost && !log.inLostTail(p, w) {
		w.candidate.markInconclusive(p, reasonNoTermBoundary)
		return false
	}
	return true
}

// lossOf describes the loss of one write that no event log shows.
func (ls *List) lossOf(w *lostWrite, d decision) Loss {
	l := Loss{
		Log: Partition, Group: w.Group, First: w.offset, Last: w.offset,
		StoredFrom: w.sent, StoredUntil: max(w.sent, w.presentAt),
		Earliest: w.sent, Latest: w.Seen, Evidence: Missing, FullyAcked: w.Ack == contract.AckFull, Ruling: d.Ruling,
	}
	if w.part >= 0 {
		l.Parts = []int32{w.part}
	}
	if w.offset == histories.Unset {
		l.First, l.Last = 0, Unbounded
	}
	if log := ls.parts[w.part]; log != nil && w.offset != histories.Unset {
		l.Latest = min(l.Latest, SaturatingAdd(log.overwrittenAt(w), checker.Fenced))
	}
	if d.permit == nil {
		return l
	}
	// Any other fault with the same ruling may have been the cause instead.
	from, until := d.permit.From, d.permit.Until
	for p, r := range ls.lossPermitsFor(ls.policyFor(w), &w.Case, ls.scopeFor(w)) {
		if (p.From < from || p.Until > until) && r.Status == d.Status && ls.covers(p, w) {
			from, until = min(from, p.From), max(until, p.Until)
		}
	}
	l.Earliest, l.Latest = max(l.Earliest, from-ls.detectionLag), min(l.Latest, until)
	return l
}

// decideByRival rules on a write whose offset went to another message, and was then removed. The
// responses may not show which of the two was lost, so a logged loss of the other leaves it open.
// So does a reused epoch, with which the other may never have been stored.
func (ls *List) decideByRival(w *lostWrite) Ruling {
	log := ls.parts[w.part]
	if log == nil {
		return Ruling{}
	}
	rival := ls.run.Replacement(log.part, histories.Message{Offset: w.offset, Value: w.value})
	send := ls.run.SendOf(rival.Value)
	if rival.Op == 0 || send == noSend {
		return Ruling{}
	}
	if l := ls.loggedLoss(new(log.writeAt(lostRecord{record: record{w.part, w.offset, rival.Value}, send: send}))); l != nil {
		return l.Ruling.Unproven()
	}
	if reuse, ok := ls.lifetimes.Deduplicated(rival.Value); ok && reuse.Earlier.Value == w.value {
		return asReusedEpoch(ls.ExplainByTxnState(reuse.Forgotten)).Unproven()
	}
	return Ruling{}
}

// ExplainUnwritten rules on the acknowledgement of a value that had too few copies. The ReusedEpoch
// exemption applies, but is proven only if the other producer's record kept the offset.
func (ls *List) ExplainUnwritten(value int64) Ruling {
	reuse, ok := ls.lifetimes.Deduplicated(value)
	if !ok {
		return Ruling{}
	}
	r := asReusedEpoch(ls.ExplainByTxnState(reuse.Forgotten))
	if !reuse.Survived {
		return r.Unproven()
	}
	return r
}

func (ls *List) mayBeDeduplicated(w *lostWrite) bool {
	_, ok := ls.lifetimes.Deduplicated(w.value)
	return ok
}

// decideDeduplicated applies the ReusedEpoch exemption to a write.
func (ls *List) decideDeduplicated(w *lostWrite) Ruling {
	reuse, ok := ls.lifetimes.Deduplicated(w.value)
	if !ok {
		return Ruling{}
	}
	r := ls.ExplainByTxnState(reuse.Forgotten)
	if !reuse.Survived {
		// If the earlier record was already gone, this one may have been stored and then lost.
		lostLater := ls.ExplainAt(w.part, intervals.At(w.offset), func(l *Loss) bool { return l.Earliest >= w.sent })
		if ls.logged == nil {
			lostLater.Status = max(lostLater.Status, Unspecified)
		}
		r.Status = min(r.Status, lostLater.Status)
	}
	return asReusedEpoch(r)
}

// asReusedEpoch turns a ruling on lost transaction state into one on a send that it deduplicated.
func asReusedEpoch(r Ruling) Ruling {
	if r.Status == Forbidden {
		return Ruling{}
	}
	state := r.Exemption
	r.Exemption = ReusedEpoch.Exemption(state.Scope)
	r.Exemption.Reason += ", " + state.Reason
	return r
}
