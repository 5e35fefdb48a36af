package kafkaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
)

const (
	topicAttempt = 5 * time.Second
	topicRetry   = 100 * time.Millisecond
)

// Create does the work of harness.TopicMaker. It repeats until the brokers have the topic, or ctx
// ends. Then it does the same for all others that should be there: where a group has lost every
// disk, only the operator knows of them.
func (t *Topics) Create(ctx context.Context, cl *kgo.Client, topic harness.Topic) error {
	if err := t.begin(topic); err != nil {
		return err
	}
	for _, each := range t.Living() {
		if err := t.createUntil(ctx, cl, each); err != nil {
			return err
		}
	}
	return nil
}

// createUntil makes a topic. Where the loss of a log's end has brought an earlier life of it back,
// which was deleted, it deletes that again first.
func (t *Topics) createUntil(ctx context.Context, cl *kgo.Client, topic harness.Topic) error {
	for {
		err := createTopic(ctx, cl, t, topic)
		if err == nil || !slices.Contains(t.Living(), topic) { // a client has deleted it meanwhile
			return nil
		}
		if errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.TopicAuthorizationFailed) {
			return fmt.Errorf("the brokers rejected it: %w", err) // waiting does not help
		}
		if old := (*earlierLife)(nil); errors.As(err, &old) {
			dctx, cancel := context.WithTimeout(ctx, topicAttempt)
			_ = deleteTopic(dctx, cl, old.id, topicAttempt) // the next try to create it tells
			cancel()
		}
		if !harness.Sleep(ctx, topicRetry) {
			return fmt.Errorf("create topic %s with %d partitions: %w; the last attempt: %w", topic.Name, topic.Partitions, ctx.Err(), err)
		}
	}
}

// createTopic asks once for a topic, and learns the id that it got. It succeeds when the topic is
// there already. An earlier life that is still there is an error, and ErrNotApplied.
func createTopic(ctx context.Context, cl *kgo.Client, known *Topics, topic harness.Topic) error {
	ctx, cancel := context.WithTimeout(ctx, topicAttempt)
	defer cancel()
	req := kmsg.NewPtrCreateTopicsRequest()
	want := kmsg.CreateTopicsRequestTopic{Topic: known.Name(topic), NumPartitions: int32(topic.Partitions), ReplicationFactor: cmp.Or(known.Replicas, -1)}
	for _, name := range slices.Sorted(maps.Keys(known.Configs)) {
		want.Configs = append(want.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: new(known.Configs[name])})
	}
	req.Topics = []kmsg.CreateTopicsRequestTopic{want}
	req.TimeoutMillis = int32(topicAttempt.Milliseconds())
	asked := cl.RequestSharded(ctx, req)[0] // one broker gets it
	resp, ok := asked.Resp.(*kmsg.CreateTopicsResponse)
	if asked.Err != nil || !ok {
		return cmp.Or(asked.Err, errors.New("unexpected response type"))
	}
	if len(resp.Topics) != 1 {
		return fmt.Errorf("the response has %d topics", len(resp.Topics))
	}
	answer := &resp.Topics[0]
	id := uuid.UUID(answer.TopicID)
	switch answer.ErrorCode {
	case 0:
	case kerr.TopicAlreadyExists.Code:
		var err error
		if id, err = existing(ctx, cl, asked.Meta.NodeID, want.Topic); err != nil {
			return err
		}
	default:
		return codeError(answer.ErrorCode, answer.ErrorMessage)
	}
	if !known.learn(topic, id) {
		return notApplied("%w", &earlierLife{topic.Name, id})
	}
	return nil
}

// existing returns the id of a topic of which a node has said that it exists. Another node may be a
// replaced leader, with a topic of this name that only it has. So may this one, if it has only
// passed its leader's answer on. Then the two disagree, and that is an error.
func existing(ctx context.Context, cl *kgo.Client, node int32, name string) (uuid.UUID, error) {
	found, _, err := topicMetadata(ctx, cl.Broker(int(node)), name)
	if err != nil {
		return uuid.Nil, err
	}
	if len(found.Partitions) > 0 {
		if leader := found.Partitions[0].Leader; leader >= 0 && leader != node {
			if led, _, err := topicMetadata(ctx, cl.Broker(int(leader)), name); err == nil && led.TopicID != found.TopicID {
				return uuid.Nil, fmt.Errorf("n%d and n%d have different ids for topic %s", node, leader, name)
			}
		}
	}
	return found.TopicID, nil
}

// earlierLife is the error of a topic that cannot be made, because an earlier life of it is there.
type earlierLife struct {
	name string
	id   uuid.UUID
}

func (e *earlierLife) Error() string {
	return fmt.Sprintf("topic %s still has the id of an earlier incarnation", e.name)
}

// topicMetadata asks the brokers for a topic, with who leads its partitions, and for where they are
// themselves.
func topicMetadata(ctx context.Context, cl kmsg.Requestor, name string) (t *kmsg.MetadataResponseTopic, addrs map[int32]string, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, nil, err
	}
	if len(resp.Topics) != 1 {
		return nil, nil, fmt.Errorf("the response has %d topics", len(resp.Topics))
	}
	t = &resp.Topics[0]
	if t.ErrorCode != 0 {
		return nil, nil, codeError(t.ErrorCode, nil)
	}
	if uuid.UUID(t.TopicID) == uuid.Nil && resp.Version >= metadataWithIDs {
		return nil, nil, errors.New("the response has no topic id")
	}
	return t, BrokerAddrs(resp), nil
}

// BrokerAddrs returns the addresses of the brokers that an answer names, by their ids.
func BrokerAddrs(resp *kmsg.MetadataResponse) map[int32]string {
	addrs := make(map[int32]string, len(resp.Brokers))
	for _, b := range resp.Brokers {
		addrs[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	return addrs
}
