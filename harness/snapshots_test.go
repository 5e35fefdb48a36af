package harness_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// snapshottingCluster never completes a snapshot on n3.
type snapshottingCluster struct{ *fakecluster.Cluster }

func (snapshottingCluster) Snapshot(ctx context.Context, n harness.NodeID) error {
	if n == "n3" {
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestSnapshotsAreRequestedDuringTheLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := run(t.Context(), t, snapshottingCluster{fakecluster.New(fakecluster.Options{}, 3)}, "none", func(x *harness.Test) {
			x.Nemesis = newNemesis(t, harness.Strike{ID: 1, Fault: "kill:leader", At: 7 * time.Second, For: 12 * time.Second})
		})
		require.NoError(t, r.err)
		events := histories.EventsOf(r.h)
		kill, seen := events.Strikes[0], make(map[string]bool)
		require.Equal(t, []string{"n1"}, kill.Nodes)
		for _, n := range events.Notes {
			if n.Note != histories.NoteSnapshot {
				continue
			}
			require.Less(t, n.Index, events.Recovery().Index)
			require.Equal(t, n.Node() == "n3", n.Err != "")
			if kill.From < n.Time && n.Time < kill.To {
				seen[n.Node()+" during the fault"] = true
			} else {
				seen[n.Node()] = true
			}
		}
		require.Subset(t, seen, map[string]bool{"n1": true, "n2": true, "n2 during the fault": true, "n3 during the fault": true})
		require.NotContains(t, seen, "n1 during the fault")
	})
}
