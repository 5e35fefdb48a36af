package judge

// This file decides whether lost log entries explain the records that a consumer or its group
// skipped. Each explain method returns a ruling: allowed, unspecified, or forbidden (the zero
// value). An anomaly's witnesses are the history operations that prove it. The final log is a
// partition's contents at the end of the run.

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/internal/nodelogs"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// ruleOnSkippedRecords rules on the records that one read skipped.
func (a anomaly) ruleOnSkippedRecords() ruling {
	if !a.involvesSends() {
		return a.rulingFromLostOffsets()
	}
	read := a.witnessedRead()
	return a.strictestOverRecords(func(s *recorded.Send, offset int64) ruling {
		if read == nil || hasOffset(read.Msgs, offset) {
			return a.rulingFromLossAt(offset, s.Value)
		}
		r := a.ruleOnSkippedRecord(read, s, offset)
		// The anomaly names the first record at an offset. The read also skipped any that replaced it.
		if i := a.losses.FinalSend(a.Part, offset); i >= 0 && !a.run.Compactable(i) &&
			(!read.ReadCommitted || !a.run.MayHide(i)) {
			if final := &a.run.Whole().Sends[i]; final != s && final.Invoke < read.Done {
				r = losses.Strictest(r, a.ruleOnSkippedRecord(read, final, offset))
			}
		}
		return a.restrictIfHole(read, s, offset, r)
	})
}

func (a anomaly) ruleOnSkippedRecord(read *recorded.Read, s *recorded.Send, offset int64) ruling {
	if s.Type == histories.OK { // the witnesses name only the first few sends
		a.endTime = max(a.endTime, s.Return)
	}
	r := a.rulingFromLossAt(offset, s.Value)
	if r.Status == losses.Allowed {
		return r
	}
	r = losses.MostLenient(r, a.ruleOnOtherEntry(read, s, offset), a.ruleOnFilledGap(read, s, offset))
	if read.ReadCommitted || a.guarantee.Compacts { // compaction removes a record while it counts as aborted
		r = losses.MostLenient(r, a.ruleOnSkippedAsAborted(s, read))
	}
	return r
}

// ruleOnFilledGap covers a record that was sent after the read, and stored at an offset that the read's log
// had left empty. That needs the loss of the record which followed the gap.
func (a anomaly) ruleOnFilledGap(read *recorded.Read, s *recorded.Send, offset int64) ruling {
	next := slices.IndexFunc(read.Msgs, func(m histories.Message) bool { return m.Offset > offset })
	if s.Invoke < read.Done || next < 0 {
		return ruling{}
	}
	return a.rulingFromLossAt(read.Msgs[next].Offset, read.Msgs[next].Value)
}

// ruleOnOtherEntry covers a read of a lost version of the log, which had a marker or an aborted record
// at the offset of the skipped one.
func (a anomaly) ruleOnOtherEntry(read *recorded.Read, s *recorded.Send, offset int64) ruling {
	if logs := a.nodeLogs(); logs != nil {
		versions := append(logs.BehindResponses(nodelogs.Partition, a.Part, read.Done), logs.WithMessages(s.Value)...)
		return a.rulingFromFork(versions, intervals.At(offset))
	}
	maySkipOffsets := len(a.run.Txns) > 0 && read.F == histories.Poll
	older := maySkipOffsets && (s.Type != histories.OK || read.Invoke < s.Done || read.Node != s.Node)
	r := a.rulingFromMatchingLoss(intervals.At(offset), func(l *losses.Loss) bool {
		return l.Holes || older && (read.Call <= l.Latest || !a.showsFinalLog(read, l.First))
	})
	mayLackRecord := read.Node != s.Node || a.losses.DamagedBetween(read.Node, s.Call, read.Return)
	if r.Status != losses.Forbidden || !maySkipOffsets || !mayLackRecord || a.showsFinalLog(read, offset) {
		return r
	}
	// The node may have led without the record, until a later leader restored it. No response shows the
	// offsets of the markers that were lost then.
	return a.losses.ExplainAt(a.Part, intervals.From(0), func(l *losses.Loss) bool { return a.mayHaveSeen(read, l) }).Unproven()
}

