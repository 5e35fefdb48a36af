package coordinator

import (
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Marker ends a producer's transaction in one partition of Topic.
type Marker struct {
	ProducerID       int64
	ProducerEpoch    int16
	CoordinatorEpoch int32
	Commit           bool
	// Bumped says that ProducerEpoch is above the epoch of the transaction that the marker ends, as
	// it always is in version 2 of the protocol (KIP-890).
	Bumped bool
}

// Partition returns the partition of Topic that a transaction must add to commit a group's offsets.
func (c *Coordinator) Partition(ctx context.Context, group string) (int32, error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	nodes, err := c.cfg.Store.Coordinators(ctx, true)
	if err != nil {
		return -1, err
	}
	return ShardOf(group, len(nodes)), nil
}

// Nodes returns the node that takes the markers of each partition of Topic; -1: none is known. With
// a SideStore, that is not always the partition's leader.
func (c *Coordinator) Nodes(ctx context.Context) ([]int32, error) {
	return c.cfg.Store.Coordinators(ctx, false)
}

// Complete commits or discards a producer's pending offsets in a partition of Topic, and returns
// when that is durable. A marker may be repeated. INVALID_PRODUCER_EPOCH and
// TRANSACTION_COORDINATOR_FENCED reject a stale marker. UNKNOWN_TOPIC_OR_PARTITION says that this
// node knows no such partition. After any other error, the caller must find the node and retry.
func (c *Coordinator) Complete(ctx context.Context, partition int32, m Marker) error {
	s, err := c.shardAt(ctx, partition)
	if err != nil {
		return err
	}
	return s.do(ctx, func() error { return s.complete(m) })
}

// shardAt returns a loaded shard by its number.
func (c *Coordinator) shardAt(ctx context.Context, number int32) (*shard, error) {
	c.mu.Lock()
	s := c.shards[number]
	c.mu.Unlock()
	if s != nil && s.ctx.Err() == nil {
		return s, s.awaitLoad(ctx)
	}
	nodes, err := c.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	if number < 0 || int(number) >= len(nodes) {
		return nil, refuse(kerr.UnknownTopicOrPartition, "%s-%d does not exist", Topic, number)
	}
	return c.shard(ctx, number, len(nodes))
}

// complete stores the committed offsets and the end of the transaction in one atomic write.
func (s *shard) complete(m Marker) error {
	p := s.producer(m.ProducerID)
	if err := p.accepts(m); err != nil {
		return err
	}
	var due []groupPosition
	var records []Record
	// After a greater step of the epoch, the marker is of a later transaction: theirs was lost.
	if m.Commit && m.ProducerEpoch-p.epoch <= 1 {
		for _, at := range p.positions() {
			if o := p.pending[at]; o.at.UnixMilli() >= s.group(at.group).offsets[at.position].at.UnixMilli() {
				due, records = append(due, at), append(records, Record{offsetKey(at.group, at.position), o.value()})
			}
		}
	}
	next := producer{
		id: p.id, epoch: m.ProducerEpoch, coordinatorEpoch: m.CoordinatorEpoch, active: time.Now(), markers: p.markers + 1,
	}
	if err := s.write(append(records, next.record())...); err != nil {
		return err
	}
	for _, at := range due {
		s.group(at.group).offsets[at.position] = p.pending[at]
	}
	s.setProducer(next)
	return nil
}

// accepts rejects stale markers. A bumped marker with the epoch of the open transaction belongs to
// the previous one (KAFKA-19446). If none is open, it is a harmless retry (KAFKA-19999).
func (p producer) accepts(m Marker) error {
	late := m.Bumped && m.ProducerEpoch == p.epoch && len(p.pending) > 0 && p.epoch < math.MaxInt16
	switch {
	case m.ProducerEpoch < p.epoch || late:
		return refuse(kerr.InvalidProducerEpoch, "stale marker of epoch %d for producer %d in epoch %d", m.ProducerEpoch, p.id, p.epoch)
	case m.CoordinatorEpoch < p.coordinatorEpoch:
		return refuse(kerr.TransactionCoordinatorFenced, "coordinator epoch %d (want at least %d)", m.CoordinatorEpoch, p.coordinatorEpoch)
	}
	return nil
}
