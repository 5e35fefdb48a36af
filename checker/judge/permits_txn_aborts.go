package judge

// This file decides about records that became visible because their abort marker was lost.

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// lostAbortMarker decides whether another commit's marker may have made an aborted record visible.
func (t txnCase) lostAbortMarker(s *recorded.Send) (r ruling) {
	txn := t.run.Txn(s.Txn)
	t.life.Began = max(t.life.Began, s.Call)
	marker := t.missingMarker(s)
	if txn == nil || !marker.permitted {
		return ruling{}
	}
	forgot := func(u *recorded.Txn) ruling { return t.lostEntries(t.lives.Of(u), t.seen) }
	forgotAbort := stricter(marker, forgot(txn).of("transaction coordinator state"))
	for u := range t.lives.OtherCommits(txn, t.seen) {
		later := u.Commit.Invoke > txn.First.Invoke
		inPartition := slices.ContainsFunc(u.Sends, func(i int32) bool { return t.run.Sends[i].Part == s.Part })
		if later && inPartition { // its marker must follow the loss, unless the coordinator repeats it
			inTime := txnCase{t.permits, t.life, min(t.seen, t.lives.Of(u).Settled)}
			r = better(r, inTime.missingMarker(s), stricter(marker, forgot(u)))
		}
		switch {
		case !txnlife.SameEpoch(txn, u):
		case later: // the coordinator merges the two transactions
			r = better(r, forgotAbort)
		case inPartition: // it repeats the markers of the earlier commit
			r = better(r, stricter(forgotAbort, forgot(u)))
		}
		if compareRulings(r, marker) == 0 {
			break
		}
	}
	return r
}

// visibleDespiteAbort returns a ruling for each record of an aborted transaction that a consumer saw.
func (t txnCase) visibleDespiteAbort(txn *recorded.Txn) (all []ruling) {
	for _, i := range txn.Sends {
		s := &t.run.Whole().Sends[i]
		if r := t.firstRead(s); r != nil {
			all = append(all, txnCase{t.permits, t.life, r.Return}.lostAbortMarker(s))
		}
	}
	return all
}

// partlyAborted decides whether an indeterminate transaction may have been aborted. Its missing
// effects are then correct, and each effect that a consumer saw needs a lost abort marker.
func (t txnCase) partlyAborted(a *checker.Anomaly) ruling {
	txn := t.subject(a)
	if txn == nil || txn.Outcome != histories.Info {
		return ruling{}
	}
	if a.Class == checker.FencedCommit {
		t.life.Began = t.lives.EarliestAbort(txn)
	}
	all := t.visibleDespiteAbort(txn)
	if len(all) == 0 {
		return ruling{}
	}
	if len(txn.Offsets) > 0 && a.Kind != checker.WithOffsets {
		all = append(all, t.lostGroupState(&checker.Anomaly{Class: checker.AbortedRead}))
	}
	return t.unlessLate(a, stricter(all...))
}

// firstRead returns the first read_committed read that returned a record, or nil.
func (p *permits) firstRead(s *recorded.Send) *recorded.Read {
	run := p.run.Whole()
	for _, i := range run.Part(s.Part).Reads {
		if r := &run.Reads[i]; r.ReadCommitted && hasValue(r.Msgs, s.Value) {
			return r
		}
	}
	return nil
}

func hasValue(msgs []histories.Message, value int64) bool {
	return slices.ContainsFunc(msgs, func(m histories.Message) bool { return m.Value == value })
}
