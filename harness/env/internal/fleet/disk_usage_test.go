package fleet

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/nodes/powerfs"
)

func TestMetadataAloneDoesNotProveThatTheDisksAreUsed(t *testing.T) {
	messages, opaque := powerfs.Usage{Messages: true}, powerfs.Usage{Written: 1 << 20, Binary: true, Synced: true}
	store := map[string]int64{"/tmp/log": 4000, "/tmp/pid": 5}
	for name, c := range map[string]struct {
		broker, auxiliary powerfs.Usage
		otherFiles        map[string]int64
		want              string
	}{
		"recognized messages":     {broker: messages, auxiliary: messages, otherFiles: store},
		"encrypted messages":      {broker: opaque, otherFiles: map[string]int64{"/tmp/pid": 5, "/tmp/hsperfdata_root/7": 32768}},
		"nothing":                 {want: "0 bytes written during 100 successful operations"},
		"messages on a helper":    {broker: opaque, auxiliary: messages, want: "db stored messages"},
		"a store beside the disk": {broker: opaque, otherFiles: store, want: `they may be in other files, such as "/tmp/log" of n1`},
	} {
		usage := map[harness.NodeID]powerfs.Usage{"n1": c.broker, "db": c.auxiliary}
		d := Disks{
			Nodes: []harness.NodeID{"n1", "db"}, DataNodes: []harness.NodeID{"n1"},
			WithLock: func(ctx context.Context, _ harness.NodeID, fn func(context.Context) error) error { return fn(ctx) },
			Do: func(_ context.Context, n harness.NodeID, _ machine.Request) (machine.Reply, error) {
				return machine.Reply{Counters: powerfs.Counters{Usage: usage[n]}}, nil
			},
			OtherFiles: func(context.Context, harness.NodeID) (map[string]int64, error) { return c.otherFiles, nil },
		}
		nodes, evidence, err := d.UnusedDisks(t.Context(), 100)
		require.NoError(t, err, name)
		require.Equal(t, c.want, evidence, name)
		require.Equal(t, c.want != "", len(nodes) > 0, name)
	}
}
