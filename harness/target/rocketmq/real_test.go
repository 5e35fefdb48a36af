package rocketmq_test

import (
	"testing"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/harness/target/internal/realtest"
	"github.com/assay-project/assay/harness/target/rocketmq"
)

// With RocketMQ 5's default, a master does not wait for its frozen slave.
func TestRealRocketMQLosesWithOneCopy(t *testing.T) {
	sys := realtest.Need(t, rocketmq.Target())
	sys.Spec.Mode, sys.Spec.Nodes, sys.Spec.Time, sys.Spec.Rate = "master-slave", 2, 20*time.Second, 60
	sys.Plan("frozen-slave")
	sys.Loses(checker.LostWrite, 1, map[string]string{"inSyncReplicas": "1", "read-from": "follower"})
}
