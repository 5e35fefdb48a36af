package coordinator

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
)

// withTransactions runs a test three times. restart does nothing, fails over, or also compacts.
func withTransactions(t *testing.T, f func(w *world, restart func())) {
	for _, name := range []string{"one term", "failover", "compaction"} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.c.cfg.Verify = func(context.Context, Verification) error { return nil }
				w.compacts = name == "compaction"
				f(w, func() {
					if name != "one term" {
						w.failover()
					}
				})
			})
		})
	}
}

func txnRequest(producer int64, epoch int16, offset int64) *kmsg.TxnOffsetCommitRequest {
	return &kmsg.TxnOffsetCommitRequest{
		Version: 4, TransactionalID: "t", Group: "g", ProducerID: producer, ProducerEpoch: epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: "a", TopicID: topic("a", 1, 0).ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}},
		},
	}
}

func (w *world) txnCode(req *kmsg.TxnOffsetCommitRequest) int16 {
	return ask[*kmsg.TxnOffsetCommitResponse](w, req).Topics[0].Partitions[0].ErrorCode
}

// stage commits an offset of a-0 in a transaction.
func (w *world) stage(producer int64, epoch int16, offset int64) {
	w.Helper()
	w.is(nil, w.txnCode(txnRequest(producer, epoch, offset)))
}

func (w *world) mark(m Marker) int16 { return code(w.c.Complete(w.Context(), 0, m)) }

// isPending stands for UNSTABLE_OFFSET_COMMIT.
const isPending = -2

// stableOffset requires the offset of a-0 for a reader with RequireStable.
func (w *world) stableOffset(want int64) {
	w.Helper()
	req := fetchRequest("a")
	req.RequireStable = true
	p := ask[*kmsg.OffsetFetchResponse](w, req).Topics[0].Partitions[0]
	if want == isPending {
		w.is(kerr.UnstableOffsetCommit, p.ErrorCode)
		want = -1
	} else {
		w.is(nil, p.ErrorCode)
	}
	require.Equal(w, want, p.Offset)
}

func TestOffsetsArePendingUntilTheirMarker(t *testing.T) {
	withTransactions(t, func(w *world, restart func()) {
		w.stage(1, 0, 7)
		restart()
		w.stableOffset(isPending)
		require.EqualValues(w, -1, w.offset("a"))
		all := ask[*kmsg.OffsetFetchResponse](w, &kmsg.OffsetFetchRequest{Version: 7, Group: "g", RequireStable: true})
		w.is(kerr.UnstableOffsetCommit, all.Topics[0].Partitions[0].ErrorCode)
		w.is(nil, w.mark(Marker{ProducerID: 2, Commit: true}))
		w.stableOffset(isPending)
		w.is(nil, w.mark(Marker{ProducerID: 1, Commit: true}))
		restart()
		w.stableOffset(7)

		w.stage(1, 0, 9)
		w.is(nil, w.mark(Marker{ProducerID: 1}))
		restart()
		w.stableOffset(7)
		w.is(nil, w.mark(Marker{ProducerID: 1, Commit: true}))
		w.stableOffset(7)
	})
}

func TestTheLastCommitWinsNotTheLastMarker(t *testing.T) {
	withTransactions(t, func(w *world, restart func()) {
		commits := func(producer int64) {
			restart()
			w.is(nil, w.mark(Marker{ProducerID: producer, Commit: true}))
		}
		w.stage(1, 0, 7)
		w.is(nil, w.commit("", -1, "a", 3))
		commits(1)
		w.stableOffset(3)
		w.is(nil, w.commit("", -1, "a", 4))
		w.stage(1, 0, 2)
		commits(1)
		w.stableOffset(2)
		for i, order := range [][2]int64{{1, 2}, {2, 1}} {
			w.stage(1, 0, 20)
			w.stage(2, 0, int64(10+i))
			commits(order[0])
			w.stableOffset(isPending)
			commits(order[1])
			w.stableOffset(int64(10 + i))
		}
	})
}

