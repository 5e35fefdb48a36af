package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/netsim"
	"github.com/assay-project/assay/internal/text"
	"github.com/assay-project/assay/internal/vfs"
	"github.com/assay-project/assay/internal/wallclock"
)

// machine is a node's place in the cluster: a disk that outlives its processes, and at most one
// process.
type machine struct {
	id      harness.NodeID
	cluster *Cluster
	log     slog.Handler              // of all its processes
	events  func(histories.NodeEvent) // likewise
	seed    uint64
	clock   *wallclock.Clock
	wiped   atomic.Bool // it has lost a disk, or all or much of its log
	bereft  atomic.Bool // it has lost a file beside its log

	// turn is a lock of capacity 1: it may be held while a process starts or stops. It guards proc,
	// host, boots, wipes, failures and slows; disk and the reasons are changed by its holder and
	// under mu, read by its holder or under mu.
	turn     chan struct{}
	proc     *process
	host     *netsim.Host // the present incarnation, dead when the node is down; nil before the first boot
	boots    uint64
	wipes    int
	failures map[string]int // how many faults are on, by what they let fail
	slows    []*slowness    // that are on

	mu   sync.Mutex // never held across a wait
	disk *vfs.Disk
	end  harness.NodeState // why it is down; Detail is empty while a process runs
}

// process is one run of a node.
type process struct {
	node target.Node
	log  processLog
	gone chan struct{} // closed by whoever takes it from its machine
}

// take waits for the machine.
func (m *machine) take(ctx context.Context) error {
	select {
	case m.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for a concurrent operation on node %s: %w", m.id, ctx.Err())
	}
}

func (m *machine) give() { <-m.turn }

// down returns the state of a node without a process, and false if one runs.
func (m *machine) down() (harness.NodeState, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.end, m.end.Detail != ""
}

func (m *machine) setDown(end harness.NodeState) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.end = end
}

// exited returns the state of a node that ended by itself. by may be nil.
func exited(why string, by target.Causer) harness.NodeState {
	end := harness.NodeState{Role: harness.RoleFailed, Detail: why}
	if by != nil {
		end.Cause = by.Cause()
	}
	return end
}

// replace puts a disk into the machine, which is down.
func (m *machine) replace(disk *vfs.Disk, why string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.disk, m.end = disk, harness.NodeState{Detail: why}
}

// drive is the disk as it is now.
func (m *machine) drive() *vfs.Disk {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk
}

func (m *machine) boot(ctx context.Context) error {
	if err := m.take(ctx); err != nil {
		return err
	}
	defer m.give()
	if m.proc != nil {
		return fmt.Errorf("%s is already running", m.id)
	}
	m.boots++
	m.host = m.cluster.net.Host(string(m.id))
	log := newProcessLog(m.log)
	m.drive().Watch(m.changes)
	world := target.World{
		Node:   m.id,
		Addr:   m.cluster.addr,
		FS:     m.drive(),
		Listen: m.host.Listen,
		Dial:   m.host.Dial,
		Rand:   rand.New(rand.NewPCG(m.seed, m.boots)),
		Logger: slog.New(log),
		Now:    m.clock.Now,
		Events: log.events(m.id, m.events),
	}
	var n target.Node
	unread := m.drive().Counters().FailedReads
	err := m.asNode(ctx, func() (err error) {
		n, err = m.cluster.system.Sim.Start(ctx, world)
		return err
	})
	if err != nil {
		m.host.Kill()
		why := fmt.Sprintf("could not start: %v", err)
		if ctx.Err() != nil {
			m.setDown(harness.NodeState{Detail: why})
			return fmt.Errorf("%s did not start in time: %w", m.id, err)
		}
		var by target.Causer
		errors.As(err, &by)
		down := exited(why, by)
		m.setDown(down)
		if m.drive().Counters().FailedReads > unread && !m.hurt(down.Cause, why) { // the next start would hide it
			m.panicked("mistook a read error for corruption, and " + why)
		}
		return fmt.Errorf("%s: %w: %w", m.id, harness.ErrNodeExited, err)
	}
	m.proc = &process{node: n, log: log, gone: make(chan struct{})}
	m.setDown(harness.NodeState{})
	m.watch(m.proc)
	return nil
}

// hurt reports whether the node has a reason to give up its disk: that has refused something or
// lost a file, or some node has lost durable data, after which logs may contradict each other. A
// full or unreadable disk damages nothing.
func (m *machine) hurt(cause histories.Cause, failure string) bool {
	own, waits := m.drive().Counters(), m.cluster.system.Sim.WaitsForRoom
	full := own.FailedWrites > 0 && cause == histories.CauseDisk && (waits == nil || !waits(failure))
	unreadable := own.FailedReads > 0 && cause != histories.CauseCorrupt
	return own.FailedSyncs > 0 || unreadable || full || m.bereft.Load() || slices.ContainsFunc(m.cluster.machines, func(o *machine) bool {
		k := o.drive().Counters()
		return k.FlippedBits+k.LostBytes > 0 || o.wiped.Load()
	})
}

