// This file decides whether disk faults could reach a system's messages.

package fleet

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/nodes/powerfs"
)

// UnusedDisks detects a system that may store its data outside the emulated disks, where no disk
// fault reaches it. It then returns the data nodes and the evidence. Otherwise it returns no nodes.
//
// Compressed or encrypted messages look like metadata. They count as being on the disks only if no
// other place that outlasts a power loss has room for the messages of ops successful operations.
//
// It sums the usage of all disks, because a node need not have a replica of every partition. It
// implements harness.DiskEmulator.
func (d *Disks) UnusedDisks(ctx context.Context, ops int64) (nodes []harness.NodeID, evidence string, err error) {
	if len(d.DataNodes) == 0 {
		return nil, "", nil
	}
	var total powerfs.Usage
	var otherHolder harness.NodeID
	for _, n := range d.Nodes {
		counters, err := d.setFault(ctx, n, nil, false) // only reads the counters
		if err != nil {
			return nil, "", err
		}
		if slices.Contains(d.DataNodes, n) {
			total = total.Plus(counters.Usage)
		} else if counters.Usage.Messages {
			otherHolder = n
		}
	}
	switch {
	case total.Messages:
		return nil, "", nil
	case !total.MayHold(ops):
		evidence = fmt.Sprintf("%d bytes written during %d successful operations", total.Written, ops)
	case otherHolder != "":
		evidence = fmt.Sprintf("%s stored messages", otherHolder)
	default:
		if evidence, err = d.findOtherStore(ctx, ops); evidence == "" {
			return nil, "", err
		}
	}
	return d.DataNodes, evidence, nil
}

// findOtherStore describes the data nodes' files outside their disks, if those may hold the messages.
func (d *Disks) findOtherStore(ctx context.Context, ops int64) (evidence string, err error) {
	var total, largest int64
	for _, n := range d.DataNodes {
		sizes, err := d.OtherFiles(ctx, n)
		if err != nil {
			return "", fmt.Errorf("list the files that %s wrote outside its disk: %w", n, err)
		}
		for _, name := range slices.Sorted(maps.Keys(sizes)) {
			if isJVMCounters := strings.HasPrefix(path.Base(path.Dir(name)), "hsperfdata_"); isJVMCounters {
				continue
			}
			if total += sizes[name]; sizes[name] > largest {
				largest, evidence = sizes[name], fmt.Sprintf("%q of %s", name, n)
			}
		}
	}
	if total < powerfs.MinBytesPerOp*ops {
		return "", nil
	}
	return fmt.Sprintf("they may be in other files, such as %s", evidence), nil
}
