package invariants_test

import (
	"bytes"
	"cmp"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// isrBuilder builds the event logs of one partition in isr mode. Initially, n1 is the leader in
// epoch 1, and all three replicas have two batches.
type isrBuilder struct {
	*runBuilder
	version int64
}

func newISRRun() *isrBuilder {
	b := &isrBuilder{runBuilder: &runBuilder{logs: make(map[string][]uint64)}}
	for _, n := range []string{"n1", "n2", "n3"} {
		b.addEvent(n, histories.NodeEvent{Kind: histories.NodeOpened})
		b.appendEntry(n, histories.NodeEvent{Makes: 7})
	}
	b.assign(1, 1, "n1,n2,n3", "n1", "n2", "n3")
	b.becomeLeader("n1", 1)
	b.appendBatch(1, 0, "n1", "n2", "n3")
	b.appendBatch(1, 1, "n1", "n2", "n3")
	b.commitWithISR("n1", 1, "n1,n2,n3")
	return b
}

// assign delivers the controller's next leader and ISR assignment to the receivers.
func (b *isrBuilder) assign(epoch, leader int64, isr string, receivers ...string) {
	b.version++
	for _, n := range receivers {
		b.addEvent(n, histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: epoch, Leader: leader, Voters: isr,
			Version: b.version})
	}
}

func (b *isrBuilder) becomeLeader(node string, epoch int64) {
	b.addEvent(node, histories.NodeEvent{Kind: histories.NodeLed, Epoch: epoch, End: b.logEnd(node)})
}

func (b *isrBuilder) commitWithISR(node string, epoch int64, counted string) {
	b.addEvent(node, histories.NodeEvent{Kind: histories.NodeCommitted, Epoch: epoch, End: b.logEnd(node), Voters: counted})
}

func (b *isrBuilder) proposeISR(node string, epoch int64, isr string) {
	b.addEvent(node, histories.NodeEvent{Kind: histories.NodeAsked, Epoch: epoch, Voters: isr})
}

// wipeAndRestart restarts the given nodes with empty disks.
func (b *isrBuilder) wipeAndRestart(nodes ...string) {
	b.injectAndHeal(histories.HarmDisk, nodes...)
	for _, n := range nodes {
		delete(b.logs, n)
		b.addEvent(n, histories.NodeEvent{Kind: histories.NodeOpened})
	}
}

func (b *isrBuilder) changeSetting(nameAndValue string) {
	note := histories.NewNote(histories.NoteSetting)
	note.Event = &histories.Event{Setting: nameAndValue}
	b.addOp(note)
}

// usePerPartitionLog sets a topic ID on every event, so that the events belong to a partition's own
// log.
func (b *runBuilder) usePerPartitionLog() {
	for i := range b.events {
		b.events[i].Topic = cmp.Or(b.events[i].Makes, 7)
	}
}

func (b *isrBuilder) commands() map[string]any {
	all := b.runBuilder.commands()
	maps.Copy(all, map[string]any{
		"assign": b.assign, "lead": b.becomeLeader, "commits": b.commitWithISR, "asks": b.proposeISR, "emptied": b.wipeAndRestart,
		"torn": b.loseTail, "leads-alone": b.electSoleISRMember, "setting": b.changeSetting,
	})
	return all
}

func TestISRSafetyRules(t *testing.T) {
	runScenarios(t, "insync", newISRRun, func(b *isrBuilder, _ string) checker.Result {
		other := newISRRun().events // another partition, where nothing is wrong
		b.usePerPartitionLog()
		for i := range other {
			other[i].Topic = 8
		}
		return checkRun(t, recorded.Of(b.ops).WithNodes(append(b.events, other...)), isrConfig(false, true, 0),
			invariants.ElectionSafety(), invariants.ISRConsistency(), invariants.ISRConsistencyOnExpand(),
			invariants.MaximalISR(), invariants.CommitQuorumISR(2, false), invariants.LeaderCompleteness(),
			invariants.ContiguousOffsets())
	})
}

