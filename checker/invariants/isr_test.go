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

// insync writes the log of one partition with replicas in sync. It begins with n1 as the leader in
// epoch 1, and two batches that all three have.
type insync struct {
	*forger
	version int64
}

func newInSync() *insync {
	f := &insync{forger: &forger{logs: make(map[string][]uint64)}}
	for _, n := range []string{"n1", "n2", "n3"} {
		f.add(n, histories.NodeEvent{Kind: histories.NodeOpened})
		f.entry(n, histories.NodeEvent{Makes: 7})
	}
	f.assign(1, 1, "n1,n2,n3", "n1", "n2", "n3")
	f.lead("n1", 1)
	f.batch(1, 0, "n1", "n2", "n3")
	f.batch(1, 1, "n1", "n2", "n3")
	f.commits("n1", 1, "n1,n2,n3")
	return f
}

// assign has nodes hear of the next decision of the controllers.
func (f *insync) assign(epoch, leader int64, isr string, heard ...string) {
	f.version++
	for _, n := range heard {
		f.add(n, histories.NodeEvent{Kind: histories.NodeAssigned, Epoch: epoch, Leader: leader, Voters: isr,
			Version: f.version})
	}
}

func (f *insync) lead(node string, epoch int64) {
	f.add(node, histories.NodeEvent{Kind: histories.NodeLed, Epoch: epoch, End: f.end(node)})
}

func (f *insync) commits(node string, epoch int64, counted string) {
	f.add(node, histories.NodeEvent{Kind: histories.NodeCommitted, Epoch: epoch, End: f.end(node), Voters: counted})
}

func (f *insync) asks(node string, epoch int64, isr string) {
	f.add(node, histories.NodeEvent{Kind: histories.NodeAsked, Epoch: epoch, Voters: isr})
}

// emptied has nodes lose their disks, and come back.
func (f *insync) emptied(nodes ...string) {
	f.healed(histories.HarmDisk, nodes...)
	for _, n := range nodes {
		delete(f.logs, n)
		f.add(n, histories.NodeEvent{Kind: histories.NodeOpened})
	}
}

func (f *insync) setting(nameAndValue string) {
	note := histories.NewNote(histories.NoteSetting)
	note.Event = &histories.Event{Setting: nameAndValue}
	f.log(note)
}

// partitioned makes the events those of one partition's log.
func (f *forger) partitioned() {
	for i := range f.events {
		f.events[i].Topic = cmp.Or(f.events[i].Makes, 7)
	}
}

func (f *insync) verbs() map[string]any {
	all := f.forger.verbs()
	maps.Copy(all, map[string]any{
		"assign": f.assign, "lead": f.lead, "commits": f.commits, "asks": f.asks, "emptied": f.emptied,
		"torn": f.torn, "leads-alone": f.leadsAlone, "setting": f.setting,
	})
	return all
}

func TestInSync(t *testing.T) {
	stories(t, "insync", newInSync, func(f *insync, _ string) checker.Result {
		other := newInSync().events // another partition, where nothing is wrong
		f.partitioned()
		for i := range other {
			other[i].Topic = 8
		}
		return checkRun(t, recorded.Of(f.ops).WithNodes(append(f.events, other...)), isr(false, true, 0),
			invariants.ElectionSafety(), invariants.ISRConsistency(), invariants.ISRConsistencyOnExpand(),
			invariants.MaximalISR(), invariants.CommitQuorumISR(2, false), invariants.LeaderCompleteness(),
			invariants.ContiguousOffsets())
	})
}

func TestSingleRulesInSync(t *testing.T) {
	for _, file := range []string{
		"isr-shrink", "isr-expand", "settings", "last-replica-standing", "lag-timeout",
		"candidate-completeness", "claim-isr", "isr-withdrawal",
	} {
		stories(t, file, newInSync, func(f *insync, with string) checker.Result {
			rule, ok := map[string]invariants.Rule{
				"isr-shrink": invariants.ISRShrinkJustified(2), "isr-expand": invariants.ISRExpandRequested(),
				"settings": invariants.TopicConfigEnforced(), "lag-timeout": invariants.LagTimeoutEnforced(time.Second),
				"last-replica-standing": invariants.LeaderCompleteness(),
				"eligible":              invariants.LeaderCompleteness(), "unclean": invariants.LeaderCompleteness(),
				"candidate-completeness": invariants.CandidateCompleteness(),
				"claim-isr":              invariants.CompletenessClaimISR(), "best": invariants.RecoveryPicksBestLog(),
				"isr-withdrawal": invariants.MaximalISROnWithdrawal(),
			}[cmp.Or(strings.TrimPrefix(strings.TrimPrefix(with, "kept"), "uncopied"), file)]
			require.True(t, ok, with)
			rules, config := []invariants.Rule{rule}, isr(true, false, 0)
			switch with {
			case "eligible":
				config = isr(true, false, 2)
			case "unclean":
				config = isr(false, true, 0)
			case "best", "kept":
				rules = []invariants.Rule{invariants.LeaderCompleteness(), rule}
			case "uncopied":
				config.Losses = invariants.LossPolicy{Messages: invariants.CommittedEarly,
					Unclean: invariants.ElectedOutsideISR(false)}
				rules = []invariants.Rule{invariants.LeaderCompleteness(), rule}
			}
			f.partitioned()
			return checkRun(t, recorded.Of(f.ops).WithNodeLog(packed(t, f.events)), config, rules...)
		})
	}
}

// packed returns events as a real run has them: each is valid for its turn only.
func packed(t *testing.T, events []histories.NodeEvent) *recorded.NodeLog {
	var file []byte
	for i := range events {
		file = append(histories.AppendNodeEvent(file, &events[i]), '\n')
	}
	log, err := recorded.ReadNodeLog(bytes.NewReader(file))
	require.NoError(t, err)
	return log
}

// isr is the configuration of isr mode.
func isr(lossy, unclean bool, eligible int) invariants.Config {
	return invariants.Config{PerPartition: true, Losses: invariants.LossPolicy{
		Unclean: invariants.ElectedOutsideISR(unclean), Undetected: invariants.LastReplicaStanding(lossy, eligible),
	}}
}

// A power loss may leave a part of a replica whose topic was being deleted.
func TestHalfDeletedReplica(t *testing.T) {
	for asked, want := range map[bool]int{true: 0, false: 1} {
		f := newInSync()
		f.flush("n3")
		if asked {
			f.asksTo(histories.Delete, true)
		}
		f.torn("n3")
		for i := range f.events {
			f.events[i].Topic, f.events[i].Name = 7, "t"
		}
		require.Len(t, invariants.New(f.events, isr(false, false, 0),
			invariants.LogRecovery()).Check(t.Context(), f.ops).Anomalies, want)
	}
}
