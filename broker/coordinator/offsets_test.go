package coordinator

import (
	"encoding/hex"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
)

// KAFKA-20634: a commit was acknowledged, and lost with its coordinator.
func TestNobodySeesACommitBeforeItIsDurable(t *testing.T) {
	inWorld(t, func(w *world) {
		w.is(nil, w.commit("", -1, "a", 1))
		w.hold()
		commit := start[*kmsg.OffsetCommitResponse](w, commitRequest("", -1, "a", 2))
		fetch := start[*kmsg.OffsetFetchResponse](w, fetchRequest("a"))
		pass(time.Second)
		require.Zero(t, len(commit)+len(fetch))
		w.failover()
		w.is(kerr.NotCoordinator, commitCode(<-commit))
		w.is(kerr.NotCoordinator, (<-fetch).ErrorCode)
		require.EqualValues(t, 1, w.offset("a"))

		release := w.hold()
		commit = start[*kmsg.OffsetCommitResponse](w, commitRequest("", -1, "a", 3))
		release()
		w.is(nil, commitCode(<-commit))
		w.failover()
		got := ask[*kmsg.OffsetFetchResponse](w, &kmsg.OffsetFetchRequest{Version: 7, Group: "g"}).Topics
		require.Equal(t, []kmsg.OffsetFetchResponseTopic{{Topic: "a", Partitions: []kmsg.OffsetFetchResponseTopicPartition{{Offset: 3, LeaderEpoch: 7, Metadata: new("note")}}}}, got)
	})
}

func TestCommitInDoubtIsDecidedByTheStore(t *testing.T) {
	inWorld(t, func(w *world) {
		release := w.hold()
		began := time.Now()
		w.is(kerr.CoordinatorNotAvailable, w.commit("", -1, "a", 1))
		require.Equal(t, writeTimeout, time.Since(began))
		release()
		require.EqualValues(t, 1, w.offset("a"))
	})
}

func TestRefusedCommitChangesNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.stable(w.player())[0]
		joining := w.player().join()
		w.set(func() { w.refusal = ErrRefused })
		w.is(kerr.CoordinatorNotAvailable, a.commit(1))
		require.EqualValues(t, -1, w.offset("a"))
		require.Empty(t, joining, "the rebalance goes on")
	})
}

// An error must not look like "no offset", after which a member starts at the beginning or the end.
func TestAnotherNodesGroupHasErrorsInEveryVersion(t *testing.T) {
	inWorld(t, func(w *world) {
		w.deposed = true
		req := fetchRequest("a")
		w.is(kerr.NotCoordinator, ask[*kmsg.OffsetFetchResponse](w, req).ErrorCode)
		req.Version = 1
		w.is(kerr.NotCoordinator, ask[*kmsg.OffsetFetchResponse](w, req).Topics[0].Partitions[0].ErrorCode)
		req.Version, req.Groups = 8, []kmsg.OffsetFetchRequestGroup{{Group: "g"}}
		w.is(kerr.NotCoordinator, ask[*kmsg.OffsetFetchResponse](w, req).Groups[0].ErrorCode)
		w.is(kerr.NotCoordinator, w.player().heartbeat())
	})
}

func TestOffsetsEndWithTheirTopic(t *testing.T) {
	inWorld(t, func(w *world) {
		w.is(nil, w.commit("", -1, "a", 100))
		w.is(nil, w.commit("", -1, "b", 100))
		w.set(func() { w.topics = []replication.Topic{topic("a", 2, 4)} })
		require.EqualValues(t, -1, w.offset("a"))
		require.Empty(t, ask[*kmsg.OffsetFetchResponse](w, &kmsg.OffsetFetchRequest{Version: 7, Group: "g"}).Topics)
		w.is(kerr.UnknownTopicOrPartition, w.commit("", -1, "b", 1))
		w.set(func() { w.topics = []replication.Topic{topic("a", 3, 4)} })
		w.is(nil, w.commit("", -1, "a", 1))
		require.EqualValues(t, 1, w.offset("a"))
	})
}

// KIP-211.
func TestOffsetsExpireOnlyWhenNobodyReadsTheirTopic(t *testing.T) {
	for _, protocol := range []string{"classic", "consumer"} {
		inWorld(t, func(w *world) {
			w.is(nil, w.commit("", -1, "a", 1))
			w.is(nil, w.commit("", -1, "b", 2))
			w.c.cfg.Options.Session = time.Hour
			b := w.beater("b")
			beat, leave := func() { b.beat() }, func() { b.leave(epochLeave) }
			if protocol == "classic" {
				p := w.stable(w.player())[0]
				beat, leave = func() { p.heartbeat() }, func() { p.leave() }
			}
			for range (retention + 2*time.Minute) / (session / 2) {
				beat()
				pass(session / 2)
			}
			require.Equal(t, [2]int64{1, -1}, [2]int64{w.offset("a"), w.offset("b")}, protocol)
			leave()
			w.failover()
			require.EqualValues(t, 1, w.offset("a"))
			pass(retention - time.Minute)
			require.EqualValues(t, 1, w.offset("a"))
			pass(3 * time.Minute)
			w.failover()
			require.Empty(t, w.listed())
		})
	}
}

