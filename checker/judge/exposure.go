package judge

// This file defines how lost log entries affect the verdict on transactions. Kafka's transaction
// protocol assumes that its logs are durable, and specifies nothing after a loss.
//
// The effects of a transaction are its records and consumer offsets. An effect is called exposed if
// a loss may have removed its commit or abort marker, or its coordinator state. An exposed effect
// may have any outcome. Every other effect must have the outcome of its transaction.

import (
	"slices"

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

// ruleOnExposure rules on a wrong outcome of an effect. The outcome is forbidden unless a loss had
// exposed the effect by the time asOf: either the effect's log lost entries that can include its
// marker, or the coordinator lost the transaction's state.
func (f *runFacts) ruleOnExposure(e effect, asOf int64) ruling {
	if e.txn == nil {
		return ruling{}
	}
	lifetime := f.lifetimes.LifetimeOf(e.txn)
	return f.forbidIfLateRequest(e.txn,
		losses.MostLenient(f.rulingFromLostMarker(e, lifetime, asOf), f.rulingFromLostTxnState(e, lifetime, asOf)))
}

// rulingFromLostMarker looks for lost entries, at or after a record, that were stored during the
// transaction's lifetime. For consumer offsets, it looks in the offsets topic. Event logs must show
// that one of those entries belongs to the transaction's producer.
func (f *runFacts) rulingFromLostMarker(e effect, lifetime txnlife.Lifetime, asOf int64) ruling {
	logs, record := f.nodeLogs(), e.record
	if record == nil {
		return f.losses.ExplainStored(losses.Offsets, losses.AnyPartition, lifetime, func(l *losses.Loss) bool {
			mayHavePending := logs == nil || logs.MayIncludePending(l.EntriesDuring(lifetime), e.txn.By.ProducerID)
			return mayHavePending && l.Earliest <= asOf
		})
	}
	lifetime.Began = max(lifetime.Began, record.Call)
	return f.losses.ExplainByMarker(record.Part, lifetime, func(l *losses.Loss) bool {
		mayHaveMarker := logs == nil || logs.IncludeMarker(l.EntriesDuring(lifetime), &e.txn.By, record.Part, record.Offset)
		return mayHaveMarker && l.Earliest <= asOf && l.Last >= record.Offset
	})
}

// rulingFromRolledBackMarker rules on an offset that stays pending, for the transactions that a successful
// stable fetch had ruled out. A later loss can remove such a transaction's marker, so that its offset is pending
// again. The hang is then at best unspecified, because no operation shows which transaction causes it.
func (a anomaly) rulingFromRolledBackMarker() (r ruling) {
	lastFetch, hangStart := a.fetchesAroundHang()
	logs, superseded := a.nodeLogs(), make(map[int64]bool) // by producer ID
	for i := range slices.Backward(a.run.Txns) {
		t := &a.run.Txns[i]
		hasCommit := func(types ...histories.Type) bool {
			return slices.ContainsFunc(t.Offsets, func(o recorded.GroupOffset) bool { return o.Part == a.Part && slices.Contains(types, o.Type) })
		}
		if superseded[t.By.ProducerID] || !hasCommit(histories.OK, histories.Weak, histories.Info) {
			continue
		}
		// A marker ends all of its producer's pending offsets.
		superseded[t.By.ProducerID] = hasCommit(histories.OK) && t.End.Type == histories.OK && t.End.Return <= hangStart
		lifetime := a.lifetimes.LifetimeOf(t)
		explained := a.losses.ExplainStored(losses.Offsets, losses.AnyPartition, lifetime, func(l *losses.Loss) bool {
			followsFetch := t.First.Call < lastFetch && lastFetch <= l.Latest && l.Earliest <= a.endTime
			return followsFetch && (logs == nil || logs.MayIncludePending(l.EntriesDuring(lifetime), t.By.ProducerID))
		})
		r = losses.MostLenient(r, a.forbidIfLateRequest(t, explained))
	}
	return r.Unproven()
}

// fetchesAroundHang returns when the last successful stable fetch before a pending offset's hang was invoked,
// or -1 if there is none, and when the first one after it was rejected because of a pending offset.
func (a anomaly) fetchesAroundHang() (lastFetch, hangStart int64) {
	fetches := slices.DeleteFunc(slices.Clone(a.run.GroupOffsets), func(f recorded.GroupOffset) bool {
		return f.Part != a.Part || !f.Stable || f.Return > a.endTime
	})
	lastFetch, hangStart = -1, a.endTime
	for i := range fetches {
		if f := &fetches[i]; f.Type == histories.OK {
			lastFetch = max(lastFetch, f.Call)
		}
	}
	for i := range fetches {
		if f := &fetches[i]; f.Code == histories.CodeUnstableOffsetCommit && f.Call >= lastFetch {
			hangStart = min(hangStart, f.Return)
		}
	}
	return lastFetch, hangStart
}

// rulingFromLostTxnState looks for a loss of the coordinator's state before the transaction's
// markers were complete, or for losses that let another producer get the transaction's epoch.
func (f *runFacts) rulingFromLostTxnState(e effect, lifetime txnlife.Lifetime, asOf int64) ruling {
	var grants []ruling
	for _, grant := range f.lifetimes.SharedEpoch(e.txn, e.record) {
		grant.By = min(grant.By, asOf)
		grants = append(grants, f.losses.ExplainByTxnState(grant))
	}
	return losses.MostLenient(f.losses.ExplainByTxnState(txnlife.Forgotten{
		ID: e.txn.By.ID, Stored: lifetime, By: min(asOf, lifetime.Settled),
	}), losses.Strictest(grants...))
}

// forbidIfLateRequest returns r, unless a delayed request, such as an earlier transaction's EndTxn,
// explains t's outcome without any loss. The anomaly is then forbidden.
func (f *runFacts) forbidIfLateRequest(t *recorded.Txn, r ruling) ruling {
	if r.Status != losses.Forbidden && f.lifetimes.Late(t) != nil {
		return ruling{DenialReason: "a late request changed the outcome of the transaction"}
	}
	return r
}

// ruleOnExposureToCommit is like ruleOnExposure, for an effect that became visible. A loss cannot
// create a commit marker, so another commit by the producer must have written it. Unless the
// coordinator also lost state, that commit must belong to a later transaction in the same log.
func (f *runFacts) ruleOnExposureToCommit(e effect, asOf int64) (r ruling) {
	exposed := f.ruleOnExposure(e, asOf)
	if exposed.Status == losses.Forbidden {
		return exposed
	}
	lifetime := f.lifetimes.LifetimeOf(e.txn)
	stateLost := losses.MostLenient(f.rulingFromLostTxnState(e, lifetime, asOf),
		f.losses.ExplainByTxnState(txnlife.Forgotten{ID: e.txn.By.ID, Stored: lifetime, By: asOf}))
	for other := range f.lifetimes.OtherCommits(e.txn, asOf) {
		sameLog := e.record == nil && len(other.Offsets) > 0 ||
			e.record != nil && slices.ContainsFunc(other.Sends, func(i int32) bool {
				return f.run.Sends[i].Part == e.record.Part
			})
		if sameLog && other.Commit.Invoke > e.txn.First.Invoke {
			return exposed
		}
		r = losses.Strictest(exposed, stateLost)
	}
	return r
}

// countExposedTransactions counts the transactions in which some wrong outcome would not be a
// violation.
func (f *runFacts) countExposedTransactions() (n int64) {
	for i := range f.run.Txns {
		t := &f.run.Txns[i]
		exposed := func(s *recorded.Send) bool {
			return f.ruleOnExposure(effect{t, s}, histories.Never).Status != losses.Forbidden
		}
		if len(t.Offsets) > 0 && exposed(nil) ||
			slices.ContainsFunc(t.Sends, func(s int32) bool { return exposed(&f.run.Whole().Sends[s]) }) {
			n++
		}
	}
	return n
}
