package kafka

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
)

// This file finds the group and transaction coordinators, and defines the guarantee for committed
// offsets.

var _ harness.Coordinated = (*system)(nil)

// Coordinator implements harness.Coordinated. The group coordinator is the leader of the only
// partition of __consumer_offsets.
func (s *system) Coordinator(ctx context.Context) (harness.NodeID, error) {
	if p := s.fetchView(ctx).offsets; p != nil {
		return p.leader(), nil
	}
	return "", nil
}

// TransactionCoordinator returns the leader of the only partition of __transaction_state.
func (s *system) TransactionCoordinator(ctx context.Context) (harness.NodeID, error) {
	if p := s.fetchView(ctx).transactions; p != nil {
		return p.leader(), nil
	}
	return "", nil
}

// coordinatorLookup asks one broker for a coordinator.
type coordinatorLookup func(context.Context, kmsg.Requestor) (harness.NodeID, error)

// findCoordinator asks all brokers, and returns a coordinator that one of them reports, or "".
func (ac *adminClient) findCoordinator(ctx context.Context, find coordinatorLookup) harness.NodeID {
	for _, n := range queryBrokers(ac, ac.brokers, func(b broker) (harness.NodeID, error) { return find(ctx, b) }) {
		if n != "" {
			return n
		}
	}
	return ""
}

// awaitCoordinator triggers the creation of __consumer_offsets and waits for a coordinator. Kafka
// creates the topic on the first FindCoordinator request, and cannot do so while too few brokers
// are up, so an early fault would otherwise block the consumer group.
func (s *system) awaitCoordinator(ctx context.Context) error {
	return harness.Retry(ctx, retryBackoff, func() error {
		if s.findCoordinator(ctx, s.config.Topics.Coordinator) != "" {
			return nil
		}
		return errors.New("no broker reports a group coordinator")
	})
}

// offsetsGuarantee returns the guarantee for committed offsets. A coordinator responds when "all
// the replicas of the offsets topic receive the offsets", regardless of the producers' acks:
// https://kafka.apache.org/documentation/#impl_offsettracking.
func (s *settings) offsetsGuarantee() contract.Offsets {
	log := *s
	log.client.Acks = -1
	minutes, _ := strconv.Atoi(s.passthrough["offsets.retention.minutes"]) // 0 if it is not set
	return contract.Offsets{
		InLog:     true,
		Log:       log.applicableExemptions,
		Silences:  s.mayBeUnavailable,
		Retention: time.Duration(minutes) * time.Minute,
	}
}
