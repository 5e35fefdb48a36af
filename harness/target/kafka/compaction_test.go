package kafka_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/assaytest"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness/target/internal/realtest"
	"github.com/assay-project/assay/harness/target/kafka"
	"github.com/assay-project/assay/systems"
)

// The run is valid only if records were compacted and every replica was read.
func TestRealCompaction(t *testing.T) {
	spec := realtest.Require(t, kafka.Target()).Spec
	spec.Workload, spec.Time, spec.Rate = "compacted", 12*time.Second, 60
	spec.Options = map[string]string{"min.insync.replicas": "2"}
	require.Equal(t, judge.ExitValid, assaytest.Run(t, spec, assaytest.With(systems.Catalog())).Summary.Exit)
}

func TestRealCompactionAndDeletionOfTransactions(t *testing.T) {
	sys := realtest.Require(t, kafka.Target())
	sys.Spec.Workload, sys.Spec.Time, sys.Spec.Rate, sys.Spec.Nodes = "txn", 40*time.Second, 60, 1
	reached := sys.RunForEvents(map[string]string{
		"cleanup.policy": "compact,delete", "trims": "true", "churn": "never", "transaction.protocol": "v2",
	})
	require.Contains(t, reached, "transactional records are compacted")
	require.Contains(t, reached, "transactional records are deleted")
}
