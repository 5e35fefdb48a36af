package judge

// This file decides whether an anomaly, such as a stale read or a duplicate, is a consequence of
// log entries that its partition lost. The ruleOn and rulingFrom methods return a ruling (allowed,
// unspecified or forbidden) that derives from a matching loss. Without one, they return the zero
// ruling, which forbids the anomaly. A message is identified by its unique value.
//
// Anomalies and losses both have time intervals. An anomaly extends from its first operation
// (startTime) to its last (endTime). A loss happened at an unknown time between Earliest and
// Latest.

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	logs "github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// mayHaveFollowedLoss reports whether a loss can have happened before the anomaly's last operation
// took effect.
func (a anomaly) mayHaveFollowedLoss(l *losses.Loss) bool {
	indeterminate := func(value int64) bool {
		s := a.sendOf(value)
		return s != nil && s.Type == histories.Info
	}
	// An indeterminate send may be stored after its client has given up.
	return l.Earliest <= a.endTime ||
		l.Earliest <= losses.SaturatingAdd(a.endTime, checker.Fenced) && slices.ContainsFunc(a.Values, indeterminate)
}

// rulingFromMatchingLoss looks for a matching loss at some offsets of the anomaly's partition. If
// the offsets of the anomaly or of the loss are unknown, they are matched by time: the anomaly must
// have begun by the latest time at which the entries can have disappeared.
func (a anomaly) rulingFromMatchingLoss(offsets intervals.Interval, matches func(*losses.Loss) bool) ruling {
	return a.losses.ExplainAt(a.Part, offsets, func(l *losses.Loss) bool {
		offsetsKnown := len(a.Offsets) > 0 && l.Last != losses.Unbounded
		return (offsetsKnown || a.startTime <= l.Latest) && a.mayHaveFollowedLoss(l) && matches(l)
	})
}

func anyLoss(*losses.Loss) bool { return true }

// offsetRange returns the range of the anomaly's offsets. It starts one offset early, because a log
// end offset is one past the last entry.
func (a anomaly) offsetRange() intervals.Interval {
	if len(a.Offsets) == 0 {
		return intervals.From(0)
	}
	return intervals.Between(slices.Min(a.Offsets)-1, slices.Max(a.Offsets))
}

// rulingFromLostOffsets looks for a loss within the anomaly's offsets, between the operations that
// disagree.
func (a anomaly) rulingFromLostOffsets() ruling {
	if versions := a.partitionVersions(); len(versions) > 1 { // an extension's anomaly may name fewer
		return a.rulingFromFork(versions, a.offsetRange())
	}
	offsets, contradictedAt := a.offsetRange(), a.contradictedOpStart()
	r := a.rulingFromMatchingLoss(offsets, func(l *losses.Loss) bool { return contradictedAt <= l.Latest })
	if r.Status == losses.Forbidden && a.run.Timeline.Any(timeline.Between(contradictedAt-checker.Fenced, a.endTime)) {
		return a.rulingFromMatchingLoss(offsets, anyLoss).Unproven() // a later fault may have brought back a replica with the old log
	}
	return r
}

// contradictedOpStart returns the start time of the operation that the anomaly's last read
// contradicts. If a loss was over by then, both operations saw the new log, and the loss does not
// explain the anomaly.
func (a anomaly) contradictedOpStart() int64 {
	var starts []int64 // of the operations other than sends
	invoked := make(map[int]int64)
	for op := range logs.Witnesses(a.run, a.Witnesses) {
		switch {
		case op.Process == histories.NemesisProcess || op.F == histories.Scan || op.F == histories.Send:
		case op.IsInvoke:
			invoked[op.Process] = op.Time
		default:
			starts = append(starts, cmp.Or(invoked[op.Process], op.Time))
			delete(invoked, op.Process)
		}
	}
	slices.Sort(starts)
	if len(starts) > 1 {
		return starts[len(starts)-2]
	}
	at := a.startTime
	for _, value := range a.Values {
		if s := a.sendOf(value); s != nil && s.Visible() && len(starts) == 1 && s.Return < starts[0] {
			at = max(at, s.Call)
		}
	}
	return at
}

