package losses

// This file lists the records that were acknowledged or read, and are gone.

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/retention"
	"github.com/assay-project/assay/histories"
)

// ReusedEpoch is the exemption for a send that a partition acknowledged without storing it.
var ReusedEpoch = contract.Definition{
	Name:    "judge/reused-producer-epoch",
	Classes: []checker.Class{checker.LostWrite},
	Condition: "an allowed loss of transaction state gave two producers the same epoch, and a batch that was never read " +
		"was acknowledged at the offsets of the other producer's batch with the same sequence numbers",
	Reason: "the partition took the send for a retry by another producer with the same epoch",
	Source: "KIP-98: Idempotent Producer Guarantees",
}

// record is a value at one place. A retry can store the same value at another offset.
type record struct {
	part          int32
	offset, value int64 // offset is histories.Unset if it is unknown
}

// write is a record that is gone, or is supposed to be.
type write struct {
	record
	contract.Case
	send     int32 // index into Run.Sends, or noSend
	sent     int64 // ns
	present  int64 // when it was acknowledged or first read, ns
	acked    bool  // at this offset; otherwise it was only read there
	reported bool  // a checker reports it, so it needs an exemption

	mechanism candidate
}

// Record returns the loss of a value at an offset, or nil if it is not known to be lost.
func (x *List) Record(part int32, offset, value int64) *Loss {
	return x.records[record{part, offset, value}]
}

// Reported returns the ruling on the loss that a lost-write or rolled-back-read reports.
func (x *List) Reported(a *checker.Anomaly) Ruling {
	if l := x.records[recordOf(a)]; l != nil && x.identifies(a) {
		return l.Ruling
	}
	return x.decide(new(x.reportedWrite(a))).Ruling
}

// identifies reports whether an anomaly names a unique message. Values of other operations may repeat.
func (x *List) identifies(a *checker.Anomaly) bool {
	return len(a.Values) > 0 && x.run.SendOf(a.Values[0]) >= 0
}

