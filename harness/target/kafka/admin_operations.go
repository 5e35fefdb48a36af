package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
)

// This file creates and reconfigures topics, elects leaders and reassigns partitions, using Kafka's
// admin APIs.

var (
	_ harness.TopicMaker  = (*adminClient)(nil)
	_ harness.Transferrer = (*adminClient)(nil)
	_ harness.Reassigner  = (*adminClient)(nil)
	_ harness.Configurer  = (*adminClient)(nil)
)

// CreateTopic implements harness.TopicMaker. Metadata propagates asynchronously, so it waits until
// every responding broker knows the topic.
func (ac *adminClient) CreateTopic(ctx context.Context, topic harness.Topic) error {
	cl, err := ac.clientFor(connKey{})
	if err != nil {
		return err
	}
	topics := ac.config.Topics
	if err := topics.Create(ctx, cl, topic); err != nil || !slices.Contains(topics.Living(), topic) {
		return err
	}
	return harness.Retry(ctx, retryBackoff, func() error {
		for n, m := range ac.fetchView(ctx).brokers {
			if !slices.ContainsFunc(m.Topics, func(t kmsg.MetadataResponseTopic) bool {
				first, ok := topics.NumberIn(t, 0)
				return ok && first == topic.First && len(t.Partitions) >= topic.Partitions
			}) {
				return fmt.Errorf("%s does not know the topic %s", n, topics.Name(topic))
			}
		}
		return nil
	})
}

// forwardingBroker returns a broker that can forward requests to the active controller. Its error
// wraps ErrNotApplied.
func (ac *adminClient) forwardingBroker(ctx context.Context) (broker, error) {
	if controller, via := ac.findActiveController(ctx); controller != "" {
		return via, nil
	}
	return broker{}, fmt.Errorf("%w: no broker can reach an active controller", harness.ErrNotApplied)
}

// Transfer makes n the leader of the partitions that it hosts, for harness.Transferrer. Kafka only
// elects a partition's preferred (first) replica on request, so Transfer moves n to the front of
// each replica list. It restores the original order afterwards, and n remains the leader.
func (ac *adminClient) Transfer(ctx context.Context, _ int, n harness.NodeID) error {
	id, err := kafkaclient.BrokerID(string(n))
	if err != nil {
		return err
	}
	original, reordered := make(map[topicPartition][]int32), make(map[topicPartition][]int32)
	for _, p := range ac.fetchView(ctx).parts {
		if i := slices.Index(p.Replicas, id); i >= 0 && p.live {
			original[p.topicPartition], reordered[p.topicPartition] = p.Replicas, slices.Concat(p.Replicas[i:], p.Replicas[:i])
		}
	}
	if len(original) == 0 {
		return fmt.Errorf("%s has no replica", n)
	}
	via, err := ac.forwardingBroker(ctx)
	if err != nil {
		return err
	}
	setReplicaOrder := func(replicas map[topicPartition][]int32) error {
		return ac.config.Topics.Reassign(ctx, via, func(topic string, index int32) []int32 {
			return replicas[topicPartition{topic, index}]
		})
	}
	if err := setReplicaOrder(reordered); err != nil {
		return err
	}
	electionCtx, cancel := context.WithTimeout(ctx, controllerRequestTimeout)
	defer cancel()
	err = harness.Retry(electionCtx, retryBackoff, func() error {
		_, _, err := ac.config.Topics.Balance(ctx, via)
		for _, p := range ac.fetchView(ctx).parts {
			if p.live && reordered[p.topicPartition] != nil && p.Leader != id {
				return errors.Join(fmt.Errorf("%s was not elected for %v", n, p.topicPartition), err)
			}
		}
		return err
	})
	_ = setReplicaOrder(original) // a failure only affects the preferred leader of later elections
	return err
}

// Balance implements harness.Reassigner. It triggers a preferred leader election.
func (ac *adminClient) Balance(ctx context.Context) (elected, rejected int, err error) {
	via, err := ac.forwardingBroker(ctx)
	if err != nil {
		return 0, 0, err
	}
	return ac.config.Topics.Balance(ctx, via)
}

// FewestReplicas returns the smallest replica count that a reassignment may leave, for
// harness.Reassigner.
func (ac *adminClient) FewestReplicas() int { return max(ac.minReplicas, 1) }

// Reassign starts moving every partition of the run to the given brokers, for harness.Reassigner.
func (ac *adminClient) Reassign(ctx context.Context, nodes []harness.NodeID) error {
	ids := make([]int32, len(nodes))
	for i, n := range nodes {
		var err error
		if ids[i], err = kafkaclient.BrokerID(string(n)); err != nil {
			return err
		}
	}
	via, err := ac.forwardingBroker(ctx)
	if err != nil {
		return err
	}
	return ac.reassignVia(ctx, via, ids)
}

// reassignVia sends a reassignment through a broker. The broker may still forward a request that
// timed out, even after the heal has restored the replicas. So after an indeterminate removal, a
// broker is only expected to have the replicas that the metadata assigns to it.
func (ac *adminClient) reassignVia(ctx context.Context, via kmsg.Requestor, ids []int32) error {
	err := ac.config.Topics.Reassign(ctx, via, kafkaclient.RoundRobinAssignment(ids))
	if err != nil && !errors.Is(err, harness.ErrNotApplied) && len(ids) < len(ac.brokers) {
		ac.fullyReplicated.Store(false)
	}
	return err
}

// Settings lists the topic configuration changes that a fault may make, for harness.Configurer. The
// values cannot weaken the guarantee: each retains, accepts or flushes more than the run needs.
// Undoing a change restores the brokers' default, so settings that the topic overrides are left
// out.
func (ac *adminClient) Settings() []harness.Setting {
	return slices.DeleteFunc([]harness.Setting{
		{Name: "max.message.bytes", Value: "8388608"},
		{Name: "retention.bytes", Value: "1099511627776"},
		{Name: "retention.ms", Value: "3600000000"},
		{Name: "segment.bytes", Value: "1048576"},
		{Name: "flush.messages", Value: "1", Flush: true},
	}, func(s harness.Setting) bool { return ac.config.Topics.Configs[s.Name] != "" })
}

// Configure changes a setting of the run's oldest topic, for harness.Configurer.
func (ac *adminClient) Configure(ctx context.Context, s harness.Setting) error {
	via, err := ac.forwardingBroker(ctx)
	if err != nil {
		return err
	}
	return ac.config.Topics.Configure(ctx, via, s)
}

// Configured returns the value that broker n reports for a setting of the run's oldest topic, for
// harness.Configurer.
func (ac *adminClient) Configured(ctx context.Context, n harness.NodeID, name string) (string, error) {
	return ac.config.Topics.Configured(ctx, ac.brokerByID(n), name)
}
