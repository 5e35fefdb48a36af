package invariants_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/harness/target/reference/promise"
	"github.com/assay-project/assay/histories"
)

// expectation is the expected result of a scenario: a substring of the first violation, or of the
// reason for the first allowed loss.
type expectation struct{ violation, allowed string }

func (want expectation) require(t *testing.T, r checker.Result) {
	t.Helper()
	require.NotNil(t, r.Losses, "the result must list the allowed losses")
	if want.violation != "" {
		require.NotEmpty(t, r.Anomalies, "allowed: %+v", r.Losses)
		require.Contains(t, r.Anomalies[0].Explanation, want.violation)
		return
	}
	require.Empty(t, r.Anomalies)
	if want.allowed == "" {
		require.Empty(t, r.Losses)
		return
	}
	require.NotEmpty(t, r.Losses)
	require.Contains(t, contract.Exemption{Reason: r.Losses[0].Reason, Scope: r.Losses[0].Scope}.String(), want.allowed)
}

// noteForcedPromotion records a forced promotion, with the nodes that responded to it.
func (b *runBuilder) noteForcedPromotion(epoch int64, node string, named bool, responders ...string) {
	var held []histories.Held
	for _, n := range responders {
		held = append(held, histories.Held{Node: n})
	}
	b.addOp(histories.NewPromoteNote(0, node, histories.Promote{Epoch: epoch, Forced: true, Named: named}, held...))
}

// allowedLosses returns the losses that are allowed in master-slave mode.
func (b *runBuilder) allowedLosses(t *testing.T, exposure invariants.Exposure) []checker.Loss {
	policy := invariants.LossPolicy{
		Messages: exposure, Unclean: invariants.ForcedPromotion(), Undetected: invariants.LeaderLostTail(twoFlushedCopies, false),
	}
	return b.checkWith(t, policy, invariants.LeaderCompleteness()).Losses
}

func TestLeaderCompletenessWithPromotions(t *testing.T) {
	runScenarios(t, "promotions", newMasterSlaveRun, checkWithPolicy(t, masterSlavePolicy(twoFlushedCopies, false),
		invariants.LeaderCompleteness(), invariants.RecoveryPicksBestLog()))
}

// An allowed loss has an offset range and times. An entry that was never replicated is listed only
// if a client may have learned of it, and only after a fault.
func TestLossOfUnreplicatedEntries(t *testing.T) {
	for exposure, full := range map[invariants.Exposure][]bool{invariants.Hidden: nil,
		invariants.VisibleEarly: {false}, invariants.AckedEarly: {true}} {
		for _, fault := range []bool{true, false} {
			b := newMasterSlaveRun()
			b.appendBatch(3, 2, "n1")
			from := b.now
			b.appendBatch(3, 3, "n1")
			if fault {
				b.injectAndHeal(histories.HarmNone, "n1")
			}
			b.becomeLeader(4, "n2")
			got := b.allowedLosses(t, exposure)
			if !fault || full == nil {
				require.Empty(t, got)
				continue
			}
			require.Len(t, got, 1)
			require.Equal(t, checker.Loss{
				First: 2, Last: 3, At: b.now, From: from, Until: from + 1e6, Full: full[0],
				Reason: got[0].Reason, Name: "event-log/never-replicated", Source: got[0].Source,
			}, got[0])
		}
	}
}

// A recovery picks the best log that is left.
func TestRecoveryTakesTheBestLog(t *testing.T) {
	for wiped, want := range map[bool]expectation{false: {violation: "n2 responded with a better log"}, true: {allowed: "no disk has"}} {
		b := newRaftRun()
		b.appendBatch(1, 0, "n1", "n2")
		b.commit("n1", 1)
		b.injectAndHeal(histories.HarmDisk, "n1")
		if wiped {
			b.injectAndHeal(histories.HarmDisk, "n2")
		}
		b.appendEntry("n3", histories.NodeEvent{Epoch: 2, Voters: "n3"})
		b.beginTerm("n3", 2)
		want.require(t, b.checkWith(t, raftPolicy(false), invariants.LeaderCompleteness(), invariants.RecoveryPicksBestLog()))
	}
}

// loseTail restarts a node after a power loss that drops the last entry of its log.
func (b *isrBuilder) loseTail(node string) {
	b.injectAndHeal(histories.HarmUnsynced, node)
	b.logs[node] = b.logs[node][:len(b.logs[node])-1]
	b.addEvent(node, histories.NodeEvent{Kind: histories.NodeOpened, End: b.logEnd(node), Chain: b.chainHash(node)})
}

// electSoleISRMember elects a node as the leader and the only member of the ISR.
func (b *isrBuilder) electSoleISRMember(node string, epoch int64) {
	b.assign(epoch, int64(node[1]-'0'), node, node)
	b.becomeLeader(node, epoch)
}

// checkMode checks the events against all rules of a mode, with three nodes and, in isr mode, three
// controllers.
func (b *runBuilder) checkMode(t *testing.T, mode string) checker.Result {
	c := promise.Default(mode, 3)
	if mode == promise.ISR {
		c.Controllers = 3
		b.usePerPartitionLog()
	}
	config, rules := invariants.Unwrap(c.Promise().Invariants())
	return checkRun(t, recorded.Of(b.ops).WithNodes(b.events), config, rules...)
}

