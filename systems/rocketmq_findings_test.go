//go:build linux

package systems_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/experiment/hunt"
	"github.com/assay-project/assay/systems"
)

// The runs were recorded on RocketMQ 5.5.0, and their server logs are reduced to changes of roles, of the
// SyncStateSet and of the log end. Most have the faults of both bugs, but the failures of only one.
func TestRecordedRocketMQFailuresResembleOnlyTheirOwnFinding(t *testing.T) {
	for run, want := range map[string]string{
		"rocketmq-controller-down":         "rocketmq-acks-alone",
		"rocketmq-isolated-master":         "rocketmq-acks-alone",
		"rocketmq-deposed-master":          "rocketmq-acks-alone", // also killed after its truncation
		"rocketmq-stale-tail":              "rocketmq-10666",      // an instrumented build; no server logs
		"rocketmq-stale-tail-elected":      "rocketmq-10666",      // the controller also rejects harmless changes
		"rocketmq-stale-tail-acknowledged": "rocketmq-10666",      // its acknowledged tail returns; no server logs
	} {
		got, err := hunt.KnownFindings(t.Context(), systems.Catalog(), filepath.Join("testdata", run))
		require.NoError(t, err, run)
		require.Equal(t, []string{want}, got, run)
	}
}
