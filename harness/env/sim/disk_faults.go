package sim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// FailSync makes every fsync on a node's disk fail. It implements harness.Disks.
//
// The returned Undo heals the fault, and reports what it actually did as a harness.Effect, such as
// "3 syncs of n1 failed".
func (c *Cluster) FailSync(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	return c.injectDiskErrors(ctx, n, diskErrorFault{
		setEnabled: (*vfs.Disk).FailSync,
		errorCount: func(counters vfs.Counters) int64 { return counters.FailedSyncs },
		operation:  "sync",
		outcome:    "failed",
	})
}

// Fill simulates a full disk until the fault is healed. It implements harness.Disks.
func (c *Cluster) Fill(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	return c.injectDiskErrors(ctx, n, diskErrorFault{
		setEnabled: (*vfs.Disk).SetFull,
		errorCount: func(counters vfs.Counters) int64 { return counters.FailedWrites },
		operation:  "write",
		outcome:    "rejected",
	})
}

// FailReads implements harness.SimulatedDisks. It makes a fraction of reads fail. If injections
// overlap, only one of their fractions applies.
func (c *Cluster) FailReads(ctx context.Context, n harness.NodeID, fraction float64) (harness.Undo, error) {
	return c.injectDiskErrors(ctx, n, diskErrorFault{
		setEnabled: func(d *vfs.Disk, enabled bool) {
			if enabled {
				d.FailReads(fraction)
			} else {
				d.FailReads(0)
			}
		},
		errorCount: func(counters vfs.Counters) int64 { return counters.FailedReads },
		operation:  "read",
		outcome:    "failed",
	})
}

// injectSustainedDiskFault calls inject, and returns an Undo that calls heal. Both run with the
// machine locked. It also works on a node that is down, because the disk persists across crashes.
func (c *Cluster) injectSustainedDiskFault(ctx context.Context, n harness.NodeID, inject func(m *machine), heal func(m *machine, before vfs.Counters) harness.Effect) (harness.Undo, error) {
	m, err := c.lockMachine(ctx, n)
	if err != nil {
		return nil, err
	}
	defer m.unlock()
	before := m.currentDisk().Counters()
	inject(m)
	return func(ctx context.Context) (harness.Effect, error) {
		if err := m.lock(ctx); err != nil {
			return harness.Effect{}, err
		}
		defer m.unlock()
		if e := heal(m, before); e.Count > 0 {
			return e, nil
		}
		return harness.Effect{}, nil
	}, nil
}

// syncDelay is the range of extra latency that a slow disk adds to each sync.
type syncDelay struct{ minDelay, maxDelay time.Duration }

// SlowDisk delays each sync on a node's disk by minDelay to maxDelay. If several such faults are
// active on one node, the last one applies. It implements harness.Disks.
func (c *Cluster) SlowDisk(ctx context.Context, n harness.NodeID, minDelay, maxDelay time.Duration) (harness.Undo, error) {
	delay := &syncDelay{minDelay, maxDelay}
	return c.injectSustainedDiskFault(ctx, n, func(m *machine) {
		m.activeSyncDelays = append(m.activeSyncDelays, delay)
		m.currentDisk().SetSlow(minDelay, maxDelay)
	}, func(m *machine, before vfs.Counters) harness.Effect {
		m.activeSyncDelays = slices.DeleteFunc(m.activeSyncDelays, func(s *syncDelay) bool { return s == delay })
		remaining := &syncDelay{}
		if len(m.activeSyncDelays) > 0 {
			remaining = m.activeSyncDelays[len(m.activeSyncDelays)-1]
		}
		m.currentDisk().SetSlow(remaining.minDelay, remaining.maxDelay)
		now := m.currentDisk().Counters()
		ops, totalDelay := now.SlowedOps-before.SlowedOps, (now.SlowedTime - before.SlowedTime).Round(time.Millisecond)
		return harness.Effect{Count: ops, Text: fmt.Sprintf("%s of %s delayed by %v in total",
			text.Count(ops, "disk operation"), n, totalDelay)}
	})
}

