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

// This file has what the group and txn workloads need of a cluster that assay starts.

var _ harness.Coordinated = (*system)(nil)

// Coordinator implements harness.Coordinated. It is the leader of the one partition of offsets.
func (s *system) Coordinator(ctx context.Context) (harness.NodeID, error) {
	if p := s.look(ctx).offsets; p != nil {
		return p.leader(), nil
	}
	return "", nil
}

// TransactionCoordinator returns the leader of the one partition of the transaction log.
func (s *system) TransactionCoordinator(ctx context.Context) (harness.NodeID, error) {
	if p := s.look(ctx).transactions; p != nil {
		return p.leader(), nil
	}
	return "", nil
}

// coordinatorLookup asks one broker for a coordinator.
type coordinatorLookup func(context.Context, kmsg.Requestor) (harness.NodeID, error)

// findCoordinator asks all brokers, and returns a coordinator that one of them reports, or "".
func (o *operator) findCoordinator(ctx context.Context, find coordinatorLookup) harness.NodeID {
	for _, n := range askEach(o, o.brokers, func(b broker) (harness.NodeID, error) { return find(ctx, b) }) {
		if n != "" {
			return n
		}
	}
	return ""
}

// awaitCoordinator has the topic of offsets created. Kafka does that when it is first asked for a
// coordinator, and refuses while too few brokers run: an early fault would stop the group.
func (s *system) awaitCoordinator(ctx context.Context) error {
	return until(ctx, func() error {
		if s.findCoordinator(ctx, s.config.Topics.Coordinator) != "" {
			return nil
		}
		return errors.New("no broker reports a group coordinator")
	})
}

// offsets returns what is promised of consumer groups. A coordinator answers when "all the replicas
// of the offsets topic receive the offsets", whatever acks the producers have:
// https://kafka.apache.org/documentation/#impl_offsettracking.
func (s *settings) offsets() contract.Offsets {
	log := *s
	log.client.Acks = -1
	minutes, _ := strconv.Atoi(s.passed["offsets.retention.minutes"]) // 0 if it is not set
	return contract.Offsets{InLog: true, Log: log.permits, Silences: s.silences, Retention: time.Duration(minutes) * time.Minute}
}
