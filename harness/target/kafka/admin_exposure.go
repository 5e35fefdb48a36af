package kafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
)

// This file has the requests that expose a broker's latent damage. They belong to system and not to
// adminClient, because they must never reach an existing cluster.

var _ harness.IntrusiveAdmin = (*system)(nil)

// CanDeleteRecords implements harness.IntrusiveAdmin. Kafka rejects DeleteRecords on a compacted
// topic, and only the txn workload knows which records its transactions no longer need. An
// unclean leader may reuse offsets that its followers have deleted.
func (s *system) CanDeleteRecords() bool {
	compacted := s.cfg.Workload == "compacted" || s.settings.compacts()
	return !compacted && s.cfg.Workload != "txn" && !s.settings.uncleanElectionEnabled()
}

// RetryRequests implements harness.IntrusiveAdmin.
func (s *system) RetryRequests(ctx context.Context, n harness.NodeID) harness.Effect {
	const expiration = "producer.id.expiration.ms"
	if s.settings.passthrough[expiration] != "" {
		return harness.Effect{Text: "no retries, because " + expiration + " is set"}
	}
	config := s.config
	config.Seeds = []string{s.place.Addr(n, portKafka)}
	c, err := kafkaclient.New(config)
	if err != nil {
		return harness.Effect{Text: "no retries: " + err.Error()}
	}
	defer c.Close()
	return c.RetryRecent(ctx, n)
}

// MoveCoordinators implements harness.IntrusiveAdmin. It makes n the preferred leader of the
// internal topics that it hosts, and requests an election.
func (s *system) MoveCoordinators(ctx context.Context, n harness.NodeID) (roles int, err error) {
	id, err := kafkaclient.BrokerID(string(n))
	if err != nil {
		return 0, err
	}
	err = harness.Retry(ctx, retryBackoff, func() (pending error) {
		roles = 0
		v := s.fetchView(ctx)
		for _, p := range []*partitionState{v.offsets, v.transactions} {
			switch {
			case p == nil || !slices.Contains(p.Replicas, id):
			case p.Leader == id:
				roles++
			default:
				if err := s.requestLeader(ctx, p, id); err != nil {
					return err
				}
				pending = fmt.Errorf("%s was not elected for %v", n, p.topicPartition)
			}
		}
		return pending
	})
	return roles, err
}

// requestLeader moves a replica to the front of a partition's assignment, and requests a preferred
// leader election. The caller must check the outcome in the metadata.
func (s *system) requestLeader(ctx context.Context, p *partitionState, id int32) error {
	via, err := s.forwardingBroker(ctx)
	if err != nil {
		return err
	}
	i := slices.Index(p.Replicas, id)
	reorder := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	reorder.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: p.topic,
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{
			{Partition: p.index, Replicas: slices.Concat(p.Replicas[i:], p.Replicas[:i])},
		},
	}}
	if _, err := reorder.RequestWith(ctx, via); err != nil {
		return err
	}
	elect := kmsg.NewPtrElectLeadersRequest()
	elect.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: p.topic, Partitions: []int32{p.index}}}
	_, err = elect.RequestWith(ctx, via)
	return err
}
