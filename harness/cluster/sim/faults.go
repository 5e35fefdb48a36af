package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/netsim"
	"github.com/assay-project/assay/internal/text"
	"github.com/assay-project/assay/internal/vfs"
)

// take waits for the machine of a node. Without an error, the caller must give it back.
func (c *Cluster) take(ctx context.Context, n harness.NodeID) (*machine, error) {
	m, err := c.machine(n)
	if err != nil {
		return nil, err
	}
	return m, m.take(ctx)
}

// strike runs f with the node's machine, unless no process runs there: then there is nothing to
// hurt, and no effect.
func (c *Cluster) strike(ctx context.Context, n harness.NodeID, f func(m *machine) harness.Effect) (harness.Effect, error) {
	m, err := c.take(ctx, n)
	if err != nil {
		return harness.Effect{}, err
	}
	defer m.give()
	if m.proc == nil {
		return harness.Effect{}, nil
	}
	return f(m), nil
}

// Kill implements harness.Killer.
func (c *Cluster) Kill(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	return c.strike(ctx, n, func(m *machine) harness.Effect {
		m.crash(vfs.KeepCache, "killed")
		return harness.Effect{Count: 1, Text: fmt.Sprintf("%s killed", n)}
	})
}

// Shutdown implements harness.Killer.
func (c *Cluster) Shutdown(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	var failed error
	e, err := c.strike(ctx, n, func(m *machine) harness.Effect {
		failed = m.shutdown(ctx, "shut down")
		return harness.Effect{Count: 1, Text: fmt.Sprintf("%s shut down", n)}
	})
	return e, errors.Join(err, failed)
}

// Boot implements harness.Killer. It returns an error if the node is up.
func (c *Cluster) Boot(ctx context.Context, n harness.NodeID) error {
	m, err := c.machine(n)
	if err != nil {
		return err
	}
	return m.boot(ctx)
}

// CutPower implements harness.PowerCutter. A power loss is an effect even if everything was on
// disk.
func (c *Cluster) CutPower(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	return c.strike(ctx, n, func(m *machine) harness.Effect {
		files := 0
		for _, f := range m.drive().Stat() {
			if f.Unsynced > 0 {
				files++
			}
		}
		r := m.crash(vfs.PowerLoss, "without power")
		summary := fmt.Sprintf("%s lost power and %s of %s unsynced bytes in %s", n, text.Thousands(r.LostBytes), text.Thousands(r.UnsyncedBytes), text.Count(files, "file"))
		if r.LostEntries > 0 {
			summary += fmt.Sprintf(", and %s of its directory", text.Count(r.LostEntries, "change"))
		}
		return harness.Effect{Count: 1, Text: summary}
	})
}

// Wipe implements harness.Wiper. It also deletes the disk of a node that is down.
func (c *Cluster) Wipe(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	m, err := c.take(ctx, n)
	if err != nil {
		return harness.Effect{}, err
	}
	defer m.give()
	m.wiped.Store(true)
	m.wipes++
	how := "killed"
	var r vfs.ImageReport
	if m.proc != nil {
		r = m.crash(vfs.Empty, "killed, its disk wiped")
	} else {
		var empty *vfs.Disk
		how = "was down"
		empty, r = m.drive().Image(vfs.Empty)
		m.replace(empty, "down, its disk wiped")
		if r.LostEntries == 0 {
			return harness.Effect{}, nil
		}
	}
	return harness.Effect{Count: 1, Text: fmt.Sprintf("%s %s, its disk with %s bytes in %s deleted", n, how, text.Thousands(r.LostBytes), text.Count(r.LostEntries, "file"))}, nil
}

// Pause implements harness.Pauser. Network and disk stop, but timers go on. A node that dies
// meanwhile is no longer paused after its restart.
func (c *Cluster) Pause(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	undo := func(context.Context) (harness.Effect, error) { return harness.Effect{}, nil }
	_, err := c.strike(ctx, n, func(m *machine) harness.Effect {
		disk, thaw := m.drive(), m.host.Freeze()
		before := disk.Counters().BlockedOps
		disk.Freeze(true)
		undo = func(context.Context) (harness.Effect, error) {
			disk.Freeze(false)
			segments, ops := thaw(), disk.Counters().BlockedOps-before
			e := harness.Effect{Count: segments + ops}
			if e.Count > 0 {
				e.Text = fmt.Sprintf("%s paused: %s and %s held back", n, text.Count(segments, "segment"), text.Count(ops, "disk operation"))
			}
			return e, nil
		}
		return harness.Effect{}
	})
	return undo, err
}

// A node under load writes within beforePause. Within afterPause it answers the waiting requests.
const beforePause, afterPause = 100 * time.Millisecond, 20 * time.Millisecond

