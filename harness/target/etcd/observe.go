package etcd

import (
	"context"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/observe"
	"github.com/assay-project/assay/histories"
)

var _ harness.PartitionObserver = (*system)(nil)

// ObservePartitions implements harness.PartitionObserver. It reports only the leader, because
// Raft indexes are not the offsets of the run.
func (s *system) ObservePartitions(ctx context.Context) []histories.Observation {
	return observe.Leader(ctx, s.nodes, func(n harness.NodeID) (observe.Claim, error) {
		is, err := s.status(ctx, n)
		return observe.Claim{Leads: is.Leader != "" && is.Leader == is.Header.Member, Epoch: is.Term}, err
	})
}
