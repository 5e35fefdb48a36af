package grouped

import (
	"context"
	"encoding/binary"
	"log/slog"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/settings"
)

// write appends a record to a partition of this group.
func (n *node) write(t *testing.T, topic uuid.UUID, partition int32) {
	t.Helper()
	batch := make([]byte, 61)
	binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-12))
	batch[16] = 2
	for _, at := range []int{43, 51, 53} { // no producer
		binary.BigEndian.PutUint16(batch[at:], 0xffff)
	}
	binary.BigEndian.PutUint64(batch[43:], 1<<64-1)
	binary.BigEndian.PutUint32(batch[57:], 1)
	p := n.machine.Partition(topic, partition)
	partitions.StampBatch(batch, p.LogEnd(), 1)
	payload := partitions.AppendBatchPayload(nil, topic, partition, p.LogEnd(), batch)
	start := n.end
	n.end += int64(len(payload))
	require.NoError(t, n.machine.Apply(partitions.Frame{Kind: partitions.KindBatch, Epoch: 1, Start: start, End: n.end, Payload: payload}))
}

// A group has lost the end of its log, and with it what was said of a topic. The groups agree again
// without anybody's request, and nobody gives up a record.
func TestGroupsAgreeAgain(t *testing.T) {
	ctx := context.Background()
	value := "5"
	for _, c := range []struct {
		name string
		do   func(t *testing.T, all []*node, made replication.Topic)
		want int32 // partitions of the topic in the end, 0: it is gone
	}{
		{"nothing", func(*testing.T, []*node, replication.Topic) {}, 3},
		{"another group lacks it", func(_ *testing.T, all []*node, _ replication.Topic) { all[2].forget() }, 3},
		{"the authority lacks it, and there are records", func(t *testing.T, all []*node, made replication.Topic) {
			all[1].write(t, made.ID, 1)
			all[0].forget()
		}, 3},
		{"the authority lacks it, and there are none", func(_ *testing.T, all []*node, _ replication.Topic) { all[0].forget() }, 0},
		{"another group lacks that it has grown, and a setting", func(t *testing.T, all []*node, made replication.Topic) {
			_, err := all[0].topics.GrowTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 7})
			require.NoError(t, err)
			a := all[0].topics.Answer(ctx, Request{Op: Configure, Name: "t", Set: map[string]*string{settings.RetentionMS: &value}})
			require.Empty(t, a.Error)
		}, 7},
		{"the authority lacks that it has grown", func(t *testing.T, all []*node, made replication.Topic) {
			a := all[1].topics.Answer(ctx, Request{Op: Grow, Name: "t", ID: made.ID.String(), Partitions: 5})
			require.Empty(t, a.Error)
		}, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			all := cluster(3)
			made, _, err := all[0].topics.CreateTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 3})
			require.NoError(t, err)
			c.do(t, all, made)
			looks := []*Agreement{}
			for _, n := range all {
				looks = append(looks, &Agreement{Topics: n.topics, Logger: slog.New(slog.DiscardHandler)})
			}
			for range 4 {
				for _, a := range looks {
					require.NoError(t, a.Look(ctx))
				}
			}
			for _, n := range all {
				now := n.machine.TopicByName("t")
				if c.want == 0 {
					require.Nil(t, now)
					continue
				}
				require.Equal(t, made.ID, now.ID)
				require.Equal(t, c.want, now.Partitions)
				require.Equal(t, all[0].machine.TopicByName("t").Configs, now.Configs)
			}
			if c.name == "the authority lacks it, and there are records" {
				require.EqualValues(t, 1, all[1].machine.Partition(made.ID, 1).LogEnd())
			}
		})
	}
}

// forget makes a node lose its log.
func (n *node) forget() { n.machine, n.end = partitions.New(n.topics.Group, n.topics.Groups), 0 }

// A topic was deleted and made anew, and the authority has lost that. Another group has records of
// the new one, which it keeps until an operator decides.
func TestNoRecordIsGivenUpForAName(t *testing.T) {
	ctx := context.Background()
	all := cluster(2)
	_, _, err := all[0].topics.CreateTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 2})
	require.NoError(t, err)
	old := all[0].machine
	all[0].forget()
	require.NoError(t, all[1].topics.Log.Lead(ctx, func(l Leadership) error {
		_, err := l.Append(removal(all[1].machine.TopicByName("t")))
		return err
	}))
	made, _, err := all[0].topics.CreateTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 2})
	require.NoError(t, err)
	all[1].write(t, made.ID, 1)
	all[0].machine = old
	a := &Agreement{Topics: all[1].topics, Logger: slog.New(slog.DiscardHandler)}
	for range 5 {
		require.NoError(t, a.Look(ctx))
	}
	require.EqualValues(t, 1, all[1].machine.Partition(made.ID, 1).LogEnd())
}

// late has something happen just before group 0 answers.
type late struct {
	*node
	happens func()
}

func (l late) Ask(ctx context.Context, leader, group int32, r Request) (Answer, error) {
	if r.Op == Create && leader == 0 {
		l.happens()
	}
	return l.node.Ask(ctx, leader, group, r)
}

// A producer's first record comes while an empty topic is about to be given up for the one of the
// authority. Then the topic stays, until an operator decides.
func TestNoLateRecordIsGivenUpForAName(t *testing.T) {
	ctx := context.Background()
	all := cluster(2)
	old, _, err := all[0].topics.CreateTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 2})
	require.NoError(t, err)
	all[0].forget()
	require.Empty(t, all[0].topics.Answer(ctx, Request{Op: Create, Name: "t", Partitions: 2}).Error)
	wrote := false
	all[1].topics.Cluster = late{all[1], func() {
		if !wrote {
			all[1].write(t, old.ID, 1)
			wrote = true
		}
	}}
	a := &Agreement{Topics: all[1].topics, Logger: slog.New(slog.DiscardHandler)}
	for range 5 {
		_ = a.Look(ctx) // it may have to look again
	}
	require.True(t, wrote)
	kept := func() {
		t.Helper()
		require.NotNil(t, all[1].machine.TopicByID(old.ID))
		require.EqualValues(t, 1, all[1].machine.Partition(old.ID, 1).LogEnd())
	}
	kept()
	_, _, err = all[0].topics.CreateTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 2})
	require.ErrorContains(t, err, "delete the topic and create it again", "many programs create their topics whenever they start")
	kept()

	require.NoError(t, all[0].topics.DeleteTopic(ctx, "t", uuid.Nil))
	made, _, err := all[0].topics.CreateTopic(ctx, replication.TopicSpec{Name: "t", Partitions: 2})
	require.NoError(t, err)
	require.Equal(t, old.ID, made.ID)
	kept()
}
