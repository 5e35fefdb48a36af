package judge

// This file has the rule for transactions. The protocol assumes that its logs are durable, and
// specifies nothing after a loss. So a loss exposes some effects of some transactions, and an exposed
// effect may have any outcome. Every other effect must have the outcome of its transaction.

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// effect is one record of a transaction or, if record is nil, its consumer offsets.
type effect struct {
	txn    *recorded.Txn
	record *recorded.Send
}

// exposed decides whether a loss had exposed an effect by a given time. That is so if the effect's log
// lost entries that can include its marker, or if the coordinator lost the transaction's state.
func (f *facts) exposed(e effect, by int64) ruling {
	if e.txn == nil {
		return ruling{}
	}
	life := f.lives.Of(e.txn)
	return f.unlessLate(e.txn, losses.Any(f.lostMarker(e.record, life, by), f.lostState(e, life, by)))
}

// lostMarker looks for lost entries that were stored during a life, from a record on. For a nil
// record, it looks in the offsets topic.
func (f *facts) lostMarker(record *recorded.Send, life txnlife.Life, by int64) ruling {
	if record == nil {
		return f.losses.Explain(losses.Offsets, losses.AnyPartition, func(l *losses.Loss) bool { return l.At <= by && l.StoredDuring(life) })
	}
	life.Began = max(life.Began, record.Call)
	return f.losses.ExplainByMarker(record.Part, func(l *losses.Loss) bool {
		return l.At <= by && l.StoredDuring(life) && l.Last >= record.Offset
	})
}

// lostState looks for a loss of the coordinator's state before the transaction's markers were complete,
// or for losses that let another producer get the transaction's epoch.
func (f *facts) lostState(e effect, life txnlife.Life, by int64) ruling {
	var grants []ruling
	for _, grant := range f.lives.SharedEpoch(e.txn, e.record) {
		grant.By = min(grant.By, by)
		grants = append(grants, f.losses.Forgot(grant))
	}
	return losses.Any(f.losses.Forgot(txnlife.Forgotten{ID: e.txn.By.ID, Stored: life, By: min(by, life.Settled)}), losses.Each(grants...))
}

// unlessLate overrides a ruling if a late request explains the outcome without any loss.
func (f *facts) unlessLate(t *recorded.Txn, r ruling) ruling {
	if r.Status != losses.Forbidden && f.lives.Late(t) != nil {
		return ruling{Denied: "a late request changed the outcome of the transaction"}
	}
	return r
}

// exposedToCommit is exposed for an effect that became visible. No loss invents a commit marker, so
// another commit of the producer must have provided it. Unless the coordinator lost state as well, that
// is a later transaction in the same log.
func (f *facts) exposedToCommit(e effect, by int64) (r ruling) {
	exposed := f.exposed(e, by)
	if exposed.Status == losses.Forbidden {
		return exposed
	}
	life := f.lives.Of(e.txn)
	confused := losses.Any(f.lostState(e, life, by), f.losses.Forgot(txnlife.Forgotten{ID: e.txn.By.ID, Stored: life, By: by}))
	for u := range f.lives.OtherCommits(e.txn, by) {
		sameLog := e.record == nil && len(u.Offsets) > 0 ||
			e.record != nil && slices.ContainsFunc(u.Sends, func(i int32) bool { return f.run.Sends[i].Part == e.record.Part })
		if sameLog && u.Commit.Invoke > e.txn.First.Invoke {
			return exposed
		}
		r = losses.Each(exposed, confused)
	}
	return r
}

// exposedTransactions counts the transactions in which some wrong outcome would not be a violation.
func (f *facts) exposedTransactions() (n int64) {
	for i := range f.run.Txns {
		t := &f.run.Txns[i]
		exposed := func(s *recorded.Send) bool {
			return f.exposed(effect{t, s}, histories.Never).Status != losses.Forbidden
		}
		if len(t.Offsets) > 0 && exposed(nil) || slices.ContainsFunc(t.Sends, func(s int32) bool { return exposed(&f.run.Whole().Sends[s]) }) {
			n++
		}
	}
	return n
}

// The remaining functions find the effects that an anomaly is about.

func (a anomaly) transactional() bool {
	return len(a.Txns) > 0 || a.Class == checker.HangingTransaction || a.Class == checker.SkippedMessage && len(a.run.Txns) > 0
}

// subject returns the transaction that the anomaly is mainly about, or nil.
func (a anomaly) subject() *recorded.Txn {
	if len(a.Txns) == 0 {
		return nil
	}
	return a.run.Txn(a.Txns[0])
}