func TestStaleMarkersAndProducersAreFenced(t *testing.T) {
	withTransactions(t, func(w *world, restart func()) {
		first := Marker{ProducerID: 1, ProducerEpoch: 1, CoordinatorEpoch: 5, Commit: true, Bumped: true}
		w.stage(1, 0, 7)
		w.is(nil, w.mark(first))
		restart()
		w.is(nil, w.mark(first)) // KAFKA-19999
		w.is(kerr.InvalidProducerEpoch, w.txnCode(txnRequest(1, 0, 8)))
		w.stage(1, 1, 9)
		restart()
		w.is(kerr.InvalidProducerEpoch, w.mark(first)) // KAFKA-19446
		w.is(kerr.InvalidProducerEpoch, w.mark(Marker{ProducerID: 1, CoordinatorEpoch: 5}))
		w.is(kerr.TransactionCoordinatorFenced, w.mark(Marker{ProducerID: 1, ProducerEpoch: 2, CoordinatorEpoch: 4}))
		w.stableOffset(isPending)
		first.ProducerEpoch = 3 // of a later transaction
		w.is(nil, w.mark(first))
		w.stableOffset(7)
		require.ErrorIs(w, w.c.Complete(w.Context(), 1, first), kerr.UnknownTopicOrPartition)
	})
}

func TestNoCommitIsStoredAfterItsMarker(t *testing.T) {
	for _, next := range []*kerr.Error{kerr.TransactionAbortable, nil} {
		inWorld(t, func(w *world) {
			verdicts := make(chan error)
			w.c.cfg.Verify = func(context.Context, Verification) error { return <-verdicts }
			answer := start[*kmsg.TxnOffsetCommitResponse](w, txnRequest(1, 0, 7))
			w.is(nil, w.mark(Marker{ProducerID: 1}))
			verdicts <- nil // given before the marker
			w.stableOffset(-1)
			if next != nil {
				verdicts <- next
				defer w.stableOffset(-1)
			} else { // the marker was of the previous transaction
				verdicts <- nil
				defer w.stableOffset(isPending)
			}
			w.is(next, (<-answer).Topics[0].Partitions[0].ErrorCode)
		})
	}
}

func TestAMarkerIsAcknowledgedOnlyWhenDurable(t *testing.T) {
	withTransactions(t, func(w *world, _ func()) {
		w.stage(1, 0, 7)
		w.hold()
		answer := make(chan int16, 2)
		for range 2 {
			go func() { answer <- w.mark(Marker{ProducerID: 1, Commit: true}) }()
		}
		synctest.Wait()
		require.Empty(w, answer)
		w.failover()
		w.is(kerr.NotCoordinator, <-answer)
		w.stableOffset(isPending)
	})
}

func TestVerificationErrorsSuitTheVersion(t *testing.T) {
	for _, tc := range []struct {
		version   int16
		got, want *kerr.Error
	}{
		{3, kerr.TransactionAbortable, kerr.InvalidTxnState},
		{4, kerr.ProducerFenced, kerr.InvalidProducerEpoch},
		{5, kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress},
		{6, kerr.NotCoordinator, kerr.CoordinatorLoadInProgress},
	} {
		inWorld(t, func(w *world) {
			var asked Verification
			w.c.cfg.Verify = func(_ context.Context, v Verification) error {
				asked = v
				return tc.got
			}
			req := txnRequest(1, 2, 7)
			req.Version = tc.version
			w.is(tc.want, w.txnCode(req))
			require.Equal(w, Verification{"t", 1, 2, 0, tc.version >= 5}, asked)
			w.stableOffset(-1)
		})
	}
}

