package observe

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

func TestLeaderIgnoresDeposedUnavailableAndHangingNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reports := map[harness.NodeID]RoleReport{"old": {true, 1}, "new": {true, 2}, "candidate": {false, 3}, "silent": {true, 4}}
		ctx, start := harness.WithSilent(t.Context(), []harness.NodeID{"silent"}), time.Now()
		got := Leader(ctx, []harness.NodeID{"hanging", "new", "old", "candidate", "silent"}, func(n harness.NodeID) (RoleReport, error) {
			if n == "hanging" {
				<-ctx.Done()
			}
			return reports[n], nil
		})
		deposed := []histories.ReplicaLog{{Node: "old", AtLeast: true, Leads: true}}
		require.Equal(t, []histories.Observation{{Part: histories.Unset, Leader: "new", Epoch: new(int64(2)), Logs: deposed}}, got)
		require.Equal(t, gracePeriod, time.Since(start))
	})
}