func TestIndividualISRRules(t *testing.T) {
	for _, file := range []string{
		"isr-shrink", "isr-expand", "settings", "last-replica-standing", "lag-timeout",
		"candidate-completeness", "claim-isr", "isr-withdrawal",
	} {
		runScenarios(t, file, newISRRun, func(b *isrBuilder, variant string) checker.Result {
			rule, ok := map[string]invariants.Rule{
				"isr-shrink": invariants.ISRShrinkJustified(2), "isr-expand": invariants.ISRExpandRequested(),
				"settings": invariants.TopicConfigEnforced(), "lag-timeout": invariants.LagTimeoutEnforced(time.Second),
				"last-replica-standing": invariants.LeaderCompleteness(),
				"eligible":              invariants.LeaderCompleteness(), "unclean": invariants.LeaderCompleteness(),
				"candidate-completeness": invariants.CandidateCompleteness(),
				"claim-isr":              invariants.CompletenessClaimISR(), "best": invariants.RecoveryPicksBestLog(),
				"isr-withdrawal": invariants.MaximalISROnWithdrawal(),
			}[cmp.Or(strings.TrimPrefix(strings.TrimPrefix(variant, "kept"), "uncopied"), file)]
			require.True(t, ok, variant)
			rules, config := []invariants.Rule{rule}, isrConfig(true, false, 0)
			switch variant {
			case "eligible":
				config = isrConfig(true, false, 2)
			case "unclean":
				config = isrConfig(false, true, 0)
			case "best", "kept":
				rules = []invariants.Rule{invariants.LeaderCompleteness(), rule}
			case "uncopied":
				config.Losses = invariants.LossPolicy{Messages: invariants.CommittedEarly,
					Unclean: invariants.ElectedOutsideISR(false)}
				rules = []invariants.Rule{invariants.LeaderCompleteness(), rule}
			}
			b.usePerPartitionLog()
			return checkRun(t, recorded.Of(b.ops).WithNodeLog(packedNodeLog(t, b.events)), config, rules...)
		})
	}
}

// packedNodeLog returns the events in the packed form of a real run, in which an event is valid
// only until the next one is read.
func packedNodeLog(t *testing.T, events []histories.NodeEvent) *recorded.NodeLog {
	var file []byte
	for i := range events {
		file = append(histories.AppendNodeEvent(file, &events[i]), '\n')
	}
	log, err := recorded.ReadNodeLog(bytes.NewReader(file))
	require.NoError(t, err)
	return log
}

// isrConfig is the configuration of isr mode.
func isrConfig(acksUnflushed, unclean bool, eligible int) invariants.Config {
	return invariants.Config{PerPartition: true, Losses: invariants.LossPolicy{
		Unclean: invariants.ElectedOutsideISR(unclean), Undetected: invariants.LastReplicaStanding(acksUnflushed, eligible),
	}}
}

// n1 leads, and n3 is undisturbed. Only an election that shrinks the ISR can leave n2 as its last member.
func TestFollowerElectedAloneAfterPowerLoss(t *testing.T) {
	isrAtRegistration := "n2"
	violations := func(policy invariants.UndetectedLoss, crashed ...string) int {
		b, config := newISRRun(), isrConfig(true, false, 0)
		b.injectAndHeal(histories.HarmUnsynced, crashed...)
		b.logs["n2"] = b.logs["n2"][:len(b.logs["n2"])-1]
		b.addEvent("n2", histories.NodeEvent{Kind: histories.NodeOpened, End: b.logEnd("n2"), Chain: b.chainHash("n2")})
		b.assign(2, -1, isrAtRegistration, "n2")
		b.electSoleISRMember("n2", 3)
		b.usePerPartitionLog()
		config.Losses.Undetected = policy
		return len(checkRun(t, recorded.Of(b.ops).WithNodes(b.events), config, invariants.LeaderCompleteness()).Anomalies)
	}
	require.Zero(t, violations(invariants.LastReplicaElectedAlone(true), "n1", "n2"))
	require.Equal(t, 1, violations(invariants.LastReplicaElectedAlone(true), "n2"), "the leader needed no successor")
	require.Equal(t, 1, violations(invariants.LastReplicaElectedAlone(false), "n1", "n2"), "the entry was flushed")
	require.Equal(t, 1, violations(invariants.LastReplicaStanding(true, 0), "n1", "n2"), "n3 stays in the ISR")
	isrAtRegistration = "n2,n3"
	require.Equal(t, 1, violations(invariants.LastReplicaElectedAlone(true), "n1", "n2"), "the controller knew of the restart")
}

// A power loss may leave a part of a replica whose topic was being deleted.
func TestHalfDeletedReplica(t *testing.T) {
	for deletionRequested, want := range map[bool]int{true: 0, false: 1} {
		b := newISRRun()
		b.flush("n3")
		if deletionRequested {
			b.requestTopicChange(histories.Delete, true)
		}
		b.loseTail("n3")
		for i := range b.events {
			b.events[i].Topic, b.events[i].Name = 7, "t"
		}
		require.Len(t, invariants.New(isrConfig(false, false, 0),
			invariants.LogRecovery()).Check(t.Context(), recorded.Of(b.ops).WithNodes(b.events)).Anomalies, want)
	}
}
