package dledger

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/conformance"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// A permanently lost node is replaced by one with a new id. The old nodes' configurations do not
// list the new node, but they follow it, forward requests to it, and advertise it to clients.
func TestReplaceNode(t *testing.T) {
	m := dledgerMode()
	m.Run(t, conformance.Case{Nodes: 3}, 1, func(w *conformance.World) {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
		defer cancel()
		w.Bootstrap()
		sent := w.Produce(5)
		w.Crash(vfs.Empty, 3)
		oldMembers := slices.Clone(w.Members)
		w.RemoveNode(3)
		newNode := w.AddNode()
		require.NoError(t, newOperator(w).Remove(ctx, 3), "node 3 must be removable although the new configuration omits it")
		require.ErrorContains(t, newOperator(w).Remove(ctx, 9), "node 9 is not in the list of nodes")
		w.Start(newNode)
		require.NoError(t, newOperator(w).Add(ctx, newNode))
		w.AwaitConverged()
		for _, id := range []int32{1, 2} { // restart them with the outdated configuration
			w.Crash(vfs.PowerLoss, id)
			newMembers := w.Members
			w.Members = oldMembers
			w.Start(id)
			w.Members = newMembers
			w.AwaitConverged()
		}
		require.NoError(t, newOperator(w).Transfer(ctx, newNode))
		w.WaitUntil("node 4 leads", func() bool { leader, _ := w.Leader(); return leader == newNode })
		w.WaitUntil("node 1 knows the new leader, and forwards a request", func() bool {
			_, created, err := w.Broker(1).CreateTopic(ctx, replication.TopicSpec{Name: "passed on", Partitions: 1})
			return created && err == nil
		})
		nodes := w.Broker(1).Cluster(ctx).Nodes
		require.True(t, slices.ContainsFunc(nodes, func(m replication.Member) bool { return m.ID == newNode && m.Kafka == "n4:9092" }), "the metadata must list the new node: %v", nodes)
		for _, id := range w.NodeIDs() {
			w.Crash(vfs.PowerLoss, id)
			w.WaitUntil("the other nodes have a leader", func() bool { leader, view := w.Leader(); return leader != 0 && leader != id && view.Readable })
			sent = append(sent, w.Produce(3)...)
			w.Start(id)
			w.AwaitConverged()
		}
		require.Equal(t, sent, w.Messages(newNode))
	})
}

// The test follows broker/OPERATING.md: nodes move by restarting with new addresses in their lists.
func TestMovingAllNodesKeepsMessages(t *testing.T) {
	m := dledgerMode()
	m.Run(t, conformance.Case{Nodes: 3}, 1, func(w *conformance.World) {
		w.Bootstrap()
		sent := w.Produce(5)
		w.Stop(w.NodeIDs()...)
		for i := range w.Members {
			w.Members[i].Peer, w.Members[i].Kafka = "moved-"+w.Members[i].Peer, "moved-"+w.Members[i].Kafka
		}
		w.Start(w.NodeIDs()...)
		w.AwaitConverged()
		sent = append(sent, w.Produce(5)...)
		w.AwaitConverged()
		for _, id := range w.NodeIDs() {
			require.Equal(t, sent, w.Messages(id))
		}
	})
}
