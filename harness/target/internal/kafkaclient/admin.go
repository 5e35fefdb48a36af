package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
)

// This file changes topics under load, with the requests of Kafka's admin clients. It touches only
// the topics of the run.

// adminMillis is how long a broker may take for a change.
const adminMillis = 2000

// oldest returns the name of the oldest topic. Workloads delete only later ones.
func (t *Topics) oldest() string {
	if names := t.Names(); len(names) > 0 {
		return names[0]
	}
	return ""
}

// Configure asks a broker to change a setting of the oldest topic.
func (t *Topics) Configure(ctx context.Context, to kmsg.Requestor, s harness.Setting) error {
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: s.Name, Op: kmsg.IncrementalAlterConfigOpDelete}
	if s.Value != "" {
		change.Op, change.Value = kmsg.IncrementalAlterConfigOpSet, &s.Value
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.oldest(),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change},
	}}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return err
	}
	if len(resp.Resources) != 1 {
		return fmt.Errorf("the response has %d topics", len(resp.Resources))
	}
	return Refusal(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

// Configured asks a broker for the oldest topic's own value of a setting. Empty: it has none.
// If the topic has lost settings from its creation, the value says so.
func (t *Topics) Configured(ctx context.Context, to kmsg.Requestor, name string) (string, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	names := slices.Sorted(maps.Keys(t.Configs))
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.oldest(), ConfigNames: slices.Clone(names)},
	}
	if name != "" {
		req.Resources[0].ConfigNames = append(req.Resources[0].ConfigNames, name)
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return "", err
	}
	own := make(map[string]string)
	for _, topic := range resp.Resources {
		if err := Refusal(topic.ErrorCode, topic.ErrorMessage); err != nil {
			return "", err
		}
		for _, has := range topic.Configs {
			if has.Source == kmsg.ConfigSourceDynamicTopicConfig && has.Value != nil {
				own[has.Name] = *has.Value
			}
		}
	}
	if lost := slices.DeleteFunc(names, func(n string) bool { _, has := own[n]; return n == name || has }); len(lost) > 0 {
		return own[name] + " (and has lost " + strings.Join(lost, ", ") + ")", nil
	}
	return own[name], nil
}

// Width returns how many partitions the oldest topic has at most.
func (t *Topics) Width() int32 {
	topic, _, _ := t.of(0)
	return max(int32(topic.Partitions), t.grown.Load())
}

// Grow asks a broker to let the oldest topic have so many partitions. The load uses no new one.
func (t *Topics) Grow(ctx context.Context, to kmsg.Requestor, count int32) error {
	t.grown.Store(count)
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.TimeoutMillis, req.Topics = adminMillis, []kmsg.CreatePartitionsRequestTopic{{Topic: t.oldest(), Count: count}}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return fmt.Errorf("the response has %d topics", len(resp.Topics))
	}
	return Refusal(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

// Grown asks a broker how many partitions the oldest topic has. It tells of lost settings as
// Configured does.
func (t *Topics) Grown(ctx context.Context, to kmsg.Requestor) (string, error) {
	topic, _, err := topicMetadata(ctx, to, t.oldest())
	if err != nil {
		return "", err
	}
	lost, err := t.Configured(ctx, to, "")
	return strconv.Itoa(len(topic.Partitions)) + lost, err
}

// Spread places every partition on the same brokers. The preferred leaders differ.
func Spread(brokers []int32) func(topic string, partition int32) []int32 {
	return func(_ string, partition int32) []int32 {
		first := int(partition) % len(brokers)
		return slices.Concat(brokers[first:], brokers[:first])
	}
}

// Reassign asks a broker to move each partition to the replicas that place returns, the preferred
// leader first. nil leaves a partition where it is.
func (t *Topics) Reassign(ctx context.Context, to kmsg.Requestor, place func(topic string, partition int32) []int32) error {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = adminMillis
	for _, each := range t.newest(true) {
		topic := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: t.Name(each)}
		count := int32(each.Partitions)
		if topic.Topic == t.oldest() {
			count = t.Width() // one that is added during a move has as few replicas as the others
		}
		for i := range count {
			if replicas := place(topic.Topic, i); replicas != nil {
				topic.Partitions = append(topic.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: i, Replicas: replicas})
			}
		}
		req.Topics = append(req.Topics, topic)
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			// A client may be deleting a later topic, or creating it again on all brokers. A growth
			// may have failed.
			first, _, _ := t.of(0)
			optional := topic.Topic != t.oldest() || int(p.Partition) >= first.Partitions
			gone := optional && errors.Is(kerr.ErrorForCode(p.ErrorCode), kerr.UnknownTopicOrPartition)
			if err := Refusal(p.ErrorCode, p.ErrorMessage); err != nil && !gone {
				return fmt.Errorf("%s-%d: %w", topic.Topic, p.Partition, err)
			}
		}
	}
	return Refusal(resp.ErrorCode, resp.ErrorMessage)
}

// Balance asks a broker to elect the preferred leaders. It returns how many elections were accepted
// and refused.
func (t *Topics) Balance(ctx context.Context, to kmsg.Requestor) (elected, refused int, err error) {
	req := kmsg.NewPtrElectLeadersRequest()
	req.Topics = []kmsg.ElectLeadersRequestTopic{} // nil means all of the cluster
	for _, each := range t.newest(true) {
		topic := kmsg.ElectLeadersRequestTopic{Topic: t.Name(each)}
		for i := range int32(each.Partitions) {
			topic.Partitions = append(topic.Partitions, i)
		}
		req.Topics = append(req.Topics, topic)
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return 0, 0, err
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			switch p.ErrorCode {
			case 0:
				elected++
			case kerr.PreferredLeaderNotAvailable.Code:
				refused++
			}
		}
	}
	return elected, refused, Refusal(resp.ErrorCode, nil)
}
