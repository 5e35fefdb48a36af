package nats_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/internal/realtest"
	"github.com/assay-project/assay/harness/target/nats"
)

func TestRealNATSAcknowledgesBeforeItSyncs(t *testing.T) {
	sys := realtest.Require(t, nats.Target())
	sys.Spec.Time, sys.Spec.Rate = 2*time.Second, 40
	got := sys.RequireEarlyAcks(contract.Flushed.On(2), nil)
	require.GreaterOrEqual(t, *got.MinWritten, 2)
	require.Zero(t, *got.MinSynced)
}
