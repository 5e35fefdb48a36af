package kafkaclient

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// This file retries the last batch that each idempotent producer sent to each partition, as that
// producer would if the response had been lost. Unlike the duplicates of producer_duplicate.go, the
// batch may predate a fault, so it tests the producer state that a replica has rebuilt.

const (
	// maxRetryAge is the default of delivery.timeout.ms, after which a producer stops retrying.
	maxRetryAge      = 2 * time.Minute
	maxRecentBatches = 512
	maxRetries       = 48 // per call of RetryRecent
)

// RecentBatches holds the last acknowledged batches of a cluster's idempotent producers. The zero
// value is ready to use. It is safe for concurrent use.
type RecentBatches struct {
	mu      sync.Mutex     // guards batches; never held while blocking
	batches []*recentBatch // the oldest first
}

type recentBatch struct {
	duplicate
	producer *producer
}

func (r *RecentBatches) add(b *recentBatch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.batches = slices.DeleteFunc(r.batches, func(old *recentBatch) bool {
		return old.producer == b.producer && old.part == b.part
	})
	r.batches = append(r.batches[max(0, len(r.batches)+1-maxRecentBatches):], b)
}

// sample returns up to maxRetries batches that may be retried, evenly spread over their ages.
func (r *RecentBatches) sample() (chosen []*recentBatch) {
	r.mu.Lock()
	all := slices.Clone(r.batches)
	r.mu.Unlock()
	all = slices.DeleteFunc(all, func(b *recentBatch) bool { return !b.producer.inDedupWindow(&b.duplicate) })
	count := min(len(all), maxRetries)
	for i := range count {
		chosen = append(chosen, all[i*len(all)/count])
	}
	return chosen
}

// rememberBatch adds an acknowledged batch to Config.Recent.
func (c *Client) rememberBatch(p *producer, o outgoingBatch, result sendResult) {
	if c.cfg.Recent == nil || !p.idempotent || result.baseOffset < 0 {
		return
	}
	c.cfg.Recent.add(&recentBatch{
		duplicate: duplicate{
			outgoingBatch: o, baseOffset: result.baseOffset, sendOrder: result.sendOrder, seq: result.seq,
			expiresAt: time.Now().Add(maxRetryAge),
		},
		producer: p,
	})
}

// RetryRecent retries batches of Config.Recent in the partitions that n leads.
func (c *Client) RetryRecent(ctx context.Context, n harness.NodeID) harness.Effect {
	var deduplicated, rejected, misplaced, skipped int64
	for _, b := range c.cfg.Recent.sample() {
		switch resp := c.retryBatch(ctx, n, b); {
		case resp == nil:
			skipped++
		case resp.ErrorCode != 0:
			rejected++
		case resp.BaseOffset == b.baseOffset:
			deduplicated++
		default:
			misplaced++
		}
	}
	return harness.Effect{
		Count: deduplicated + rejected + misplaced,
		Text: fmt.Sprintf("retries: %d deduplicated, %d rejected, %d at another offset, %d skipped or timed out",
			deduplicated, rejected, misplaced, skipped),
	}
}

// retryBatch returns nil if it sent no retry or got no response. It first reads the batch from n: a
// leader need not recognize a batch that was deleted, and appending a lost one would mask the loss.
func (c *Client) retryBatch(ctx context.Context, n harness.NodeID, b *recentBatch) *kmsg.ProduceResponseTopicPartition {
	r, err := c.findLeader(ctx, b.part)
	if err != nil || NodeName(r.leader) != n {
		c.markMetadataStale(b.part)
		return nil
	}
	stored := slices.Contains(c.recordPoll(ctx, &b.duplicate, n), histories.Message{Offset: b.baseOffset, Value: b.firstValue})
	if !stored || !b.producer.inDedupWindow(&b.duplicate) {
		return nil
	}
	complete := c.recordRetry(ctx, &b.duplicate, r)
	resp, err := c.roundTrip(ctx, r.addr, produceRequest(r, b.producer.acks, b.timeout, b.encode(b.seq)), c.requestTimeout())
	complete(resp, err)
	if err != nil {
		return nil
	}
	return findPartitionResponse(resp.(*kmsg.ProduceResponse), r)
}
