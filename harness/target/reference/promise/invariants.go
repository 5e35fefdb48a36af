package promise

import (
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
)

// minStartupPeerWait is the minimum time for which a restarted leader in master-slave mode waits
// for its peers to respond.
const minStartupPeerWait = time.Second

// invariants returns the checker of the nodes' event logs. checker/invariants/README.md lists the rules.
func (c *Config) invariants() checker.Checker {
	switch c.Mode {
	case DLedger:
		return c.dledgerInvariants()
	case ISR:
		return c.isrInvariants()
	}
	quorum := invariants.Quorum{
		Size: c.commitQuorum(), Flushed: c.Flush == Sync, LeaderFlushed: c.Flush == Leader,
		Degrades: c.OnTimeout == Degrade,
	}
	// Without flush=sync, a leader can lose unflushed data in a power loss and remain leader.
	lossy := c.Flush != Sync
	losses := invariants.LossPolicy{
		Messages: c.exposure(), Offsets: c.forOffsetCommits().exposure(),
		Unclean: invariants.ForcedPromotion(), Undetected: invariants.LeaderLostTail(quorum, lossy), Quorum: quorum,
	}
	rules := []invariants.Rule{
		invariants.ElectionSafetyByOwner(c.isEpochOwner), invariants.EpochMonotonic(),
		invariants.LogMatching(lossy), invariants.CommitQuorum(quorum),
		invariants.LeaderCompleteness(), invariants.RecoveryPicksBestLog(), invariants.FailStop(),
		invariants.ProducerSequence(), invariants.LogRecovery(), invariants.AckAfterCommit(),
		invariants.ContiguousOffsets(), invariants.TruncateOnlyDivergent(),
		invariants.SafePromotion(quorum), invariants.EpochStartsOnce(),
		invariants.RejoinAfterCatchUp(), invariants.FollowerReadsMatchLeader(),
		invariants.PromotionRejectionJustified(quorum), invariants.CommitBeforeServing(c.isEpochOwner),
		invariants.TopicDeletionRequested(), invariants.RejectedPromotionKeepsLeader(quorum),
		invariants.MetadataConverges(), invariants.DataLossDetected(false),
		invariants.RetentionOnlyCommitted(), invariants.RestartedLeaderChecksEpoch(minStartupPeerWait),
		invariants.CompletenessClaimAfterLoss(quorum.Flushed),
		invariants.ReplicaAckTruthful(quorum.Flushed),
		invariants.SequenceErrorConfirmsLeadership(quorum.Size - 1),
		invariants.PromotionTakesEffect(), invariants.OnlyLeaderWrites(),
		invariants.ResetKeepsCommitted(), invariants.HighWatermarkMonotonic(),
	}
	if c.Flush == Sync {
		rules = append(rules, invariants.FlushBeforeReplicate(), invariants.DivergedLeaderStepsDown())
	} else {
		rules = append(rules, invariants.CompletenessClaimAfterPowerLoss(quorum.Size))
	}
	if c.Replication == Sync && c.OnTimeout != Weak {
		rules = append(rules, invariants.DegradeAfterTimeout(c.Timeout),
			invariants.DegradedModeEnds(quorum, c.Timeout))
		if c.Acks == "all" && !c.Ladder { // the timeout applies only to sends that wait for replication
			rules = append(rules, invariants.LagTimeoutEnforced(c.Timeout))
		}
	}
	switch {
	case c.Visible == Replicated:
		rules = append(rules, invariants.NoDirtyReads(false), invariants.HighWatermarkMonotonicOnFollowers(c.isEpochOwner))
	case c.Flush != Async:
		rules = append(rules, invariants.NoDirtyReads(true))
	}
	rules = append(rules, c.responseRules()...)
	config := invariants.Config{
		Losses: losses, Replicas: c.Nodes,
		LeaderReplicatesUnflushed: c.Flush == Leader, LeaderCommitsUnflushed: c.Flush == Async,
	}
	return invariants.New(config, rules...)
}

