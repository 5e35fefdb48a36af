package kafka

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
)

// This file has what the workload group needs of a cluster that assay starts.

var _ harness.Coordinated = (*system)(nil)

// Coordinator implements harness.Coordinated. It is the leader of the one partition of offsets.
func (s *system) Coordinator(ctx context.Context) (harness.NodeID, error) {
	if p := s.look(ctx).offsets; p != nil {
		return p.leader(), nil
	}
	return "", nil
}

// awaitCoordinator has the topic of offsets created. Kafka does that when it is first asked for a
// coordinator, and refuses while too few brokers run: an early fault would stop the group.
func (s *system) awaitCoordinator(ctx context.Context) error {
	return until(ctx, func() error {
		for _, n := range askEach(s.operator, s.brokers, func(b broker) (harness.NodeID, error) { return s.config.Topics.Coordinator(ctx, b) }) {
			if n != "" {
				return nil
			}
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
