package judge

// This file says which anomalies a loss explains. An anomaly gets the ruling of the loss that matches
// it, but is at most unspecified if that loss is only possible. Without a match it is forbidden.

import (
	"slices"

	"github.com/assay-project/assay/checker"
)

type consequence struct {
	classes []checker.Class
	needs   string // the manual's description of explain
	explain func(anomaly) ruling
}

// consequences and txnConsequences generate the table in docs/guarantees.md.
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
		"It names a lost record, or contradicts a response about lost offsets from before the loss was over.",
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
		func(a anomaly) ruling { return only(a.promise.Offsets.Beside, a.lostWhere(a.atOffsets())) },
	},
	{
		[]checker.Class{checker.OffsetRegress, checker.Reprocessed, checker.TwoOwners, checker.StaleCommit},
		"The offsets topic lost entries that were stored during the anomaly, or the partition or the group was lost entirely.",
		anomaly.lostGroupState,
	},
}

var txnConsequences = []consequence{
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

// onlyIfDeclared are general classes. A loss explains them only if a checker of the run says that it can.
var onlyIfDeclared = []checker.Class{
	checker.StaleRead, checker.Nonlinearizable, checker.WrongListOffset, checker.NonmonotonicPoll, checker.PollSkip, checker.ReplicaDivergence,
}

// consequence decides whether a loss explains the anomaly.
func (a anomaly) consequence() ruling {
	declared := slices.Contains(a.declared, a.Class)
	if !declared && slices.Contains(onlyIfDeclared, a.Class) {
		return ruling{}
	}
	ofClass := func(c consequence) bool { return slices.Contains(c.classes, a.Class) }
	if i := slices.IndexFunc(consequences, ofClass); i >= 0 {
		return consequences[i].explain(a)
	}
	if i := slices.IndexFunc(txnConsequences, ofClass); i >= 0 && a.transactional() {
		return txnConsequences[i].explain(a)
	}
	return only(declared, a.lostOffsets())
}

func only(condition bool, r ruling) ruling {
	if !condition {
		return ruling{}
	}
	return r
}
