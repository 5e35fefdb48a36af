package kafka

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
	"github.com/assay-project/assay/harness/target/internal/passthrough"
	"github.com/assay-project/assay/harness/target/internal/requestfaults"
	"github.com/assay-project/assay/histories"
)

const optFirstBrokerID = "first.broker.id"

// Compatible returns a target for other brokers that implement the Kafka protocol. Its clients need
// neither KRaft nor reads from followers. It cannot start nodes by itself: a user's target file
// (see package targetfile) describes how to run them.
func Compatible() *target.Target {
	apache := Target()
	firstID := harness.Option{Name: optFirstBrokerID, Default: "1", Values: []string{"0", "1"}, Doc: "id of the first broker"}
	return &target.Target{
		Name: Name, Modes: []target.Mode{{Name: Name, Doc: "topics over the Kafka protocol", Sizes: []int{3}}},
		Options: append(apache.Options, firstID), Configure: configure,
		Functions: apache.Functions, NoScans: true, New: newCompatibleSystem,
		Exemptions: apache.Exemptions,
		Promise: func(c target.Config) (contract.Promise, error) {
			// The protocol does not say when an acknowledged message becomes visible.
			p, err := apache.Promise(c)
			p.AckersServe = false
			p.StableLeaderReads = false
			p.TxnExpiry = math.MaxInt32 * time.Millisecond // unknown, unless ObserveSettings records it
			return p, err
		},
	}
}

// compatibleAdmin exposes the subset of adminClient that works with any Kafka-compatible broker.
type compatibleAdmin struct {
	harness.Partitioned
	harness.TopicMaker
	admin    *adminClient
	versions kafkaclient.Versions
	limits   []harness.Limit
}

func newCompatibleSystem(c target.Config, place target.Place) (*target.System, error) {
	parsed, err := parseSettings(c)
	if err != nil {
		return nil, err
	}
	topics := &kafkaclient.Topics{Replicas: int16(parsed.replicas), Configs: make(map[string]string)}
	// Older Produce versions identify a topic by name. A recreated topic gets a new name, so that a
	// delayed request cannot reach it.
	topics.Rename = func(t harness.Topic) string { return fmt.Sprintf("%s.%d", t.Name, t.First) }
	s := &system{place: place}
	s.adminClient = newAdminClient(kafkaclient.Config{Dial: place.Dial, Topics: topics, Options: parsed.client}, s.brokerAddrs)
	s.brokers = target.NodeNames(c.Nodes)
	if c.Options[optFirstBrokerID] == "0" {
		s.brokers = slices.Insert(s.brokers, 0, target.NodeName(0))[:c.Nodes]
	}
	admin := &compatibleAdmin{Partitioned: s.adminClient, TopicMaker: s.adminClient, admin: s.adminClient}
	return requestfaults.Install(c, place, &target.System{
		Nodes: s.brokers, Ports: []target.Port{{Name: portKafka, Number: 9092}},
		Open: s.adminClient.open, Ready: admin.ready, Operator: admin, Close: s.adminClient.close,
	}), nil
}

// negotiateVersions adapts the clients to the brokers' API versions, once, before any client is
// opened.
func (c *compatibleAdmin) negotiateVersions(ctx context.Context) error {
	if c.versions != nil {
		return nil
	}
	config := &c.admin.config
	info, err := securityConfig{}.fetchBrokerInfo(ctx, config.Dial, c.admin.seeds()[0])
	if err != nil {
		return err
	}
	v := info.versions
	if err := v.Require(kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.CreateTopics); err != nil {
		return err
	}
	c.versions, config.Kgo, config.Dialect.NoZstd = v, append(config.Kgo, v.Option()), !v.Has(kmsg.Fetch, zstdFetchVersion)
	return nil
}

// Limits implements harness.Limited.
func (c *compatibleAdmin) Limits() []harness.Limit { return c.limits }

