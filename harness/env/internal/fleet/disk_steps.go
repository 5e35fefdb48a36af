package fleet

import (
	"context"
	"slices"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/nodes/powerfs"
	"github.com/assay-project/assay/internal/records/disktrace"
)

var _ harness.DiskStopper = (*Disks)(nil)

// StopDiskAt implements harness.DiskStopper.
func (d *Disks) StopDiskAt(ctx context.Context, n harness.NodeID, step string) (harness.Undo, error) {
	kind, err := disktrace.ParseStep(step)
	if err != nil {
		return nil, err
	}
	noEffect := func(_, _ powerfs.Counters) harness.Effect { return harness.Effect{} }
	return d.injectSustained(ctx, n, powerfs.Faults{StopAt: kind, WriteRounds: 1}, noEffect)
}

// ReportWrite tells a disk that waits for a step that a write was sent and acknowledged since the last call.
// The disk holds its background steps for such a write.
func (d *Disks) ReportWrite(ctx context.Context, n harness.NodeID) error {
	return d.WithLock(ctx, n, func(ctx context.Context) error {
		d.mu.Lock()
		if f := d.stateOf(n).stopFault(); f != nil {
			f.WriteRounds++
		}
		d.mu.Unlock()
		_, err := d.queryStop(ctx, n) // it sends the faults
		return err
	})
}

// DiskStop implements harness.DiskStopper.
func (d *Disks) DiskStop(ctx context.Context, n harness.NodeID) (stop *histories.DiskStop, err error) {
	err = d.WithLock(ctx, n, func(ctx context.Context) error {
		stop, err = d.queryStop(ctx, n)
		return err
	})
	return stop, err
}

// queryStop asks a disk whether it has stopped, if it is to. The caller holds the node's lock.
func (d *Disks) queryStop(ctx context.Context, n harness.NodeID) (*histories.DiskStop, error) {
	faults := d.ActiveFaults(n)
	if faults.StopAt.Op == "" {
		return nil, nil
	}
	r, err := d.Do(ctx, n, machine.Request{Op: machine.OpFaults, Faults: faults})
	at := r.Counters.Stop
	if err != nil || at.After.Op == "" {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stateOf(n).stoppedBy = d.stateOf(n).stopFault()
	stop := &histories.DiskStop{Node: string(n), After: at.After.String()}
	if at.Before.Op != "" {
		stop.Before = at.Before.String()
	}
	return stop, nil
}

// stopFault returns the latest active fault that stops the disk, or nil.
func (s *diskState) stopFault() *powerfs.Faults {
	for _, f := range slices.Backward(s.activeFaults) {
		if f.StopAt.Op != "" {
			return f
		}
	}
	return nil
}

// BlocksStart reports whether the disk of a starting node has stopped, or that of another node for which it
// may be waiting. The caller holds the starting node's lock.
func (d *Disks) BlocksStart(ctx context.Context, starting harness.NodeID) bool {
	_, _ = d.queryStop(ctx, starting) // the caller asks again
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, state := range d.disks {
		if state.stoppedBy != nil && state.stoppedBy == state.stopFault() {
			return true
		}
	}
	return false
}
