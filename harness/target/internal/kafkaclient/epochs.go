package kafkaclient

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
)

// This file asks a leader where an epoch ends, in both ways of KIP-320. Real readers need that only
// after a change of leaders, and rarely get to where a wrong answer shows.

// epochVersion is that of OffsetForLeaderEpoch.
const epochVersion = 4

// forks tests a leader that has just shown that an epoch ends between f.from and the offset later.
// It asks as a consumer that checks its position. Then it asks as one that got the offset later,
// too, from the leader of this epoch. Both have to be told the end, or they would skip or repeat
// messages.
func (c *Client) forks(ctx context.Context, f fetch, r route, epoch int32, later int64) error {
	least, over := f.from, c.readers[f.addr]
	checked, refusal := c.epochEnd(ctx, f, r, epoch)
	f.from, f.wait, f.bytes = later+1, 0, 1
	answer, err := c.fetchAfter(ctx, f, r, epoch)
	if errors.Is(err, harness.ErrContradiction) {
		return err
	}
	if err != nil || answer.LogStartOffset >= least {
		return nil //nolint:nilerr // the poll counts all the same
	}
	if c.readers[f.addr] != over {
		refusal = errors.New("a different process may have responded")
	}
	return fork{epoch, least, later}.contradiction(answer.DivergingEpoch.EndOffset, checked, refusal)
}

// stillHas tests a leader that has told a reader of a truncation. It reports whether the message
// before f.from is there after all, with its epoch. That epoch is over, so it has not grown since.
func (c *Client) stillHas(ctx context.Context, f fetch, r route, epoch int32) bool {
	if epoch >= f.epoch {
		return false
	}
	f.from, f.wait, f.bytes = f.from-1, 0, 1
	answer, err := c.fetchAfter(ctx, f, r, -1)
	return err == nil && intact(answer.RecordBatches, f.from) && lastEpoch(answer.RecordBatches) == epoch
}

// fork is an epoch that ends at an offset from least to most.
type fork struct {
	epoch       int32
	least, most int64
}

// contradiction judges the end that a fetch was told, and the answer to OffsetForLeaderEpoch just
// before. The leader has accepted the client's epoch before and after that.
func (k fork) contradiction(fetched, checked int64, refusal error) error {
	var but string
	switch {
	case fetched < k.least || fetched > k.most:
		but = fmt.Sprintf("a consumer beyond that end is told %d (-1: no divergence)", fetched)
	case refusal == nil && checked != fetched:
		but = fmt.Sprintf("Fetch returns %d, but OffsetForLeaderEpoch returns %d", fetched, checked)
	case errors.Is(refusal, kerr.FencedLeaderEpoch), errors.Is(refusal, kerr.UnknownLeaderEpoch):
		but = fmt.Sprintf("the leader rejects OffsetForLeaderEpoch in its own epoch: %v", refusal)
	default:
		return nil
	}
	return fmt.Errorf("%w: epoch %d ends between the offsets %d and %d, and %s", harness.ErrContradiction, k.epoch, k.least, k.most, but)
}

// epochEnd asks for the offset after the last message of an epoch.
func (c *Client) epochEnd(ctx context.Context, f fetch, r route, epoch int32) (int64, error) {
	got, err := c.ask(ctx, f.addr, &kmsg.OffsetForLeaderEpochRequest{
		Version: epochVersion, ReplicaID: replicaConsumer,
		Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: r.name, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
			{Partition: r.index, CurrentLeaderEpoch: f.epoch, LeaderEpoch: epoch},
		}}},
	}, 0)
	if err != nil {
		return 0, err
	}
	t := got.(*kmsg.OffsetForLeaderEpochResponse).Topics
	if len(t) != 1 || len(t[0].Partitions) != 1 {
		return 0, errNotAsked
	}
	return t[0].Partitions[0].EndOffset, Refusal(t[0].Partitions[0].ErrorCode, nil)
}
