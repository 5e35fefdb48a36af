package harness

import (
	"context"
	"fmt"

	"github.com/assay-project/assay/histories"
)

// recordUnusedDisks records the nodes whose data no disk fault could reach.
func (r *run) recordUnusedDisks(ctx context.Context) error {
	disks, ok := Can[DiskEmulator](r.test.Cluster)
	if !ok || r.result.Ops.OK == 0 {
		return nil
	}
	nodes, evidence, err := disks.UnusedDisks(context.WithoutCancel(ctx), r.result.Ops.OK)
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
	op.Err = evidence
	return r.recordNote(op)
}
