package grouped

import (
	"context"
	"math/rand/v2"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/waiting"
)

// node is the only node of a group. What it appends is committed at once.
type node struct {
	topics  *Topics
	machine *partitions.Machine
	end     int64
	all     []*node // by group
	down    bool
}

// cluster is so many groups of one node each.
func cluster(groups int32) []*node {
	all := make([]*node, groups)
	for g := range all {
		n := &node{machine: partitions.New(int32(g), groups), all: all}
		n.topics = &Topics{Node: int32(g), Group: int32(g), Groups: groups, Usual: 3, Cluster: n, Log: n, Rand: rand.New(rand.NewPCG(1, uint64(g)))}
		all[g] = n
	}
	return all
}

func (n *node) Leader(group int32) (leader, epoch int32) {
	if n.all[group].down {
		return -1, 0
	}
	return group, 1
}

func (n *node) Copies() (replicas, inSync []int32) { return nil, nil }

func (n *node) Ask(ctx context.Context, leader, _ int32, r Request) (Answer, error) {
	return n.all[leader].topics.Answer(ctx, r), nil
}

func (n *node) Machine() (*partitions.Machine, bool) { return n.machine, !n.down }

func (n *node) Lead(_ context.Context, change func(Leadership) error) error { return change(leader{n}) }

func (n *node) Done(*waiting.Waiter) {}

type leader struct{ n *node }

func (l leader) Machine() *partitions.Machine { return l.n.machine }

func (l leader) Append(t partitions.TopicPayload) (*waiting.Waiter, error) {
	payload := partitions.AppendTopicPayload(nil, t)
	start := l.n.end
	l.n.end += int64(len(payload))
	err := l.n.machine.Apply(partitions.Frame{Kind: partitions.KindTopic, Epoch: 1, Start: start, End: l.n.end, Payload: payload})
	return l.Await(l.n.end), err
}

func (leader) Await(int64) *waiting.Waiter { return nil }

func TestTopics(t *testing.T) {
	ctx := context.Background()
	all := cluster(3)
	made, created, err := all[2].topics.CreateTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 0})
	require.NoError(t, err)
	require.True(t, created)
	require.Len(t, made.Partitions, 3, "the usual number")
	for _, n := range all {
		require.Equal(t, made.ID, n.machine.TopicByName("t").ID)
	}
	again, created, err := all[1].topics.CreateTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 7})
	require.NoError(t, err)
	require.False(t, created)
	require.Equal(t, made, again)

	all[1].down = true
	_, _, err = all[0].topics.CreateTopic(ctx, replication.TopicSpec{Name: "u", Partitions: 0})
	require.ErrorIs(t, err, kerr.LeaderNotAvailable)
	all[1].down = false
	_, _, err = all[0].topics.CreateTopic(ctx, replication.TopicSpec{Name: "u", Partitions: 0})
	require.NoError(t, err, "asking again completes it")
	require.NotNil(t, all[2].machine.TopicByName("u"))

	all[2].down = true
	_, err = all[0].topics.GrowTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 8})
	require.ErrorIs(t, err, kerr.LeaderNotAvailable)
	all[2].down = false
	grown, err := all[1].topics.GrowTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 8})
	require.NoError(t, err, "asking again completes it")
	require.Equal(t, replication.Topic{ID: made.ID, Name: "t", Partitions: grown.Partitions}, grown)
	require.Len(t, grown.Partitions, 8)
	for i := range int32(8) {
		require.NotNil(t, all[i%3].machine.Partition(made.ID, i), "partition %d", i)
	}
	_, err = all[1].topics.GrowTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 8})
	require.ErrorIs(t, err, kerr.InvalidPartitions)
	_, err = all[1].topics.GrowTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 7})
	require.ErrorIs(t, err, kerr.InvalidPartitions)
	_, err = all[1].topics.GrowTopic(ctx, replication.TopicSpec{Name: "t", Partitions: partitions.MaxPartitions + 1})
	require.ErrorIs(t, err, kerr.InvalidPartitions)
	grown, err = all[1].topics.GrowTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 9, Validate: true})
	require.NoError(t, err)
	require.Len(t, grown.Partitions, 9)
	require.EqualValues(t, 8, all[0].machine.TopicByName("t").Partitions, "it was only asked about")

	require.NoError(t, all[2].topics.DeleteTopic(ctx, "", made.ID))
	for _, n := range all {
		require.Nil(t, n.machine.TopicByName("t"))
	}
	require.ErrorIs(t, all[2].topics.DeleteTopic(ctx, "t", uuid.Nil), kerr.UnknownTopicOrPartition)
	require.ErrorIs(t, all[2].topics.DeleteTopic(ctx, "", made.ID), kerr.UnknownTopicID)
	require.Equal(t, kerr.InvalidRequest.Code, all[0].topics.Answer(ctx, Request{Op: "paint", Name: "t"}).Code)
}