// showsFinalLog reports whether a read returned a record of the final log, at or above an offset.
func (f *runFacts) showsFinalLog(read *recorded.Read, from int64) bool {
	return slices.ContainsFunc(read.Msgs, func(m histories.Message) bool {
		return m.Offset >= from && f.inFinalLog(read.Part, m.Offset, m.Value)
	})
}

// witnessedRead returns the read whose invocation and completion are both witnesses, or nil.
func (a anomaly) witnessedRead() *recorded.Read {
	reads := a.run.Reads
	for _, w := range a.Witnesses {
		i := sort.Search(len(reads), func(i int) bool { return reads[i].Done >= w })
		if i < len(reads) && reads[i].Done == w && slices.Contains(a.Witnesses, reads[i].Invoke) {
			return &reads[i]
		}
	}
	return nil
}

// ruleOnSkippedInputs rules on records that a consumer group moved past without producing output.
func (a anomaly) ruleOnSkippedInputs() ruling {
	if !a.isTransactional() { // the anomaly also names the message that the group processed at that offset
		return a.rulingFromLostRecord()
	}
	polls := a.memberPolls()
	r := a.strictestOverRecords(func(s *recorded.Send, offset int64) ruling {
		reused := a.ruleOnReusedOffset(polls, s, offset)
		if reused.Status == losses.Allowed {
			return reused
		}
		return losses.MostLenient(reused, a.ruleOnSkippedAsAborted(s, a.lastSkippingRead(s, offset)))
	})
	t := a.primaryTxn()
	if t == nil || len(a.Values) == 0 ||
		!slices.ContainsFunc(t.Inputs, func(in recorded.Input) bool { return hasValue(in.Msgs, a.Values[0]) }) {
		return r
	}
	// The transaction that processed them was not atomic.
	if t.Outcome != histories.Fail {
		var outputs []ruling
		for _, i := range t.Sends {
			outputs = append(outputs, a.ruleOnMissingRecord(&a.run.Whole().Sends[i], histories.Never))
		}
		r = losses.MostLenient(r, losses.Strictest(outputs...))
	}
	return losses.MostLenient(r, onlyIf(t.Outcome != histories.OK || len(t.Sends) == 0, a.ruleOnExposure(effect{txn: t}, a.endTime)))
}

// lastSkippingRead returns the last read that passed over a record after it was sent and before the
// anomaly was complete, or nil.
func (a anomaly) lastSkippingRead(s *recorded.Send, offset int64) *recorded.Read {
	for _, i := range slices.Backward(a.run.Part(s.Part).Reads) {
		r := &a.run.Reads[i]
		isInPeriod := s.Call <= r.Return && r.Return <= a.endTime
		coversOffset := r.From <= offset && offset < r.Next()
		if isInPeriod && coversOffset && !hasValue(r.Msgs, s.Value) {
			return r
		}
	}
	return nil
}

// ruleOnSkippedAsAborted rules on a transactional record that a read treated as aborted. Either
// that read or the later ones saw the wrong outcome. read may be nil.
func (a anomaly) ruleOnSkippedAsAborted(s *recorded.Send, read *recorded.Read) ruling {
	t := a.run.Txn(s.Txn)
	if t == nil || read == nil {
		return ruling{}
	}
	r := losses.MostLenient(a.ruleOnExposure(effect{t, s}, max(read.Return, t.Commit.Return)), a.ruleOnPossibleAbort(t, false))
	if a.run.Visibility(a.run.SendOf(s.Value)) != recorded.Visible {
		return r
	}
	// The record became visible again, so the abort marker that the read saw was lost too.
	return losses.Strictest(r, a.losses.ExplainAt(s.Part, intervals.From(s.Offset+1), func(l *losses.Loss) bool {
		return a.mayHaveSeen(read, l)
	}))
}

func hasValue(msgs []histories.Message, value int64) bool {
	return slices.ContainsFunc(msgs, func(m histories.Message) bool { return m.Value == value })
}

func hasOffset(msgs []histories.Message, offset int64) bool {
	return slices.ContainsFunc(msgs, func(m histories.Message) bool { return m.Offset == offset })
}
