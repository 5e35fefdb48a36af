package kafkaclient

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// busyLinger is how long a varied producer without linger.ms collects batches while an earlier
// request is in flight.
const busyLinger = time.Millisecond

// post writes the request of one batch. With linger.ms, the request waits that long, and batches of
// other partitions join it, as in Kafka's producers. The caller has the turn.
func (p *producer) post(ctx context.Context, c *Client, s *sending, req *kmsg.ProduceRequest) (*flight, error) {
	on, linger := s.on, p.linger
	if linger == 0 && p.varied && (on.held != nil || on.busy()) {
		linger = busyLinger
	}
	if linger == 0 || p.acks == 0 || !on.alive() || ctx.Err() != nil {
		p.addDuplicate(req, s)
		return on.write(ctx, req)
	}
	if on.held != nil && join(on.held.req.(*kmsg.ProduceRequest), &req.Topics[0]) {
		return on.held, nil
	}
	release := func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.cfg.Timeout)
		defer cancel()
		_, _ = on.launch(ctx, on.held) // its senders get the error from the flight
		on.held = nil
	}
	if on.held != nil {
		release()
	}
	f := newFlight(req)
	on.held = f
	time.AfterFunc(linger, func() {
		p.turn <- struct{}{}
		defer func() { <-p.turn }()
		if on.held == f {
			release()
		}
	})
	return f, nil
}

// join adds the one batch of a topic to a request, unless that has a batch of the same partition.
func join(req *kmsg.ProduceRequest, t *kmsg.ProduceRequestTopic) bool {
	i := slices.IndexFunc(req.Topics, func(o kmsg.ProduceRequestTopic) bool { return o.TopicID == t.TopicID })
	if i < 0 {
		req.Topics = append(req.Topics, *t)
		return true
	}
	has, batch := &req.Topics[i].Partitions, t.Partitions[0]
	if slices.ContainsFunc(*has, func(o kmsg.ProduceRequestTopicPartition) bool { return o.Partition == batch.Partition }) {
		return false
	}
	*has = append(*has, batch)
	return true
}

// answerFor returns what an answer says about a partition; nil if it says nothing.
func answerFor(resp *kmsg.ProduceResponse, r route) *kmsg.ProduceResponseTopicPartition {
	for _, t := range resp.Topics {
		same := t.TopicID == r.topic || resp.Version < produceVersion && t.Topic == r.name
		for i := range t.Partitions {
			if same && t.Partitions[i].Partition == r.index {
				return &t.Partitions[i]
			}
		}
	}
	return nil
}
