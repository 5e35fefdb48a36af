package kafkaclient

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// link returns an operator's client.
func (w *world) link(seeds ...string) *kgo.Client {
	cl, err := Config{Dial: w.plain, Seeds: seeds}.Connect()
	require.NoError(w.t, err)
	w.t.Cleanup(cl.Close)
	return cl
}

// Where the loss of a log's end brings a deleted topic back, the operator deletes it again and
// makes the present one, which begins empty.
func TestDeletedTopicThatCameBackIsReplaced(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		cl := w.link(w.seeds...)
		old := harness.Topic{Name: "t", Partitions: 2}
		require.NoError(t, w.topics.Create(t.Context(), cl, old))
		c := w.client(idempotent())
		_, err := c.testSend(t, 0, 1)
		require.NoError(t, err)
		w.topics.end(old) // it was deleted, and nobody remembers that
		require.NoError(t, w.topics.Create(t.Context(), cl, harness.Topic{Name: "t", First: 2, Partitions: 2}))
		got, err := c.testSend(t, 2, 2)
		require.NoError(t, err)
		require.Zero(t, got.Offset)
	})
}

// movesOf is a node that tells which topics it was asked to move.
type movesOf struct {
	kafka.Backend
	replication.Placer
	asked chan string
}

func (m movesOf) MovePartition(_ context.Context, topic string, _ int32, _ []int32) error {
	m.asked <- topic
	return nil
}

// A topic whose deletion failed would stay without the replica that a move has taken from it.
func TestTopicIsMovedAlthoughItsDeletionWasAskedFor(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		node := movesOf{Backend: w.cluster.AddNode("n2", 9092), asked: make(chan string, 1)}
		l, err := w.net.Host("n2").Listen("tcp", ":9092")
		require.NoError(t, err)
		s := kafka.NewServer(kafka.Config{Rand: rand.New(rand.NewPCG(1, 2))}, node, slog.New(slog.DiscardHandler))
		go func() { _ = s.Serve(l) }()
		defer func() { require.NoError(t, s.Close()) }()
		w.topics.end(harness.Topic{Name: "t", Partitions: 1})
		require.NoError(t, w.topics.Reassign(t.Context(), w.link("n2:9092").SeedBrokers()[0], Spread([]int32{2})))
		require.Len(t, node.asked, 1)
	})
}

// The topic that is in the way is the one of the node that said so, whatever the others show.
func TestCreateBelievesOneNode(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		c := w.client(idempotent())
		_, err := c.testSend(t, 0, 1)
		require.NoError(t, err)
		w.astray.Store(true)
		for first := int32(3); first < 30; first += 3 {
			op := histories.New(histories.Invoke, 0, histories.Create)
			op.Topic, op.Part, op.Value = "t", first, 3
			_, err = c.Invoke(t.Context(), op)
			require.ErrorContains(t, err, "the id of an earlier incarnation")
		}
	})
}

func TestGrowthAndLostSettingsShow(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		to := w.link(w.seeds...).SeedBrokers()[0]
		require.NoError(t, w.topics.Grow(t.Context(), to, w.topics.Width()+1))
		require.EqualValues(t, 2, w.topics.Width())
		w.topics.Configs = map[string]string{"cleanup.policy": "compact"} // the topic was made without it
		has, err := w.topics.Grown(t.Context(), to)
		require.NoError(t, err)
		require.Equal(t, "2 (and has lost cleanup.policy)", has)
	})
}

// The node that is asked has passed on its leader's "it exists", and still shows a topic that only
// it has made. That is not the new life (swarm seed 421353).
func TestCreateAsksTheLeaderToo(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		c := w.client(idempotent())
		_, err := c.testSend(t, 0, 1)
		require.NoError(t, err)
		w.cluster.Lead("t", 0, 2)
		w.behind.Store(true)
		op := histories.New(histories.Invoke, 0, histories.Create)
		op.Topic, op.Part, op.Value = "t", 3, 3
		_, err = c.Invoke(t.Context(), op)
		require.ErrorContains(t, err, "different ids")
	})
}