func TestOperatorDeletesOnlyWhatNobodyUses(t *testing.T) {
	inWorld(t, func(w *world) {
		deleteGroup := func() int16 {
			return ask[*kmsg.DeleteGroupsResponse](w, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}).Groups[0].ErrorCode
		}
		deleteOffset := func(topic string) int16 {
			req := &kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: topic, Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)}}}
			return ask[*kmsg.OffsetDeleteResponse](w, req).Topics[0].Partitions[0].ErrorCode
		}
		w.is(kerr.GroupIDNotFound, deleteGroup())
		w.is(nil, w.commit("", -1, "b", 2))
		p := w.stable(w.player())[0]
		w.is(nil, p.commit(1))
		w.is(kerr.NonEmptyGroup, deleteGroup())
		w.is(kerr.GroupSubscribedToTopic, deleteOffset("a"))
		w.is(nil, deleteOffset("b"))
		w.failover()
		require.Equal(t, [2]int64{1, -1}, [2]int64{w.offset("a"), w.offset("b")})
		w.is(nil, p.leave())
		w.is(nil, deleteGroup())
		w.failover()
		require.Empty(t, w.listed())
		require.EqualValues(t, -1, w.offset("a"))
	})
}

func TestLargeCommitsAreRefused(t *testing.T) {
	inWorld(t, func(w *world) {
		req := commitRequest("", -1, "a", 1)
		req.Group = strings.Repeat("g", 1<<15)
		w.is(kerr.InvalidGroupID, commitCode(ask[*kmsg.OffsetCommitResponse](w, req)))
		req.Group, req.Topics[0].Partitions = req.Group[1:], make([]kmsg.OffsetCommitRequestTopicPartition, 1000)
		w.is(kerr.InvalidCommitOffsetSize, commitCode(ask[*kmsg.OffsetCommitResponse](w, req)))
		require.Empty(t, w.records)
	})
}

// Kafka's tools must find a group in the same partition.
func TestShardOfIsKafkas(t *testing.T) {
	require.EqualValues(t, 99162322%50, ShardOf("hello", 50))
	require.EqualValues(t, 0, ShardOf("polygenelubricants", 50), "its hash is the least integer")
}

// These records were written by the first version that had groups.
func TestStoredRecordsOpen(t *testing.T) {
	inWorld(t, func(w *world) {
		unhex := func(s string) []byte {
			b, err := hex.DecodeString(s)
			require.NoError(t, err)
			return b
		}
		batch := batchOf([]Record{
			{Key: unhex("03e8")},
			{unhex("0001000167000161" + "00000000"), unhex("0004" + "000000000000002a" + "00000007" + "01" + "0000000000000001" + "010010" + "61010000000000000000000000000000")},
			{unhex("03e9000167"), []byte(`{"epoch":3,"assignor":"uniform","topics":1}`)},
			{unhex("03ea00016700016d"), []byte(`{"epoch":3,"previous":2,"client":"c","host":"/h","rebalance":1000,"topics":["a"],` +
				`"assigned":{"61010000-0000-0000-0000-000000000000":[2]},"target":{"61010000-0000-0000-0000-000000000000":[2]}}`)},
			{unhex("0002000168"), unhex("0004" + "0263" + "00000009" + "00" + "00" + "0000000000000001" + "01" + "00")},
		}, time.Now())
		next, err := replay(batch, 0, func(r Record) error { w.records = append(w.records, r); return nil })
		require.NoError(t, err)
		require.EqualValues(t, 5, next)
		require.EqualValues(t, 42, w.offset("a"))
		g := ask[*kmsg.ConsumerGroupDescribeResponse](w, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}}).Groups[0]
		require.Equal(t, "Stable", g.State)
		require.Equal(t, []int32{2}, g.Members[0].Assignment.TopicPartitions[0].Partitions)
		h := ask[*kmsg.DescribeGroupsResponse](w, &kmsg.DescribeGroupsRequest{Groups: []string{"h"}}).Groups[0]
		require.Equal(t, "Empty c", h.State+" "+h.ProtocolType)
	})
}
