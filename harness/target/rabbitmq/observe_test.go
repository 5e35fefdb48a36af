package rabbitmq_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

func TestObservedLeaderHasTheHighestEpoch(t *testing.T) {
	s, _ := newFakeCluster(t, []string{"0 leader 1 9", "0 leader 2 9", "0 follower 3 9"}, nil)
	seen := s.Operator.(harness.PartitionObserver).ObservePartitions(t.Context())
	require.Equal(t, "n2", seen[0].Leader)
	require.Equal(t, []histories.ReplicaLog{{Node: "n1", AtLeast: true, Leads: true}}, seen[0].Logs, "the deposed leader")
}