func (a anomaly) missingEffects() ruling {
	t := a.subject()
	if t == nil {
		return ruling{}
	}
	var missing []ruling
	if len(a.Values) > 0 {
		missing = append(missing, a.eachRecord(func(s *recorded.Send, _ int64) ruling { return a.missingRecord(s, a.seen) }))
	}
	lacksOffsets := len(a.Values) == 0 || a.Kind == checker.WithOffsets
	if lacksOffsets {
		missing = append(missing, a.missingOffsets(t, a.lives.Of(t)))
	}
	return losses.Any(losses.Each(missing...), a.abortedInstead(t, !lacksOffsets))
}

// missingRecord needs the loss of the record itself if it is gone from the log.
func (f *facts) missingRecord(s *recorded.Send, by int64) (r ruling) {
	if l := f.losses.Record(s.Part, s.Offset, s.Value); l != nil {
		r = l.Explains(l.Ruling)
	}
	if f.run.Visibility(f.run.SendOf(s.Value)) == recorded.Gone {
		return r
	}
	return losses.Any(f.exposed(effect{f.run.Txn(s.Txn), s}, by), r)
}

// missingOffsets decides about consumer offsets that were sent during a life, and did not last.
func (a anomaly) missingOffsets(t *recorded.Txn, life txnlife.Life) ruling {
	r := losses.Any(a.lostMarker(nil, life, a.seen), a.lostState(effect{txn: t}, life, a.seen))
	if a.promise.Offsets.Beside { // no log has them, and pending ones are lost more easily than committed ones
		committed := contract.Case{Group: contract.AnyGroup, Began: life.Began, Seen: a.seen}
		pending := committed
		pending.Seen = min(a.seen, life.Settled)
		r = losses.Any(r, a.sideOffsets(checker.OffsetRegress, committed), a.losses.Messages.Decide(checker.TornTransaction, pending, nil))
	}
	return a.unlessLate(t, r)
}

// abortedInstead decides whether a transaction without an acknowledged commit may have been aborted.
// Its missing effects are then correct, and its visible ones are wrong.
func (a anomaly) abortedInstead(t *recorded.Txn, withOffsets bool) ruling {
	if t.Outcome == histories.OK {
		return ruling{}
	}
	var visible []ruling
	for _, i := range t.Sends {
		s := &a.run.Whole().Sends[i]
		if read := a.lives.FirstRead(s.Value); read != histories.Never {
			visible = append(visible, a.exposedToCommit(effect{t, s}, read))
		}
	}
	if withOffsets && len(t.Offsets) > 0 {
		visible = append(visible, a.exposedToCommit(effect{txn: t}, a.seen))
	}
	return losses.Each(visible...)
}

func (a anomaly) visibleEffects() ruling {
	t := a.subject()
	if len(a.Values) > 0 {
		return a.eachRecord(func(s *recorded.Send, _ int64) ruling {
			return a.exposedToCommit(effect{t, s}, a.lives.FirstRead(s.Value))
		})
	}
	fetched := a.seen
	for _, w := range a.Witnesses {
		if op := a.run.Op(w); op != nil && op.F == histories.Committed && op.Type == histories.OK {
			fetched = op.Time
		}
	}
	return a.exposedToCommit(effect{txn: t}, fetched)
}

func (a anomaly) unfenced() ruling {
	t := a.subject()
	if t == nil {
		return ruling{}
	}
	last := effect{txn: t} // the last record that took effect
	for _, i := range t.Sends {
		if s := &a.run.Whole().Sends[i]; a.lives.FirstRead(s.Value) != histories.Never {
			last.record = s
		}
	}
	return losses.Any(a.unlessLate(t, a.lostState(last, a.lives.OfAnomaly(a.Anomaly), a.seen)), a.abortedInstead(t, true))
}

func (a anomaly) repeatedInputs() (r ruling) {
	for _, number := range a.Txns {
		r = losses.Any(r, a.missingOffsets(a.run.Txn(number), a.lives.OfAnomaly(a.Anomaly)))
	}
	for _, number := range a.Txns {
		r = a.unlessLate(a.run.Txn(number), r)
	}
	return r
}

func (a anomaly) blockingEffect() (r ruling) {
	switch {
	case len(a.Values) > 0:
		return a.eachRecord(func(s *recorded.Send, _ int64) ruling { return a.exposed(effect{a.subject(), s}, a.seen) })
	case len(a.Offsets) > 0: // retention has removed the record
		for s := range a.lives.Blockers(a.Part, a.Offsets[0], a.began) {
			r = losses.Any(r, a.exposed(effect{a.run.Txn(s.Txn), s}, a.seen))
		}
	case a.Part < 0: // the coordinator never finishes it
		life := a.lives.OfAnomaly(a.Anomaly)
		return a.losses.Forgot(txnlife.Forgotten{Stored: life, By: min(a.seen, life.Settled)})
	default: // any of the transactions may have the pending offset
		for _, number := range a.Txns {
			r = losses.Any(r, a.exposed(effect{txn: a.run.Txn(number)}, a.seen))
		}
	}
	return r
}
