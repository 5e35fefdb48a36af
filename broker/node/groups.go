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

// loadBytes is how much of its log a coordinator reads at a time.
const loadBytes = 1 << 20

// coordinator returns the node's part in coordinating consumer groups.
func (n *Node) coordinator() *coordinator.Coordinator {
	opts := n.mode.limits.Consumers
	var store coordinator.Store = coordinator.TopicStore{Node: n.broker, Shards: opts.Shards, Read: n.scan}
	if n.side != nil {
		store = n.side
	}
	return coordinator.New(coordinator.Config{
		Node: n.cfg.ID, Options: opts, Rand: split(n.env.Rand), Logger: n.logger, Store: store, Verify: n.verifyOffsets,
		Topics: func(ctx context.Context) []replication.Topic { return n.broker.Cluster(ctx).Topics },
		Exists: func(id uuid.UUID) bool {
			_, err := n.broker.Replica("", id, 0)
			return err == nil || errors.Is(err, kerr.NotLeaderForPartition)
		},
	})
}

// scan implements coordinator.TopicStore.Read.
func (n *Node) scan(r replication.Replica, offset int64) ([]byte, error) {
	f := replica.Frontend{Replica: r, Records: n.records, Counter: uncounted{}}
	got, err := f.Read(nil, kafka.Query{As: kafka.Scanner, Offset: offset, MaxBytes: loadBytes, AtLeastOne: true, LeaderEpoch: -1})
	return got.Batches, err
}

// guest returns the protocol by which nodes copy offsets that are beside the log; nil if they are
// in the log.
func (n *Node) guest() *peer.Guest {
	if !n.mode.limits.Consumers.Side.On {
		return nil
	}
	return &peer.Guest{Serve: func(c *peer.Conn) error { return n.side.Serve(c) }}
}

// openSide reads the offsets that are beside the log, unless guest is nil.
func (n *Node) openSide(guest *peer.Guest) (err error) {
	if guest == nil {
		return nil
	}
	copied := slices.ContainsFunc(n.cfg.Nodes, func(m replication.Member) bool { return m.ID != n.cfg.ID && m.Group == 0 && !m.Controller })
	n.side, err = coordinator.OpenSide(coordinator.SideConfig{
		Self: n.cfg.ID, Options: n.mode.limits.Consumers, Acts: n.mode.acts, Alone: !copied, Node: n.broker, Peers: guest, FS: n.env.FS, Logger: n.logger,
	})
	return err
}

// uncounted keeps the node's own reads out of the metrics of clients.
type uncounted struct{}

// Produced implements replica.Counter.
func (uncounted) Produced(int, error) {}

// Fetched implements replica.Counter.
func (uncounted) Fetched(int) {}
