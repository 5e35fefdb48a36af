package redis_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/realtest"
	"github.com/assay-project/assay/harness/target/redis"
)

// WAIT does not prevent the loss, because replicas resynchronize from the restarted master.
func TestRealRedisLosesWritesOnlyWithoutFsync(t *testing.T) {
	sys := realtest.Optional(t, redis.Target())
	sys.Spec.Time, sys.Spec.Rate, sys.Spec.Nodes = 3*time.Second, 200, 3
	sys.Spec.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "power:all", At: 2 * time.Second, For: 500 * time.Millisecond}}}
	sys.RequireAllowedAnomaly(checker.LostWrite, map[string]string{"appendfsync": "no", "wait": "2"})
	for _, sys.Spec.Workload = range []string{"log", "queue"} {
		require.Equal(t, judge.ExitValid, sys.Run(map[string]string{"appendfsync": "always"}).Exit)
	}
}

// Redis acknowledges the first write that hits a full disk, unless appendfsync=always.
func TestRealRedisLosesWriteAcknowledgedOnFullDisk(t *testing.T) {
	sys := realtest.Optional(t, redis.Target())
	sys.Spec.Time, sys.Spec.Rate, sys.Spec.Nodes = 4*time.Second, 200, 1
	sys.Spec.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{
		{ID: 1, Fault: "full", At: time.Second, For: 2 * time.Second},
		{ID: 2, Fault: "kill", At: 2 * time.Second, For: 1500 * time.Millisecond},
	}}
	sys.RequireAllowedAnomaly(checker.LostWrite, map[string]string{"appendfsync": "no"})
}

// The wipe's heal must not wait for a node whose disk has stopped before it listens.
func TestRealRedisCrashesDuringItsFirstStart(t *testing.T) {
	sys := realtest.Optional(t, redis.Target())
	sys.Spec.Nodes, sys.Spec.Nemesis = 1, []string{"swarm/crash@first-start@create=appendonlydir"}
	summary := sys.Run(map[string]string{"appendfsync": "always"})
	require.Len(t, summary.Episodes, 1)
	require.True(t, summary.Episodes[0].TookPlace)
}