func TestGroupsFenceTransactionalCommits(t *testing.T) {
	as := func(w *world, version int16, member string, generation int32, instance *string) int16 {
		req := txnRequest(1, 0, 7)
		req.Version, req.MemberID, req.Generation, req.InstanceID = version, member, generation, instance
		return w.txnCode(req)
	}
	withTransactions(t, func(w *world, _ func()) {
		w.is(kerr.IllegalGeneration, as(w, 5, "m", 1, nil))
		w.is(kerr.GroupIDNotFound, as(w, 6, "m", 1, nil))
		m := ask[*kmsg.JoinGroupResponse](w, &kmsg.JoinGroupRequest{
			Version: 5, Group: "g", InstanceID: new("i"), SessionTimeoutMillis: 10000, RebalanceTimeoutMillis: 10000,
			ProtocolType: consumerProtocol, Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
		})
		w.is(kerr.IllegalGeneration, as(w, 3, m.MemberID, m.Generation-1, nil))
		w.is(kerr.UnknownMemberID, as(w, 3, "other", m.Generation, nil))
		w.is(kerr.FencedInstanceID, as(w, 3, "other", m.Generation, new("i")))
		w.stableOffset(-1)
		w.is(nil, as(w, 3, m.MemberID, m.Generation, new("i")))
		w.is(nil, as(w, 2, "", -1, nil))
	})
	withTransactions(t, func(w *world, restart func()) {
		m := ask[*kmsg.ConsumerGroupHeartbeatResponse](w, &kmsg.ConsumerGroupHeartbeatRequest{
			Version: 1, Group: "g", MemberID: "m", RebalanceTimeoutMillis: 10000, SubscribedTopicNames: []string{"a"},
			Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		})
		restart()
		w.is(kerr.IllegalGeneration, as(w, 5, "m", m.MemberEpoch-1, nil))
		w.is(kerr.StaleMemberEpoch, as(w, 6, "m", m.MemberEpoch-1, nil))
		w.is(kerr.UnknownMemberID, as(w, 3, "other", m.MemberEpoch, nil))
		w.stableOffset(-1)
		w.is(nil, as(w, 3, "m", m.MemberEpoch, nil))
		w.is(nil, as(w, 2, "", -1, nil))
	})
}

// KAFKA-16371.
func TestARejectedOffsetIsNotPending(t *testing.T) {
	withTransactions(t, func(w *world, _ func()) {
		req := txnRequest(1, 0, 7)
		req.Topics[0].Partitions = []kmsg.TxnOffsetCommitRequestTopicPartition{
			{Metadata: new(strings.Repeat("x", mostMetadata+1))}, {Partition: 1}, {Partition: 9},
		}
		answers := ask[*kmsg.TxnOffsetCommitResponse](w, req).Topics[0].Partitions
		for i, want := range []*kerr.Error{kerr.OffsetMetadataTooLarge, nil, kerr.UnknownTopicOrPartition} {
			w.is(want, answers[i].ErrorCode)
		}
		w.stableOffset(-1)
		w.is(nil, w.mark(Marker{ProducerID: 1, Commit: true}))
		w.stableOffset(-1)
	})
}

func TestAMarkerDoesNotUndoADeletion(t *testing.T) {
	offsets := []kmsg.OffsetDeleteRequestTopic{{Topic: "a", Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)}}
	for _, remove := range []func(*world){
		func(w *world) { ask[kmsg.Response](w, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}) },
		func(w *world) { ask[kmsg.Response](w, &kmsg.OffsetDeleteRequest{Group: "g", Topics: offsets}) },
		func(w *world) { w.set(func() { w.topics = []replication.Topic{topic("a", 2, 4)} }) },
	} {
		withTransactions(t, func(w *world, restart func()) {
			w.stage(1, 0, 7)
			remove(w)
			restart()
			w.stableOffset(-1)
			w.is(nil, w.mark(Marker{ProducerID: 1, Commit: true}))
			w.stableOffset(-1)
		})
	}
}

func TestOnlyIdleProducersExpire(t *testing.T) {
	withTransactions(t, func(w *world, restart func()) {
		w.c.cfg.Options.Retention = time.Minute
		w.is(nil, w.commit("", -1, "a", 3))
		w.stage(1, 4, 7)
		pass(3 * time.Minute)
		restart()
		w.stableOffset(isPending)
		w.is(nil, w.mark(Marker{ProducerID: 1, ProducerEpoch: 4}))
		w.stableOffset(3)
		pass(3 * time.Minute)
		restart()
		require.Empty(w, w.listed())
		w.is(nil, w.mark(Marker{ProducerID: 1})) // its epoch is forgotten
	})
}

func TestAnIsolatedCoordinatorReturnsNoStableOffset(t *testing.T) {
	inWorld(t, func(w *world) {
		w.is(nil, w.commit("", -1, "a", 3))
		release := w.hold()
		w.stableOffset(3) // the cluster has no transactions
		release()
		w.set(func() { w.topics = append(w.topics, topic(replication.TransactionsTopic, 1, 1)) })
		w.stableOffset(3)

		w.hold()
		require.EqualValues(t, 3, w.offset("a"))
		req := fetchRequest("a")
		req.RequireStable = true
		w.is(kerr.CoordinatorNotAvailable, ask[*kmsg.OffsetFetchResponse](w, req).ErrorCode)
	})
}
