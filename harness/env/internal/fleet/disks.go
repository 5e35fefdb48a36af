// Disk faults for environments whose nodes run on a machine.Machine, which has an emulated disk.
// Each fault reports a harness.Effect: a count and a description of what it actually did, such as
// "3 syncs of n1 failed".

package fleet

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/nodes/machine"
	"github.com/assay-project/assay/internal/nodes/powerfs"
	"github.com/assay-project/assay/internal/output/text"
)

// Disks injects disk faults and tracks them per node. It implements harness.Disks and
// harness.DiskEmulator. Its methods may be called concurrently.
type Disks struct {
	Do       DoFunc
	WithLock WithLockFunc
	// IsLogFile reports whether a node's file stores messages. It is called with the node's lock
	// held.
	IsLogFile func(n harness.NodeID, file string) bool
	// Nodes and DataNodes are those of the target.System.
	Nodes, DataNodes []harness.NodeID
	// OtherFiles returns the sizes of the files that a node has written outside its disk, and that a
	// power loss would keep. The keys are the node's paths.
	OtherFiles func(context.Context, harness.NodeID) (map[string]int64, error)

	deniedHold atomic.Bool // see BlockedOverlap

	mu    sync.Mutex // guards disks; held for field access only
	disks map[harness.NodeID]*diskState
}

// diskState records the faults that have been injected into one node's disk.
type diskState struct {
	activeFaults []*powerfs.Faults
	stoppedBy    *powerfs.Faults // the latest fault that was seen to have stopped the disk
	corrupted    bool
	powerLosses  uint64
	caveat       string // why data loss may be an artifact of the emulated disk; "" if it cannot be
}

// stateOf returns the state of a node's disk, and creates it on first use. The caller holds d.mu.
func (d *Disks) stateOf(n harness.NodeID) *diskState {
	if d.disks == nil {
		d.disks = make(map[harness.NodeID]*diskState)
	}
	d.disks[n] = cmp.Or(d.disks[n], &diskState{})
	return d.disks[n]
}

var (
	_ harness.Disks        = (*Disks)(nil)
	_ harness.DiskEmulator = (*Disks)(nil)
)

// ActiveFaults returns the union of the sustained faults on a node's disk. If several slow-disk
// faults are active, the latest one applies.
func (d *Disks) ActiveFaults(n harness.NodeID) (combined powerfs.Faults) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range d.stateOf(n).activeFaults {
		combined.FailSync, combined.Full = combined.FailSync || f.FailSync, combined.Full || f.Full
		combined.FailMultiPageSync = combined.FailMultiPageSync || f.FailMultiPageSync
		if f.StopAt.Op != "" {
			combined.StopAt, combined.WriteRounds = f.StopAt, f.WriteRounds
		}
		if f.SlowMax > 0 {
			combined.SlowMin, combined.SlowMax = f.SlowMin, f.SlowMax
		}
	}
	return combined
}

// setFault enables or disables one fault, and returns the disk's counters.
func (d *Disks) setFault(ctx context.Context, n harness.NodeID, f *powerfs.Faults, enabled bool) (counters powerfs.Counters, err error) {
	err = d.WithLock(ctx, n, func(ctx context.Context) error {
		d.mu.Lock()
		state := d.stateOf(n)
		state.activeFaults = slices.DeleteFunc(state.activeFaults, func(other *powerfs.Faults) bool { return other == f })
		if enabled {
			state.activeFaults = append(state.activeFaults, f)
		}
		d.mu.Unlock()
		r, err := d.Do(ctx, n, machine.Request{Op: machine.OpFaults, Faults: d.ActiveFaults(n)})
		if counters = r.Counters; counters.DeniedHolds > 0 {
			d.deniedHold.Store(true)
		}
		return err
	})
	return counters, err
}

// injectSustained enables a fault until it is healed. The fault persists across node restarts.
func (d *Disks) injectSustained(ctx context.Context, n harness.NodeID, f powerfs.Faults, effect func(before, after powerfs.Counters) harness.Effect) (harness.Undo, error) {
	before, err := d.setFault(ctx, n, &f, true)
	return func(ctx context.Context) (harness.Effect, error) {
		after, undoErr := d.setFault(ctx, n, &f, false)
		if e := effect(before, after); err == nil && undoErr == nil && e.Count > 0 {
			return e, nil
		}
		return harness.Effect{}, undoErr
	}, err
}

