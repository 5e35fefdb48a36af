package dledger

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication"
	worlds "github.com/assay-project/assay/broker/replication/internal/world"
	"github.com/assay-project/assay/internal/vfs"
)

// A node is gone for good, and another one with a new id takes its place. The old nodes' files do
// not name it, but they follow it, pass requests on to it, and tell clients where it is.
func TestReplaceNode(t *testing.T) {
	m := mode()
	m.Run(t, worlds.Case{Nodes: 3}, 1, func(w *worlds.World) {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
		defer cancel()
		w.Up()
		sent := w.Fill(5)
		w.Crash(vfs.Empty, 3)
		old := slices.Clone(w.Members)
		w.Forget(3)
		four := w.Add()
		require.NoError(t, operator(w).Remove(ctx, 3), "the file of node 4 does not list it")
		require.ErrorContains(t, operator(w).Remove(ctx, 9), "node 9 is not in the list of nodes")
		w.Start(four)
		require.NoError(t, operator(w).Add(ctx, four))
		w.Well()
		for _, id := range []int32{1, 2} { // they are restarted before their files are corrected
			w.Crash(vfs.PowerLoss, id)
			now := w.Members
			w.Members = old
			w.Start(id)
			w.Members = now
			w.Well()
		}
		require.NoError(t, operator(w).Transfer(ctx, four))
		w.Until("node 4 leads", func() bool { leader, _ := w.Leader(); return leader == four })
		w.Until("node 1 knows the new leader, and passes a request on", func() bool {
			_, created, err := w.Broker(1).CreateTopic(ctx, replication.TopicSpec{Name: "passed on", Partitions: 1})
			return created && err == nil
		})
		nodes := w.Broker(1).Cluster(ctx).Nodes
		require.True(t, slices.ContainsFunc(nodes, func(m replication.Member) bool { return m.ID == four && m.Kafka == "n4:9092" }), "clients find it: %v", nodes)
		for _, id := range w.All() {
			w.Crash(vfs.PowerLoss, id)
			w.Until("the others go on", func() bool { leader, lead := w.Leader(); return leader != 0 && leader != id && lead.Readable })
			sent = append(sent, w.Fill(3)...)
			w.Start(id)
			w.Well()
		}
		require.Equal(t, sent, w.Messages(four))
	})
}
