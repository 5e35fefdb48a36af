package protocol

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
)

// newStableGroup returns a three-node group with node 1 as its leader, and no random faults.
func newStableGroup(t *testing.T, o Options) *simulator {
	sim := newSimulator(t, 1, scenario{size: 3, options: o})
	sim.blockedCalls = 10
	sim.runWithoutFaults(50)
	require.True(t, sim.nodes[0].Leading())
	return sim
}

func (sim *simulator) produceAndReplicate(n int) {
	for range n {
		require.True(sim.t, sim.send(0))
	}
	sim.runWithoutFaults(50)
}

// replicateOnlyTo has one follower fetch and flush the leader's log. No statuses are exchanged.
func (sim *simulator) replicateOnlyTo(leader, follower int) {
	for range 50 {
		sim.flush(leader)
		sim.flush(follower)
		sim.stepReplication(follower)
	}
	require.Equal(sim.t, sim.nodes[leader].disk.End(), sim.nodes[follower].disk.Flushed())
}

// While the leader is down, a follower's disk is replaced by an older copy with a valid proof file.
// If that follower counted toward the quorum, promoting the lagging third node would appear safe,
// and would truncate the leader's log. The third node's record of the follower's position exposes
// the rollback.
func TestSafetyRolledBackDiskIsExcludedFromQuorum(t *testing.T) {
	sim := newStableGroup(t, Options{Copies: 2, Flush: FlushSync})
	sim.produceAndReplicate(5)
	older := *sim.nodes[1].disk
	older.frames = slices.Clone(older.frames)
	sim.produceAndReplicate(5)
	for range 5 {
		require.True(t, sim.send(0))
	}
	sim.replicateOnlyTo(0, 1) // node 3 does not fetch these messages, but sees node 2's status
	sim.deliverStatus(2, 1)
	sim.kill(1)
	sim.kill(0)
	*sim.nodes[1].disk = older
	sim.start(1)
	require.False(t, sim.nodes[1].status().Unproven, "the old proof file matches the old log")
	sim.deliverStatus(1, 2)
	require.Equal(t, RoleJoining, sim.nodes[1].status().Role)
	_, err := Promote(context.Background(), PromoteRequest{}, sim.members, &operator{sim: sim, reliable: true, requestsLeft: 1 << 30})
	require.ErrorIs(t, err, ErrUnsafe)
	sim.start(0)
	sim.runWithoutFaults(100)
	for i := range sim.nodes {
		require.True(t, sim.hasFullHistory(i))
		require.Equal(t, len(sim.nodes[0].disk.frames), len(sim.nodes[i].disk.frames))
		require.False(t, sim.nodes[i].status().Joining)
	}
}

// With flush=leader, a follower may have frames that the leader never flushed, but no committed ones.
func TestLeaderWithoutCommittedFramesDoesNotResume(t *testing.T) {
	sim := newStableGroup(t, Options{Copies: 2, Flush: FlushLeader})
	sim.produceAndReplicate(5)
	older := *sim.nodes[0].disk
	older.frames = slices.Clone(older.frames)
	for range 2 { // the second fetch carries the high watermark
		require.True(t, sim.send(0))
		sim.replicateOnlyTo(0, 1)
	}
	sim.kill(0)
	*sim.nodes[0].disk = older
	sim.start(0)
	sim.deliverStatus(0, 1)
	sim.deliverStatus(0, 2)
	require.False(t, sim.nodes[0].Leading())
	require.Equal(t, RoleJoining, sim.nodes[0].status().Role)
}

// No peer has polled the follower's status since the copy was taken, but the leader has its flush reports.
func TestLeaderDetectsRecentRollback(t *testing.T) {
	sim := newStableGroup(t, Options{Copies: 2, Flush: FlushSync})
	sim.produceAndReplicate(5)
	older := *sim.nodes[1].disk
	older.frames = slices.Clone(older.frames)
	require.True(t, sim.send(0))
	sim.replicateOnlyTo(0, 1)
	sim.kill(1)
	*sim.nodes[1].disk = older
	sim.start(1)
	sim.deliverStatus(1, 0)
	require.Equal(t, RoleJoining, sim.nodes[1].status().Role)
}

// The older copy still has a former leader's divergent tail, so it is longer than the log whose
// messages the node has acknowledged since.
func TestSafetyRolledBackDiskWithLongerTailIsExcludedFromQuorum(t *testing.T) {
	sim := newStableGroup(t, Options{Copies: 2, Flush: FlushSync})
	sim.produceAndReplicate(5)
	for range 20 {
		require.True(t, sim.send(0))
	}
	sim.flush(0)
	sim.kill(0)
	reliable := func() *operator { return &operator{sim: sim, reliable: true, requestsLeft: 1 << 30} }
	_, err := Promote(context.Background(), PromoteRequest{Node: 2}, sim.members, reliable())
	require.NoError(t, err)
	older := *sim.nodes[0].disk
	older.frames = slices.Clone(older.frames)
	sim.start(0)
	sim.runWithoutFaults(50)
	for range 5 {
		require.True(t, sim.send(1))
	}
	sim.replicateOnlyTo(1, 0)
	sim.deliverStatus(2, 0)
	sim.kill(0)
	sim.kill(1)
	require.Greater(t, older.End(), sim.nodes[0].disk.End())
	*sim.nodes[0].disk = older
	sim.start(0)
	sim.deliverStatus(0, 2)
	_, err = Promote(context.Background(), PromoteRequest{}, sim.members, reliable())
	require.ErrorIs(t, err, ErrUnsafe)
	require.True(t, sim.nodes[0].status().Joining)
}