// Argument: a topic that the authority really has replaces one that it has not, but only if that
// one was there before it was asked: else a late answer would delete what was made, and written to,
// since.
func TestSafetyOnlyWhatWasThereIsReplaced(t *testing.T) {
	ctx := context.Background()
	all := cluster(2)
	made, _, err := all[0].topics.CreateTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 2})
	require.NoError(t, err)
	g := all[1]
	take := func(id, replaces uuid.UUID) error {
		return g.Lead(ctx, func(l Leadership) error {
			_, _, err := g.topics.take(l, Request{Op: Create, Name: "t", ID: id.String(), Partitions: 2}, replaces)
			return err
		})
	}
	ghost, other := uuid.UUID{15: 1}, uuid.UUID{15: 2}
	require.NoError(t, take(ghost, made.ID))
	require.Equal(t, ghost, g.machine.TopicByName("t").ID)
	again, created, err := all[0].topics.CreateTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 2})
	require.NoError(t, err)
	require.False(t, created)
	require.Equal(t, made.ID, again.ID)
	require.Equal(t, made.ID, g.machine.TopicByName("t").ID)
	require.ErrorIs(t, take(other, ghost), kerr.RequestTimedOut)
	require.Equal(t, made.ID, g.machine.TopicByName("t").ID)
}

// Argument: groups that do not agree on how many partitions a topic has hide messages from clients.
// A create that was late, an authority that has lost its disks: the next request makes them agree,
// on the greatest number.
func TestSafetyGroupsAgreeOnPartitions(t *testing.T) {
	ctx := context.Background()
	counts := func(all []*node) (out []int32) {
		for _, n := range all {
			count := int32(0)
			if t := n.machine.TopicByName("u"); t != nil {
				count = t.Partitions
			}
			out = append(out, count)
		}
		return out
	}
	all := cluster(3)
	require.Empty(t, all[0].topics.Answer(ctx, Request{Op: Create, Name: "u", Partitions: 2}).Error, "the others are to be told later")
	id := all[0].machine.TopicByName("u").ID.String()
	_, err := all[0].topics.GrowTopic(ctx, replication.TopicSpec{Name: "u", Partitions: 8})
	require.ErrorIs(t, err, kerr.RequestTimedOut, "group 1 was not told yet that there is such a topic")
	require.Empty(t, all[1].topics.Answer(ctx, Request{Op: Create, Name: "u", ID: id, Partitions: 2}).Error)
	require.Equal(t, []int32{8, 8, 0}, counts(all), "the late create knows that it has grown")
	_, _, err = all[0].topics.CreateTopic(ctx, replication.TopicSpec{Name: "u", Partitions: 2})
	require.NoError(t, err)
	require.Equal(t, []int32{8, 8, 8}, counts(all))

	// The authority loses its disks, while another group was not told yet that the topic has grown.
	all[2].down = true
	_, err = all[0].topics.GrowTopic(ctx, replication.TopicSpec{Name: "u", Partitions: 9})
	require.Error(t, err)
	all[2].down = false
	_, err = all[0].topics.GrowTopic(ctx, replication.TopicSpec{Name: "u", Partitions: 9, Validate: true})
	require.NoError(t, err, "there still is something to do")
	all[0].machine, all[0].end = partitions.New(0, 3), 0
	require.Equal(t, []int32{0, 9, 8}, counts(all))
	_, err = all[0].topics.GrowTopic(ctx, replication.TopicSpec{Name: "u", Partitions: 10})
	require.ErrorContains(t, err, "create it again")
	made, _, err := all[0].topics.CreateTopic(ctx, replication.TopicSpec{Name: "u", Partitions: 1})
	require.NoError(t, err)
	require.Equal(t, id, made.ID.String())
	require.Equal(t, []int32{9, 9, 9}, counts(all))
}
