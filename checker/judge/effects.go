package judge

// This file decides whether lost log entries explain a transaction anomaly. The effects of a
// transaction are its records and consumer offsets. An effect is exposed if a loss may have removed
// its transaction marker or coordinator state, and may then have the wrong outcome (see
// exposure.go). Each explain method returns a ruling: allowed, unspecified, or forbidden (the zero
// value).

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

func (a anomaly) isTransactional() bool {
	return len(a.Txns) > 0 || a.Class == checker.HangingTransaction || a.Class == checker.SkippedMessage && len(a.run.Txns) > 0
}

// primaryTxn returns the transaction that the anomaly is mainly about, or nil.
func (a anomaly) primaryTxn() *recorded.Txn {
	if len(a.Txns) == 0 {
		return nil
	}
	return a.run.Txn(a.Txns[0])
}

// ruleOnMissingEffects rules on a transaction whose records or offsets are partly or entirely
// missing.
func (a anomaly) ruleOnMissingEffects() ruling {
	t := a.primaryTxn()
	if t == nil {
		return ruling{}
	}
	var missing []ruling
	if len(a.Values) > 0 {
		missing = append(missing, a.strictestOverRecords(func(s *recorded.Send, _ int64) ruling {
			return a.ruleOnMissingRecord(s, a.endTime)
		}))
	}
	lacksOffsets := len(a.Values) == 0 || a.Kind == checker.WithOffsets
	if lacksOffsets {
		missing = append(missing, a.ruleOnMissingOffsets(t, a.lifetimes.LifetimeOf(t)))
	}
	return losses.MostLenient(losses.Strictest(missing...), a.ruleOnPossibleAbort(t, !lacksOffsets))
}

// ruleOnMissingRecord rules on a transactional record that consumers did not receive. If the record
// is missing from the log, only its own loss explains that.
func (f *runFacts) ruleOnMissingRecord(s *recorded.Send, by int64) (r ruling) {
	if l := f.losses.LossOfRecord(s.Part, s.Offset, s.Value); l != nil {
		r = l.ConsequenceRuling(l.Ruling)
	}
	if f.run.Visibility(f.run.SendOf(s.Value)) == recorded.Gone {
		return r
	}
	return losses.MostLenient(f.ruleOnExposure(effect{f.run.Txn(s.Txn), s}, by), r)
}

// ruleOnMissingOffsets rules on consumer offsets that were sent during a transaction's lifetime but
// did not persist.
func (a anomaly) ruleOnMissingOffsets(t *recorded.Txn, lifetime txnlife.Lifetime) ruling {
	r := losses.MostLenient(a.rulingFromLostMarker(effect{txn: t}, lifetime, a.endTime),
		a.rulingFromLostTxnState(effect{txn: t}, lifetime, a.endTime))
	if a.guarantee.Offsets.Beside { // outside the log, pending offsets are lost more easily than committed ones
		committed := contract.Case{Group: contract.AnyGroup, Began: lifetime.Began, Seen: a.endTime}
		pending := committed
		pending.Seen = min(a.endTime, lifetime.Settled)
		r = losses.MostLenient(r, a.decideExternalOffsets(checker.OffsetRegress, committed),
			a.losses.Messages.Decide(checker.TornTransaction, pending, nil))
	}
	return a.forbidIfLateRequest(t, r)
}

// ruleOnPossibleAbort decides whether a transaction without an acknowledged commit may have been
// aborted. Its missing effects are then correct, and its visible ones are wrong.
func (a anomaly) ruleOnPossibleAbort(t *recorded.Txn, withOffsets bool) ruling {
	if t.Outcome == histories.OK {
		return ruling{}
	}
	var visible []ruling
	for _, i := range t.Sends {
		s := &a.run.Whole().Sends[i]
		if read := a.lifetimes.FirstRead(s.Value); read != histories.Never {
			visible = append(visible, a.ruleOnExposureToCommit(effect{t, s}, read))
		}
	}
	if withOffsets && len(t.Offsets) > 0 {
		visible = append(visible, a.ruleOnExposureToCommit(effect{txn: t}, a.endTime))
	}
	return losses.Strictest(visible...)
}

// ruleOnVisibleEffects rules on records or offsets that were read although their transaction had
// not committed.
func (a anomaly) ruleOnVisibleEffects() ruling {
	t := a.primaryTxn()
	if len(a.Values) > 0 {
		return a.strictestOverRecords(func(s *recorded.Send, _ int64) ruling {
			return a.ruleOnExposureToCommit(effect{t, s}, a.lifetimes.FirstRead(s.Value))
		})
	}
	fetched := a.endTime
	for _, w := range a.Witnesses {
		if op := a.run.Op(w); op != nil && op.F == histories.Committed && op.Type == histories.OK {
			fetched = op.Time
		}
	}
	return a.ruleOnExposureToCommit(effect{txn: t}, fetched)
}

// ruleOnFencedCommit rules on a transaction that committed although its producer had been fenced.
func (a anomaly) ruleOnFencedCommit() ruling {
	t := a.primaryTxn()
	if t == nil {
		return ruling{}
	}
	last := effect{txn: t} // the last record that took effect
	for _, i := range t.Sends {
		if s := &a.run.Whole().Sends[i]; a.lifetimes.FirstRead(s.Value) != histories.Never {
			last.record = s
		}
	}
	return losses.MostLenient(a.forbidIfLateRequest(t,
		a.rulingFromLostTxnState(last, a.lifetimes.AnomalyLifetime(a.Anomaly), a.endTime)),
		a.ruleOnPossibleAbort(t, true))
}

// ruleOnDuplicateProcessing rules on an input record that several transactions processed.
func (a anomaly) ruleOnDuplicateProcessing() (r ruling) {
	for _, number := range a.Txns {
		r = losses.MostLenient(r, a.ruleOnMissingOffsets(a.run.Txn(number), a.lifetimes.AnomalyLifetime(a.Anomaly)))
	}
	for _, number := range a.Txns {
		r = a.forbidIfLateRequest(a.run.Txn(number), r)
	}
	return r
}

// ruleOnHangingTxn rules on a transaction that stays open.
func (a anomaly) ruleOnHangingTxn() (r ruling) {
	switch {
	case len(a.Values) > 0:
		return a.strictestOverRecords(func(s *recorded.Send, _ int64) ruling {
			return a.ruleOnExposure(effect{a.primaryTxn(), s}, a.endTime)
		})
	case len(a.Offsets) > 0 && a.run.Part(a.Part) != nil: // retention has removed the record
		for s := range a.lifetimes.Blockers(a.Part, a.Offsets[0], a.startTime) {
			r = losses.MostLenient(r, a.ruleOnExposure(effect{a.run.Txn(s.Txn), s}, a.endTime))
		}
	case a.Part < 0: // the coordinator never finishes it
		lifetime := a.lifetimes.AnomalyLifetime(a.Anomaly)
		return a.losses.ExplainByTxnState(txnlife.Forgotten{Stored: lifetime, By: min(a.endTime, lifetime.Settled)})
	default: // any of the transactions may have the pending offset
		for _, number := range a.Txns {
			r = losses.MostLenient(r, a.ruleOnExposure(effect{txn: a.run.Txn(number)}, a.endTime))
		}
		r = losses.MostLenient(r, a.rulingFromRolledBackMarker())
	}
	return r
}