// A message is on two nodes. The leader fails permanently, and the other node loses its meta file,
// so no promotion is safe. A forced promotion without a named candidate must not choose the third
// node, whose shorter log would cause the last copy to be truncated.
func TestForcedPromotionChoosesLastReplica(t *testing.T) {
	sim := newStableGroup(t, Options{Copies: 2, Flush: FlushSync})
	sim.produceAndReplicate(5)
	sim.isolated[2] = true
	sim.produceAndReplicate(5)
	sim.kill(0)
	sim.kill(1)
	sim.nodes[1].disk.meta, sim.nodes[1].disk.hasMeta = Meta{}, false
	sim.start(1)
	sim.isolated[2] = false
	sim.runWithoutFaults(50)
	require.Equal(t, RoleJoining, sim.nodes[1].status().Role)
	o := &operator{sim: sim, reliable: true, requestsLeft: 1 << 30}
	_, err := Promote(context.Background(), PromoteRequest{}, sim.members, o)
	require.ErrorIs(t, err, ErrUnsafe)
	res, err := Promote(context.Background(), PromoteRequest{Force: true}, sim.members, o)
	require.NoError(t, err)
	require.True(t, res.Forced)
	require.EqualValues(t, 2, res.Leader)
	sim.runWithoutFaults(100)
	require.True(t, sim.hasFullHistory(2))
}

// A leader that has lost its meta file but not its log resumes leadership, once it knows that no
// other node was promoted. The operator does not have to promote a node with a shorter log.
func TestLeaderResumesWithoutMetaFile(t *testing.T) {
	for _, promoted := range []bool{false, true} {
		sim := newStableGroup(t, Options{Copies: 1})
		sim.produceAndReplicate(5)
		sim.kill(0)
		sim.nodes[0].disk.meta, sim.nodes[0].disk.hasMeta = Meta{}, false
		if promoted {
			require.NoError(t, sim.nodes[1].Adopt(4))
		}
		sim.start(0)
		sim.deliverStatus(0, 2)
		require.False(t, sim.nodes[0].Leading(), "node 2 may know a newer epoch")
		require.Contains(t, sim.nodes[0].WaitsFor(), "node 2 may")
		sim.runWithoutFaults(50)
		require.Equal(t, !promoted, sim.nodes[0].Leading())
	}
}

// A leader's disk is replaced by an older copy, and the leader steps down when it sees a peer with
// more frames. The copy also lacks the newest epoch, in which a message was committed with a node
// that is now down. If this node acknowledged messages to the leader of an older epoch, they would
// be lost when that node returns.
func TestSafetyRolledBackLeaderRecoversEpoch(t *testing.T) {
	sim := newStableGroup(t, Options{Copies: 2, Flush: FlushSync})
	sim.produceAndReplicate(5)
	n := sim.nodes[0]
	clear(n.peerStatuses)
	n.stepDownAfterDataLoss(2)
	require.NoError(t, n.Adopt(4)) // the older epoch, which node 2 leads
	n.joinTarget, n.peerStatuses[2] = 0, sim.nodes[1].status()
	n.maybeFinishJoining()
	require.Equal(t, RoleJoining, n.status().Role, "node 3 may know a newer epoch")
	n.peerStatuses[3] = sim.nodes[2].status()
	n.maybeFinishJoining()
	require.False(t, n.status().Joining)
}

// The high watermark is published before the acknowledgment, so a producer can read its own write.
func TestHighWatermarkIsPublishedBeforeAck(t *testing.T) {
	sim := newStableGroup(t, Options{Copies: 1})
	n := sim.nodes[0]
	published := int64(0)
	n.cfg.Show = func() { published = n.View().Committed }
	require.True(t, sim.send(0))
	require.Empty(t, n.pending, "the write was acknowledged")
	require.Equal(t, n.disk.End(), published)
}

// If the disk rejects a truncation, the follower keeps its log and its high watermark.
func TestRejectedTruncationChangesNothing(t *testing.T) {
	sim := newStableGroup(t, Options{Copies: 2, FollowerRead: true})
	sim.produceAndReplicate(5)
	n := sim.nodes[1]
	before := n.View().LogView
	require.Positive(t, before.Visible)
	require.ErrorIs(t, n.truncateLog("truncate", 0, func() error { return commitlog.ErrRefused }), commitlog.ErrRefused)
	require.Equal(t, before, n.View().LogView)
}
