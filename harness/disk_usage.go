package harness

import (
	"context"
	"fmt"

	"github.com/assay-project/assay/histories"
)

// DiskMeter is an environment that measures what nodes write to the disks that its faults affect.
type DiskMeter interface {
	// UnusedDisks returns the nodes that should store the data of ops successful operations, and the
	// bytes that they wrote, if that data is not on their disks. Otherwise it returns no nodes.
	UnusedDisks(ctx context.Context, ops int64) (nodes []NodeID, written int64, err error)
}

// noteUnusedDisks records the nodes whose data no disk fault could reach.
func (r *run) noteUnusedDisks(ctx context.Context) error {
	meter, ok := Can[DiskMeter](r.t.Cluster)
	if !ok || r.ex.Ops.OK == 0 {
		return nil
	}
	nodes, written, err := meter.UnusedDisks(context.WithoutCancel(ctx), r.ex.Ops.OK)
	if err != nil {
		return fmt.Errorf("measuring the use of the disks: %w", err)
	}
	if len(nodes) == 0 {
		return nil
	}
	var names []string
	for _, n := range nodes {
		names = append(names, string(n))
	}
	op := histories.NewNote(histories.NoteDiskUnused, names...)
	op.Err = fmt.Sprintf("%d bytes written during %d successful operations", written, r.ex.Ops.OK)
	return r.note(op)
}