// PauseWriting implements harness.WritePauser: the disk stops before the network, and goes on
// after it.
func (c *Cluster) PauseWriting(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	release := func() {}
	if _, err := c.strike(ctx, n, func(m *machine) harness.Effect {
		release = m.drive().FreezeAtGrowth() // at once, it would often catch a sync or a read
		return harness.Effect{}
	}); err != nil {
		return nil, err
	}
	harness.Sleep(ctx, beforePause)
	thaw, err := c.Pause(ctx, n)
	return func(ctx context.Context) (harness.Effect, error) {
		defer release()
		defer harness.Sleep(ctx, afterPause)
		return thaw(ctx)
	}, err
}

// ShapesClients implements harness.ClientShaper. Each client process has its own host.
func (c *Cluster) ShapesClients() bool { return true }

// Shape implements harness.Network.
func (c *Cluster) Shape(_ context.Context, rules []harness.Rule) (harness.Undo, error) {
	set := make([]netsim.Rule, len(rules))
	for i, r := range rules {
		from, noFrom := c.hostOf(r.From)
		to, noTo := c.hostOf(r.To)
		if err := cmp.Or(noFrom, noTo); err != nil {
			return nil, err
		}
		set[i] = netsim.Rule{From: from, To: to, Drop: r.Drop, Loss: r.Loss, Conns: r.Conns, DelayMin: r.DelayMin, DelayMax: r.DelayMax}
	}
	undo := c.net.Shape(set)
	return func(context.Context) (harness.Effect, error) {
		n := undo()
		e := harness.Effect{Count: n.Dropped + n.Delayed}
		var parts []string
		if n.Dropped > 0 {
			parts = append(parts, text.Count(n.Dropped, "segment")+" dropped")
		}
		if n.Delayed > 0 {
			parts = append(parts, text.Count(n.Delayed, "segment")+" delayed")
		}
		e.Text = strings.Join(parts, ", ")
		return e, nil
	}, nil
}

// Intercepts implements harness.Interceptor.
func (c *Cluster) Intercepts() []string { return c.system.Sim.Messages }

// Intercept implements harness.Interceptor.
func (c *Cluster) Intercept(_ context.Context, rules []harness.MessageRule) (harness.Undo, error) {
	set := make([]netsim.Message, len(rules))
	for i, r := range rules {
		set[i] = netsim.Message{From: string(r.From), To: string(r.To), Kind: r.Kind, Drop: r.Drop}
		// These requests are retried, and are most dangerous when they arrive after their retry.
		set[i].FirstConn = !r.Drop && (r.Kind == harness.KindMarker || r.Kind == harness.KindVerify)
		if r.Kind == harness.KindRare {
			set = append(set, netsim.Message{From: string(r.To), To: string(r.From), Kind: r.Kind, Drop: r.Drop})
		}
	}
	undo := c.net.Intercept(set)
	return func(context.Context) (harness.Effect, error) {
		n := undo()
		e := harness.Effect{Count: n.Held + n.Dropped}
		if n.Held > 0 {
			e.Text = text.Count(n.Held, "message") + " held back"
		}
		if n.Dropped > 0 {
			e.Text = text.Count(n.Dropped, "message") + " dropped, with its connection"
		}
		return e, nil
	}, nil
}

func (c *Cluster) hostOf(e harness.Endpoint) (string, error) {
	if e.Node == "" {
		return clientHost(e.Process), nil
	}
	_, err := c.machine(e.Node)
	return string(e.Node), err
}

// FailSync implements harness.Disks.
func (c *Cluster) FailSync(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	return c.breakDisk(ctx, n, hardwareFault{
		turn:   (*vfs.Disk).FailSync,
		count:  func(k vfs.Counters) int64 { return k.FailedSyncs },
		what:   "sync",
		became: "failed",
	})
}

// Fill implements harness.Disks.
func (c *Cluster) Fill(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	return c.breakDisk(ctx, n, hardwareFault{
		turn:   (*vfs.Disk).SetFull,
		count:  func(k vfs.Counters) int64 { return k.FailedWrites },
		what:   "write",
		became: "rejected",
	})
}

// FailReads implements harness.UnreadableDisks. Strikes that overlap have the share of one of them.
func (c *Cluster) FailReads(ctx context.Context, n harness.NodeID, share float64) (harness.Undo, error) {
	return c.breakDisk(ctx, n, hardwareFault{
		turn: func(d *vfs.Disk, on bool) {
			if on {
				d.FailReads(share)
			} else {
				d.FailReads(0)
			}
		},
		count:  func(k vfs.Counters) int64 { return k.FailedReads },
		what:   "read",
		became: "failed",
	})
}