// dledgerInvariants returns the event log checker for dledger mode.
func (c *Config) dledgerInvariants() checker.Checker {
	durable := c.Flush == Sync
	losses := invariants.LossPolicy{
		Unclean: invariants.ForcedQuorum(), Undetected: invariants.VoterLostEntries(!durable),
	}
	rules := []invariants.Rule{
		invariants.ElectionSafety(), invariants.OneVotePerTerm(), invariants.ElectionQuorum(),
		invariants.LogMatching(false), invariants.CommitQuorumMajority(durable),
		invariants.LeaderCompleteness(), invariants.RecoveryPicksBestLog(),
		invariants.CommittedNeverTruncated(), invariants.ElectionRestriction(),
		invariants.FailStop(), invariants.ProducerSequence(), invariants.AckAfterCommit(),
		invariants.ContiguousOffsets(), invariants.NoDirtyReads(false),
		invariants.DataLossDetected(true), invariants.SingleMembershipChange(durable),
		invariants.LogRecovery(), invariants.ReplicaAckTruthful(durable),
		invariants.ResetKeepsCommitted(), invariants.HighWatermarkMonotonic(),
	}
	switch {
	case c.FollowerReads, c.Read == Local:
	case c.Read == Lease:
		rules = append(rules, invariants.ReadConfirmsLeadership(c.Heartbeat))
	default:
		rules = append(rules, invariants.ReadConfirmsLeadership(0))
	}
	rules = append(rules, c.responseRules()...)
	return invariants.New(invariants.Config{Losses: losses, Replicas: c.Nodes}, rules...)
}

// isrInvariants returns the event log checker for isr mode.
func (c *Config) isrInvariants() checker.Checker {
	durable, eligible := c.Flush == Sync, 0
	if c.Eligible {
		eligible = c.effectiveMinISR()
	}
	losses := invariants.LossPolicy{
		Messages: c.exposure(), Offsets: c.forOffsetCommits().exposure(),
		Unclean:    invariants.ElectedOutsideISR(c.Unclean),
		Undetected: invariants.LastReplicaStanding(!durable, eligible),
	}
	if c.Alone {
		losses.Undetected = invariants.LastReplicaElectedAlone(!durable)
	}
	for id := 1; id <= c.Nodes+c.Controllers; id++ {
		if name := "n" + strconv.Itoa(id); c.isController(name) {
			losses.Controllers = append(losses.Controllers, name)
		}
	}
	rules := []invariants.Rule{
		invariants.ElectionSafety(), invariants.ISRConsistency(),
		invariants.ISRConsistencyOnExpand(), invariants.ISRExpandRequested(),
		invariants.LogMatching(false), invariants.LeaderCompleteness(),
		invariants.RecoveryPicksBestLog(), invariants.TruncateOnlyDivergent(),
		invariants.FailStop(), invariants.ProducerSequence(), invariants.ContiguousOffsets(),
		invariants.AckAfterCommit(), invariants.NoDirtyReads(false),
		invariants.RetentionOnlyCommitted(), invariants.LogRecovery(),
		invariants.ReplicaAckTruthful(durable), invariants.OnlyLeaderWrites(),
		invariants.OnlyISRServes(), invariants.ResetKeepsCommitted(), invariants.HighWatermarkMonotonic(),
	}
	if c.Visible != Appended { // otherwise commits wait for no follower
		rules = append(rules, invariants.MaximalISR(), invariants.MaximalISROnWithdrawal(),
			invariants.CommitQuorumISR(c.effectiveMinISR(), durable), invariants.TopicConfigEnforced(),
			invariants.CandidateCompleteness(), invariants.CompletenessClaimISR())
		rules = append(rules, invariants.LagTimeoutEnforced(c.Lag*3/2)) // a leader checks for lagging followers every Lag/2
	}
	if !c.Alone {
		rules = append(rules, invariants.ISRShrinkJustified(c.effectiveMinISR()))
	}
	rules = append(rules, c.responseRules()...)
	return invariants.New(invariants.Config{PerPartition: true, Losses: losses}, rules...)
}

// responseRules returns the rules that compare responses with their nodes' logs, in every mode.
func (c *Config) responseRules() []invariants.Rule {
	rules := []invariants.Rule{invariants.ResponseMatchesLog(c.retention().Removes, c.Compacts), invariants.TransactionMatchesLog()}
	if !c.Side.On {
		rules = append(rules, invariants.GroupMatchesLog())
	}
	return rules
}

// exposure returns whether a message can be acknowledged or read before it is fully replicated.
func (c *Config) exposure() invariants.Exposure {
	switch {
	case c.Mode == ISR && c.Visible == Appended:
		return invariants.CommittedEarly
	case c.Acks != "all":
		return invariants.AckedEarly
	case c.Ladder, c.Visible == Appended, c.mayDegrade():
		return invariants.VisibleEarly
	}
	return invariants.Hidden
}

// isEpochOwner reports whether node is the only node that may lead in an epoch. In a group of n
// nodes, the owner has index epoch mod n. Each group has a consecutive range of node ids.
func (c *Config) isEpochOwner(epoch int64, node string) bool {
	i, err := strconv.Atoi(strings.TrimPrefix(node, "n"))
	return err == nil && epoch%int64(c.Nodes) == int64(i-1)%int64(c.Nodes)
}
