package kafkaclient

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

func TestClassesOfCommits(t *testing.T) {
	for _, c := range []struct {
		code           *kerr.Error
		want, told, id string
	}{
		{&kerr.Error{}, "ok", "", "id"},
		{kerr.IllegalGeneration, "fail", histories.ToldFenced, "id"},
		{kerr.UnknownMemberID, "fail", histories.ToldFenced, ""},
		{kerr.FencedInstanceID, "fail", histories.ToldFenced, ""},
		{kerr.RebalanceInProgress, "fail", histories.ToldRejoin, "id"},
		{kerr.StaleMemberEpoch, "fail", "", "id"},
		{kerr.CoordinatorLoadInProgress, "fail", "", "id"},
		{kerr.NotCoordinator, "info", "", "id"}, // Kafka says these after the append, too
		{kerr.CoordinatorNotAvailable, "info", "", "id"},
		{kerr.RequestTimedOut, "info", "", "id"},
		{kerr.UnknownServerError, "info", "", "id"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &scripted{committed: c.code.Code}
			client := b.client(t, Config{Dialect: Reference()})
			require.NoError(t, client.cfg.Topics.begin(harness.Topic{Name: histories.ConsumerGroup, First: 1, Partitions: 1}))
			op := histories.New(histories.Invoke, 0, histories.Commit)
			op.Part, op.Offset, op.Member = 1, 7, &histories.Member{Name: "m1", ID: "id", Generation: 3}
			op, err := client.Invoke(t.Context(), op)
			require.Equal(t, c.want, class(err), c.code.Message)
			require.Equal(t, &histories.Member{Name: "m1", ID: c.id, Generation: 3, Told: c.told}, op.Member, c.code.Message)
			require.Equal(t, "n0", op.Node)
			require.Equal(t, "run-group", *b.topic.Load())
		})
	}
}

func TestCommitWaitsAsLongAsKafkaMay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := (&scripted{holds: 4500 * time.Millisecond}).client(t, Config{Dialect: Dialect{Current: true, SlowCommits: Apache().SlowCommits}})
		require.NoError(t, client.cfg.Topics.begin(harness.Topic{Name: histories.ConsumerGroup, First: 1, Partitions: 1}))
		op := histories.New(histories.Invoke, 0, histories.Commit)
		op.Part, op.Offset, op.Member = 1, 7, &histories.Member{Name: "m1"}
		_, err := client.Invoke(t.Context(), op)
		require.NoError(t, err)
	})
}

// A cooperative leader gives nobody a partition that another member still owns.
func TestOwnedPartitionsWait(t *testing.T) {
	deal := func(ownedByA ...int32) (dealt [][]int32, again bool) {
		x := call{member: &histories.Member{Protocol: histories.ProtocolCooperative}, topic: harness.Topic{Partitions: 3}}
		a := kmsg.ConsumerMemberMetadata{Version: subscriptionVersion, OwnedPartitions: []kmsg.ConsumerMemberMetadataOwnedPartition{{Partitions: ownedByA}}}
		all, err := x.deal(&kmsg.JoinGroupResponse{Members: []kmsg.JoinGroupResponseMember{
			{MemberID: "b", ProtocolMetadata: new(kmsg.ConsumerMemberMetadata).AppendTo(nil)}, {MemberID: "a", ProtocolMetadata: a.AppendTo(nil)},
		}})
		require.NoError(t, err)
		for _, each := range all {
			var got kmsg.ConsumerMemberAssignment
			require.NoError(t, got.ReadFrom(each.MemberAssignment))
			dealt, again = append(dealt, got.Topics[0].Partitions), len(got.UserData) > 0
		}
		return dealt, again
	}
	dealt, again := deal(0, 1, 2)
	require.Equal(t, [][]int32{{0, 2}, nil}, dealt)
	require.True(t, again)
	dealt, again = deal(0, 2)
	require.Equal(t, [][]int32{{0, 2}, {1}}, dealt)
	require.False(t, again)
}