// HangDisk blocks every sync on a node's disk until the fault is healed. It does not lock the
// machine, because a starting node holds that lock while it waits for the hung disk. It implements
// harness.SimulatedDisks.
func (c *Cluster) HangDisk(_ context.Context, n harness.NodeID) (harness.Undo, error) {
	m, err := c.machine(n)
	if err != nil {
		return nil, err
	}
	before, release := m.currentDisk().Counters().HungSyncs, m.currentDisk().Hang()
	return func(context.Context) (harness.Effect, error) {
		release()
		if hung := m.currentDisk().Counters().HungSyncs - before; hung > 0 {
			return harness.Effect{Count: hung, Text: fmt.Sprintf("%s of %s hung", text.Count(hung, "sync"), n)}, nil
		}
		return harness.Effect{}, nil
	}, nil
}

// diskErrorFault is a sustained fault that makes one type of disk operation fail.
type diskErrorFault struct {
	setEnabled func(d *vfs.Disk, enabled bool)
	errorCount func(vfs.Counters) int64
	operation  string // "sync", "write" or "read"
	outcome    string // "failed" or "rejected", for the effect's text
}

// injectDiskErrors enables a fault until all of its overlapping injections are healed.
func (c *Cluster) injectDiskErrors(ctx context.Context, n harness.NodeID, f diskErrorFault) (harness.Undo, error) {
	return c.injectSustainedDiskFault(ctx, n, func(m *machine) {
		m.activeDiskErrors[f.operation]++
		f.setEnabled(m.currentDisk(), true)
	}, func(m *machine, before vfs.Counters) harness.Effect {
		m.activeDiskErrors[f.operation]--
		f.setEnabled(m.currentDisk(), m.activeDiskErrors[f.operation] > 0)
		failed := f.errorCount(m.currentDisk().Counters()) - f.errorCount(before)
		return harness.Effect{Count: failed, Text: fmt.Sprintf("%s of %s %s", text.Count(failed, f.operation), n, f.outcome)}
	})
}

// These ages bound how much flushed data Corrupt removes from the tail of a log. Some of it was
// flushed at least minLostTailAge before the last flushes, because a node may treat the loss of
// anything newer as a torn write. None of it is older than maxLostTailAge, because the checkers
// tolerate the loss of only the most recent writes (contract.LastFlush).
const (
	minLostTailAge = 100 * time.Millisecond
	maxLostTailAge = 700 * time.Millisecond
)

// Corruption flips bits in at most maxCorruptPages consecutive pages. The last intactTailBytes of a
// file get at most one flipped bit, so that an intact entry there proves that the damage is not a
// torn write.
const (
	maxCorruptPages = 64
	pageSize        = 4 << 10
	intactTailBytes = 256 << 10
)

// Corrupt damages a node's message log, and implements harness.Disks. It does the first of the
// following that applies:
//
//   - If the node is down, it deletes all log files, with a probability of 1 in 5.
//   - If the node is down and its last segment has flushed data of a suitable age, it truncates
//     that segment.
//   - It flips one bit, or one bit in each of several consecutive pages. Half of the seeds select a
//     closed segment, if there is one.
func (c *Cluster) Corrupt(ctx context.Context, n harness.NodeID, seed uint64) (harness.Effect, error) {
	m, err := c.lockMachine(ctx, n)
	if err != nil {
		return harness.Effect{}, err
	}
	defer m.unlock()
	var segments []vfs.FileStat
	for _, f := range m.currentDisk().Stat() {
		if (c.system.Sim.Log == nil || c.system.Sim.Log(f.Name)) && f.Size > 0 {
			segments = append(segments, f)
		}
	}
	if len(segments) == 0 {
		return harness.Effect{}, nil
	}
	rng := rand.New(rand.NewPCG(seed, 0x636f7272757074))
	tail := segments[len(segments)-1]
	if m.proc == nil && rng.IntN(5) == 0 {
		return m.deleteLog(segments)
	}
	if m.proc == nil {
		if lost := m.currentDisk().LoseTail(tail.Name, minLostTailAge, maxLostTailAge, rng); lost > 0 {
			return harness.Effect{
				Count: 1,
				Text:  fmt.Sprintf("the last %s bytes of %s of %s lost", text.Thousands(lost), tail.Name, n),
			}, nil
		}
	}
	file, location := tail, "the tail"
	if closed := segments[:len(segments)-1]; len(closed) > 0 && rng.IntN(2) == 0 {
		file, location = closed[rng.IntN(len(closed))], "a closed segment"
	}
	off, bit := rng.Int64N(file.Size), uint8(rng.IntN(8))
	flipped, pages := int64(0), 1
	if rng.IntN(2) == 0 {
		pages = 1 + rng.IntN(maxCorruptPages)
	}
	for pos := off; flipped == 0 || flipped < int64(pages) && pos < file.Size-intactTailBytes; pos += pageSize {
		if err := m.currentDisk().FlipBit(file.Name, pos, bit); err != nil {
			return harness.Effect{}, fmt.Errorf("corrupt %s: %w", n, err)
		}
		flipped++
	}
	summary := fmt.Sprintf("bit %d of byte %s of %s (%s) of %s flipped", bit, text.Thousands(off), file.Name, location, n)
	if flipped > 1 {
		summary += fmt.Sprintf(", and one in each of the next %d pages", flipped-1)
	}
	return harness.Effect{Count: flipped, Text: summary}, nil
}