// rulingFromLossAt looks for the loss of a value from an offset.
func (a anomaly) rulingFromLossAt(offset, value int64) ruling {
	loss, s := a.losses.LossOfRecord(a.Part, offset, value), a.sendOf(value)
	if loss != nil && a.mayHaveFollowedLoss(loss) {
		return loss.ConsequenceRuling(loss.Ruling)
	}
	if a.nodeLogs() != nil {
		return a.rulingFromLostCopy(offset, value)
	}
	if s == nil || loss == nil && a.run.Part(s.Part).FinalLog.Known && offset >= a.run.Part(s.Part).Start && !a.isRemoved(value) {
		return ruling{}
	}
	// An earlier loss may have removed the record from one replica. Any record that no final read
	// covers may be lost.
	return a.rulingFromMatchingLoss(intervals.At(offset), func(l *losses.Loss) bool { return s.Call <= l.StoredUntil })
}

// rulingFromLostRecord looks for the loss of any of the anomaly's messages from any of its offsets.
func (a anomaly) rulingFromLostRecord() (r ruling) {
	if !a.involvesSends() {
		return a.rulingFromLostOffsets()
	}
	for i, value := range a.Values {
		offsets := a.Offsets
		if len(offsets) == len(a.Values) {
			offsets = offsets[i : i+1]
		} else if s := a.sendOf(value); s != nil && len(offsets) == 0 {
			offsets = []int64{s.Offset}
		}
		for _, offset := range offsets {
			r = losses.MostLenient(r, a.rulingFromLossAt(offset, value))
		}
	}
	return r
}

func (a anomaly) involvesSends() bool {
	return slices.ContainsFunc(a.Values, func(value int64) bool { return a.sendOf(value) != nil })
}

// ruleOnConflictingResponses rules on responses that no single version of the log explains.
func (a anomaly) ruleOnConflictingResponses() ruling {
	pair := a.Class == checker.Nonlinearizable && len(a.Values) == 2 && len(a.Offsets) == 2
	if pair && a.witnessedRead() == nil && a.inFinalLog(a.Part, a.Offsets[0], a.Values[0]) &&
		a.inFinalLog(a.Part, a.Offsets[1], a.Values[1]) {
		return ruling{} // two sends are out of order in the final log
	}
	r := a.rulingFromLostRecord()
	if r.Status != losses.Allowed && a.Class == checker.Nonlinearizable && len(a.Values) == 1 { // the anomaly may describe a skipped record
		r = losses.MostLenient(r, a.ruleOnSkippedRecords())
	}
	if r.Status == losses.Allowed {
		return r
	}
	return losses.MostLenient(r, a.rulingFromLostOffsets())
}

// ruleOnDuplicate rules on a message with several copies. A retry may explain it, or a fault that
// undid its removal from a queue.
func (a anomaly) ruleOnDuplicate() ruling {
	return losses.MostLenient(a.rulingFromUndoneRemoval(), a.rulingFromRetry())
}

// rulingFromRetry requires that all copies of a duplicate but one were lost.
func (a anomaly) rulingFromRetry() ruling {
	if !slices.ContainsFunc(a.Values, a.losses.MayRetry) {
		return ruling{}
	}
	s := a.sendOf(a.Values[0])
	if s == nil || len(a.Offsets) == 0 { // a queue, or a compacted topic
		return onlyIf(!a.readTwice(), a.rulingFromLostOffsets())
	}
	if a.storedTwice() || a.readTwice() {
		// A log with the first copy also has its sequence number, unless the system stores that elsewhere.
		return a.rulingFromMatchingLoss(intervals.UpTo(losses.Unbounded), func(l *losses.Loss) bool {
			return l.Evidence == losses.Missing && l.FullyAcked && l.Earliest <= s.Return && s.Call <= l.StoredUntil
		}).Unproven()
	}
	copies := make([]ruling, len(a.Offsets))
	for i, offset := range a.Offsets {
		copies[i] = a.rulingFromLossAt(offset, s.Value)
	}
	kept := slices.Index(copies, losses.Strictest(copies...))
	return losses.Strictest(slices.Delete(copies, kept, kept+1)...)
}

