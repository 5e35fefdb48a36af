package judge

// This file defines which anomalies can be consequences of lost log entries. An anomaly inherits
// the ruling (allowed, unspecified or forbidden) of a matching loss, but is at best unspecified if
// that loss is unproven. Without a matching loss, it is forbidden. The exception is an anomaly of an
// extension's checker, which can itself be the evidence of a loss (losses.Implied).
//
// The effects of a transaction are its records and consumer offsets. An effect is exposed if a loss
// may have removed its transaction marker or coordinator state, so that it may have the wrong
// outcome.

import (
	"slices"

	"github.com/assay-project/assay/checker"
	logs "github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/timeline"
)

// consequence describes how a loss can explain the anomalies of some classes.
type consequence struct {
	classes      []checker.Class
	requiredLoss string // describes explain's condition for RequiredLoss
	explain      func(anomaly) ruling
}

// RequiredLoss describes the loss that can explain an anomaly of a class, in sentences for users.
// It returns "" if the class has no such rule.
func RequiredLoss(class checker.Class) string {
	for _, c := range slices.Concat(consequences, txnConsequences) {
		if slices.Contains(c.classes, class) {
			return c.requiredLoss
		}
	}
	return ""
}

var consequences = []consequence{
	{
		[]checker.Class{checker.WeakAckLie},
		"The message itself was lost.",
		anomaly.rulingFromLostRecord,
	},
	{
		[]checker.Class{checker.InconsistentOffsets},
		"One of the messages was lost from that offset, and the responses are not from one undisturbed leader.",
		anomaly.ruleOnOffsetConflict,
	},
	{
		[]checker.Class{checker.Duplicate},
		"Producers retry, and all copies but one were lost. Two copies in one log are never allowed. They are unspecified " +
			"if the partition lost acknowledged records during the send. In a queue, an exemption for lost writes covers the removal.",
		anomaly.ruleOnDuplicate,
	},
	{
		[]checker.Class{checker.PollSkip},
		"Each skipped record was lost (even if a later leader restored it), took the offset of a lost entry that consumers do not receive, or is exposed. A lost tail explains no hole.",
		anomaly.ruleOnSkippedRecords,
	},
	{
		[]checker.Class{checker.StaleRead, checker.Nonlinearizable, checker.WrongListOffset, checker.UncommittedRead},
		"The anomaly concerns a lost record, or it contradicts an earlier response that may still have seen the lost records.",
		anomaly.ruleOnConflictingResponses,
	},
	{
		[]checker.Class{checker.NonmonotonicPoll},
		"The consumer went back to a lost offset, and the response does not repeat the record before its position.",
		anomaly.ruleOnRewind,
	},
	{
		[]checker.Class{checker.NonmonotonicSend},
		"No final read covers both messages, and an offset between them was lost. Without event logs, it is at best unspecified if one undisturbed leader acknowledged both.",
		anomaly.ruleOnSendOrder,
	},
	{
		[]checker.Class{checker.NonmonotonicKey},
		"Two producers sent the messages and may retry, the older message was lost from its acknowledged offset, and the log has another copy.",
		anomaly.ruleOnKeyOrder,
	},
	{
		[]checker.Class{checker.ReplicaDivergence},
		"The first offset at which the replicas differ was lost, and they did not differ before that loss. A lost tail explains no hole. " +
			"Each register that differs has kept a lost value. It is unspecified if the register lost another value, or has one that no client saw.",
		anomaly.ruleOnDivergence,
	},
	{
		[]checker.Class{checker.SkippedMessage},
		"Each skipped record took a lost offset that the group had passed, is exposed, or was processed by an exposed transaction.",
		anomaly.ruleOnSkippedInputs,
	},
	{
		[]checker.Class{checker.PhantomOffset},
		"Offsets are stored outside the log, and the log was truncated to that offset.",
		func(a anomaly) ruling {
			return onlyIf(a.guarantee.Offsets.Beside, a.rulingFromMatchingLoss(a.offsetRange(), anyLoss))
		},
	},
	{
		[]checker.Class{checker.OffsetRegress, checker.Reprocessed, checker.TwoOwners, checker.StaleCommit},
		"The offsets topic lost entries between the responses, or the partition or the group was lost entirely.",
		anomaly.rulingFromLostGroupState,
	},
}