// deleteLog deletes the given log files, and keeps the node's other files.
func (m *machine) deleteLog(files []vfs.FileStat) (harness.Effect, error) {
	for _, f := range files {
		if err := m.currentDisk().Remove(f.Name); err != nil {
			return harness.Effect{}, fmt.Errorf("delete the log of %s: %w", m.id, err)
		}
	}
	m.lostLog.Store(true)
	return harness.Effect{
		Count: int64(len(files)),
		Text:  fmt.Sprintf("%s of the log of %s lost", text.Count(len(files), "file"), m.id),
	}, nil
}

// stateFileDeleter deletes state files, such as a stored vote or a checkpoint. It is available if
// the system can distinguish them from its log files.
type stateFileDeleter struct{ c *Cluster }

var _ harness.StateLoser = stateFileDeleter{}

// LoseState implements harness.StateLoser. It deletes a random state file of a node that is down.
// It chooses the file extension first, so that a node's single vote file is not outweighed by the
// checkpoints of its many partitions.
func (d stateFileDeleter) LoseState(ctx context.Context, n harness.NodeID, seed uint64) (harness.Effect, error) {
	m, err := d.c.lockMachine(ctx, n)
	if err != nil {
		return harness.Effect{}, err
	}
	defer m.unlock()
	kinds := make(map[string][]string)
	for _, f := range m.currentDisk().Stat() {
		if !d.c.system.Sim.Log(f.Name) && f.Size > 0 {
			kind := f.Name[strings.LastIndexByte(f.Name, '.')+1:]
			kinds[kind] = append(kinds[kind], f.Name)
		}
	}
	if len(kinds) == 0 || m.proc != nil {
		return harness.Effect{}, nil
	}
	rng := rand.New(rand.NewPCG(seed, 0x7374617465))
	names := kinds[slices.Sorted(maps.Keys(kinds))[rng.IntN(len(kinds))]]
	name := names[rng.IntN(len(names))]
	if err := m.currentDisk().Remove(name); err != nil {
		return harness.Effect{}, fmt.Errorf("delete a file of %s: %w", n, err)
	}
	m.lostStateFile.Store(true)
	return harness.Effect{Count: 1, Text: fmt.Sprintf("the file %s of %s lost", name, n)}, nil
}

// Backup implements harness.SimulatedDisks. It copies a node's disk, and the returned function
// restores the copy. The restore takes effect only if the node is down at both times and was not
// wiped in between.
func (c *Cluster) Backup(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	m, err := c.lockMachine(ctx, n)
	if err != nil {
		return nil, err
	}
	defer m.unlock()
	backup, backupTime, wasRunning, wipes := m.currentDisk().Backup(), time.Now(), m.proc != nil, m.wipes
	return func(ctx context.Context) (harness.Effect, error) {
		if err := m.lock(ctx); err != nil {
			return harness.Effect{}, err
		}
		defer m.unlock()
		if wasRunning || m.proc != nil || m.wipes != wipes {
			return harness.Effect{}, nil
		}
		m.currentDisk().Restore(backup)
		m.lostLog.Store(true)
		files := len(backup.Stat())
		summary := fmt.Sprintf("%s of %s restored as they were %v before",
			text.Count(files, "file"), n, time.Since(backupTime).Round(time.Millisecond))
		return harness.Effect{Count: int64(files), Text: summary}, nil
	}, nil
}
