package node

import (
	"context"
	"errors"
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/coordinator"
	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replica"
	"github.com/assay-project/assay/broker/replication"
)

// coordinatorLoadBytes is how much of its log a coordinator reads at a time.
const coordinatorLoadBytes = 1 << 20

// newGroupCoordinator creates the node's consumer group coordinator.
func (n *Node) newGroupCoordinator() *coordinator.Coordinator {
	opts := n.mode.serverOptions.Consumers
	var store coordinator.Store = coordinator.TopicStore{Node: n.broker, Shards: opts.Shards, Read: n.readCoordinatorLog}
	if n.sideStore != nil {
		store = n.sideStore
	}
	return coordinator.New(coordinator.Config{
		Node: n.cfg.ID, Options: opts, Rand: forkRand(n.env.Rand), Logger: n.logger, Store: store, Verify: n.verifyOffsets,
		Topics: func(ctx context.Context) []replication.Topic { return n.broker.Cluster(ctx).Topics },
		Exists: func(id uuid.UUID) bool {
			_, err := n.broker.Replica("", id, 0)
			return err == nil || errors.Is(err, kerr.NotLeaderForPartition)
		},
	})
}

// readCoordinatorLog implements coordinator.TopicStore.Read.
func (n *Node) readCoordinatorLog(r replication.Replica, offset int64) ([]byte, error) {
	f := replica.Frontend{Replica: r, Records: n.records, Counter: nopCounter{}}
	fetched, err := f.Read(nil, kafka.Query{
		As:          kafka.Scanner,
		Offset:      offset,
		MaxBytes:    coordinatorLoadBytes,
		AtLeastOne:  true,
		LeaderEpoch: -1,
	})
	return fetched.Batches, err
}

// sideStoreProtocol returns the peer protocol that replicates the side store, which holds consumer
// offsets outside the log (offsets=side). It returns nil if offsets are stored in the log.
func (n *Node) sideStoreProtocol() *peer.Guest {
	if !n.mode.serverOptions.Consumers.Side.On {
		return nil
	}
	return &peer.Guest{Serve: func(c *peer.Conn) error { return n.sideStore.Serve(c) }}
}

// openSideStore loads the consumer offsets that are stored outside the log. It does nothing if
// peers is nil.
func (n *Node) openSideStore(peers *peer.Guest) (err error) {
	if peers == nil {
		return nil
	}
	hasPeers := slices.ContainsFunc(n.cfg.Nodes, func(m replication.Member) bool {
		return m.ID != n.cfg.ID && m.Group == 0 && !m.Controller
	})
	n.sideStore, err = coordinator.OpenSide(coordinator.SideConfig{
		Self: n.cfg.ID, Options: n.mode.serverOptions.Consumers, Acts: n.mode.followerReads,
		Alone: !hasPeers, Node: n.broker, Peers: peers, FS: n.env.FS, Logger: n.logger,
	})
	return err
}

// nopCounter counts nothing. It is for the node's internal reads, and for a node without metrics.
type nopCounter struct{}

// Produced implements replica.Counter.
func (nopCounter) Produced(int, error) {}

// Fetched implements replica.Counter.
func (nopCounter) Fetched(int) {}