func (c *compatibleAdmin) ready(ctx context.Context) error {
	if err := c.negotiateVersions(ctx); errors.Is(err, harness.ErrUnsupported) {
		return fmt.Errorf("%w: %w", target.ErrNeverReady, err)
	} else if err != nil {
		return err
	}
	found, err := c.admin.discoverBrokers(ctx)
	if err != nil {
		return err
	}
	if !slices.Equal(found, c.admin.brokers) {
		return fmt.Errorf("the metadata lists the brokers %v (want %v; see the option %s)",
			found, c.admin.brokers, optFirstBrokerID)
	}
	if err := c.admin.ready(ctx); err != nil {
		return err
	}
	// A broker may not know its cluster's features before it is ready.
	req := &kmsg.ApiVersionsRequest{ClientSoftwareName: "assay", ClientSoftwareVersion: "1"}
	features, err := req.RequestWith(ctx, c.admin.brokerByID(found[0]))
	if err == nil {
		c.limits = limitsOf(c.versions, features)
	}
	return err
}

// ObserveSettings returns how often the slowest broker looks for timed-out transactions, if all
// brokers report that. It implements harness.SettingsObserver.
func (c *compatibleAdmin) ObserveSettings(ctx context.Context) []histories.EffectiveSetting {
	var intervals []time.Duration // 0: not reported
	for _, broker := range c.admin.brokers {
		reported := c.admin.describeBroker(ctx, c.versions, broker, optTxnExpiry)[optTxnExpiry]
		intervals = append(intervals, passthrough.Duration(reported, time.Millisecond, 0))
	}
	return txnExpirySetting(intervals)
}

func txnExpirySetting(intervals []time.Duration) []histories.EffectiveSetting {
	if slices.Min(intervals) <= 0 {
		return nil
	}
	longest := slices.Max(intervals)
	return []histories.EffectiveSetting{{Name: optTxnExpiry, Value: strconv.FormatInt(longest.Milliseconds(), 10), Source: histories.SourceRead}}
}

// CreateTopic creates a topic, which is compacted if the workload needs that. It implements
// harness.TopicMaker.
func (c *compatibleAdmin) CreateTopic(ctx context.Context, topic harness.Topic) error {
	c.admin.configureCompaction(topic, portableCompactedTopicConfig())
	return c.admin.CreateTopic(ctx, topic)
}

// Groups returns a single replication group with all brokers, for harness.Groups.
func (c *compatibleAdmin) Groups() [][]harness.NodeID { return c.admin.Groups() }

// State reports whether a broker is up and has caught up, for harness.Groups. A broker has caught
// up when it is in the ISR of its partitions.
func (c *compatibleAdmin) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	v := c.admin.fetchView(ctx)
	state := harness.NodeState{Up: v.brokers[n] != nil, Role: harness.RoleFollower, Detail: v.fencedReason(n)}
	for _, p := range v.parts {
		state.Epoch = max(state.Epoch, int64(p.LeaderEpoch))
		if p.live && slices.Contains(nodeIDs(p.Replicas), n) && (p.Leader < 0 || !slices.Contains(nodeIDs(p.ISR), n)) {
			state.Detail = fmt.Sprintf("it is not in sync with a leader of %v", p.topicPartition)
		}
	}
	state.CaughtUp = state.Detail == ""
	if v.isGroupLeader(n) {
		state.Role, state.Serving = harness.RoleLeader, state.CaughtUp
	}
	return state, nil
}

// Coordinator returns the coordinator of the run's consumer group, or "", for harness.Coordinated.
func (c *compatibleAdmin) Coordinator(ctx context.Context) (harness.NodeID, error) {
	return c.admin.findCoordinator(ctx, c.admin.config.Topics.Coordinator), nil
}

// TransactionCoordinator returns the coordinator of one of the run's transactional IDs.
func (c *compatibleAdmin) TransactionCoordinator(ctx context.Context) (harness.NodeID, error) {
	return c.admin.findCoordinator(ctx, c.admin.config.Topics.TransactionCoordinator), nil
}
