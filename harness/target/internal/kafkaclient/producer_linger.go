package kafkaclient

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// busyLinger is how long a producer collects batches while an earlier request is in flight. It
// applies if linger.ms is 0 and the client exercises optional protocol features (Variety.On).
const busyLinger = time.Millisecond

// writeOrLinger writes the request for one batch. With linger.ms, it delays the request so that
// batches for other partitions can be added, as Kafka's producer does. The caller holds sendLock.
func (p *producer) writeOrLinger(ctx context.Context, c *Client, b *pendingBatch, req *kmsg.ProduceRequest) (*pendingRequest, error) {
	conn, linger := b.conn, p.linger
	if linger == 0 && p.varietyOn && (conn.lingering != nil || conn.hasInFlight()) {
		linger = busyLinger
	}
	if linger == 0 || p.acks == 0 || !conn.isOpen() || ctx.Err() != nil {
		pending := newPendingRequest(req)
		if d := p.maybeAddDuplicate(req, b); d != nil {
			pending.onComplete = c.recordRetry(ctx, d, d.route)
		}
		return conn.writePending(ctx, pending)
	}
	if conn.lingering != nil && tryAddBatch(conn.lingering.req.(*kmsg.ProduceRequest), &req.Topics[0]) {
		return conn.lingering, nil
	}
	flush := func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.cfg.Timeout)
		defer cancel()
		_, _ = conn.writePending(ctx, conn.lingering) // the senders receive any error through the pendingRequest
		conn.lingering = nil
	}
	if conn.lingering != nil {
		flush()
	}
	pending := newPendingRequest(req)
	conn.lingering = pending
	time.AfterFunc(linger, func() {
		p.sendLock <- struct{}{}
		defer func() { <-p.sendLock }()
		if conn.lingering == pending {
			flush()
		}
	})
	return pending, nil
}

// tryAddBatch adds the single batch in t to a request. It returns false if the request already has
// a batch for that partition.
func tryAddBatch(req *kmsg.ProduceRequest, t *kmsg.ProduceRequestTopic) bool {
	i := slices.IndexFunc(req.Topics, func(o kmsg.ProduceRequestTopic) bool { return o.TopicID == t.TopicID && o.Topic == t.Topic })
	if i < 0 {
		req.Topics = append(req.Topics, *t)
		return true
	}
	partitions, batch := &req.Topics[i].Partitions, t.Partitions[0]
	if slices.ContainsFunc(*partitions, func(o kmsg.ProduceRequestTopicPartition) bool {
		return o.Partition == batch.Partition
	}) {
		return false
	}
	*partitions = append(*partitions, batch)
	return true
}

// findPartitionResponse returns a partition's entry in a Produce response, or nil if it is missing.
func findPartitionResponse(resp *kmsg.ProduceResponse, r route) *kmsg.ProduceResponseTopicPartition {
	for _, t := range resp.Topics {
		sameTopic := resp.Version >= produceVersion && t.TopicID == r.topicID ||
			resp.Version < produceVersion && t.Topic == r.topicName
		for i := range t.Partitions {
			if sameTopic && t.Partitions[i].Partition == r.index {
				return &t.Partitions[i]
			}
		}
	}
	return nil
}
