package kafka_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/internal/realtest"
	"github.com/assay-project/assay/harness/target/kafka"
)

func TestRealKafkaAcknowledgesBeforeItSyncs(t *testing.T) {
	sys := realtest.Require(t, kafka.Target())
	sys.Spec.Time, sys.Spec.Rate = 6*time.Second, 40
	got := sys.RequireEarlyAcks(contract.Flushed.On(2), map[string]string{"min.insync.replicas": "2"})
	require.GreaterOrEqual(t, *got.MinWritten, 2)
	require.Zero(t, *got.MinSynced)
}
