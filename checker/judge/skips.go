package judge

// This file decides whether lost log entries explain the records that a consumer or its group
// skipped. Each explain method returns a ruling: allowed, unspecified, or forbidden (the zero
// value). An anomaly's witnesses are the history operations that prove it. The final log is a
// partition's contents at the end of the run.

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/internal/intervals"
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
		return r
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
	// The read may have seen an older log, with a marker or an aborted record at that offset.
	maySkipOffsets := len(a.run.Txns) > 0 && read.F == histories.Poll
	older := maySkipOffsets && (s.Type != histories.OK || read.Invoke < s.Done || read.Node != s.Node)
	r = losses.MostLenient(r, a.rulingFromMatchingLoss(intervals.At(offset), func(l *losses.Loss) bool {
		return l.Holes || older && (read.Call <= l.Latest || !a.showsFinalLog(read, l.First))
	}))
	if maySkipOffsets {
		r = losses.MostLenient(r, a.ruleOnRestoredRecord(read, s, offset))
	}
	if read.ReadCommitted || a.guarantee.Compacts { // compaction removes a record while it counts as aborted
		r = losses.MostLenient(r, a.ruleOnSkippedAsAborted(s, read))
	}
	return r
}

// ruleOnRestoredRecord covers a record that a leader lost, and that a later leader still had. In between,
// a marker or an aborted record may have had its offset. The event logs must show both losses: that
// of the record before the read, and that of its replacement after it.
func (a anomaly) ruleOnRestoredRecord(read *recorded.Read, s *recorded.Send, offset int64) ruling {
	ofRecord := a.rulingFromMatchingLoss(intervals.At(offset), func(l *losses.Loss) bool {
		hasRecord := s.Call <= l.StoredUntil && l.StoredFrom <= s.Return
		coversAck := l.FullyAcked || !s.Full()
		return l.Evidence == losses.Logged && hasRecord && coversAck && l.Earliest <= read.Return
	})
	ofReplacement := a.losses.ExplainAt(a.Part, intervals.At(offset), func(l *losses.Loss) bool {
		existedAtRead := l.StoredFrom <= read.Return && read.Call <= l.Latest
		isReplacement := l.Evidence == losses.Logged && l.StoredFrom > s.Return
		return isReplacement && existedAtRead && !a.showsRestoredLog(read, offset, l)
	})
	return losses.Strictest(ofRecord, ofReplacement)
}

// showsRestoredLog reports whether a read returned a record of the final log, above an offset, that the
// lost branch cannot have had: it was acknowledged before that branch began, or sent after it ended.
func (f *runFacts) showsRestoredLog(read *recorded.Read, offset int64, branch *losses.Loss) bool {
	return slices.ContainsFunc(read.Msgs, func(m histories.Message) bool {
		i := f.run.SendOf(m.Value)
		if m.Offset <= offset || i < 0 || !f.inFinalLog(read.Part, m.Offset, m.Value) {
			return false
		}
		s := &f.run.Whole().Sends[i]
		isOlder := s.Type == histories.OK && s.Return < branch.StoredFrom
		return isOlder || s.Call > max(branch.Earliest, branch.StoredUntil)
	})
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
	r := a.strictestOverRecords(func(s *recorded.Send, offset int64) ruling {
		reused := a.losses.ExplainAt(a.Part, intervals.Between(offset-1, offset), func(l *losses.Loss) bool {
			return l.Last != losses.Unbounded || s.Call <= l.Latest
		})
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

// lastSkippingRead returns the last read that passed over a record before the anomaly was complete,
// or nil.
func (a anomaly) lastSkippingRead(s *recorded.Send, offset int64) *recorded.Read {
	for _, i := range slices.Backward(a.run.Part(s.Part).Reads) {
		r := &a.run.Reads[i]
		if r.Return <= a.endTime && r.From <= offset && offset < r.Next() && !hasValue(r.Msgs, s.Value) {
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
		return l.StoredFrom <= read.Return && read.Call <= l.Latest
	}))
}

func hasValue(msgs []histories.Message, value int64) bool {
	return slices.ContainsFunc(msgs, func(m histories.Message) bool { return m.Value == value })
}

func hasOffset(msgs []histories.Message, offset int64) bool {
	return slices.ContainsFunc(msgs, func(m histories.Message) bool { return m.Offset == offset })
}