// Protected reports whether the loss of an acknowledged write is, or would have been, a violation.
// send is an index into Run.Sends, or -1 for any other write. It is not for concurrent use.
func (x *List) Protected(send int32, c contract.Case) bool {
	w := write{record: record{offset: histories.Unset}, Case: c, send: send, sent: c.Began, acked: true, reported: true}
	if send != noSend {
		s := &x.run.Whole().Sends[send]
		w.record = record{s.Part, s.Offset, s.Value}
		if l := x.records[w.record]; l != nil {
			return l.Ruling.Status == Forbidden
		}
	}
	return x.decide(&w).Status == Forbidden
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

func (x *List) reportedWrite(a *checker.Anomaly) write {
	w := write{record: recordOf(a), acked: a.Class == checker.LostWrite, reported: true}
	w.mechanism.head = a.Kind == retention.Premature
	w.send, w.Group = x.run.SendOf(w.value), x.Group(a.Part)
	w.Began, w.Seen = Period(x.run, a)
	if w.send != noSend {
		s := &x.run.Whole().Sends[w.send]
		w.sent, w.present = s.Call, s.Call
		for _, witness := range a.Witnesses {
			if op := x.run.Op(witness); op != nil && op.F == histories.Poll {
				w.present = op.Time
			}
		}
		if s.Type == histories.OK {
			w.acknowledge(s)
		}
		return w
	}
	if op := writeOf(x.run, a, w.value, histories.Invoke); op != nil && w.acked {
		w.sent, w.Ack = op.Time, contract.AckFull
	}
	if op := writeOf(x.run, a, w.value, histories.OK); op != nil {
		w.Acked, w.present = op.Time, op.Time
	}
	return w
}

func (w *write) acknowledge(s *recorded.Send) {
	w.acked, w.Ack, w.Acked, w.present = true, contract.AckOf(s.Acks), s.Return, s.Return
}

// addPartitions lists the losses of topic partitions, queues and registers.
func (x *List) addPartitions(report *checker.Report) {
	var gone []write
	for a := range report.All() {
		if a.Class == checker.LostWrite || a.Class == checker.RolledBackRead {
			gone = append(gone, x.reportedWrite(a))
		}
	}
	x.parts = make(map[int32]*partitionLog)
	for _, p := range x.run.Whole().Parts {
		if len(p.Sends) > 0 {
			x.parts[p.ID] = x.readPartition(p)
			gone = append(gone, x.parts[p.ID].gone...)
		}
	}
	// A checker's report of a record precedes the other evidence of it.
	slices.SortStableFunc(gone, func(a, b write) int {
		return cmp.Or(cmp.Compare(a.part, b.part), cmp.Compare(a.offset, b.offset), cmp.Compare(a.value, b.value))
	})
	var previous *Loss
	var forbidden []*write
	for i := range gone {
		w := &gone[i]
		if i > 0 && gone[i-1].record == w.record && w.send != noSend {
			continue
		}
		if d := x.decide(w); d.Status == Forbidden {
			forbidden = append(forbidden, w)
		} else {
			previous = x.addRecord(w, d, previous)
		}
	}
	for _, w := range forbidden { // deduplication depends on the other losses
		d := decision{Ruling: Any(Ruling{Denied: w.mechanism.denied}, x.deduplicated(w))}
		if w.reported || d.Status != Forbidden {
			previous = x.addRecord(w, d, previous)
		}
	}
	for _, p := range x.run.Parts {
		if x.parts[p.ID] != nil {
			x.addTruncations(x.parts[p.ID])
		}
	}
}

// addRecord lists the loss of one record, or extends the previous loss if it continues that.
func (x *List) addRecord(w *write, d decision, previous *Loss) *Loss {
	if d.logged != nil {
		x.records[w.record] = d.logged
		return previous
	}
	switch l := x.lossOf(w, d); {
	case previous == nil, previous.Ruling != l.Ruling, previous.Full != l.Full, !slices.Equal(previous.Parts, l.Parts),
		!previous.Overlaps(l.First-1, l.Last), (previous.Last == Unbounded) != (l.Last == Unbounded):
		previous = x.add(l)
	default:
		previous.Last = max(previous.Last, l.Last)
		previous.From, previous.Until = min(previous.From, l.From), max(previous.Until, l.Until)
		previous.At, previous.By = min(previous.At, l.At), max(previous.By, l.By)
	}
	x.records[w.record] = previous
	return previous
}

// decision is the ruling on the loss of one write, with what it rests on.
type decision struct {
	Ruling
	logged *Loss            // includes the write; or nil
	permit *contract.Permit // covers it; or nil
}

// decide rules on the loss of one write.
func (x *List) decide(w *write) (d decision) {
	k := x.policyFor(w)
	// Event logs allow losses by the weakest acks of the run, so a stricter policy must agree.
	reaches := func(p *contract.Permit) bool { return x.reaches(p, w) }
	if l := x.loggedLoss(w); l != nil && (k == &x.Messages || k.Decide(checker.LostWrite, w.Case, reaches).Status == Allowed) {
		return decision{Ruling: l.Ruling, logged: l}
	}
	// Among equal rulings, prefer an exemption that had not ended when the write was last seen.
	var lastSeen int64
	if log := x.parts[w.part]; log != nil {
		lastSeen = log.sightings[w.record].call
	}
	for p, r := range x.lossPermits(k) {
		better := d.permit == nil || r.Status == d.Status && d.permit.Until < min(lastSeen, p.Until)
		if better && x.covers(p, w) {
			d = decision{Ruling: r, permit: p}
		}
	}
	if d.permit != nil {
		return d
	}
	if p := w.mechanism.doubted; p != nil {
		d = decision{Ruling: Ruling{Status: Unspecified, Exemption: p.Exemption()}, permit: p}
		d.Exemption.Reason = w.mechanism.denied
		return d
	}
	return decision{Ruling: Ruling{Denied: w.mechanism.denied}}
}

func (x *List) policyFor(w *write) *Policy {
	if w.acked && w.send != noSend && x.run.Sends[w.send].Txn != 0 {
		return x.allAcks
	}
	return &x.Messages
}

// covers reports whether a permit allows the loss of a write. One for rolled-back reads does not cover
// acknowledged writes.
func (x *List) covers(p *contract.Permit, w *write) bool {
	return (p.Class == checker.LostWrite || !w.acked) && p.Covers(&w.Case) && x.reaches(p, w)
}

// reaches reports whether a permit's mechanism can have removed a write. Most is known about a message
// that was acknowledged and is missing from the final log.
func (x *List) reaches(p *contract.Permit, w *write) bool {
	log := x.parts[w.part]
	if log != nil && w.send != noSend && (w.Acked == 0 || !w.reported) {
		return log.reaches(p, w)
	}
	w.mechanism.reach, w.mechanism.send = x.reach, w.send
	if !w.mechanism.within(p) {
		return false
	}
	if p.Mechanism == "" || leavesHoles(p) {
		return true
	}
	if log == nil {
		return w.send != noSend || w.offset == histories.Unset || x.inCompactedTail(p, w)
	}
	if _, gone := log.sightings[w.record]; gone && !log.inLostTail(p, w) {
		w.mechanism.doubt(p, noBreak)
		return false
	}
	return true
}

// lossOf describes the loss of one write that no event log shows.
func (x *List) lossOf(w *write, d decision) Loss {
	l := Loss{
		Log: Partition, Group: w.Group, First: w.offset, Last: w.offset, From: w.sent, Until: max(w.sent, w.present),
		At: w.sent, By: w.Seen, Evidence: Missing, Full: w.Ack == contract.AckFull, Ruling: d.Ruling,
	}
	if w.part >= 0 {
		l.Parts = []int32{w.part}
	}
	if w.offset == histories.Unset {
		l.First, l.Last = 0, Unbounded
	}
	if log := x.parts[w.part]; log != nil && w.offset != histories.Unset {
		l.By = min(l.By, Later(log.goneBy(w), checker.Fenced))
	}
	if d.permit == nil {
		return l
	}
	// Any other fault with the same ruling may have been the cause instead.
	from, until := d.permit.From, d.permit.Until
	for p, r := range x.lossPermits(x.policyFor(w)) {
		if (p.From < from || p.Until > until) && r.Status == d.Status && x.covers(p, w) {
			from, until = min(from, p.From), max(until, p.Until)
		}
	}
	l.At, l.By = max(l.At, from-x.lag), min(l.By, until)
	return l
}

// deduplicated applies ReusedEpoch.
func (x *List) deduplicated(w *write) Ruling {
	reuse, ok := x.lives.Deduplicated(w.value)
	if !ok {
		return Ruling{}
	}
	r := x.Forgot(reuse.Forgotten)
	if !reuse.Survived {
		// If the earlier record was already gone, this one may have been stored and then lost.
		lostLater := x.Explain(Partition, w.part, func(l *Loss) bool { return l.At >= w.sent && l.Overlaps(w.offset, w.offset) })
		if x.logged == nil {
			lostLater.Status = max(lostLater.Status, Unspecified)
		}
		r.Status = min(r.Status, lostLater.Status)
	}
	if r.Status == Forbidden {
		return Ruling{}
	}
	state := r.Exemption
	r.Exemption = ReusedEpoch.Exemption(state.Scope)
	r.Exemption.Reason += ", " + state.Reason
	return r
}