// FailSync makes every fsync on a node's disk fail until the fault is healed. It implements
// harness.Disks.
func (d *Disks) FailSync(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	return d.failSyncs(ctx, n, powerfs.Faults{FailSync: true})
}

// FailMultiPageSync is like FailSync, but a sync of at most one page succeeds.
func (d *Disks) FailMultiPageSync(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	return d.failSyncs(ctx, n, powerfs.Faults{FailMultiPageSync: true})
}

func (d *Disks) failSyncs(ctx context.Context, n harness.NodeID, f powerfs.Faults) (harness.Undo, error) {
	return d.injectSustained(ctx, n, f, func(before, after powerfs.Counters) harness.Effect {
		failed := after.FailedSyncs - before.FailedSyncs
		return harness.Effect{Count: failed, Text: fmt.Sprintf("%s of %s failed", text.Count(failed, "sync"), n)}
	})
}

// Fill simulates a full disk until the fault is healed. It implements harness.Disks.
func (d *Disks) Fill(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	return d.injectSustained(ctx, n, powerfs.Faults{Full: true}, func(before, after powerfs.Counters) harness.Effect {
		failed := after.FailedWrites - before.FailedWrites
		return harness.Effect{Count: failed, Text: fmt.Sprintf("%s of %s rejected", text.Count(failed, "write"), n)}
	})
}

// SlowDisk delays each sync on a node's disk by minDelay to maxDelay, and each write by a fraction
// of that. It implements harness.Disks.
func (d *Disks) SlowDisk(ctx context.Context, n harness.NodeID, minDelay, maxDelay time.Duration) (harness.Undo, error) {
	return d.injectSustained(ctx, n, powerfs.Faults{SlowMin: minDelay, SlowMax: maxDelay}, func(before, after powerfs.Counters) harness.Effect {
		ops, delay := after.SlowedOps-before.SlowedOps, (after.SlowedTime - before.SlowedTime).Round(time.Millisecond)
		return harness.Effect{Count: ops, Text: fmt.Sprintf("%s of %s delayed by %v in total",
			text.Count(ops, "disk operation"), n, delay)}
	})
}

// Corrupt implements harness.Disks. It flips one bit, or one bit in each of several consecutive
// pages. Half of all seeds select the most recently written log file.
func (d *Disks) Corrupt(ctx context.Context, n harness.NodeID, seed uint64) (effect harness.Effect, err error) {
	err = d.WithLock(ctx, n, func(ctx context.Context) error {
		r, err := d.Do(ctx, n, machine.Request{Op: machine.OpFiles})
		if err != nil {
			return err
		}
		rng := rand.New(rand.NewPCG(seed, 0x636f7272757074))
		files := slices.DeleteFunc(r.Files, func(f powerfs.File) bool { return f.Size == 0 || !d.IsLogFile(n, f.Path) })
		slices.SortStableFunc(files, func(a, b powerfs.File) int { return b.Modified.Compare(a.Modified) })
		if len(files) > 1 && rng.IntN(2) == 0 {
			files = slices.Insert(files, 0, files[1+rng.IntN(len(files)-1)])
		}
		for _, f := range files { // a file may contain only zeros, or may have been deleted
			if r, err = d.Do(ctx, n, machine.Request{Op: machine.OpCorrupt, Path: f.Path, Seed: rng.Uint64()}); err == nil && r.Flip.Pages > 0 {
				d.SetCorrupted(n, true)
				effect = bitFlipEffect(n, f.Path, r.Flip)
				break
			}
		}
		return err
	})
	return effect, err
}

func bitFlipEffect(n harness.NodeID, file string, f powerfs.Flip) harness.Effect {
	summary := fmt.Sprintf("bit %d of byte %d of %s of %s flipped", f.Bit, f.Offset, file, n)
	if f.Pages > 1 {
		summary += fmt.Sprintf(", and one in each of the next %d pages", f.Pages-1)
	}
	return harness.Effect{Count: int64(f.Pages), Text: summary}
}