var txnConsequences = []consequence{
	{
		[]checker.Class{checker.LostTransaction, checker.TornTransaction},
		"Each missing record or consumer offset was lost or is exposed. After an indeterminate commit, the visible effects may be exposed instead.",
		anomaly.ruleOnMissingEffects,
	},
	{
		[]checker.Class{checker.AbortedRead, checker.PrecommittedRead},
		"Each visible effect was exposed before it was read, and its producer had requested another commit.",
		anomaly.ruleOnVisibleEffects,
	},
	{
		[]checker.Class{checker.HangingTransaction},
		"A record or pending offset that may be causing the hang is exposed.",
		anomaly.ruleOnHangingTxn,
	},
	{
		[]checker.Class{checker.FencedCommit},
		"The transaction's coordinator state was lost. After an indeterminate commit, the visible effects may be exposed instead.",
		anomaly.ruleOnFencedCommit,
	},
	{
		[]checker.Class{checker.DuplicateProcessing},
		"The consumer offsets were exposed between the first transaction and the second.",
		anomaly.ruleOnDuplicateProcessing,
	},
}

// onlyIfDeclared lists the classes that a loss explains only if one of the run's checkers declares
// that they can follow from a loss. It does so by implementing checker.Follower, which is unrelated
// to follower replicas.
var onlyIfDeclared = []checker.Class{
	checker.StaleRead, checker.Nonlinearizable, checker.WrongListOffset, checker.NonmonotonicPoll, checker.PollSkip, checker.ReplicaDivergence,
}

// lossReporter is a built-in checker.Follower for a workload without sends. It reports each loss
// that it can prove, so its other anomalies are no evidence of one.
type lossReporter interface {
	ReportsLosses()
}

// declaredConsequences returns the classes that the checkers declare to follow from a loss.
// implyLoss leaves out those that a lossReporter declares.
func declaredConsequences(checkers []checker.Checker) (all, implyLoss []checker.Class) {
	var needProof []checker.Class
	for _, c := range checkers {
		follower, ok := c.(checker.Follower)
		if !ok {
			continue
		}
		all = append(all, follower.FollowsLoss()...)
		if _, ok := c.(lossReporter); ok {
			needProof = append(needProof, follower.FollowsLoss()...)
		}
	}
	return all, slices.DeleteFunc(slices.Clone(all), func(c checker.Class) bool { return slices.Contains(needProof, c) })
}

// rulingFromLoss decides whether a loss explains the anomaly.
func (a anomaly) rulingFromLoss() ruling {
	declared := slices.Contains(a.lossConsequences, a.Class)
	isUndeclared := !declared && slices.Contains(onlyIfDeclared, a.Class)
	if isUndeclared || a.namesUnknownTxn() {
		return ruling{}
	}
	if len(a.run.Sends) == 0 && slices.Contains(a.implyLoss, a.Class) {
		return a.impliedLosses.ExplainByWrite(a.Anomaly)
	}
	ofClass := func(c consequence) bool { return slices.Contains(c.classes, a.Class) }
	if i := slices.IndexFunc(consequences, ofClass); i >= 0 {
		return consequences[i].explain(a)
	}
	if i := slices.IndexFunc(txnConsequences, ofClass); i >= 0 && a.isTransactional() {
		return txnConsequences[i].explain(a)
	}
	if !declared {
		return ruling{}
	}
	return losses.MostLenient(a.rulingFromLostOffsets(), a.impliedLosses.ExplainBySend(a.Anomaly))
}

// ruleOnSendOrder rules on two sends whose offsets are out of order. Clients saw neither message
// lost, and the offsets themselves look like a truncation. So that loss counts as proven only with
// event logs, or a leader change or a fault on the leader between the acknowledgements.
func (a anomaly) ruleOnSendOrder() ruling {
	if a.guarantee.SingleNode && len(a.run.Queue().Dequeues) > 0 {
		return ruling{} // no other replica can bring a lost message back
	}
	part := a.run.Part(a.Part)
	isUnread := part == nil || !part.FinalLog.Known || slices.ContainsFunc(a.Values, a.isRemoved)
	r := onlyIf(isUnread, a.rulingFromLostOffsets())
	if a.nodeLogs() == nil && a.isAckedByOneUndisturbedLeader() {
		return r.Unproven()
	}
	return r
}

func (a anomaly) isAckedByOneUndisturbedLeader() bool {
	if len(a.Values) != 2 {
		return false
	}
	first, second := a.sendOf(a.Values[0]), a.sendOf(a.Values[1])
	if first == nil || second == nil || first.Node != second.Node {
		return false
	}
	return first.Done == second.Done || a.ledUndisturbed(first.Node, a.Part, first.Return, second.Return)
}

// ledUndisturbed reports whether no fault affected a node in a period, and no sample shows another leader.
func (f *runFacts) ledUndisturbed(node string, part int32, from, to int64) bool {
	return !f.run.Timeline.Any(timeline.Between(from, to), timeline.On(node)) && !logs.Of(f.run, part).LeaderChanged(node, from, to)
}

// onlyIf returns r if the condition holds, and otherwise the zero ruling, which forbids the
// anomaly.
func onlyIf(condition bool, r ruling) ruling {
	if !condition {
		return ruling{}
	}
	return r
}
