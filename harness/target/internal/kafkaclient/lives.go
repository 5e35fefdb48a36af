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

// create makes a topic, the latest life of that name. It is ok when the topic is there, whoever has
// made it, and fails when an earlier life is still there.
func (c *Client) create(ctx context.Context, op histories.Op) (histories.Op, error) {
	topic := harness.Topic{Name: op.Topic, First: op.Part, Partitions: int(op.Value)}
	if err := c.cfg.Topics.begin(topic); err != nil {
		return op, notApplied("%w", err)
	}
	return op, createTopic(ctx, c.link, c.cfg.Topics, topic)
}

// delete deletes a topic by its id, so that a late request cannot delete the next one of that name.
// It fails when the topic is not there before it asks. An answer that there is none leaves it
// unknown: an earlier try may have deleted it, and a node that starts knows no topics yet.
func (c *Client) delete(ctx context.Context, op histories.Op) (histories.Op, error) {
	topic, _, ok := c.cfg.Topics.of(op.Part)
	if !ok || topic.Name != op.Topic || topic.First != op.Part {
		return op, notApplied("topic %s with partitions starting at %d never existed", op.Topic, op.Part)
	}
	t, _, err := topicMetadata(ctx, c.link, c.cfg.Topics.Name(topic))
	if err != nil {
		return op, notApplied("requesting metadata for topic %s: %w", topic.Name, err)
	}
	if !c.cfg.Topics.learn(topic, t.TopicID) {
		return op, notApplied("topic %s with partitions starting at %d was replaced by a different incarnation",
			topic.Name, topic.First)
	}
	c.cfg.Topics.end(topic)
	return op, deleteTopic(ctx, c.link, t.TopicID, c.cfg.Timeout)
}

// deleteTopic deletes a topic by its id.
func deleteTopic(ctx context.Context, cl *kgo.Client, id uuid.UUID, timeout time.Duration) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}
	req.TimeoutMillis = int32(timeout / time.Millisecond)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return fmt.Errorf("the response has %d topics", len(resp.Topics))
	}
	return Refusal(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}
