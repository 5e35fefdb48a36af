package rocketmq_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/internal/realtest"
	"github.com/assay-project/assay/harness/target/rocketmq"
)

func TestRealRocketMQAcknowledgesBeforeItSyncs(t *testing.T) {
	sys := realtest.Require(t, rocketmq.Target())
	sys.Spec.Time, sys.Spec.Rate = 6*time.Second, 40
	got := sys.RequireEarlyAcks(contract.Flushed.On(1), nil)
	require.Nil(t, got.MinWritten, "its commit log is mapped")
	require.Zero(t, *got.MinSynced)
}