// SetCorrupted records whether a node's disk has flipped bits. Callers clear the flag after a wipe.
func (d *Disks) SetCorrupted(n harness.NodeID, corrupted bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stateOf(n).corrupted = corrupted
}

// ExitCause returns the disk fault that explains a node's unexpected exit, or "" if there is none.
// start and end are the disk's counters when the process started and when it exited.
func (d *Disks) ExitCause(n harness.NodeID, start, end powerfs.Counters) histories.Cause {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.stateOf(n).corrupted:
		return histories.CauseCorrupt
	case end.FailedSyncs > start.FailedSyncs || end.FailedWrites > start.FailedWrites:
		return histories.CauseDisk
	}
	return ""
}

// NextPowerLossRequest returns the request for a node's next power loss. The request's seed is
// derived from seed, nodeIndex and the number of power losses so far, so each loss has its own.
func (d *Disks) NextPowerLossRequest(n harness.NodeID, seed uint64, nodeIndex int) machine.Request {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stateOf(n).powerLosses++
	return machine.Request{
		Op:   machine.OpPower,
		Seed: rand.New(rand.NewPCG(seed, d.stateOf(n).powerLosses<<8|uint64(nodeIndex))).Uint64(),
	}
}

// PowerLossEffect converts the reply to a power loss request into an effect. A power loss counts as
// an effect even if all data was synced. If the disk could not intercept every sync call, it also
// records a caveat.
func (d *Disks) PowerLossEffect(n harness.NodeID, r machine.Reply, sys *target.System) harness.Effect {
	if !r.Hit {
		return harness.Effect{}
	}
	if r.Blind != "" {
		d.SetCaveat(n, fmt.Sprintf("%s lost power, but sync and syncfs calls cannot be intercepted on this machine (%s)", n, r.Blind))
	}
	summary := fmt.Sprintf("%s lost power and %d of %d unsynced bytes in %s",
		n, r.Loss.LostBytes, r.Loss.UnsyncedBytes, text.Count(r.Loss.Files, "file"))
	if r.Loss.LostEntries > 0 {
		summary += fmt.Sprintf(", and %s of its directories", text.Count(r.Loss.LostEntries, "change"))
	}
	if r.Counters.SyncAlls > 0 {
		summary += fmt.Sprintf(" (it relies on sync or syncfs: the disk honoured %s)", text.Count(r.Counters.SyncAlls, "call"))
	}
	return harness.Effect{Count: 1, Text: summary, Dropped: droppedFiles(n, r.Loss, sys)}
}

// droppedFiles lists the files that lost data in a power loss, with their topic partitions.
func droppedFiles(n harness.NodeID, loss powerfs.Loss, sys *target.System) *histories.Dropped {
	dropped := &histories.Dropped{Nodes: []string{string(n)}}
	for _, path := range slices.Sorted(maps.Keys(loss.Dropped)) {
		file := histories.DroppedFile{Node: string(n), Path: path, Bytes: loss.Dropped[path], Synced: loss.Synced[path]}
		if sys.FileParts != nil {
			file.Parts, file.Unrelated = sys.FileParts(path)
		}
		dropped.Files = append(dropped.Files, file)
	}
	return dropped
}

// SetCaveat records why data loss on a node may be an artifact of the emulated disk.
func (d *Disks) SetCaveat(n harness.NodeID, reason string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stateOf(n).caveat = reason
}

// Caveats returns the latest caveat for each disk: a reason why data loss may be an artifact of the
// emulation rather than a bug in the broker. It implements harness.DiskEmulator.
func (d *Disks) Caveats() (caveats []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range slices.Sorted(maps.Keys(d.disks)) {
		if caveat := d.disks[n].caveat; caveat != "" {
			caveats = append(caveats, caveat)
		}
	}
	return caveats
}

// BlockedOverlap implements harness.DiskEmulator. The disks report it when a fault is healed.
func (d *Disks) BlockedOverlap() bool { return d.deniedHold.Load() }
