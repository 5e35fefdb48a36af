package judge

// This file says which anomalies a loss explains. An anomaly gets the ruling of the loss that matches
// it, but is at most unspecified if that loss is only possible. Without a match it is forbidden.

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

type consequence struct {
	classes []checker.Class
	needs   string // the manual's description of explain
	explain func(anomaly) ruling
}

// consequences generates the table in docs/guarantees.md.
var consequences = []consequence{
	{
		[]checker.Class{checker.WeakAckLie},
		"The message itself was lost.",
		anomaly.lostRecord,
	},
	{
		[]checker.Class{checker.InconsistentOffsets},
		"One of the messages was lost from that offset.",
		anomaly.lostRecord,
	},
	{
		[]checker.Class{checker.Duplicate},
		"Producers retry, and all copies but one were lost. Two copies in one log are at most unspecified, " +
			"if the partition lost acknowledged records during the send.",
		anomaly.lostCopies,
	},
	{
		[]checker.Class{checker.PollSkip},
		"Each skipped record was lost, took the offset of a lost entry that consumers do not receive, or is exposed.",
		anomaly.skippedRecords,
	},
	{
		[]checker.Class{checker.StaleRead, checker.Nonlinearizable, checker.WrongListOffset, checker.NonmonotonicPoll, checker.UncommittedRead},
		"The anomaly's offsets include a lost offset or the lost log's end.",
		anomaly.twoVersions,
	},
	{
		[]checker.Class{checker.NonmonotonicSend},
		"The partition has no final read, and an offset between the two messages was lost.",
		func(a anomaly) ruling {
			part := a.run.Part(a.Part)
			return only(part == nil || !part.Truth.Known, a.lostOffsets())
		},
	},
	{
		[]checker.Class{checker.ReplicaDivergence},
		"The first offset at which the replicas differ was lost, and they did not differ before that loss.",
		anomaly.lostFirstDifference,
	},
	{
		[]checker.Class{checker.SkippedMessage},
		"Each skipped record took a lost offset that the group had passed, is exposed, or was processed by an exposed transaction.",
		anomaly.skippedInputs,
	},
	{
		[]checker.Class{checker.PhantomOffset},
		"Offsets are stored outside the log, and the log was truncated to that offset.",
		func(a anomaly) ruling { return only(a.promise.Offsets.Beside, a.lostOffsets()) },
	},
	{
		[]checker.Class{checker.OffsetRegress, checker.Reprocessed, checker.TwoOwners, checker.StaleCommit},
		"The offsets topic lost entries that were stored during the anomaly, or the partition or the group was lost entirely.",
		anomaly.lostGroupState,
	},
	{
		[]checker.Class{checker.LostTransaction, checker.TornTransaction},
		"Each missing record was lost or is exposed, and so are missing offsets. After an indeterminate commit, the visible effects may be exposed instead.",
		anomaly.missingEffects,
	},
	{
		[]checker.Class{checker.AbortedRead, checker.PrecommittedRead},
		"Each visible effect was exposed before it was read, and its producer had requested another commit.",
		anomaly.visibleEffects,
	},
	{
		[]checker.Class{checker.HangingTransaction},
		"A record or pending offset that can be the blocking one is exposed.",
		anomaly.blockingEffect,
	},
	{
		[]checker.Class{checker.FencedCommit},
		"The transaction's coordinator state was lost. After an indeterminate commit, the visible effects may be exposed instead.",
		anomaly.unfenced,
	},
	{
		[]checker.Class{checker.DuplicateProcessing},
		"The consumer offsets were exposed between the first transaction and the second.",
		anomaly.repeatedInputs,
	},
}

// consequence decides whether a loss explains the anomaly.
func (a anomaly) consequence() ruling {
	for i := range consequences {
		if slices.Contains(consequences[i].classes, a.Class) {
			return consequences[i].explain(a)
		}
	}
	return only(slices.Contains(a.declared, a.Class), a.lostOffsets())
}

func only(condition bool, r ruling) ruling {
	if !condition {
		return ruling{}
	}
	return r
}

// follows reports whether a loss can have happened before the anomaly was complete.
func (a anomaly) follows(l *losses.Loss) bool {
	indeterminate := func(value int64) bool {
		s := a.send(value)
		return s != nil && s.Type == histories.Info
	}
	// An indeterminate send may be stored after its client has given up.
	return l.At <= a.seen || l.At <= losses.Later(a.seen, checker.Fenced) && slices.ContainsFunc(a.Values, indeterminate)
}

