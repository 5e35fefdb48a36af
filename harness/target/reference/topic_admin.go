package reference

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
)

// This file changes topics under load through Kafka's admin requests.

// topicAdmin implements the admin operations that all modes share.
type topicAdmin struct {
	admin        *Admin
	settings     Settings
	requestCount atomic.Int64 // selects brokers round-robin
}

var (
	_ harness.TopicMaker      = (*Admin)(nil)
	_ harness.Configurer      = (*topicAdmin)(nil)
	_ harness.Coordinated     = (*topicAdmin)(nil)
	_ harness.FeatureReporter = (*topicAdmin)(nil)
	_ harness.Reassigner      = reassigner{}
)

// Settings lists the topic configuration changes that a fault may make, for harness.Configurer. No
// value weakens the guarantees: each one retains, accepts or flushes at least as much data as the
// default.
func (t *topicAdmin) Settings() []harness.Setting {
	all := []harness.Setting{
		{Name: "max.message.bytes", Value: "8388608"},
		{Name: "retention.bytes", Value: "1099511627776"},
		{Name: "retention.ms", Value: "3600000"},
		{Name: "segment.bytes", Value: "1048576"},
		{Name: optPartitions, Value: strconv.Itoa(int(t.admin.Topics.Width()) + 1), Grows: true},
	}
	if !t.settings.mode.hasController {
		return all
	}
	all = append(all, harness.Setting{Name: "flush.messages", Value: "1", Flush: true})
	if !slices.Contains(t.Features(), harness.FeatureUnclean) {
		all = append(all, harness.Setting{Name: optUnclean, Value: "false", Election: true})
	}
	if raised := t.settings.topology.minISR + 1; raised <= t.settings.Nodes {
		all = append(all, harness.Setting{Name: "min.insync.replicas", Value: strconv.Itoa(raised), Quorum: true})
	}
	return all
}

// Configure changes a setting or the partition count of the oldest topic, for harness.Configurer.
func (t *topicAdmin) Configure(ctx context.Context, s harness.Setting) error {
	if s.Grows {
		count, err := strconv.ParseInt(s.Value, 10, 32)
		if err != nil {
			return fmt.Errorf("%w: %w", harness.ErrNotApplied, err)
		}
		return t.admin.Topics.Grow(ctx, t.nextBroker(), int32(count))
	}
	return t.admin.Topics.Configure(ctx, t.nextBroker(), s)
}

// Configured returns the value that node n reports for a setting of the oldest topic, for
// harness.Configurer.
func (t *topicAdmin) Configured(ctx context.Context, n harness.NodeID, name string) (string, error) {
	m, err := t.admin.member(n)
	if err != nil {
		return "", err
	}
	if name == optPartitions {
		return t.admin.Topics.Grown(ctx, brokerRequestor{t.admin, m})
	}
	return t.admin.Topics.Configured(ctx, brokerRequestor{t.admin, m}, name)
}

// Coordinator returns the coordinator of the run's consumer group, for harness.Coordinated.
func (t *topicAdmin) Coordinator(ctx context.Context) (harness.NodeID, error) {
	return t.admin.Topics.Coordinator(ctx, t.nextBroker())
}

// TransactionCoordinator returns the coordinator of one of the run's transactional IDs.
func (t *topicAdmin) TransactionCoordinator(ctx context.Context) (harness.NodeID, error) {
	return t.admin.Topics.TransactionCoordinator(ctx, t.nextBroker())
}

// nextBroker returns the broker that gets the next request.
func (t *topicAdmin) nextBroker() brokerRequestor {
	return brokerRequestor{t.admin, t.admin.Members()[t.requestCount.Add(1)%int64(t.settings.Nodes)]}
}

// reassigner implements partition reassignment and preferred leader election, for modes with a
// controller.
type reassigner struct{ topics *topicAdmin }

// FewestReplicas returns min.insync.replicas, the smallest replica count that a reassignment may
// leave. It implements harness.Reassigner.
func (r reassigner) FewestReplicas() int { return r.topics.settings.topology.minISR }

// Reassign starts moving every partition to the given brokers, for harness.Reassigner.
func (r reassigner) Reassign(ctx context.Context, replicas []harness.NodeID) error {
	ids, err := r.topics.admin.nodeIDs(replicas)
	if err != nil {
		return err
	}
	return r.topics.admin.Topics.Reassign(ctx, r.topics.nextBroker(), kafkaclient.RoundRobinAssignment(ids))
}

// Balance triggers a preferred leader election for every partition, for harness.Reassigner.
func (r reassigner) Balance(ctx context.Context) (elected, rejected int, err error) {
	return r.topics.admin.Topics.Balance(ctx, r.topics.nextBroker())
}

// CreateTopic implements harness.TopicMaker. It retries until every replication group's leader has
// the topic, or ctx ends.
func (a *Admin) CreateTopic(ctx context.Context, topic harness.Topic) error {
	var seeds []string
	for _, m := range a.Members() {
		seeds = append(seeds, m.Kafka)
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.Dialer(a.Dial),
		kgo.RequestRetries(0), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return fmt.Errorf("create topic %s: %w", topic.Name, err)
	}
	defer cl.Close()
	return a.Topics.Create(ctx, cl, topic)
}

// brokerRequestor sends Kafka requests to one node.
type brokerRequestor struct {
	admin *Admin
	replication.Member
}

// Request implements kmsg.Requestor. It opens a new connection for each request. If it cannot
// connect, the error wraps harness.ErrNotApplied.
func (b brokerRequestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	var connected atomic.Bool
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := b.admin.Dial(ctx, network, address)
		connected.CompareAndSwap(false, err == nil)
		return conn, err
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Kafka), kgo.Dialer(dial), kgo.RequestRetries(0))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	resp, err := cl.SeedBrokers()[0].Request(ctx, req)
	if err != nil && !connected.Load() {
		err = fmt.Errorf("%w: %w", harness.ErrNotApplied, err)
	}
	return resp, err
}