func TestAllRulesOfEachMode(t *testing.T) {
	runScenarios(t, "isr", newISRRun, func(b *isrBuilder, _ string) checker.Result { return b.checkMode(t, promise.ISR) })
	runScenarios(t, "dledger", newRaftRun, func(b *runBuilder, _ string) checker.Result { return b.checkMode(t, promise.DLedger) })
}

// A loss identifies its partition by the partition numbers that the history uses.
func TestLossesNameTheirPartition(t *testing.T) {
	b := newMasterSlaveRun()
	b.appendTopicChange(7, 0, "n1")
	b.appendEntry("n1", histories.NodeEvent{Epoch: 3, Topic: 7, Part: 1})
	b.commit("n1", 3)
	for part, opKind := range map[int32]string{0: histories.Final, 3: histories.Final, 4: histories.Final, 6: histories.Create} {
		op := histories.New(histories.Invoke, int(part), opKind)
		op.Part, op.Topic = part, map[bool]string{true: "other", false: "t"}[part == 0]
		b.addOp(op)
	}
	b.noteForcedPromotion(4, "n2", true)
	b.becomeLeader(4, "n2")
	losses := b.checkWith(t, masterSlavePolicy(twoFlushedCopies, false), invariants.LeaderCompleteness()).Losses
	require.Len(t, losses, 1)
	require.Equal(t, []int32{4, 7}, losses[0].Parts)
}

// An unreplicated message may be missing under one leader and reappear under the next. Consumers
// have then seen two versions of the log.
func TestEntryMissingForOneTermIsAllowedLoss(t *testing.T) {
	b := newMasterSlaveRun()
	b.appendBatch(3, 2, "n1")
	b.injectAndHeal(histories.HarmNone, "n1")
	b.becomeLeader(4, "n2")
	b.becomeLeader(6, "n1")
	b.commit("n1", 6)
	policy := invariants.LossPolicy{
		Messages: invariants.AckedEarly, Unclean: invariants.ForcedPromotion(),
		Undetected: invariants.LeaderLostTail(twoFlushedCopies, false),
	}
	expectation{allowed: "was not fully replicated yet"}.require(t, b.checkWith(t, policy, invariants.LeaderCompleteness()))
}

// A deposed leader that keeps writing without followers may outlast its successor. Consumers see
// two versions of the log while both nodes lead.
func TestLossIsVisibleWhileTwoLeadersOverlap(t *testing.T) {
	b := newMasterSlaveRun()
	b.injectAndHeal(histories.HarmNone, "n1")
	b.becomeLeader(4, "n2")
	b.appendBatch(3, 2, "n1")
	b.appendBatch(3, 3, "n1")
	b.appendBatch(4, 2, "n2")
	conflictAt := b.events[len(b.events)-1].Time
	b.injectAndHeal(histories.HarmNone, "n2")
	b.becomeLeader(6, "n1")
	policy := invariants.LossPolicy{
		Messages: invariants.AckedEarly, Unclean: invariants.ForcedPromotion(),
	}
	losses := b.checkWith(t, policy, invariants.LeaderCompleteness()).Losses
	require.Len(t, losses, 1)
	require.LessOrEqual(t, losses[0].At, conflictAt)
}

// The consumer offsets topic has no partition number in the history, and the producers' acks
// setting does not apply to it.
func TestLossOfConsumerOffsets(t *testing.T) {
	b := newMasterSlaveRun()
	b.appendEntry("n1", histories.NodeEvent{Epoch: 3, Makes: 8, Name: "__consumer_offsets"})
	b.appendEntry("n1", histories.NodeEvent{Epoch: 3, Topic: 8})
	b.addOp(histories.New(histories.Invoke, 0, histories.Final))
	b.injectAndHeal(histories.HarmNone, "n1")
	b.becomeLeader(4, "n2")
	allowed := func(l invariants.LossPolicy) []checker.Loss {
		l.Unclean, l.Undetected = invariants.ForcedPromotion(), invariants.LeaderLostTail(twoFlushedCopies, false)
		return b.checkWith(t, l, invariants.LeaderCompleteness()).Losses
	}
	require.Empty(t, allowed(invariants.LossPolicy{Messages: invariants.AckedEarly}))
	got := allowed(invariants.LossPolicy{Offsets: invariants.VisibleEarly})
	require.Len(t, got, 1)
	require.True(t, got[0].Offsets)
	require.Nil(t, got[0].Parts)
}

