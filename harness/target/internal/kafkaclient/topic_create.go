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
	topicRequestTimeout = 5 * time.Second
	topicRetryBackoff   = 100 * time.Millisecond
)

// Create creates a topic on behalf of a harness.TopicMaker, and retries until the topic exists or
// ctx ends. It also recreates any other live topic of the run that is missing, because a
// replication group that has lost every disk has lost its topics too.
func (t *Topics) Create(ctx context.Context, cl *kgo.Client, topic harness.Topic) error {
	if err := t.register(topic); err != nil {
		return err
	}
	for _, live := range t.Living() {
		if err := t.createWithRetry(ctx, cl, live); err != nil {
			return err
		}
	}
	return nil
}

// createWithRetry creates a topic. An earlier incarnation (a deleted topic of the same name) can
// reappear if the brokers lose the log tail that recorded its deletion. In that case,
// createWithRetry first deletes it again.
func (t *Topics) createWithRetry(ctx context.Context, cl *kgo.Client, topic harness.Topic) error {
	for {
		err := createTopic(ctx, cl, t, topic)
		if err == nil || !slices.Contains(t.Living(), topic) { // a client has deleted the topic in the meantime
			return nil
		}
		if errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.PolicyViolation) ||
			errors.Is(err, kerr.TopicAuthorizationFailed) {
			return fmt.Errorf("the brokers rejected it: %w", err) // not retriable
		}
		if stale := (*staleIncarnationError)(nil); errors.As(err, &stale) {
			dctx, cancel := context.WithTimeout(ctx, topicRequestTimeout)
			_ = deleteTopic(dctx, cl, stale.id, "", topicRequestTimeout) // the next create attempt detects a failure
			cancel()
		}
		if !harness.Sleep(ctx, topicRetryBackoff) {
			return fmt.Errorf("create topic %s with %d partitions: %w; the last attempt: %w",
				topic.Name, topic.Partitions, ctx.Err(), err)
		}
	}
}

// createTopic sends one CreateTopics request and records the topic's id. It also succeeds if the
// topic already exists. If an earlier incarnation still exists, the error wraps ErrNotApplied.
func createTopic(ctx context.Context, cl *kgo.Client, topics *Topics, topic harness.Topic) error {
	ctx, cancel := context.WithTimeout(ctx, topicRequestTimeout)
	defer cancel()
	req := kmsg.NewPtrCreateTopicsRequest()
	want := kmsg.CreateTopicsRequestTopic{
		Topic:             topics.Name(topic),
		NumPartitions:     int32(topic.Partitions),
		ReplicationFactor: cmp.Or(topics.Replicas, -1),
	}
	for _, name := range slices.Sorted(maps.Keys(topics.Configs)) {
		want.Configs = append(want.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: new(topics.Configs[name])})
	}
	req.Topics = []kmsg.CreateTopicsRequestTopic{want}
	req.TimeoutMillis = int32(topicRequestTimeout.Milliseconds())
	shard := cl.RequestSharded(ctx, req)[0] // the request goes to a single broker
	resp, ok := shard.Resp.(*kmsg.CreateTopicsResponse)
	if shard.Err != nil || !ok {
		return cmp.Or(shard.Err, errors.New("unexpected response type"))
	}
	if len(resp.Topics) != 1 {
		return fmt.Errorf("the response has %d topics", len(resp.Topics))
	}
	result := &resp.Topics[0]
	id := uuid.UUID(result.TopicID)
	switch result.ErrorCode {
	case 0:
	case kerr.TopicAlreadyExists.Code:
		var err error
		if id, err = existingTopicID(ctx, cl, shard.Meta.NodeID, want.Topic); err != nil {
			return err
		}
	default:
		return codeError(result.ErrorCode, result.ErrorMessage)
	}
	if !topics.bindID(topic, id) {
		return notApplied("%w", &staleIncarnationError{topic.Name, id})
	}
	return nil
}

// existingTopicID returns a topic's id according to the node that responded with
// TOPIC_ALREADY_EXISTS. Any other node could be a deposed leader with an unreplicated topic of the
// same name. So could this node, if it only forwarded its leader's response. Therefore it is an
// error if the node and the leader report different ids.
func existingTopicID(ctx context.Context, cl *kgo.Client, node int32, name string) (uuid.UUID, error) {
	found, _, err := topicMetadata(ctx, cl.Broker(int(node)), name)
	if err != nil {
		return uuid.Nil, err
	}
	if len(found.Partitions) > 0 {
		if leader := found.Partitions[0].Leader; leader >= 0 && leader != node {
			if onLeader, _, err := topicMetadata(ctx, cl.Broker(int(leader)), name); err == nil && onLeader.TopicID != found.TopicID {
				return uuid.Nil, fmt.Errorf("n%d and n%d have different ids for topic %s", node, leader, name)
			}
		}
	}
	return found.TopicID, nil
}

// staleIncarnationError means that a topic cannot be created because an earlier incarnation of it
// still exists.
type staleIncarnationError struct {
	name string
	id   uuid.UUID
}

func (e *staleIncarnationError) Error() string {
	return fmt.Sprintf("topic %s still has the id of an earlier incarnation", e.name)
}

// topicMetadata requests a topic's metadata, including its partition leaders, and the broker
// addresses.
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
	return t, BrokerAddrs(resp), nil
}

// BrokerAddrs returns the broker addresses in a Metadata response, by broker id.
func BrokerAddrs(resp *kmsg.MetadataResponse) map[int32]string {
	addrs := make(map[int32]string, len(resp.Brokers))
	for _, b := range resp.Brokers {
		addrs[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	return addrs
}
