package judge

// This file matches losses to the records that a consumer or its group skipped.

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// skippedRecords decides about the records that one read passed over.
func (a anomaly) skippedRecords() ruling {
	if !a.namesSends() {
		return a.lostOffsets()
	}
	read := a.invokedRead()
	return a.eachRecord(func(s *recorded.Send, offset int64) ruling {
		if read == nil || hasOffset(read.Msgs, offset) {
			return a.lostAt(offset, s.Value)
		}
		r := a.skippedRecord(read, s, offset)
		// The anomaly names the first record at an offset. The read also skipped any that replaced it.
		if i := a.losses.FinalSend(a.Part, offset); i >= 0 && !a.run.Sends[i].Removed && (!read.ReadCommitted || !a.run.MayHide(i)) {
			if final := &a.run.Whole().Sends[i]; final != s && final.Invoke < read.Done {
				r = losses.Each(r, a.skippedRecord(read, final, offset))
			}
		}
		return r
	})
}

func (a anomaly) skippedRecord(read *recorded.Read, s *recorded.Send, offset int64) ruling {
	if s.Type == histories.OK { // the witnesses name only the first few sends
		a.seen = max(a.seen, s.Return)
	}
	r := a.lostAt(offset, s.Value)
	if r.Status == losses.Allowed {
		return r
	}
	// The read may have seen an older log, with a marker or an aborted record at that offset.
	older := len(a.run.Txns) > 0 && read.F == histories.Poll && (s.Type != histories.OK || read.Invoke < s.Done || read.Node != s.Node)
	r = losses.Any(r, a.lostWhere(func(l *losses.Loss) bool {
		return l.Overlaps(offset, offset) && (l.Holes || older && (read.Call <= l.By || !a.showsFinalLog(read, l.First)))
	}))
	if read.ReadCommitted || a.promise.Compacts { // compaction removes a record while it counts as aborted
		r = losses.Any(r, a.skippedAsAborted(s, read))
	}
	return r
}

// showsFinalLog reports whether a read returned a record of the final log, at or above an offset.
func (f *facts) showsFinalLog(read *recorded.Read, from int64) bool {
	return slices.ContainsFunc(read.Msgs, func(m histories.Message) bool { return m.Offset >= from && f.kept(read.Part, m.Offset, m.Value) })
}

// invokedRead returns the read whose invocation and completion are both witnesses, or nil.
func (a anomaly) invokedRead() *recorded.Read {
	reads := a.run.Reads
	for _, w := range a.Witnesses {
		i := sort.Search(len(reads), func(i int) bool { return reads[i].Done >= w })
		if i < len(reads) && reads[i].Done == w && slices.Contains(a.Witnesses, reads[i].Invoke) {
			return &reads[i]
		}
	}
	return nil
}

// skippedInputs decides about records that a consumer group passed without any result.
func (a anomaly) skippedInputs() ruling {
	if !a.transactional() { // the anomaly also names the message that the group processed at that offset
		return a.lostRecord()
	}
	r := a.eachRecord(func(s *recorded.Send, offset int64) ruling {
		reused := a.losses.Explain(losses.Partition, a.Part, func(l *losses.Loss) bool {
			return l.Overlaps(offset-1, offset) && (l.Last != losses.Unbounded || s.Call <= l.By)
		})
		if reused.Status == losses.Allowed {
			return reused
		}
		return losses.Any(reused, a.skippedAsAborted(s, a.lastSkip(s, offset)))
	})
	t := a.subject()
	if t == nil || len(a.Values) == 0 || !slices.ContainsFunc(t.Inputs, func(in recorded.Input) bool { return hasValue(in.Msgs, a.Values[0]) }) {
		return r
	}
	// The transaction that processed them was not atomic.
	if t.Outcome != histories.Fail {
		var outputs []ruling
		for _, i := range t.Sends {
			outputs = append(outputs, a.missingRecord(&a.run.Whole().Sends[i], histories.Never))
		}
		r = losses.Any(r, losses.Each(outputs...))
	}
	return losses.Any(r, only(t.Outcome != histories.OK || len(t.Sends) == 0, a.exposed(effect{txn: t}, a.seen)))
}

// lastSkip returns the last read that passed over a record before the anomaly was complete, or nil.
func (a anomaly) lastSkip(s *recorded.Send, offset int64) *recorded.Read {
	for _, i := range slices.Backward(a.run.Part(s.Part).Reads) {
		r := &a.run.Reads[i]
		if r.Return <= a.seen && r.From <= offset && offset < r.Next() && !hasValue(r.Msgs, s.Value) {
			return r
		}
	}
	return nil
}

// skippedAsAborted decides about a transactional record that a read treated as aborted. Either that
// outcome was wrong, or the later reads were. read may be nil.
func (a anomaly) skippedAsAborted(s *recorded.Send, read *recorded.Read) ruling {
	t := a.run.Txn(s.Txn)
	if t == nil || read == nil {
		return ruling{}
	}
	r := losses.Any(a.exposed(effect{t, s}, max(read.Return, t.Commit.Return)), a.abortedInstead(t, false))
	if a.run.Visibility(a.run.SendOf(s.Value)) != recorded.Visible {
		return r
	}
	// The record became visible again, so the abort marker that the read saw was lost too.
	return losses.Each(r, a.losses.Explain(losses.Partition, s.Part, func(l *losses.Loss) bool {
		return l.Last > s.Offset && l.From <= read.Return && read.Call <= l.By
	}))
}

func hasValue(msgs []histories.Message, value int64) bool {
	return slices.ContainsFunc(msgs, func(m histories.Message) bool { return m.Value == value })
}

func hasOffset(msgs []histories.Message, offset int64) bool {
	return slices.ContainsFunc(msgs, func(m histories.Message) bool { return m.Offset == offset })
}