// watch makes a node that ends by itself one that is down: its process exits. If it blames a sound
// disk, it has met its own bug. That counts as a panic, because the next restart would hide it.
func (m *machine) watch(p *process) {
	m.cluster.ended.Go(func() {
		select {
		case <-p.gone:
			return
		case <-p.node.Failed():
		}
		m.turn <- struct{}{}
		defer m.give()
		if m.proc == p {
			by, _ := p.node.(target.Causer)
			end := exited("exited unexpectedly, "+p.node.Failure(), by)
			if (end.Cause == histories.CauseDisk || end.Cause == histories.CauseCorrupt) && !m.hurt(end.Cause, end.Detail) {
				m.panicked(end.Detail + "; but no fault had damaged that disk")
			}
			m.crash(vfs.KeepCache, end.Detail)
			m.setDown(end)
		}
	})
}

// crash ends the process at this instant: the disk is what mode leaves of it, the network forgets
// the process or falls silent, and its log ends. The process itself runs on, detached from all
// three, and is shut down in the background. The caller has the turn, and there is a process.
func (m *machine) crash(mode vfs.ImageMode, why string) vfs.ImageReport {
	p := m.proc
	m.proc = nil
	close(p.gone)
	report := m.detach(p, mode, why)
	m.bury(m.stop(context.Background(), p))
	return report
}

// detach takes the disk, the network and the log from a process.
func (m *machine) detach(p *process, mode vfs.ImageMode, why string) vfs.ImageReport {
	p.log.cut()
	if mode == vfs.PowerLoss {
		m.host.PowerOff()
	} else {
		m.host.Kill()
	}
	image, report := m.drive().Image(mode)
	m.replace(image, why)
	return report
}

// stopping is a call of a node's Stop, which may never return.
type stopping struct {
	done      chan error  // has room for the result
	goroutine chan string // has room for how its stack begins: "goroutine 17 "
}

// stop tells a process to stop, and does not wait for it.
func (m *machine) stop(ctx context.Context, p *process) stopping {
	s := stopping{make(chan error, 1), make(chan string, 1)}
	go func() {
		s.goroutine <- goroutine()
		ctx, cancel := context.WithTimeout(ctx, stopTimeout)
		defer cancel()
		s.done <- m.asNode(ctx, func() error { return p.node.Stop(ctx) })
	}()
	return s
}

// bury waits in the background for a detached process. No fault holds that up any more, so it is
// the system's mistake if it does not end.
func (m *machine) bury(s stopping) {
	m.cluster.ended.Go(func() {
		select {
		case err := <-s.done:
			if !errors.Is(err, context.DeadlineExceeded) {
				return
			}
		case <-time.After(stopTimeout):
		}
		m.panicked(hangs(<-s.goroutine))
	})
}

// shutdown ends the process in the ordinary way; without one it does nothing. A process that takes
// too long is killed.
func (m *machine) shutdown(ctx context.Context, why string) error {
	p := m.proc
	if p == nil {
		return nil
	}
	m.proc = nil
	close(p.gone)
	s := m.stop(ctx, p)
	var err error
	select {
	case err = <-s.done:
	case <-time.After(stopTimeout + time.Second): // a Stop that keeps to its context comes first
		m.detach(p, vfs.KeepCache, why)
		m.bury(s)
		return nil
	}
	m.host.Kill()
	disk := m.drive()
	if err != nil {
		disk, _ = disk.Image(vfs.KeepCache) // whatever still runs keeps the old one
		err = fmt.Errorf("shut down %s: %w", m.id, err)
	} else {
		m.checkFlushed()
	}
	m.replace(disk, why)
	if _, panicked := errors.AsType[*PanicError](err); panicked {
		return nil // the system's mistake: see Panics
	}
	return err
}

// checkFlushed holds a node that has shut down to target.SimNode.Flushes.
func (m *machine) checkFlushed() {
	sim, own := m.cluster.system.Sim, m.drive().Counters()
	if !sim.Flushes || sim.Log == nil || own.FailedSyncs+own.FailedWrites+own.FlippedBits > 0 {
		return
	}
	for _, f := range m.drive().Stat() {
		if sim.Log(f.Name) && f.Unsynced > 0 {
			m.panicked(fmt.Sprintf("shut down, and left %s bytes of %s unsynced", text.Thousands(f.Unsynced), f.Name))
			return
		}
	}
}

// retire ends the machine for good.
func (m *machine) retire(ctx context.Context) error {
	m.turn <- struct{}{}
	defer m.give()
	m.drive().Detach() // whatever was not healed
	return m.shutdown(context.WithoutCancel(ctx), "stopped")
}
