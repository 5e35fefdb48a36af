package rocketmq_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/realtest"
	"github.com/assay-project/assay/harness/target/rocketmq"
)

// With RocketMQ 5's default of inSyncReplicas=1, a master does not wait for its paused slave.
func TestRealRocketMQLosesWritesWithOneInSyncReplica(t *testing.T) {
	sys := realtest.Require(t, rocketmq.Target())
	sys.Spec.Mode, sys.Spec.Nodes, sys.Spec.Time, sys.Spec.Rate = "master-slave", 2, 20*time.Second, 60
	sys.LoadPlan("frozen-slave")
	sys.RequireAllowedAnomaly(checker.LostWrite, map[string]string{"inSyncReplicas": "1", "read-from": "follower"})
}

// A master persists consumer offsets every 5 s, so killing it nearly always loses some commits. No
// message is skipped.
func TestRealGroupLosesOffsetsWhenMasterIsKilled(t *testing.T) {
	sys := realtest.Require(t, rocketmq.Target())
	sys.Spec.Workload, sys.Spec.Nodes, sys.Spec.Time, sys.Spec.Rate = "group", 1, 25*time.Second, 40
	sys.Spec.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "kill:coordinator", At: 12 * time.Second, For: time.Second}}}
	sys.RequireAllowedAnomaly(checker.OffsetRegress, nil)
}

func TestRealRocketMQRollsSmallFiles(t *testing.T) {
	sys := realtest.Require(t, rocketmq.Target())
	sys.Spec.Mode, sys.Spec.Nodes, sys.Spec.Time, sys.Spec.Rate = "controller", 1, 15*time.Second, 60
	reached := sys.RunForEvents(map[string]string{
		"mappedFileSizeCommitLog": "32768", "mappedFileSizeConsumeQueue": "400", "size": "1024", "topics": "1", "partitions": "1",
	})
	require.ElementsMatch(t, []string{"the commit log rolls", "a consume queue rolls"}, reached)
}
