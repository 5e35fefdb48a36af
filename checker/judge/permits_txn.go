package judge

// This file decides about anomalies of transactions. No configuration allows one directly. It is
// allowed only as the consequence of an allowed loss in a log that the transaction depends on: a
// topic partition, the transaction state log or the offsets topic.

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// transactional reports whether an anomaly is about transactions.
func (p *permits) transactional(a *checker.Anomaly) bool {
	return len(a.Txns) > 0 || a.Class == checker.HangingTransaction || a.Class == checker.SkippedMessage && len(p.run.Txns) > 0
}

// inTransaction reports whether a transaction sent a value.
func (p *permits) inTransaction(value int64) bool {
	s := p.run.SendOf(value)
	return s >= 0 && p.run.Sends[s].Txn != 0
}

// coversDirectly is covers for the class of a. A permit to duplicate or reorder records without any
// fault is for producers that are not idempotent, and transactional producers always are.
func (p *permits) coversDirectly(a *checker.Anomaly, c contract.Case) (bool, exemption) {
	if a.Class != checker.Duplicate && a.Class != checker.NonmonotonicSend || !slices.ContainsFunc(a.Values, p.inTransaction) {
		return p.covers(a.Class, c)
	}
	return cmp.Or(p.doubts, p.contract).ExemptsIf(a.Class, c, func(permit *contract.Permit) bool { return permit.From > 0 })
}

// hidesStored reports whether a poll-skip is about a non-transactional record that is in the final
// log, but not in the final read_committed read. No loss explains that.
func (p *permits) hidesStored(a *checker.Anomaly) bool {
	return slices.ContainsFunc(a.Values, func(value int64) bool {
		s := p.run.SendOf(value)
		return s >= 0 && p.run.Sends[s].Txn == 0 && p.run.Visibility(s) == recorded.Hidden
	})
}

// allAcks is the contract of Promise.Transactional.
type allAcks struct{ contract, doubts contract.Contract }

// lostDespiteAllAcks is permits.lost for a transactional record in a run whose other producers use
// weaker acks. The event logs allow losses by those acks, so the stricter contract must agree.
func (p *permits) lostDespiteAllAcks(a *checker.Anomaly, c contract.Case) (bool, exemption) {
	q := *p
	if q.contract, q.allAcks = &p.allAcks.contract, nil; p.doubts != nil {
		q.doubts = &p.allAcks.doubts
	}
	if ok, _ := q.covers(checker.LostWrite, c); !ok {
		return false, exemption{}
	}
	return q.lost(a, c)
}

// better returns the most lenient ruling: one explanation is enough.
func better(all ...ruling) ruling { return slices.MaxFunc(all, compareRulings) }

// stricter returns the strictest ruling: each part of an anomaly needs its own explanation.
func stricter(all ...ruling) ruling { return slices.MinFunc(all, compareRulings) }

func compareRulings(a, b ruling) int {
	leniency := func(r ruling) int {
		switch {
		case r.doubtful:
			return 1
		case r.permitted:
			return 2
		}
		return 0
	}
	return leniency(a) - leniency(b)
}

// of returns the ruling on a consequence of the loss that r is about.
func (r ruling) of(lost string) ruling {
	switch {
	case r.doubtful:
		r.why.Reason = "a possible consequence of a loss of " + lost + ": " + r.why.Reason
	case r.permitted:
		r.why.Reason = "a consequence of an allowed loss of " + lost + ": " + r.why.Reason
	}
	return r
}

// unproven makes a permission doubtful.
func (r ruling) unproven() ruling {
	r.doubtful = r.permitted
	return r
}

// txnCase is one anomaly of transactions.
type txnCase struct {
	*permits
	life txnlife.Life
	seen int64 // ns; a later loss cannot explain it
}

func (p *permits) ofTransaction(a *checker.Anomaly) ruling {
	t := txnCase{p, p.lives.OfAnomaly(a), p.provenAt(a)}
	switch a.Class {
	case checker.LostTransaction, checker.TornTransaction:
		return better(t.effects(a), t.partlyAborted(a))
	case checker.AbortedRead, checker.HangingTransaction:
		return t.effects(a)
	case checker.FencedCommit:
		return better(t.unlessLate(a, t.lostState()), t.partlyAborted(a), t.unfenced(a))
	case checker.PrecommittedRead:
		return t.unlessLate(a, t.lostState())
	case checker.DuplicateProcessing:
		return t.consumerOffsets(a)
	case checker.SkippedMessage:
		return t.skipped(a)
	}
	return ruling{}
}