// lostWhere looks for a matching loss in the anomaly's partition. Where offsets cannot relate the
// two, the anomaly must have begun before the loss was over.
func (a anomaly) lostWhere(matches func(*losses.Loss) bool) ruling {
	return a.losses.Explain(losses.Partition, a.Part, func(l *losses.Loss) bool {
		located := len(a.Offsets) > 0 && l.Last != losses.Unbounded
		return (located || a.began <= l.By) && a.follows(l) && matches(l)
	})
}

// lostOffsets looks for a loss within the anomaly's offsets. A log ends one offset after its last entry.
func (a anomaly) lostOffsets() ruling {
	first, last := int64(0), int64(losses.Unbounded)
	if len(a.Offsets) > 0 {
		first, last = slices.Min(a.Offsets)-1, slices.Max(a.Offsets)
	}
	return a.lostWhere(func(l *losses.Loss) bool { return l.Overlaps(first, last) })
}

// lostAt looks for the loss of a value from an offset.
func (a anomaly) lostAt(offset, value int64) ruling {
	own, s := a.losses.Record(a.Part, offset, value), a.send(value)
	if own != nil && a.follows(own) {
		return own.Explains(own.Ruling)
	}
	if s == nil || own == nil && a.run.Part(s.Part).Truth.Known {
		return ruling{}
	}
	// An earlier loss may have taken it from one replica. Without a final read, any record may be lost.
	return a.lostWhere(func(l *losses.Loss) bool { return l.Overlaps(offset, offset) && s.Call <= l.Until })
}

// lostRecord looks for the loss of any of the anomaly's values from any of its offsets.
func (a anomaly) lostRecord() (r ruling) {
	offsets := a.Offsets
	if len(offsets) == 0 {
		offsets = []int64{histories.Unset}
	}
	for _, value := range a.Values {
		for _, offset := range offsets {
			r = losses.Any(r, a.lostAt(offset, value))
		}
	}
	return r
}

// twoVersions decides about responses that no single version of the log explains.
func (a anomaly) twoVersions() ruling {
	pair := a.Class == checker.Nonlinearizable && len(a.Values) == 2 && len(a.Offsets) == 2
	if pair && a.invokedRead() == nil && a.kept(a.Part, a.Offsets[0], a.Values[0]) && a.kept(a.Part, a.Offsets[1], a.Values[1]) {
		return ruling{} // two sends are out of order in the final log
	}
	if len(a.Values) != 1 || len(a.Offsets) != 1 {
		return a.lostOffsets()
	}
	r := a.lostRecord()
	if r.Status != losses.Allowed && a.Class == checker.Nonlinearizable { // it may report a skip
		r = losses.Any(r, a.skippedRecords())
	}
	if r.Status == losses.Allowed {
		return r
	}
	return losses.Any(r, a.lostOffsets())
}

func (a anomaly) lostCopies() ruling {
	if !slices.ContainsFunc(a.Values, a.losses.Resends) {
		return ruling{}
	}
	s := a.send(a.Values[0])
	if s == nil || len(a.Offsets) == 0 { // a queue
		return a.lostOffsets()
	}
	if a.storedTwice() || a.readTwice() {
		// A log with the first copy also has its sequence number, unless the system stores that elsewhere.
		r := a.lostWhere(func(l *losses.Loss) bool {
			return l.Evidence == losses.Missing && l.Full && l.At <= s.Return && s.Call <= l.Until
		})
		r.Status = min(r.Status, losses.Unspecified)
		return r
	}
	copies := make([]ruling, len(a.Offsets))
	for i, offset := range a.Offsets {
		copies[i] = a.lostAt(offset, s.Value)
	}
	kept := slices.Index(copies, losses.Each(copies...))
	return losses.Each(slices.Delete(copies, kept, kept+1)...)
}

func (a anomaly) lostFirstDifference() ruling {
	if len(a.Offsets) == 0 {
		return a.lostOffsets()
	}
	first := slices.Min(a.Offsets)
	return a.lostWhere(func(l *losses.Loss) bool { return l.Overlaps(first-1, first) && !a.predates(l.At, "") })
}

// eachRecord returns the strictest ruling on any record of the anomaly. A loss that explains one record
// says nothing about its neighbours.
func (a anomaly) eachRecord(decide func(s *recorded.Send, offset int64) ruling) (r ruling) {
	for i, value := range a.Values {
		s := a.send(value)
		if s == nil {
			return ruling{}
		}
		offset := s.Offset
		if len(a.Offsets) == len(a.Values) {
			offset = a.Offsets[i]
		}
		if own := decide(s, offset); i == 0 || own.Status < r.Status {
			r = own
		}
		if r.Status == losses.Forbidden {
			break
		}
	}
	return r
}
