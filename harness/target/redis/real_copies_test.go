package redis_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/internal/realtest"
	"github.com/assay-project/assay/harness/target/redis"
)

func TestRealRedisAcknowledgesBeforeItSyncs(t *testing.T) {
	sys := realtest.Optional(t, redis.Target())
	sys.Spec.Time, sys.Spec.Rate = 2*time.Second, 40
	got := sys.RequireEarlyAcks(contract.Flushed.On(1), map[string]string{"appendfsync": "no"})
	require.Positive(t, *got.MinWritten)
	require.Zero(t, *got.MinSynced)
}
