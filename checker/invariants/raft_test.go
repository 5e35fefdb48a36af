package invariants_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/invariants"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// newRaftRun returns a Raft group of three nodes in which n1 was elected in epoch 1 with n2's vote.
func newRaftRun() *runBuilder {
	b := &runBuilder{logs: make(map[string][]uint64)}
	for _, n := range []string{"n1", "n2", "n3"} {
		b.addEvent(n, histories.NodeEvent{Kind: histories.NodeOpened})
		b.appendEntry(n, histories.NodeEvent{Epoch: 1, Voters: "n1,n2,n3"})
		b.flush(n)
	}
	b.vote("n1", 1, 1, 1)
	b.vote("n2", 1, 1, 1)
	b.beginTerm("n1", 1)
	return b
}

// vote records the epoch of a node, and the latest vote that it remembers.
func (b *runBuilder) vote(node string, epoch, voteEpoch, candidate int64) {
	b.addEvent(node, histories.NodeEvent{Kind: histories.NodeRecorded, Epoch: epoch, Vote: voteEpoch, Leader: candidate})
}

func (b *runBuilder) beginTerm(node string, epoch int64) {
	b.addEvent(node, histories.NodeEvent{Kind: histories.NodeLed, Epoch: epoch, End: b.logEnd(node)})
}

// wipe restarts the given nodes with empty disks while the fault is still active.
func (b *runBuilder) wipe(nodes ...string) {
	b.inject(histories.HarmDisk, nodes...)
	for _, n := range nodes {
		b.restart(n, 0, 0)
	}
}

// changeMembership makes the given nodes append and flush a membership entry of epoch 2.
func (b *runBuilder) changeMembership(voters string, nodes ...string) {
	for _, n := range nodes {
		b.appendEntry(n, histories.NodeEvent{Epoch: 2, Voters: voters, Last: int64(len(voters))})
		b.flush(n)
	}
}

func TestVotes(t *testing.T) {
	runScenarios(t, "votes", newRaftRun, checkWithRules(t, invariants.OneVotePerTerm(), invariants.ElectionQuorum()))
	runScenarios(t, "election-restriction", newRaftRun, checkWithRules(t, invariants.ElectionRestriction()))
}

// Only voting members count toward a majority, both for a commit and for an election.
func TestOnlyVotersCountTowardMajority(t *testing.T) {
	for name, row := range map[string]struct {
		voters string // the rest of the three nodes are learners
		nodes  []string
		want   string
	}{
		"two of three":              {"n1,n2,n3", []string{"n1", "n3"}, ""},
		"two of two":                {"n1,n2", []string{"n1", "n2"}, ""},
		"one voter and one learner": {"n1,n2", []string{"n1", "n3"}, "which only n1 had flushed; the quorum is 2 of n1, n2"},
		"the leader is not a voter": {"n2,n3", []string{"n1", "n2"}, "which only n2 had flushed; the quorum is 2 of n2, n3"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newRaftRun()
			for _, n := range []string{"n1", "n2", "n3"} {
				b.appendEntry(n, histories.NodeEvent{Epoch: 1, Voters: row.voters, Last: 1})
				b.flush(n)
			}
			b.appendBatch(1, 0, row.nodes...)
			b.flush(row.nodes...)
			b.commit("n1", 1)
			b.vote(row.nodes[0], 2, 2, 1)
			b.vote(row.nodes[1], 2, 2, 1)
			b.beginTerm("n1", 2)
			r := b.check(t, invariants.OneVotePerTerm(), invariants.CommitQuorumMajority(true), invariants.ElectionQuorum())
			if row.want == "" {
				require.Equal(t, checker.Valid, r.Verdict, "%v", r.Anomalies)
				return
			}
			require.Len(t, r.Anomalies, 2)
			require.Contains(t, r.Anomalies[0].Explanation, row.want)
			require.Contains(t, r.Anomalies[1].Explanation, "1 recorded vote; the quorum is 2")
		})
	}
}

// A node must notice that its disk is a backup if a peer knows that it had flushed more.
func TestRestoredBackupIsDetected(t *testing.T) {
	for _, row := range []struct {
		name, restored, flush string
		replicated, committed bool
		violations            int
	}{
		{name: "follower", restored: "n2", flush: "async", replicated: true, violations: 1},
		{name: "leader whose follower has more", restored: "n1", flush: "sync", replicated: true, violations: 1},
		{name: "leader whose followers were not connected", restored: "n1", flush: "sync", committed: true},
		{name: "leader that had committed more", restored: "n1", flush: "leader", replicated: true, committed: true, violations: 1},
		{name: "leader whose follower may have unflushed entries", restored: "n1", flush: "leader", replicated: true},
		{name: "leader that commits unflushed entries", restored: "n1", flush: "async", replicated: true, committed: true},
	} {
		t.Run(row.name, func(t *testing.T) {
			b := newRaftRun()
			holders := []string{"n1"}
			if row.replicated {
				holders = append(holders, "n2")
			}
			for offset := range int64(4) {
				b.now += int64(time.Second)
				b.appendBatch(1, offset, holders...)
				b.flush(holders...)
				if row.committed {
					b.commit("n1", 1)
				}
			}
			restore := histories.Event{Strike: 1, Harm: histories.HarmBits, Traits: histories.RestoresBackup}
			b.addOp(histories.NewInject("corrupt", restore, row.restored))
			b.restart(row.restored, 1, 2)
			b.appendBatch(1, 1, row.restored)
			config := invariants.Config{LeaderReplicatesUnflushed: row.flush == "leader", LeaderCommitsUnflushed: row.flush == "async"}
			result := checkRun(t, recorded.Of(b.ops).WithNodes(b.events), config, invariants.DataLossDetected(false))
			require.Len(t, result.Anomalies, row.violations)
		})
	}
}

