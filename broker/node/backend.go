package node

import (
	"cmp"
	"context"
	"slices"

	"github.com/google/uuid"

	"github.com/assay-project/assay/broker/kafka"
	"github.com/assay-project/assay/broker/replica"
	"github.com/assay-project/assay/broker/replication"
)

var _ kafka.Backend = backend{}

// backend implements kafka.Backend on top of the node's replication.Broker.
type backend struct {
	replication.Broker
	n *Node
}

// backend returns the node's kafka.Backend. It implements replication.Placer if the broker does.
func (n *Node) backend() kafka.Backend {
	b := backend{n.broker, n}
	if p, ok := n.broker.(replication.Placer); ok {
		return struct {
			backend
			replication.Placer
		}{b, p}
	}
	return b
}

// Node implements kafka.Backend.
func (b backend) Node() kafka.Node {
	self := kafka.Node{Cluster: b.n.cfg.Cluster, ID: b.n.cfg.ID, Dir: b.n.cfg.Data}
	select {
	case <-b.Failed():
		self.DirFailed = true
	default:
	}
	return self
}

// Cluster implements kafka.Backend. It falls back to the brokers in the configuration unless the
// replication mode knows every node's address.
func (b backend) Cluster(ctx context.Context) replication.Cluster {
	c := b.Broker.Cluster(ctx)
	lacksAddress := func(m replication.Member) bool {
		_, _, err := parseAddr("kafka", m.Kafka)
		return err != nil
	}
	if len(c.Nodes) == 0 || slices.ContainsFunc(c.Nodes, lacksAddress) {
		c.Nodes = slices.DeleteFunc(slices.Clone(b.n.cfg.Nodes), func(m replication.Member) bool { return m.Controller })
	}
	return c
}

// Partition implements kafka.Backend.
func (b backend) Partition(topic string, id uuid.UUID, index int32) (kafka.Partition, error) {
	r, err := b.Replica(topic, id, index)
	if err != nil {
		return nil, err
	}
	return &replica.Frontend{Replica: r, Records: b.n.records, Counter: cmp.Or[replica.Counter](b.n.metrics, nopCounter{})}, nil
}
