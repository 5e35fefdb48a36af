//go:build linux

package systems_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/systems"
)

// The stored run was recorded on Kafka 4.4.0. It lost 378 messages in three partitions, whose
// leaders included all three brokers. Its server logs are reduced to n2's role changes and
// deletions.
func TestKafkaLossAfterAReassignmentHasOneCause(t *testing.T) {
	res, err := systems.Catalog().Judge(t.Context(), "testdata/kafka-empty-eligible-replica", experiment.JudgeOptions{})
	require.NoError(t, err)
	require.Len(t, res.Summary.Causes, 1)
	got := res.Summary.Causes[0]
	require.Equal(t, cause.RemovedReplicaElected, got.Name)
	require.EqualValues(t, 378, got.Count)
	require.Contains(t, got.Text, "n2 lost its log (end offset 202) in a reassignment")
	require.Equal(t, []int{0, 2}, got.Faults, "the reassignment, and the kill of n1")
	require.Regexp(t, `Leader log-2 .* from offset 0 .* adding replicas \[2\]`, got.LogLine)
}

// The same bug lost 404 puts and tombstones in this run of the compacted workload.
func TestKafkaLossOfCompactedWritesAfterAReassignment(t *testing.T) {
	res, err := systems.Catalog().Judge(t.Context(), "testdata/kafka-empty-eligible-replica-compacted", experiment.JudgeOptions{})
	require.NoError(t, err)
	require.NotEmpty(t, res.Summary.Causes)
	got := res.Summary.Causes[0]
	require.Equal(t, cause.RemovedReplicaElected, got.Name)
	require.EqualValues(t, 404, got.Count)
	require.Contains(t, got.Text, "n3 lost its log")
}