// lasting injects a fault of a disk, and later heals it, each while it has the machine. It works on
// a node that is down, too: the disk stays in the machine, across crashes.
func (c *Cluster) lasting(ctx context.Context, n harness.NodeID, inject func(m *machine), heal func(m *machine, before vfs.Counters) harness.Effect) (harness.Undo, error) {
	m, err := c.take(ctx, n)
	if err != nil {
		return nil, err
	}
	defer m.give()
	before := m.drive().Counters()
	inject(m)
	return func(ctx context.Context) (harness.Effect, error) {
		if err := m.take(ctx); err != nil {
			return harness.Effect{}, err
		}
		defer m.give()
		if e := heal(m, before); e.Count > 0 {
			return e, nil
		}
		return harness.Effect{}, nil
	}, nil
}

// slowness is how much longer each sync of a disk takes.
type slowness struct{ least, most time.Duration }

// SlowDisk implements harness.SlowDisks. If several are active on one node, the last one applies.
func (c *Cluster) SlowDisk(ctx context.Context, n harness.NodeID, least, most time.Duration) (harness.Undo, error) {
	mine := &slowness{least, most}
	return c.lasting(ctx, n, func(m *machine) {
		m.slows = append(m.slows, mine)
		m.drive().SetSlow(least, most)
	}, func(m *machine, before vfs.Counters) harness.Effect {
		m.slows = slices.DeleteFunc(m.slows, func(s *slowness) bool { return s == mine })
		left := &slowness{}
		if len(m.slows) > 0 {
			left = m.slows[len(m.slows)-1]
		}
		m.drive().SetSlow(left.least, left.most)
		now := m.drive().Counters()
		ops, took := now.SlowedOps-before.SlowedOps, (now.SlowedTime - before.SlowedTime).Round(time.Millisecond)
		return harness.Effect{Count: ops, Text: fmt.Sprintf("%s of %s delayed by %v in total",
			text.Count(ops, "disk operation"), n, took)}
	})
}

// HangDisk implements harness.HangingDisks. It does not wait for the machine: a node that starts
// has that, and waits for its disk.
func (c *Cluster) HangDisk(_ context.Context, n harness.NodeID) (harness.Undo, error) {
	m, err := c.machine(n)
	if err != nil {
		return nil, err
	}
	before, end := m.drive().Counters().HungSyncs, m.drive().Hang()
	return func(context.Context) (harness.Effect, error) {
		end()
		if hung := m.drive().Counters().HungSyncs - before; hung > 0 {
			return harness.Effect{Count: hung, Text: fmt.Sprintf("%s of %s hung", text.Count(hung, "sync"), n)}, nil
		}
		return harness.Effect{}, nil
	}, nil
}

// hardwareFault is a lasting fault of a disk.
type hardwareFault struct {
	turn   func(d *vfs.Disk, on bool)
	count  func(vfs.Counters) int64
	what   string // that was counted
	became string // what became of it
}

// breakDisk has a fault on until every strike of it is healed.
func (c *Cluster) breakDisk(ctx context.Context, n harness.NodeID, f hardwareFault) (harness.Undo, error) {
	return c.lasting(ctx, n, func(m *machine) {
		m.failures[f.what]++
		f.turn(m.drive(), true)
	}, func(m *machine, before vfs.Counters) harness.Effect {
		m.failures[f.what]--
		f.turn(m.drive(), m.failures[f.what] > 0)
		failed := f.count(m.drive().Counters()) - f.count(before)
		return harness.Effect{Count: failed, Text: fmt.Sprintf("%s of %s %s", text.Count(failed, f.what), n, f.became)}
	})
}

// What a disk may lose of the end of a log: what was flushed so long before the last flushes, since
// a node may take anything younger for a torn write, and nothing that had been there for longer
// than lostMost, since contracts know that what was written last may be lost (contract.LastFlush).
const (
	lostLeast = 100 * time.Millisecond
	lostMost  = 700 * time.Millisecond
)

// Bits flip in a page alone, or in so many in a row at most. So much at the end of a file has one
// flipped bit at most: an entry that is whole there proves that the damage is no torn write.
const (
	worstPages = 64
	pageSize   = 4 << 10
	intactEnd  = 256 << 10
)

