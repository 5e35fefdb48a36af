package kafkaclient

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// invokeCreateTopic creates a new incarnation of a topic: workloads delete and recreate topics
// under the same name, and each such lifetime is an incarnation. The op succeeds if the new
// incarnation exists, even if another request created it, and fails if an earlier one still exists.
func (c *Client) invokeCreateTopic(ctx context.Context, op histories.Op) (histories.Op, error) {
	topic := harness.Topic{Name: op.Topic, First: op.Part, Partitions: int(op.Value)}
	if err := c.cfg.Topics.register(topic); err != nil {
		return op, notApplied("%w", err)
	}
	return op, createTopic(ctx, c.kgoClient, c.cfg.Topics, topic)
}

// invokeDeleteTopic deletes a topic by id, so that a delayed request cannot delete the next
// incarnation. The op fails if the preceding metadata lookup does not find the topic. If
// DeleteTopics itself reports an unknown topic, the outcome is indeterminate: an earlier attempt
// may have deleted the topic, and a node that is starting up knows no topics yet.
func (c *Client) invokeDeleteTopic(ctx context.Context, op histories.Op) (histories.Op, error) {
	topic, _, ok := c.cfg.Topics.lookUpPartition(op.Part)
	if !ok || topic.Name != op.Topic || topic.First != op.Part {
		return op, notApplied("topic %s with partitions starting at %d never existed", op.Topic, op.Part)
	}
	t, _, err := topicMetadata(ctx, c.kgoClient, c.cfg.Topics.Name(topic))
	if err != nil {
		return op, notApplied("requesting metadata for topic %s: %w", topic.Name, err)
	}
	if !c.cfg.Topics.bindID(topic, t.TopicID) {
		return op, notApplied("topic %s with partitions starting at %d was replaced by a different incarnation",
			topic.Name, topic.First)
	}
	c.cfg.Topics.markDeleteRequested(topic)
	var uniqueName string
	if c.cfg.Topics.Rename != nil {
		uniqueName = c.cfg.Topics.Name(topic)
	}
	return op, deleteTopic(ctx, c.kgoClient, t.TopicID, uniqueName, c.cfg.Timeout)
}

// deleteTopic deletes a topic by its id. A broker without ids needs a name that no other incarnation has.
func deleteTopic(ctx context.Context, cl *kgo.Client, id uuid.UUID, uniqueName string, timeout time.Duration) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}
	if uniqueName != "" {
		req.TopicNames = []string{uniqueName} // before version 6
		if id == uuid.Nil {
			req.Topics[0].Topic = &uniqueName
		}
	}
	req.TimeoutMillis = int32(timeout / time.Millisecond)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return fmt.Errorf("the response has %d topics", len(resp.Topics))
	}
	return ResponseError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}