func TestDataLossDetected(t *testing.T) {
	countViolations := func(epoch int64, keptEntries int) int {
		b := newRaftRun()
		for offset := range int64(4) {
			b.now += int64(time.Second)
			b.appendBatch(1, offset, "n1", "n2")
			b.flush("n1", "n2")
		}
		b.restart("n2", epoch, keptEntries)
		b.vote("n2", 2, 2, 3)
		return len(b.check(t, invariants.DataLossDetected(true)).Anomalies)
	}
	require.Equal(t, 0, countViolations(1, 5))
	require.Equal(t, 1, countViolations(1, 2), "n2 votes after losing acknowledged entries")
	require.Equal(t, 0, countViolations(0, 0), "a node with an empty disk is a new member")
}

// Lost disks exempt a leader only while a majority lacks the entry.
func TestLeaderCompletenessInRaft(t *testing.T) {
	committed := func() *runBuilder {
		b := newRaftRun()
		b.appendBatch(1, 0, "n1", "n2")
		b.flush("n1", "n2")
		b.commit("n1", 1)
		b.now += int64(time.Second)
		return b
	}
	runScenarios(t, "raft-completeness", committed, func(b *runBuilder, _ string) checker.Result {
		b.beginTerm("n3", 2)
		return b.checkWith(t, raftPolicy(false), invariants.LeaderCompleteness())
	})
}

// A membership change needs the previous one, and an entry of its own epoch, on a majority.
func TestSingleMembershipChange(t *testing.T) {
	runScenarios(t, "membership-change", newRaftRun, checkWithRules(t, invariants.SingleMembershipChange(true)))
}

// If replicas acknowledge before they flush, a power loss exempts the truncation of a committed
// entry. Retention may have passed the entry's position in other logs, but that does not prove that
// they had the entry.
func TestCommittedNeverTruncated(t *testing.T) {
	for name, row := range map[string]struct {
		lost, removed bool
		want          int
	}{
		"power loss":                 {true, false, 0},
		"power loss, then retention": {true, true, 0},
		"no fault":                   {false, true, 1},
	} {
		b := newRaftRun()
		b.appendBatch(1, 0, "n1", "n2")
		b.flush("n1")
		b.commit("n1", 1)
		b.now += int64(time.Second)
		if row.lost {
			b.injectAndHeal(histories.HarmUnsynced, "n2")
		}
		b.now++
		b.restart("n2", 1, 1)
		b.append(2, 5, "n2", "n3")
		if row.removed {
			for _, n := range []string{"n2", "n3"} {
				b.addEvent(n, histories.NodeEvent{Kind: histories.NodeRemoved, End: b.logEnd(n)})
			}
		}
		b.truncate("n1", 1)
		require.Len(t, b.checkWith(t, raftPolicy(true), invariants.LeaderCompleteness(),
			invariants.CommittedNeverTruncated()).Anomalies, row.want, name)
	}
}

// raftPolicy is the loss policy of dledger mode.
func raftPolicy(acksUnflushed bool) invariants.LossPolicy {
	return invariants.LossPolicy{Unclean: invariants.ForcedQuorum(), Undetected: invariants.VoterLostEntries(acksUnflushed)}
}

// A voter that lost an entry may elect n3, and then elect n1 and catch up before n3 learns that it won.
func TestLeaderDeposedBeforeItsTermBegins(t *testing.T) {
	for _, variant := range []string{"", "commits", "highest epoch", "no fault", "kept its log", "flushes"} {
		b := newRaftRun()
		b.appendBatch(1, 0, "n1", "n2")
		b.commit("n1", 1)
		b.now += int64(time.Second)
		if variant != "no fault" {
			b.injectAndHeal(histories.HarmUnsynced, "n2")
		}
		b.now++
		if variant == "kept its log" {
			b.restart("n2", 1, len(b.logs["n2"]))
		} else {
			b.restart("n2", 1, 1)
			b.appendBatch(1, 0, "n2")
		}
		b.beginTerm("n1", 3)
		if variant == "highest epoch" {
			b.beginTerm("n3", 4)
		} else {
			b.beginTerm("n3", 2)
		}
		if variant == "commits" {
			b.commit("n3", 2)
		}
		result := b.checkWith(t, raftPolicy(variant != "flushes"), invariants.LeaderCompleteness())
		require.Equal(t, variant == "", result.Verdict == checker.Valid, variant)
		require.Empty(t, result.Losses, variant)
	}
}

// A later epoch that began without the entry cannot have restored the voter's copy.
func TestOnlyALeaderWithTheEntryOvertakesAnother(t *testing.T) {
	for hasEntry, want := range map[bool]checker.Verdict{true: checker.Valid, false: checker.Invalid} {
		b := newRaftRun()
		if !hasEntry {
			b.beginTerm("n2", 3)
		}
		b.appendBatch(1, 0, "n1", "n2")
		b.commit("n1", 1)
		b.now += int64(time.Second)
		b.injectAndHeal(histories.HarmUnsynced, "n2")
		b.restart("n2", 1, 1)
		b.appendBatch(1, 0, "n2")
		if hasEntry {
			b.beginTerm("n1", 3)
		}
		b.beginTerm("n3", 2)
		require.Equal(t, want, b.checkWith(t, raftPolicy(true), invariants.LeaderCompleteness()).Verdict)
	}
}
