package kafkaclient

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

func TestOffsetCommitErrorClassification(t *testing.T) {
	for _, c := range []struct {
		code                         *kerr.Error
		want, memberSignal, memberID string
	}{
		{&kerr.Error{}, "ok", "", "id"},
		{kerr.IllegalGeneration, "fail", histories.ToldFenced, "id"},
		{kerr.UnknownMemberID, "fail", histories.ToldFenced, ""},
		{kerr.FencedInstanceID, "fail", histories.ToldFenced, ""},
		{kerr.RebalanceInProgress, "fail", histories.ToldRejoin, "id"},
		{kerr.StaleMemberEpoch, "fail", "", "id"},
		{kerr.CoordinatorLoadInProgress, "fail", "", "id"},
		{kerr.NotCoordinator, "info", "", "id"}, // Kafka can also return these codes after the append
		{kerr.CoordinatorNotAvailable, "info", "", "id"},
		{kerr.RequestTimedOut, "info", "", "id"},
		{kerr.UnknownServerError, "info", "", "id"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &scriptedBroker{commitErrorCode: c.code.Code}
			client := b.newClient(t, Config{Dialect: Reference()})
			require.NoError(t, client.cfg.Topics.register(harness.Topic{Name: histories.ConsumerGroup, First: 1, Partitions: 1}))
			op := histories.New(histories.Invoke, 0, histories.Commit)
			op.Part, op.Offset, op.Member = 1, 7, &histories.Member{Name: "m1", ID: "id", Generation: 3}
			op, err := client.Invoke(t.Context(), op)
			require.Equal(t, c.want, outcomeOf(err), c.code.Message)
			require.Equal(t, &histories.Member{Name: "m1", ID: c.memberID, Generation: 3, Told: c.memberSignal}, op.Member, c.code.Message)
			require.Equal(t, "n0", op.Node)
			require.Equal(t, "run-group", *b.lastTopic.Load())
		})
	}
}

func TestCommitWaitsForSlowCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := (&scriptedBroker{commitDelay: 4500 * time.Millisecond}).newClient(t, Config{Dialect: Dialect{Current: true, SlowCommits: Apache().SlowCommits}})
		require.NoError(t, client.cfg.Topics.register(harness.Topic{Name: histories.ConsumerGroup, First: 1, Partitions: 1}))
		op := histories.New(histories.Invoke, 0, histories.Commit)
		op.Part, op.Offset, op.Member = 1, 7, &histories.Member{Name: "m1"}
		_, err := client.Invoke(t.Context(), op)
		require.NoError(t, err)
	})
}

// With the cooperative protocol, a partition stays unassigned while another member still owns it.
func TestCooperativeAssignmentWaitsForRevocation(t *testing.T) {
	assign := func(ownedByA ...int32) (assigned [][]int32, rejoin bool) {
		g := groupCall{member: &histories.Member{Protocol: histories.ProtocolCooperative}, topic: harness.Topic{Partitions: 3}}
		a := kmsg.ConsumerMemberMetadata{Version: subscriptionVersion, OwnedPartitions: []kmsg.ConsumerMemberMetadataOwnedPartition{{Partitions: ownedByA}}}
		all, err := g.assignRoundRobin(&kmsg.JoinGroupResponse{Members: []kmsg.JoinGroupResponseMember{
			{MemberID: "b", ProtocolMetadata: new(kmsg.ConsumerMemberMetadata).AppendTo(nil)}, {MemberID: "a", ProtocolMetadata: a.AppendTo(nil)},
		}})
		require.NoError(t, err)
		for _, member := range all {
			var got kmsg.ConsumerMemberAssignment
			require.NoError(t, got.ReadFrom(member.MemberAssignment))
			assigned, rejoin = append(assigned, got.Topics[0].Partitions), len(got.UserData) > 0
		}
		return assigned, rejoin
	}
	assigned, rejoin := assign(0, 1, 2)
	require.Equal(t, [][]int32{{0, 2}, nil}, assigned)
	require.True(t, rejoin)
	assigned, rejoin = assign(0, 2)
	require.Equal(t, [][]int32{{0, 2}, {1}}, assigned)
	require.False(t, rejoin)
}

// A topic was created again, and a later leader has restored the older one.
func TestHeartbeatReportsTheTopicIDOfTheAssignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		older, newer, topic := uuid.UUID{1}, uuid.UUID{2}, harness.Topic{Name: histories.ConsumerGroup, First: 1, Partitions: 1}
		b := &scriptedBroker{assignedTopic: older}
		client := b.newClient(t, Config{Dialect: Reference()})
		require.NoError(t, client.cfg.Topics.register(topic))
		require.True(t, client.cfg.Topics.bindID(topic, older) && client.cfg.Topics.bindID(topic, newer))
		member := &histories.Member{Name: "m1", Protocol: histories.ProtocolConsumer}
		for _, f := range []string{histories.Join, histories.Heartbeat} {
			op := histories.New(histories.Invoke, 0, f)
			op.Member = member
			_, err := client.Invoke(t.Context(), op)
			require.NoError(t, err)
		}
		require.Equal(t, []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: older, Partitions: []int32{0}}}, b.lastHeartbeat.Load().Topics)
	})
}
