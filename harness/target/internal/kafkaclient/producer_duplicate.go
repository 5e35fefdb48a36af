package kafkaclient

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file resends acknowledged batches to test idempotence. The responses are ignored: a broker
// may acknowledge or reject a duplicate, and readers notice if it stores one.
//
// A batch is resent only on a connection that has just acknowledged a later batch of the same
// producer epoch. That broker knows the producer's sequence number, so it has no excuse for
// a duplicate, and the resend cannot hide a loss by storing the batch after all.

const (
	duplicateWindow = 5               // batches that Kafka remembers per producer and partition
	duplicateAge    = 2 * time.Second // how long after the later acknowledgement a batch may be resent
	duplicateAlone  = 50              // one in so many batches is resent in its own request
	duplicateBeside = 2               // one in so many requests also carries another partition's batch
)

// duplicate is an acknowledged batch that may be resent.
type duplicate struct {
	outgoing
	route route
	order int64
	by    sequence
	until time.Time
}

func (d *duplicate) request(acks int16) *kmsg.ProduceRequest {
	return produceRequest(d.route, acks, d.timeout, d.encode(d.by))
}

// acknowledged records an acknowledgement, and sometimes resends the partition's previous batch:
// the producer's first, a sample of the rest, and the last one before a leader change.
func (p *producer) acknowledged(ctx context.Context, s *sending, r route) {
	now := &duplicate{outgoing: s.outgoing, route: r, order: s.order, by: s.sequence()}
	p.mu.Lock()
	l := p.lane(s.part)
	before := l.acked
	l.acked = now
	p.mu.Unlock()
	if before == nil || before.order > now.order || before.by.id != now.by.id || before.by.epoch != now.by.epoch {
		return
	}
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	default:
		return // waiting would delay the acknowledgement
	}
	before.until = time.Now().Add(duplicateAge)
	s.on.duplicate = before
	if (before.order%duplicateAlone == 1 || before.route.leader != r.leader) && p.remembered(before) {
		_, _ = s.on.write(ctx, before.request(p.acks)) // the next send notices a broken connection
	}
}

// addDuplicate sometimes adds an acknowledged batch of another partition to the request of s. The
// caller has the turn.
func (p *producer) addDuplicate(req *kmsg.ProduceRequest, s *sending) {
	if d := s.on.duplicate; d != nil && d.part != s.part && s.order%duplicateBeside == 0 && p.remembered(d) {
		join(req, &d.request(p.acks).Topics[0])
		s.on.duplicate = nil
	}
}

// remembered reports whether the broker should recognise a batch. Kafka logs an error for others.
func (p *producer) remembered(d *duplicate) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	current := p.named != nil && p.named.id == d.by.id && p.named.epoch == d.by.epoch
	return current && p.lane(d.part).sent-d.order < duplicateWindow && time.Now().Before(d.until)
}
