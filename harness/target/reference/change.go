package reference

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/harness"
)

// This file changes topics under load, with the requests of Kafka's admin clients.

// changer is the part of an operator that every mode has.
type changer struct {
	admin    *Admin
	settings Settings
	asked    atomic.Int64 // requests so far; the brokers get them in turn
}

var (
	_ harness.Configurer = (*changer)(nil)
	_ harness.Featured   = (*changer)(nil)
	_ harness.Reassigner = mover{}
	_ harness.Balancer   = mover{}
)

// Settings implements harness.Configurer. Each value keeps, accepts or flushes at least as much as
// the default does.
func (c *changer) Settings() []harness.Setting {
	all := []harness.Setting{
		{Name: "max.message.bytes", Value: "8388608"},
		{Name: "retention.bytes", Value: "1099511627776"},
		{Name: "retention.ms", Value: "3600000"},
		{Name: "segment.bytes", Value: "1048576"},
	}
	if !c.settings.mode.placed {
		return all
	}
	all = append(all, harness.Setting{Name: "flush.messages", Value: "1", Flush: true})
	if !slices.Contains(c.Features(), harness.FeatureUnclean) {
		all = append(all, harness.Setting{Name: optUnclean, Value: "false", Election: true})
	}
	if more := c.settings.shape.inSync + 1; more <= c.settings.Nodes {
		all = append(all, harness.Setting{Name: "min.insync.replicas", Value: strconv.Itoa(more), Quorum: true})
	}
	return all
}

// Configure implements harness.Configurer.
func (c *changer) Configure(ctx context.Context, s harness.Setting) error {
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: s.Name, Op: kmsg.IncrementalAlterConfigOpDelete}
	if s.Value != "" {
		change.Op, change.Value = kmsg.IncrementalAlterConfigOpSet, &s.Value
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.topic(),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change},
	}}
	resp, err := request(ctx, c.admin, c.next(), req.RequestWith)
	if err != nil {
		return err
	}
	if len(resp.Resources) != 1 {
		return fmt.Errorf("the answer names %d topics", len(resp.Resources))
	}
	return refusal(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

// Configured implements harness.Configurer.
func (c *changer) Configured(ctx context.Context, n harness.NodeID, name string) (string, error) {
	m, err := c.admin.member(n)
	if err != nil {
		return "", err
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.topic(), ConfigNames: []string{name}},
	}
	resp, err := request(ctx, c.admin, m, req.RequestWith)
	if err != nil {
		return "", err
	}
	for _, topic := range resp.Resources {
		if err := refusal(topic.ErrorCode, topic.ErrorMessage); err != nil {
			return "", err
		}
		for _, has := range topic.Configs {
			if has.Source == kmsg.ConfigSourceDynamicTopicConfig && has.Value != nil {
				return *has.Value, nil
			}
		}
	}
	return "", nil
}

// topic returns the name of the oldest topic. Workloads delete only later ones.
func (c *changer) topic() string {
	if names := c.admin.Topics.names(); len(names) > 0 {
		return names[0]
	}
	return ""
}

// next returns the broker that gets the next request.
func (c *changer) next() replication.Member {
	return c.admin.Members()[c.asked.Add(1)%int64(c.settings.Nodes)]
}

// mover is the part of an operator that moves partitions, where controllers place them.
type mover struct{ of *changer }

// FewestReplicas implements harness.Reassigner.
func (m mover) FewestReplicas() int { return m.of.settings.shape.inSync }

// Reassign implements harness.Reassigner.
func (m mover) Reassign(ctx context.Context, to []harness.NodeID) error {
	ids, err := m.of.admin.ids(to)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = int32(stateTimeout.Milliseconds())
	for _, t := range m.of.admin.Topics.newest(true) {
		topic := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: t.Name}
		for i := range t.Partitions {
			first := i % len(ids) // the preferred leaders stay spread over the nodes
			topic.Partitions = append(topic.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{
				Partition: int32(i), Replicas: slices.Concat(ids[first:], ids[:first]),
			})
		}
		req.Topics = append(req.Topics, topic)
	}
	resp, err := request(ctx, m.of.admin, m.of.next(), req.RequestWith)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			// A client may be deleting a later topic, or creating it again on all brokers.
			remade := topic.Topic != m.of.topic() && errors.Is(kerr.ErrorForCode(p.ErrorCode), kerr.UnknownTopicOrPartition)
			if err := refusal(p.ErrorCode, p.ErrorMessage); err != nil && !remade {
				return fmt.Errorf("%s-%d: %w", topic.Topic, p.Partition, err)
			}
		}
	}
	return nil
}

// Balance implements harness.Balancer.
func (m mover) Balance(ctx context.Context) (elected, refused int, err error) {
	resp, err := request(ctx, m.of.admin, m.of.next(), kmsg.NewPtrElectLeadersRequest().RequestWith)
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
	return elected, refused, nil
}

// request sends one request to one broker, over a connection of its own. Without a connection, the
// error wraps harness.ErrNotApplied.
func request[R any](ctx context.Context, a *Admin, to replication.Member, send func(context.Context, kmsg.Requestor) (*R, error)) (*R, error) {
	var connected atomic.Bool
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := a.Dial(ctx, network, address)
		connected.CompareAndSwap(false, err == nil)
		return conn, err
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(to.Kafka), kgo.Dialer(dial), kgo.RequestRetries(0))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	resp, err := send(ctx, cl.SeedBrokers()[0])
	if err != nil && !connected.Load() {
		err = fmt.Errorf("%w: %w", harness.ErrNotApplied, err)
	}
	return resp, err
}

// refusal returns the error of an answer; nil if it has none.
func refusal(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return codeError(code, message)
}
