package masterslave

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication/internal/conformance"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// An idempotent producer's retry reaches the next leader. If only the old leader had the original,
// the retry must be stored, and no node may treat it as a duplicate of the truncated batch. If the
// original survived, it must not be stored again, after any number of promotions and restarts (bugs
// CL-01, CL-02).
func TestSafetyIdempotentRetryAcrossLeaders(t *testing.T) {
	runCluster(t, 3, withOptions(syncOptions(), "replication.timeout.ms", "300"), func(cl *testCluster) {
		cl.startWithTopic()
		replicatedOffset, err := cl.sendBatch(1, conformance.Batch("both", 7, 0, 0))
		require.NoError(t, err)
		cl.awaitHealthy(0)
		heal := cl.Isolate(1)
		_, err = cl.sendBatch(1, conformance.Batch("alone", 7, 0, 1))
		require.EqualError(t, err, "copies 1 of 2")
		cl.Crash(vfs.KeepCache, 1)
		heal()
		_, err = cl.promote(2, false)
		require.NoError(t, err)
		cl.WaitUntil("the new leader serves reads", func() bool { return cl.status(2).Serving })
		offset, err := cl.sendBatch(2, conformance.Batch("both", 7, 0, 0))
		require.NoError(t, err)
		require.Equal(t, replicatedOffset, offset)
		retriedOffset, err := cl.sendBatch(2, conformance.Batch("alone", 7, 0, 1))
		require.NoError(t, err)
		require.Equal(t, replicatedOffset+1, retriedOffset)
		cl.Start(1)
		cl.awaitHealthy(0)
		for _, leader := range []int32{1, 3} {
			_, err = cl.promote(leader, false)
			require.NoError(t, err)
			cl.awaitHealthy(0)
			offset, err = cl.sendBatch(leader, conformance.Batch("alone", 7, 0, 1))
			require.NoError(t, err)
			require.Equal(t, retriedOffset, offset)
		}
		cl.Crash(vfs.KeepCache, 1, 2, 3)
		cl.Start(1, 2, 3)
		cl.awaitHealthy(0)
		offset, err = cl.sendBatch(3, conformance.Batch("alone", 7, 0, 1))
		require.NoError(t, err)
		require.Equal(t, retriedOffset, offset)
		for _, id := range cl.NodeIDs() {
			require.Equal(t, []string{"both", "alone"}, cl.messages(id))
		}
	})
}

// A follower's flush reporter is descheduled just before it sends. Meanwhile the follower truncates
// its log, appends other frames without flushing them, and matches the leader again. Reporting the
// old flushed position would make the leader count a replica that is not durable.
func TestSafetyFlushReportIsCurrentAfterTruncation(t *testing.T) {
	runCluster(t, 2, withOptions(syncOptions(), "flush", "sync"), func(cl *testCluster) {
		cl.startWithTopic()
		cl.produceAcked(1, 3)
		cl.awaitHealthy(0)
		cl.Crash(vfs.KeepCache, 1)
		broker := cl.node(2)
		received := make(chan []byte, 1)
		fake := cl.startFakePeer(func(c *peer.Conn) error {
			_, body, err := c.Read(peer.Only(MsgFlushed, maxFetchRequestBytes))
			received <- body
			return err
		})
		conn, err := broker.port.Dial(context.Background(), fake.ID, fake.Peer)
		require.NoError(t, err)
		fetch := &fetcher{b: broker, conn: conn, sendLock: make(chan struct{}, 1), sentSession: 7}
		fetch.sendLock <- struct{}{}
		sendErr := make(chan error, 1)
		go func() { sendErr <- fetch.sendFlushReport() }()
		synctest.Wait()
		require.Positive(t, broker.log.Flushed())
		require.NoError(t, broker.withState(context.Background(), func() {
			require.NoError(t, broker.state.Adopt(4))
			require.NoError(t, broker.state.Cut(4, 0, func() error { return broker.truncateLog(0) }))
			_, err := broker.appendFrame(partitions.KindEpoch, partitions.AppendEpochPayload(nil, 1))
			require.NoError(t, err)
			<-fetch.sendLock
			f, err := decodeFlushReport(<-received)
			require.NoError(t, err)
			require.Zero(t, f.Position)
		}))
		require.NoError(t, <-sendErr)
	})
}

// A leader is deposed during a long poll. Its log may no longer be that of the follower's epoch, so
// it responds that it is not the leader. If frames of a newer epoch arrive anyway, the follower
// must stop replicating.
func TestSafetyNoReplicationAcrossEpochs(t *testing.T) {
	runCluster(t, 2, syncOptions(), func(cl *testCluster) {
		cl.startWithTopic()
		cl.produceAcked(1, 1)
		cl.awaitHealthy(0)
		defer cl.Isolate(2)()
		leader, follower := cl.node(1), cl.node(2)
		followerEnd := follower.log.Tail().Position
		var raw []byte
		require.NoError(t, leader.withState(context.Background(), func() {
			require.NoError(t, leader.state.Adopt(3)) // epoch 3 is assigned to node 2
			_, err := leader.log.Append(3, commitlog.Kind(partitions.KindEpoch), partitions.AppendEpochPayload(nil, 2))
			require.NoError(t, err)
			raw, _, err = leader.log.ReadRaw(followerEnd, leader.log.End(), 1<<20)
			require.NoError(t, err)
		}))
		resp, err := (&peerConn{b: leader}).awaitFrames(protocol.FetchRequest{Node: 2, Epoch: 2, From: followerEnd}, protocol.FetchResponse{Verdict: protocol.VerdictOK, Epoch: 2}, false)
		require.NoError(t, err)
		require.Equal(t, protocol.VerdictEpoch, resp.Verdict)
		require.Empty(t, resp.Frames)

		require.NoError(t, follower.withState(context.Background(), func() {
			require.ErrorContains(t, follower.appendFetchedFrames(2, protocol.FetchResponse{Verdict: protocol.VerdictOK, Epoch: 2, End: 1 << 20, Frames: raw}), "frame of epoch 3")
			require.NotEmpty(t, follower.state.Failed())
		}))
	})
}
