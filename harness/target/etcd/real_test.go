package etcd_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/etcd"
	"github.com/assay-project/assay/harness/target/internal/realtest"
)

// The options ensure that the files created at startup are written back, and that the backend
// database does not change. The power loss can therefore affect only the tail of the write-ahead
// log.
func TestRealEtcdLosesWritesOnlyWithoutFsync(t *testing.T) {
	sys := realtest.Optional(t, etcd.Target())
	sys.Spec.Time, sys.Spec.Rate, sys.Spec.Nodes = 4*time.Second, 200, 1
	sys.Spec.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "power:all", At: 3 * time.Second, For: 500 * time.Millisecond}}}
	sys.RequireAllowedAnomaly(checker.LostWrite, map[string]string{"unsafe-no-fsync": "true", "disk.writeback": "2s", "backend-batch-interval": "1h"})
	sys.Spec.Nodes = 3
	require.Equal(t, judge.ExitValid, sys.Run(nil).Exit)
}

// This is etcd's issue 16596.
func TestRealEtcdCannotStartAfterATornFirstStart(t *testing.T) {
	sys := realtest.Optional(t, etcd.Target())
	sys.Spec.Nodes, sys.Spec.Nemesis = 1, []string{"swarm/crash@first-start@tear=data/member/snap/db"}
	require.Contains(t, sys.RequireViolation(), "a torn write to data/member/snap/db")
}