// provenAt returns the time by which a had happened. A read before any commit request is wrong at
// once, however the transaction ends.
func (p *permits) provenAt(a *checker.Anomaly) int64 {
	c, _ := p.caseOf(a)
	if a.Class != checker.AbortedRead && a.Class != checker.PrecommittedRead || p.subject(a) == nil {
		return c.Seen
	}
	commit := &p.subject(a).Commit
	for _, w := range a.Witnesses {
		op := p.run.Op(w)
		read := op != nil && op.Type == histories.OK && (op.F == histories.Poll || op.F == histories.Committed)
		if read && (!commit.Is() || op.Index < commit.Invoke) {
			return op.Time
		}
	}
	return c.Seen
}

// subject returns the transaction that a is mainly about, or nil.
func (p *permits) subject(a *checker.Anomaly) *recorded.Txn {
	if len(a.Txns) == 0 {
		return nil
	}
	return p.run.Txn(a.Txns[0])
}

// effects decides about records and consumer offsets with the wrong outcome.
func (t txnCase) effects(a *checker.Anomaly) ruling {
	switch {
	case len(a.Values) > 0 && a.Kind == checker.WithOffsets:
		return stricter(t.records(a, a.Values), t.consumerOffsets(a))
	case len(a.Values) > 0:
		return t.records(a, a.Values)
	case a.Class == checker.HangingTransaction && len(a.Offsets) > 0: // retention removed its record
		return t.expiredBlocker(a)
	case a.Part < 0:
		return t.lostState()
	case a.Class == checker.HangingTransaction && len(a.Txns) > 1: // any of them may have the pending offset
		each := make([]ruling, len(a.Txns))
		for i, number := range a.Txns {
			each[i] = txnCase{t.permits, t.lives.Of(t.run.Txn(number)), t.seen}.consumerOffsets(a)
		}
		return better(each...)
	}
	return t.consumerOffsets(a)
}

// expiredBlocker decides about a hanging transaction that is not identified. It can be any with a
// record from the latest last stable offset that was above the log start offset, up to the blocked one.
func (t txnCase) expiredBlocker(a *checker.Anomaly) (r ruling) {
	run, from, to := t.run.Whole(), int64(0), a.Offsets[0]
	for _, i := range run.Part(a.Part).Reads {
		if read := &run.Reads[i]; read.ReadCommitted && max(read.From, read.Start) < read.LSO && read.LSO <= to {
			from = read.LSO
		}
	}
	for _, i := range run.Part(a.Part).Sends {
		s := &run.Sends[i]
		if s.Txn != 0 && (s.Type == histories.Info || from <= s.Offset && s.Offset <= to) {
			t.life = t.lives.Of(run.Txn(s.Txn))
			r = better(r, t.missingMarker(s), t.lostState())
		}
	}
	return r
}

// consumerOffsets decides about consumer offsets with the wrong outcome.
func (t txnCase) consumerOffsets(a *checker.Anomaly) ruling {
	return t.unlessLate(a, better(t.lostGroupState(a), t.lostState()))
}

// unlessLate overrides a ruling if a late request explains the anomaly without any loss.
func (t txnCase) unlessLate(a *checker.Anomaly, r ruling) ruling {
	if r.permitted && slices.ContainsFunc(a.Txns, func(n int64) bool { return t.lives.Late(t.run.Txn(n)) != nil }) {
		return ruling{denied: "a late request changed the outcome of the transaction"}
	}
	return r
}

// records decides about records with the wrong outcome. Each needs its own explanation.
func (t txnCase) records(a *checker.Anomaly, values []int64) ruling {
	all := make([]ruling, len(values))
	for n, value := range values {
		i := t.run.SendOf(value)
		if i < 0 {
			return ruling{}
		}
		s := &t.run.Whole().Sends[i] // with its offset, even if retention removed it
		switch state := t.run.Visibility(i); {
		case a.Class == checker.AbortedRead:
			all[n] = t.unlessLate(a, better(t.lostAbortMarker(s), t.lostState()))
		case state == recorded.Gone:
			all[n] = t.lostRecord(s)
		default:
			all[n] = t.unlessLate(a, better(t.missingMarker(s), t.lostState()))
			if state == recorded.Undetermined {
				all[n] = better(all[n], t.lostRecord(s))
			}
		}
	}
	return stricter(all...)
}

// lostRecord applies the ruling on a lost-write of the record.
func (t txnCase) lostRecord(s *recorded.Send) ruling {
	lost := checker.Anomaly{Class: checker.LostWrite, Part: s.Part, Values: []int64{s.Value}, Offsets: []int64{s.Offset}}
	if truth := &t.run.Part(s.Part).Truth; truth.Known {
		lost.Witnesses = []int64{s.Invoke, truth.Done}
	}
	return t.rule(&lost).of("records")
}