// A deposed leader resumes, reuses an offset, and later wins a forced promotion. The loss is
// visible to producers from that write on, although the two batches are at different log positions.
func TestLossWhenDeposedLeaderIsPromoted(t *testing.T) {
	b := newMasterSlaveRun()
	b.injectAndHeal(histories.HarmNone, "n1")
	b.becomeLeader(4, "n2")
	b.appendBatch(4, 2, "n2", "n3")
	b.commit("n2", 4)
	b.appendBatch(4, 3, "n2") // unreplicated, and no batch of n1 begins at its offset
	b.appendEntry("n1", histories.NodeEvent{Epoch: 3, Topic: 7, Offset: 2, Last: 4, Producer: 6})
	written := b.now
	b.injectAndHeal(histories.HarmNone, "n2", "n3")
	b.noteForcedPromotion(6, "n1", true, "n1")
	b.becomeLeader(6, "n1")
	losses := b.allowedLosses(t, invariants.VisibleEarly)
	require.Len(t, losses, 2)
	require.Equal(t, []int64{written, written}, []int64{losses[0].At, losses[1].At})
}

// Two nodes lead in turn without hearing from each other. Producers can see that the loser's second
// term reuses the winner's offsets, although no two of their batches begin at the same offset (isr,
// swarm seed 47171). They cannot see it if the winner has the log with which that term began.
func TestLossOnDivergedLog(t *testing.T) {
	for _, diverged := range []bool{true, false} {
		b := newMasterSlaveRun()
		b.appendBatch(3, 2, "n1")
		b.injectAndHeal(histories.HarmNone, "n1")
		b.beginTerm("n2", 4)
		if diverged {
			b.appendEntry("n2", histories.NodeEvent{Epoch: 4, Topic: 7, Offset: 2, Last: 4, Producer: 6})
		}
		b.becomeLeader(5, "n1")
		if !diverged {
			b.appendBatch(3, 2, "n2")
		}
		b.appendBatch(5, 3, "n1")
		written := b.now
		b.injectAndHeal(histories.HarmNone, "n1")
		b.becomeLeader(6, "n2")
		losses := b.allowedLosses(t, invariants.VisibleEarly)
		require.NotEmpty(t, losses)
		l := losses[len(losses)-1]
		require.Equal(t, written, l.From)
		require.Equal(t, map[bool]int64{true: written, false: b.now}[diverged], l.At)
	}
}

// n1 and n2 assign the same offset. The conflict is visible to clients immediately, regardless of
// how n1 wins.
func TestLossOfOffsetAssignedTwice(t *testing.T) {
	for name, finish := range map[string]func(*runBuilder){
		"n1 loses it later, too (swarm seed 55128)": func(b *runBuilder) {
			b.becomeLeader(5, "n1")
			b.injectAndHeal(histories.HarmNone, "n1")
			b.truncate("n2", 3)
			b.becomeLeader(6, "n2")
		},
		"n2 has lost it before": func(b *runBuilder) {
			b.injectAndHeal(histories.HarmUnsynced, "n2")
			b.restart("n2", 4, 4)
			b.becomeLeader(5, "n1")
		},
		"n1 outlives n2 without an election": func(b *runBuilder) {
			b.addEvent("n1", histories.NodeEvent{Kind: histories.NodeCommitted, Epoch: 3, End: b.logEnd("n1"), Alone: true})
		},
	} {
		b := newMasterSlaveRun()
		b.appendBatch(3, 2, "n1")
		b.injectAndHeal(histories.HarmNone, "n1")
		b.becomeLeader(4, "n2")
		b.appendBatch(4, 2, "n2")
		written := b.now
		b.injectAndHeal(histories.HarmNone, "n2")
		finish(b)
		losses := b.allowedLosses(t, invariants.VisibleEarly)
		require.NotEmpty(t, losses, name)
		l := losses[len(losses)-1]
		require.Equal(t, []int64{written, written}, []int64{l.From, max(l.From, l.At)}, name)
	}
}

// The winner's batch at the same offset of another partition does not make the loss visible
// earlier.
func TestSameOffsetInAnotherPartitionIsNoConflict(t *testing.T) {
	b := newMasterSlaveRun()
	b.appendEntry("n1", histories.NodeEvent{Epoch: 3, Topic: 7, Part: 1, Offset: 2, Last: 2, Producer: 6})
	b.injectAndHeal(histories.HarmNone, "n1")
	b.becomeLeader(4, "n2")
	b.appendBatch(4, 2, "n2")
	b.injectAndHeal(histories.HarmNone, "n2")
	b.becomeLeader(5, "n1")
	losses := b.allowedLosses(t, invariants.VisibleEarly)
	require.Len(t, losses, 2)
	require.Equal(t, b.now, losses[1].At)
}

// A deposed leader that restarts resumes its old epoch. Consumers see two versions of the log from
// its first message on, long before the next term begins.
func TestLossOnRestartedDeposedLeader(t *testing.T) {
	b := newMasterSlaveRun()
	b.injectAndHeal(histories.HarmNone, "n1")
	b.becomeLeader(4, "n2")
	b.appendBatch(4, 2, "n2", "n3")
	b.commit("n2", 4)
	b.beginTerm("n1", 3)
	b.appendBatch(3, 2, "n1")
	written := b.now
	b.injectAndHeal(histories.HarmNone, "n1")
	b.becomeLeader(6, "n2")
	losses := b.allowedLosses(t, invariants.AckedEarly)
	require.Len(t, losses, 1)
	require.LessOrEqual(t, losses[0].At, written)
}