// ruleOnKeyOrder rules on a message that is stored after a newer one of its key. An unanswered attempt
// can be stored at any later time, and is the only copy once the acknowledged one is lost.
func (a anomaly) ruleOnKeyOrder() ruling {
	if len(a.Values) != 2 || len(a.Offsets) == 0 { // the messages are in different partitions
		return ruling{}
	}
	older, newer := a.sendOf(a.Values[0]), a.sendOf(a.Values[1])
	if older == nil || newer == nil {
		return ruling{}
	}
	isOtherAttempt := older.Offset != a.Offsets[0] && a.losses.MayRetry(older.Value)
	isFromOneProducer := older.Proc == newer.Proc // its sequence numbers or its connection order the attempts
	if !isOtherAttempt || isFromOneProducer {
		return ruling{}
	}
	return a.rulingFromLossAt(older.Offset, older.Value)
}

// ruleOnDivergence looks for a loss at the first offset at which two replicas differ.
func (a anomaly) ruleOnDivergence() ruling {
	if a.Response > 0 {
		return a.ruleOnRegisterDivergence()
	}
	if len(a.Offsets) == 0 {
		return a.rulingFromLostOffsets()
	}
	return a.restrictIfReplicaHole(a.rulingFromFirstDifference())
}

// ruleOnRegisterDivergence looks for a loss among the anomaly's values, which belong to the register that
// differs. Only the loss of the value that the replica kept is a proven explanation.
func (a anomaly) ruleOnRegisterDivergence() (r ruling) {
	for _, value := range a.Values {
		switch loss := a.losses.LossOfRecord(a.Part, histories.Unset, value); {
		case loss == nil:
			r = losses.MostLenient(r, a.rulingFromUnseenWrite(value))
		case value == a.run.Op(a.Response).Value:
			return loss.ConsequenceRuling(loss.Ruling)
		default:
			r = losses.MostLenient(r, loss.ConsequenceRuling(loss.Ruling).Unproven())
		}
	}
	return r
}

// rulingFromUnseenWrite rules on a write that only the diverged replica shows. It may have been in a lost tail.
func (a anomaly) rulingFromUnseenWrite(value int64) ruling {
	isOfOtherValue := func(witness int64) bool { return a.run.Op(witness).Value != value }
	rollback := checker.Anomaly{
		Class: checker.RolledBackRead, Part: a.Part, Values: []int64{value},
		Witnesses: slices.DeleteFunc(slices.Clone(a.Witnesses), isOfOtherValue),
	}
	possible := losses.Loss{Log: losses.Partition, Evidence: losses.Possible}
	return possible.ConsequenceRuling(a.losses.RulingOnReported(&rollback))
}

func (a anomaly) rulingFromFirstDifference() ruling {
	first := slices.Min(a.Offsets)
	if a.nodeLogs() != nil {
		return a.rulingFromFork(a.partitionVersions(), intervals.Between(first-1, first))
	}
	return a.rulingFromMatchingLoss(intervals.Between(first-1, first), func(l *losses.Loss) bool {
		atEnd := first == l.Last+1 && a.startTime <= l.Latest // the old log also had uncommitted entries
		return (atEnd || l.Overlaps(first, first)) && !a.predatesFault(l.Earliest, "")
	})
}

// strictestOverRecords returns the strictest ruling on any record of the anomaly. A loss that
// explains one record says nothing about its neighbours.
func (a anomaly) strictestOverRecords(decide func(s *recorded.Send, offset int64) ruling) (r ruling) {
	for i, value := range a.Values {
		s := a.sendOf(value)
		if s == nil {
			return ruling{}
		}
		offset := s.Offset
		if len(a.Offsets) == len(a.Values) {
			offset = a.Offsets[i]
		}
		if current := decide(s, offset); i == 0 || current.Status < r.Status {
			r = current
		}
		if r.Status == losses.Forbidden {
			break
		}
	}
	return r
}