// lostMarker decides whether the marker for a record may have been lost. The transaction is then open
// again, until the producer's next marker ends it with either outcome.
func (t txnCase) lostMarker(part int32, offset int64) ruling {
	c := contract.Case{Group: t.group(part), Began: t.life.Began, Acked: t.life.Settled, Seen: t.seen, Ack: contract.AckAlone}
	k := t.contract
	if t.allAcks != nil {
		k = &t.allAcks.contract
	}
	// The coordinator retries a marker until it is acknowledged, but a lone leader may acknowledge it.
	alone, _ := k.Exempts(checker.LostWrite, c)
	logged := func(l *checker.Loss) bool {
		return l.Group == c.Group && (l.Full && t.allAcks == nil || alone) && t.life.LostMarker(l, part, offset)
	}
	reaches := func(p *contract.Permit) bool { return t.reach.reachesMarker(p, part, t.life) }
	return t.lossIn(k, c, logged, reaches).of("a transaction marker")
}

// missingMarker decides whether the marker for a record may have been lost, or never sent.
func (t txnCase) missingMarker(s *recorded.Send) ruling {
	return better(t.lostMarker(s.Part, s.Offset), t.unregistered(s))
}

// lostState decides whether the coordinator may have forgotten the unfinished transaction.
func (t txnCase) lostState() ruling {
	return t.lostEntries(t.life, min(t.seen, t.life.Settled)).of("transaction coordinator state")
}

// lostEntries decides whether the state log may have lost, by a time, entries that it stored in a period.
func (p *permits) lostEntries(stored txnlife.Life, by int64) ruling {
	logged := func(l *checker.Loss) bool { return l.Transactions && stored.Overlaps(l) }
	return txnCase{p, stored, by}.internalLoss(&p.txnLog, by, logged)
}

// lostGroupState decides whether the group may have lost the transaction's offsets or their marker.
func (t txnCase) lostGroupState(a *checker.Anomaly) ruling {
	const lost = "consumer offsets"
	switch {
	case t.promise.Offsets.InLog:
		return t.internalLoss(&t.offsets, t.seen, func(l *checker.Loss) bool { return l.Offsets && t.life.Overlaps(l) }).of(lost)
	case !t.promise.Offsets.Beside, a.Class == checker.AbortedRead, a.Class == checker.HangingTransaction,
		a.Class == checker.SkippedMessage:
		return ruling{} // offsets outside the log can only go back
	}
	c := contract.Case{Group: contract.AnyGroup, Began: t.life.Began, Seen: t.seen}
	ok, why := t.beside(checker.OffsetRegress, c)
	if !ok { // pending offsets are lost more easily than committed ones
		c.Seen = min(c.Seen, t.life.Settled)
		ok, why = t.covers(checker.TornTransaction, c)
	}
	return ruling{permitted: ok, why: why}.of(lost)
}

// internalLoss decides whether an internal topic may have lost the transaction's entries by a time.
func (t txnCase) internalLoss(k *contract.Contract, by int64, logged func(*checker.Loss) bool) ruling {
	c := contract.Case{Group: contract.AnyGroup, Began: t.life.Began, Acked: t.life.Settled, Seen: by, Ack: contract.AckAlone}
	possible := t.lossIn(k, c, logged, func(*contract.Permit) bool { return true })
	// Internal topics are not sampled. If the fault spared every sampled partition, a loss is unproven.
	return better(t.lossIn(k, c, logged, func(p *contract.Permit) bool {
		return slices.ContainsFunc(t.run.Parts, func(part *recorded.Part) bool { return !p.Spares(part.ID) })
	}), possible.unproven())
}

// lossIn looks for an allowed loss in the event logs or, without them, among the permits of k.
func (t txnCase) lossIn(k *contract.Contract, c contract.Case, logged func(*checker.Loss) bool,
	reaches func(*contract.Permit) bool,
) ruling {
	for i := range t.losses {
		if l := &t.losses[i]; t.seen >= max(l.From, l.At) && logged(l) {
			return ruling{permitted: true, why: exemptionOf(l)}
		}
	}
	c.Seen += min(t.reach.lag, histories.Never-c.Seen)
	if ok, why := k.ExemptsIf(checker.LostWrite, c, reaches); ok && t.losses == nil {
		return ruling{permitted: true, why: why}
	}
	ok, why := k.Doubts().ExemptsIf(checker.LostWrite, c, reaches)
	return ruling{permitted: ok, doubtful: ok, why: why}
}
