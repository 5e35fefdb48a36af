package nats_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/realtest"
	"github.com/assay-project/assay/harness/target/nats"
)

// The loss is reproduced on a single server, which takes seconds. Three servers would often take a
// minute to recover.
func TestRealNATSLosesWritesOnlyWithoutFsync(t *testing.T) {
	sys := realtest.Require(t, nats.Target())
	sys.Spec.Time, sys.Spec.Rate, sys.Spec.Nodes = 3*time.Second, 200, 1
	sys.Spec.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "power:all", At: 2 * time.Second, For: 500 * time.Millisecond}}}
	sys.RequireAllowedAnomaly(checker.LostWrite, nil)
	sys.Spec.Nodes, sys.Spec.Plan.Plan.Strikes[0].Fault = 3, "power"
	require.Equal(t, judge.ExitValid, sys.Run(map[string]string{"sync_interval": "always"}).Exit)
}

// A server with a full disk disables JetStream and keeps running, so the heal must restart it.
func TestRealNATSRecoversFromAFullDisk(t *testing.T) {
	sys := realtest.Require(t, nats.Target())
	sys.Spec.Time, sys.Spec.Rate, sys.Spec.Nodes = 4*time.Second, 100, 3
	sys.Spec.Plan.Plan = &harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "full", At: time.Second, For: 2 * time.Second}}}
	require.Equal(t, judge.ExitValid, sys.Run(map[string]string{"sync_interval": "always"}).Exit)
}

// The small blocks depend on how the server estimates the size of a stream.
func TestRealNATSRollsSmallBlocks(t *testing.T) {
	sys := realtest.Require(t, nats.Target())
	sys.Spec.Time, sys.Spec.Rate, sys.Spec.Nodes = 2*time.Second, 100, 1
	for size, rolls := range map[string]bool{"auto": false, "32000": true} {
		reached := sys.RunForEvents(map[string]string{"block_size": size, "compression": "s2", "size": "8000", "topics": "1"})
		require.Equal(t, rolls, slices.Contains(reached, "a message block rolls"), size)
	}
}