// Corrupt implements harness.Disks. On a node that is down, it deletes the files of the log in one
// of five picks, or removes its end if some of that was flushed a while ago. Otherwise it flips one
// bit, or one bit in each of several consecutive pages. Half of the picks hit a closed segment, if
// there is one.
func (c *Cluster) Corrupt(ctx context.Context, n harness.NodeID, pick uint64) (harness.Effect, error) {
	m, err := c.take(ctx, n)
	if err != nil {
		return harness.Effect{}, err
	}
	defer m.give()
	var segments []vfs.FileStat
	for _, f := range m.drive().Stat() {
		if (c.system.Sim.Log == nil || c.system.Sim.Log(f.Name)) && f.Size > 0 {
			segments = append(segments, f)
		}
	}
	if len(segments) == 0 {
		return harness.Effect{}, nil
	}
	rng := rand.New(rand.NewPCG(pick, 0x636f7272757074))
	tail := segments[len(segments)-1]
	if m.proc == nil && rng.IntN(5) == 0 {
		return m.loseLog(segments)
	}
	if m.proc == nil {
		if lost := m.drive().LoseEnd(tail.Name, lostLeast, lostMost, rng); lost > 0 {
			return harness.Effect{Count: 1, Text: fmt.Sprintf("the last %s bytes of %s of %s lost", text.Thousands(lost), tail.Name, n)}, nil
		}
	}
	file, where := tail, "the tail"
	if closed := segments[:len(segments)-1]; len(closed) > 0 && rng.IntN(2) == 0 {
		file, where = closed[rng.IntN(len(closed))], "a closed segment"
	}
	off, bit := rng.Int64N(file.Size), uint8(rng.IntN(8))
	flipped, pages := int64(0), 1
	if rng.IntN(2) == 0 {
		pages = 1 + rng.IntN(worstPages)
	}
	for at := off; flipped == 0 || flipped < int64(pages) && at < file.Size-intactEnd; at += pageSize {
		if err := m.drive().FlipBit(file.Name, at, bit); err != nil {
			return harness.Effect{}, fmt.Errorf("corrupt %s: %w", n, err)
		}
		flipped++
	}
	summary := fmt.Sprintf("bit %d of byte %s of %s (%s) of %s flipped", bit, text.Thousands(off), file.Name, where, n)
	if flipped > 1 {
		summary += fmt.Sprintf(", and one in each of the next %d pages", flipped-1)
	}
	return harness.Effect{Count: flipped, Text: summary}, nil
}

// loseLog deletes the files of the log, and leaves all others.
func (m *machine) loseLog(files []vfs.FileStat) (harness.Effect, error) {
	for _, f := range files {
		if err := m.drive().Remove(f.Name); err != nil {
			return harness.Effect{}, fmt.Errorf("delete the log of %s: %w", m.id, err)
		}
	}
	m.wiped.Store(true)
	return harness.Effect{Count: int64(len(files)), Text: fmt.Sprintf("%s of the log of %s lost", text.Count(len(files), "file"), m.id)}, nil
}

// stateLoser is a cluster whose system says which files are its log.
type stateLoser struct{ c *Cluster }

var _ harness.StateLoser = stateLoser{}

// LoseState implements harness.StateLoser. It first draws the kind of file, by what follows the
// last dot of its name: a node may have one vote, and a checkpoint for each of many partitions.
func (l stateLoser) LoseState(ctx context.Context, n harness.NodeID, pick uint64) (harness.Effect, error) {
	m, err := l.c.take(ctx, n)
	if err != nil {
		return harness.Effect{}, err
	}
	defer m.give()
	kinds := make(map[string][]string)
	for _, f := range m.drive().Stat() {
		if !l.c.system.Sim.Log(f.Name) && f.Size > 0 {
			kind := f.Name[strings.LastIndexByte(f.Name, '.')+1:]
			kinds[kind] = append(kinds[kind], f.Name)
		}
	}
	if len(kinds) == 0 || m.proc != nil {
		return harness.Effect{}, nil
	}
	rng := rand.New(rand.NewPCG(pick, 0x7374617465))
	names := kinds[slices.Sorted(maps.Keys(kinds))[rng.IntN(len(kinds))]]
	name := names[rng.IntN(len(names))]
	if err := m.drive().Remove(name); err != nil {
		return harness.Effect{}, fmt.Errorf("delete a file of %s: %w", n, err)
	}
	m.bereft.Store(true)
	return harness.Effect{Count: 1, Text: fmt.Sprintf("the file %s of %s lost", name, n)}, nil
}

var _ harness.Restorer = (*Cluster)(nil)

// Backup implements harness.Restorer.
func (c *Cluster) Backup(ctx context.Context, n harness.NodeID) (harness.Undo, error) {
	m, err := c.take(ctx, n)
	if err != nil {
		return nil, err
	}
	defer m.give()
	backup, made, ran, wipes := m.drive().Backup(), time.Now(), m.proc != nil, m.wipes
	return func(ctx context.Context) (harness.Effect, error) {
		if err := m.take(ctx); err != nil {
			return harness.Effect{}, err
		}
		defer m.give()
		if ran || m.proc != nil || m.wipes != wipes {
			return harness.Effect{}, nil
		}
		m.drive().Restore(backup)
		m.wiped.Store(true)
		files := len(backup.Stat())
		summary := fmt.Sprintf("%s of %s restored as they were %v before", text.Count(files, "file"), n, time.Since(made).Round(time.Millisecond))
		return harness.Effect{Count: int64(files), Text: summary}, nil
	}, nil
}
