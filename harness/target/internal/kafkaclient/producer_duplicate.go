package kafkaclient

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file resends acknowledged batches to test idempotence. Each is recorded as a
// histories.Retry, and its response does not affect the producer.
//
// A batch is resent only on a connection that has just acknowledged a later batch of the same
// producer epoch. That broker knows the producer's sequence number, so it must detect the
// duplicate, and the resend cannot mask a lost write by appending the batch again.

const (
	duplicateWindow          = 5               // batches that Kafka remembers per producer and partition
	duplicateMaxAge          = 2 * time.Second // how long after the later acknowledgement a batch may be resent
	standaloneDuplicateEvery = 50              // every nth batch is resent in its own request
	piggybackDuplicateEvery  = 2               // every nth request also carries a duplicate for another partition
)

// duplicate is an acknowledged batch that may be resent.
type duplicate struct {
	outgoingBatch
	route      route
	baseOffset int64
	sendOrder  int64
	seq        batchSequence
	expiresAt  time.Time
}

func (d *duplicate) request(acks int16) *kmsg.ProduceRequest {
	return produceRequest(d.route, acks, d.timeout, d.encode(d.seq))
}

// onAcknowledged records an acknowledgement. It resends the partition's previous batch if that was
// the last one before a leader change, and also once per standaloneDuplicateEvery batches, starting
// with the first.
func (p *producer) onAcknowledged(ctx context.Context, c *Client, b *pendingBatch, r route, baseOffset int64) {
	latest := &duplicate{outgoingBatch: b.outgoingBatch, route: r, baseOffset: baseOffset, sendOrder: b.sendOrder, seq: b.sequence()}
	p.mu.Lock()
	q := p.queueFor(b.part)
	previous := q.lastAcked
	q.lastAcked = latest
	p.mu.Unlock()
	if previous == nil || previous.sendOrder > latest.sendOrder || previous.seq.producerID != latest.seq.producerID ||
		previous.seq.epoch != latest.seq.epoch {
		return
	}
	select {
	case p.sendLock <- struct{}{}:
		defer func() { <-p.sendLock }()
	default:
		return // waiting would delay the acknowledgement
	}
	previous.expiresAt = time.Now().Add(duplicateMaxAge)
	leaderChanged := previous.route.leader != r.leader
	previous.route.leader = r.leader
	b.conn.duplicate = previous
	if (previous.sendOrder%standaloneDuplicateEvery == 1 || leaderChanged) && p.inDedupWindow(previous) {
		pending := newPendingRequest(previous.request(p.acks))
		pending.onComplete = c.recordRetry(ctx, previous, previous.route)
		_, _ = b.conn.writePending(ctx, pending) // the next send notices a broken connection
	}
}

// maybeAddDuplicate sometimes adds an acknowledged batch of another partition to the request for b.
// It returns that batch, or nil. The caller holds sendLock.
func (p *producer) maybeAddDuplicate(req *kmsg.ProduceRequest, b *pendingBatch) *duplicate {
	if d := b.conn.duplicate; d != nil && d.part != b.part && b.sendOrder%piggybackDuplicateEvery == 0 && p.inDedupWindow(d) {
		tryAddBatch(req, &d.request(p.acks).Topics[0])
		b.conn.duplicate = nil
		return d
	}
	return nil
}

// inDedupWindow reports whether the broker should still recognize d as a duplicate. Kafka logs an
// error for older batches.
func (p *producer) inDedupWindow(d *duplicate) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	current := p.current != nil && p.current.id == d.seq.producerID && p.current.epoch == d.seq.epoch
	return current && p.queueFor(d.part).sent-d.sendOrder < duplicateWindow && time.Now().Before(d.expiresAt)
}
