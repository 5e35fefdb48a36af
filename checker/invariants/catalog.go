package invariants

import (
	"maps"
	"slices"
)

// Catalog returns the definitions of all rules, in order of number. There is no rule 10. A rule may
// have several checks, such as one per protocol. Its definition then combines their required inputs
// (Needs) and their exemptions.
func Catalog() []Definition {
	byName := make(map[string]Definition)
	for _, r := range allChecks() {
		d, ok := byName[r.Name]
		if !ok {
			d = r.Definition
		}
		d.Needs |= r.Needs
		for _, x := range r.Exemptions {
			if !slices.Contains(d.Exemptions, x) {
				d.Exemptions = append(d.Exemptions, x)
			}
		}
		byName[r.Name] = d
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b Definition) int { return a.Number - b.Number })
}

// allChecks returns every check of every rule. The arguments are placeholders, because definitions
// do not depend on them.
func allChecks() []Rule {
	return []Rule{
		ElectionSafety(), LogMatching(false), ReplicaAckTruthful(false), NoDirtyReads(false), AckAfterCommit(),
		OnlyLeaderWrites(), TruncateOnlyDivergent(), ResetKeepsCommitted(), HighWatermarkMonotonic(),

		FailStop(), LogRecovery(), DataLossDetected(false), RetentionOnlyCommitted(), ProducerSequence(),
		ContiguousOffsets(),

		LeaderCompleteness(), CommittedNeverTruncated(), RecoveryPicksBestLog(),

		ResponseMatchesLog(false, false), GroupMatchesLog(), TransactionMatchesLog(),

		OneVotePerTerm(), ElectionRestriction(), ElectionQuorum(), CommitQuorumMajority(false),
		SingleMembershipChange(false), ReadConfirmsLeadership(0),

		ISRConsistency(), ISRConsistencyOnExpand(), CommitQuorumISR(0, false), MaximalISR(),
		MaximalISROnWithdrawal(), ISRExpandRequested(), CandidateCompleteness(),

		ElectionSafetyByOwner(nil), EpochMonotonic(), CommitQuorum(Quorum{}), FlushBeforeReplicate(),
		RejoinAfterCatchUp(), HighWatermarkMonotonicOnFollowers(nil), SequenceErrorConfirmsLeadership(0),
		TopicDeletionRequested(),

		SafePromotion(Quorum{}), EpochStartsOnce(), PromotionTakesEffect(),

		CompletenessClaimISR(), CompletenessClaimAfterLoss(false), CompletenessClaimAfterPowerLoss(0),

		CommitBeforeServing(nil), FollowerReadsMatchLeader(), DegradeAfterTimeout(0), RestartedLeaderChecksEpoch(0),
		OnlyISRServes(), TopicConfigEnforced(), ISRShrinkJustified(0),

		MetadataConverges(), DivergedLeaderStepsDown(), DegradedModeEnds(Quorum{}, 0), LagTimeoutEnforced(0),
		PromotionRejectionJustified(Quorum{}), RejectedPromotionKeepsLeader(Quorum{}),
	}
}
