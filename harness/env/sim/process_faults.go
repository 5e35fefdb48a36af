package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// lockMachine locks and returns a node's machine, which is its simulated host. If it succeeds, the
// caller must unlock the machine.
func (c *Cluster) lockMachine(ctx context.Context, n harness.NodeID) (*machine, error) {
	m, err := c.machine(n)
	if err != nil {
		return nil, err
	}
	return m, m.lock(ctx)
}

// injectIfRunning calls f with the node's machine locked. f returns the fault's effect: a count and
// a description of what it actually did. If the node is down, f is skipped and the effect is zero.
func (c *Cluster) injectIfRunning(ctx context.Context, n harness.NodeID, f func(m *machine) harness.Effect) (harness.Effect, error) {
	m, err := c.lockMachine(ctx, n)
	if err != nil {
		return harness.Effect{}, err
	}
	defer m.unlock()
	if m.proc == nil {
		return harness.Effect{}, nil
	}
	return f(m), nil
}

// Kill crashes a node, like SIGKILL. Unsynced data survives in the page cache. It implements
// harness.Killer.
func (c *Cluster) Kill(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	return c.injectIfRunning(ctx, n, func(m *machine) harness.Effect {
		m.crash(vfs.KeepCache, "killed")
		return harness.Effect{Count: 1, Text: fmt.Sprintf("%s killed", n)}
	})
}

// Shutdown stops a node gracefully. It implements harness.Killer.
func (c *Cluster) Shutdown(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	var shutdownErr error
	e, err := c.injectIfRunning(ctx, n, func(m *machine) harness.Effect {
		shutdownErr = m.shutdown(ctx, "shut down")
		return harness.Effect{Count: 1, Text: fmt.Sprintf("%s shut down", n)}
	})
	return e, errors.Join(err, shutdownErr)
}

// Boot starts a node, and returns an error if it is already up. It implements harness.Killer.
func (c *Cluster) Boot(ctx context.Context, n harness.NodeID) error {
	m, err := c.machine(n)
	if err != nil {
		return err
	}
	return m.boot(ctx)
}

// CutPower crashes a node and drops a random part of its unsynced data, or all of it during
// StopDiskAt. It counts as an effect even if all data was synced.
// It implements harness.PowerCutter.
func (c *Cluster) CutPower(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	return c.injectIfRunning(ctx, n, func(m *machine) harness.Effect {
		files := 0
		for _, f := range m.currentDisk().Stat() {
			if f.Unsynced > 0 {
				files++
			}
		}
		mode := vfs.PowerLoss
		if m.isDiskWatched() {
			mode = vfs.DurableOnly
		}
		r := m.crash(mode, "without power")
		summary := fmt.Sprintf("%s lost power and %s of %s unsynced bytes in %s",
			n, text.Thousands(r.LostBytes), text.Thousands(r.UnsyncedBytes), text.Count(files, "file"))
		if r.LostEntries > 0 {
			summary += fmt.Sprintf(", and %s of its directory", text.Count(r.LostEntries, "change"))
		}
		return harness.Effect{Count: 1, Text: summary}
	})
}

// Wipe kills a node and empties its disk, even if the node is already down. It implements
// harness.Wiper.
func (c *Cluster) Wipe(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	m, err := c.lockMachine(ctx, n)
	if err != nil {
		return harness.Effect{}, err
	}
	defer m.unlock()
	m.lostLog.Store(true)
	m.wipes++
	status := "killed"
	var r vfs.ImageReport
	if m.proc != nil {
		r = m.crash(vfs.Empty, "killed, its disk wiped")
	} else {
		var empty *vfs.Disk
		status = "was down"
		empty, r = m.currentDisk().Image(vfs.Empty)
		m.replaceDisk(empty, "down, its disk wiped")
		if r.LostEntries == 0 {
			return harness.Effect{}, nil
		}
	}
	return harness.Effect{
		Count: 1,
		Text: fmt.Sprintf("%s %s, its disk with %s bytes in %s deleted",
			n, status, text.Thousands(r.LostBytes), text.Count(r.LostEntries, "file")),
	}, nil
}

// Pause implements harness.Pauser. It freezes the node's network and disk, but its timers keep
// running. A node that dies during the pause restarts unpaused.
func (c *Cluster) Pause(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	undo := func(context.Context) (harness.Effect, error) { return harness.Effect{}, nil }
	_, err := c.injectIfRunning(ctx, n, func(m *machine) harness.Effect {
		disk, thaw := m.currentDisk(), m.host.Freeze()
		before := disk.Counters().BlockedOps
		disk.Freeze(true)
		undo = func(context.Context) (harness.Effect, error) {
			disk.Freeze(false)
			segments, ops := thaw(), disk.Counters().BlockedOps-before
			e := harness.Effect{Count: segments + ops}
			if e.Count > 0 {
				e.Text = fmt.Sprintf("%s paused: %s and %s held back",
					n, text.Count(segments, "segment"), text.Count(ops, "disk operation"))
			}
			return e, nil
		}
		return harness.Effect{}
	})
	return undo, err
}

// PauseWriting arms the disk freeze diskFreezeLead before it pauses the network, which is long
// enough for a busy node to start a write. It thaws the disk diskThawLag after the network, which
// is long enough for the node to respond to its queued requests.
const diskFreezeLead, diskThawLag = 100 * time.Millisecond, 20 * time.Millisecond

// PauseWriting implements harness.SimulatedDisks. It pauses a node in the middle of a write: the
// disk freezes before the network, and resumes after it.
func (c *Cluster) PauseWriting(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	release := func() {}
	if _, err := c.injectIfRunning(ctx, n, func(m *machine) harness.Effect {
		release = m.currentDisk().FreezeAtGrowth() // an immediate freeze would often catch a sync or a read instead
		return harness.Effect{}
	}); err != nil {
		return nil, err
	}
	harness.Sleep(ctx, diskFreezeLead)
	thaw, err := c.Pause(ctx, n)
	return func(ctx context.Context) (harness.Effect, error) {
		defer release()
		defer harness.Sleep(ctx, diskThawLag)
		return thaw(ctx)
	}, err
}
