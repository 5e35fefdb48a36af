package judge

// This file decides about committed records that a consumer or its group skipped in a run with
// transactions.

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// byCommittedRead reports whether the witnesses of a poll-skip include a read_committed request. Only
// the skipping read is listed with its invocation.
func (p *permits) byCommittedRead(a *checker.Anomaly) bool {
	return slices.ContainsFunc(a.Witnesses, func(w int64) bool {
		op := p.run.Op(w)
		return op != nil && op.Type == histories.Invoke && op.ReadCommitted
	})
}

// maybeCompacted reports whether a is about a gap in a read of a compacted topic. Compaction removes
// records while they count as aborted, so read_uncommitted consumers skip them too.
func (p *permits) maybeCompacted(a *checker.Anomaly) bool {
	ofRead := a.Class == checker.PollSkip || a.Class == checker.Nonlinearizable
	if !p.promise.Compacts || !ofRead || len(a.Values) != 1 || len(a.Offsets) != 1 || !p.inTransaction(a.Values[0]) {
		return false
	}
	offset := a.Offsets[0]
	fills := func(m histories.Message) bool { return m.Offset == offset || m.Value == a.Values[0] }
	return slices.ContainsFunc(p.run.Part(a.Part).Reads, func(i int32) bool {
		r := &p.run.Reads[i]
		return r.From <= offset && offset < r.Next() && slices.Contains(a.Witnesses, r.Done) && !slices.ContainsFunc(r.Msgs, fills)
	})
}

// skippedAsAborted decides about committed records that a consumer skipped as aborted. Their commit
// marker may have been lost before the read. Or a coordinator aborted their transactions, and accepted
// their commits after losing that decision.
func (p *permits) skippedAsAborted(a *checker.Anomaly) (r ruling) {
	c, _ := p.caseOf(a)
	for n, value := range a.Values {
		i := p.run.SendOf(value)
		if i < 0 || p.run.Sends[i].Txn == 0 {
			return ruling{}
		}
		txn := p.run.Txn(p.run.Sends[i].Txn)
		if p.lives.Late(txn) != nil {
			return ruling{}
		}
		t := txnCase{p, p.lives.Of(txn), histories.Never}
		marker := txnCase{p, t.life, c.Seen}.abortedByMarkerLoss(i)
		if txn.Outcome != histories.OK {
			marker = better(marker, t.abortUndone(i, c.Seen))
		}
		if txn.Outcome == histories.OK {
			t.life.Settled = txn.End.Return
		}
		if own := better(t.lostState(), marker); n == 0 || compareRulings(own, r) < 0 {
			r = own
		}
	}
	return r
}

// abortUndone decides whether the i-th send may have been aborted until the last read that skipped it
// by a given time, and lost its abort marker afterwards.
func (t txnCase) abortUndone(i int32, by int64) ruling {
	s := &t.run.Whole().Sends[i]
	skip := t.readPast(s, s.Offset, by)
	if skip == nil {
		return ruling{}
	}
	read := skip.Return
	afterRead := func(times []int64) bool { return slices.Max(times) >= read }
	all := append(t.visibleDespiteAbort(t.run.Txn(s.Txn)), t.lostAbortMarker(s))
	return t.ifMarkerLosses(stricter(all...), s, min(t.life.Settled, read), afterRead)
}

// abortedByMarkerLoss decides whether an abort marker may have replaced the lost commit marker of the
// i-th send. If the record is visible at the end, a second loss must have removed that abort marker.
func (t txnCase) abortedByMarkerLoss(i int32) ruling {
	s := &t.run.Whole().Sends[i]
	r := t.missingMarker(s)
	if !r.permitted || t.run.Visibility(i) != recorded.Visible {
		return r
	}
	return t.ifMarkerLosses(r, s, t.seen, func(times []int64) bool { return slices.Min(times) < slices.Max(times) })
}

// ifMarkerLosses returns r if markers for s, stored by a given time, were lost at suitable times. Only
// event logs can show that.
func (t txnCase) ifMarkerLosses(r ruling, s *recorded.Send, storedBy int64, suitable func(times []int64) bool) ruling {
	if t.losses == nil {
		return r.unproven()
	}
	var times []int64
	stored := txnlife.Life{Began: t.life.Began, Settled: storedBy}
	for n := range t.losses {
		if l := &t.losses[n]; l.Group == t.group(s.Part) && stored.LostMarker(l, s.Part, s.Offset) {
			times = append(times, l.At)
		}
	}
	if len(times) == 0 || !suitable(times) {
		return ruling{}
	}
	return r
}

// skipped decides about inputs that have no output. Either the transaction that processed them was
// not atomic, or the group had passed their offsets before the input partition was truncated.
func (t txnCase) skipped(a *checker.Anomaly) ruling {
	if len(a.Values) == 0 || len(a.Offsets) != len(a.Values) {
		return ruling{}
	}
	each := make([]ruling, len(a.Values))
	for i := range each {
		one := *a
		one.Values, one.Offsets = a.Values[i:i+1], a.Offsets[i:i+1]
		each[i] = better(t.reusedOffset(&one, a.Offsets[0]), t.skippedAsAborted(&one))
	}
	r, processor := stricter(each...), t.subject(a)
	if processor == nil || !processed(processor, a.Values[0]) {
		return r
	}
	t.life = t.lives.Of(processor)
	var outputs []int64
	for _, s := range processor.Sends {
		outputs = append(outputs, t.run.Sends[s].Value)
	}
	if processor.Outcome != histories.Fail && len(outputs) > 0 {
		t.seen = histories.Never // the final reads show that the outputs are missing
		r = better(r, t.records(a, outputs))
	}
	if processor.Outcome != histories.OK || len(outputs) == 0 {
		r = better(r, t.consumerOffsets(a))
	}
	return r
}

func processed(t *recorded.Txn, value int64) bool {
	return slices.ContainsFunc(t.Inputs, func(in recorded.Input) bool { return hasValue(in.Msgs, value) })
}

// reusedOffset decides whether one skipped input may have taken the offset of a lost entry. The skip
// began at the offset first.
func (t txnCase) reusedOffset(a *checker.Anomaly, first int64) ruling {
	s, offset := t.send(a), a.Offsets[0]
	if s == nil {
		return ruling{}
	}
	t.seen = histories.Never
	c := contract.Case{Group: t.group(a.Part), Seen: s.Return}
	logged := func(l *checker.Loss) bool { return t.explains(l, a, contract.AckNone) }
	return t.lossIn(t.contract, c, logged, func(p *contract.Permit) bool {
		lostUpTo := func(o int64) bool {
			return slices.ContainsFunc(t.reach.evidence(a.Part).acks, func(lost ack) bool {
				return !lost.survived && lost.Offset+1 >= o && lost.Call <= min(p.Until, s.Return)
			})
		}
		// Markers and unacknowledged records take offsets too, which only a read shows.
		return lostUpTo(offset) || lostUpTo(first) && t.readPast(s, offset, histories.Never) != nil
	}).of("input records")
}

// readPast returns the last read, by a given time, that passed an offset without returning the record
// that has it now, or nil.
func (t txnCase) readPast(s *recorded.Send, offset, by int64) *recorded.Read {
	for _, i := range slices.Backward(t.run.Part(s.Part).Reads) {
		if r := &t.run.Reads[i]; r.Return <= by && r.From <= offset && offset < r.Next() && !hasValue(r.Msgs, s.Value) {
			return r
		}
	}
	return nil
}
