package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/nodes/wallclock"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/records/disktrace"
	"github.com/assay-project/assay/internal/simulation/netsim"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// machine is a node's simulated host. It has a disk that persists across restarts, and runs at most
// one process.
type machine struct {
	id            harness.NodeID
	cluster       *Cluster
	log           slog.Handler              // shared by all of its processes
	events        func(histories.NodeEvent) // shared by all of its processes
	stepTracer    stepTracer                // may be nil
	seed          uint64
	clock         *wallclock.Clock
	lostLog       atomic.Bool // a fault removed the disk, or all or much of the log
	lostStateFile atomic.Bool // a fault deleted a file other than the log

	stopAt atomic.Pointer[disktrace.Step] // the kind of step for which StopDiskAt waits, or nil

	// lifecycleLock is a channel of capacity 1, so that it can be held while a process starts or
	// stops. It guards the fields in this group. Writing disk or exitState requires both
	// lifecycleLock and mu; reading them requires either.
	lifecycleLock    chan struct{}
	proc             *process
	host             *netsim.Host // current incarnation; dead while the node is down, nil before the first boot
	boots            uint64
	wipes            int
	activeDiskErrors map[string]int // number of active injections, by failing operation
	activeSyncDelays []*syncDelay   // the last one applies

	mu        sync.Mutex // never held across a wait
	disk      *vfs.Disk
	exitState harness.NodeState // why the node is down; Detail is empty while it runs
}

// process is one run of a node.
type process struct {
	node    target.Node
	log     processLog
	removed chan struct{} // closed when the process is removed from its machine

	started         chan struct{} // closed when node and startErr are set; nil if boot has waited for that
	startErr        error
	startReadFailed bool // a read failed during the start
}

// lock acquires the lifecycle lock, or fails when ctx is done.
func (m *machine) lock(ctx context.Context) error {
	select {
	case m.lifecycleLock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for a concurrent operation on node %s: %w", m.id, ctx.Err())
	}
}

func (m *machine) unlock() { <-m.lifecycleLock }

// downState returns the node's exit state, and whether the node is down.
func (m *machine) downState() (harness.NodeState, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.exitState, m.exitState.Detail != ""
}

func (m *machine) setExitState(state harness.NodeState) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.exitState = state
}

// failedState returns the state of a node that exited unexpectedly. causer, which may be nil, gives
// the node's own classification of the failure, such as a disk error.
func failedState(reason string, causer target.Causer) harness.NodeState {
	state := harness.NodeState{Role: harness.RoleFailed, Detail: reason}
	if causer != nil {
		state.Cause = causer.Cause()
	}
	return state
}

// replaceDisk installs a disk in a stopped machine, and records why the node is down.
func (m *machine) replaceDisk(disk *vfs.Disk, reason string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.disk, m.exitState = disk, harness.NodeState{Detail: reason}
}

// currentDisk returns the machine's disk. Each crash replaces it with an image: a copy that holds
// only the data that survived.
func (m *machine) currentDisk() *vfs.Disk {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk
}

// boot starts a new process on the machine. It returns harness.ErrNodeExited if the node fails to
// start.
func (m *machine) boot(ctx context.Context) error {
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.unlock()
	if m.proc != nil {
		return fmt.Errorf("%s is already running", m.id)
	}
	m.boots++
	m.host = m.cluster.net.Host(string(m.id))
	p := &process{log: newProcessLog(m.log), removed: make(chan struct{})}
	m.currentDisk().Watch(m.onDiskStep)
	if m.stepTracer != nil {
		m.stepTracer.ForgetSteps()
	}
	world := target.World{
		Node:   m.id,
		Addr:   m.cluster.addr,
		FS:     m.currentDisk(),
		Listen: m.host.Listen,
		Dial:   m.host.Dial,
		Rand:   rand.New(rand.NewPCG(m.seed, m.boots)),
		Logger: slog.New(p.log),
		Now:    m.clock.Now,
		Events: p.log.eventSink(m.id, m.events),
	}
	if slices.ContainsFunc(m.cluster.machines, (*machine).isDiskWatched) {
		return m.startUnlessDiskStops(ctx, p, world)
	}
	m.start(ctx, p, world)
	return m.finishStart(ctx, p)
}

// start runs the node's startup code, and stores the result in p.
func (m *machine) start(ctx context.Context, p *process, world target.World) {
	disk := m.currentDisk()
	failedReadsBefore := disk.Counters().FailedReads
	p.startErr = m.runAsNode(ctx, func() (err error) {
		p.node, err = m.cluster.system.Sim.Start(ctx, world)
		return err
	})
	p.startReadFailed = disk.Counters().FailedReads > failedReadsBefore
}

// finishStart makes a started process the machine's, or records why it failed. The caller holds the lifecycle lock.
func (m *machine) finishStart(ctx context.Context, p *process) error {
	if err := p.startErr; err != nil {
		m.host.Kill()
		reason := fmt.Sprintf("could not start: %v", err)
		if ctx.Err() != nil {
			m.setExitState(harness.NodeState{Detail: reason})
			return fmt.Errorf("%s did not start in time: %w", m.id, err)
		}
		var causer target.Causer
		errors.As(err, &causer)
		state := failedState(reason, causer)
		m.setExitState(state)
		if p.startReadFailed && state.Cause == histories.CauseCorrupt && !m.faultExplainsDiskFailure(state.Cause, reason) { // a restart would hide this bug
			m.recordPanic("mistook a read error for corruption, and " + reason)
		}
		return fmt.Errorf("%s: %w: %w", m.id, harness.ErrNodeExited, err)
	}
	m.proc = p
	m.setExitState(harness.NodeState{})
	m.watchForFailure(m.proc)
	return nil
}

// faultExplainsDiskFailure reports whether an injected fault justifies the node's claim that its
// disk has failed or is corrupt. That holds if the disk returned an error or lost a file, or if any
// node lost durable data, after which the logs may conflict. A full or unreadable disk does not
// explain corruption, and only a full disk explains a lack of space.
func (m *machine) faultExplainsDiskFailure(cause histories.Cause, failure string) bool {
	counters, shouldSurviveFullDisk := m.currentDisk().Counters(), m.cluster.system.Sim.WaitsForRoom
	mayExitWhenFull := shouldSurviveFullDisk == nil || !shouldSurviveFullDisk(failure)
	full := counters.FailedWrites > 0 && cause == histories.CauseDisk && mayExitWhenFull
	// The cleanup after a rejected write can fail to sync, and then the failure has both errors.
	onlyLacksSpace := strings.Contains(failure, vfs.ErrNoSpace.Error()) && !strings.Contains(failure, vfs.ErrSync.Error())
	if onlyLacksSpace {
		return full
	}
	unreadable := counters.FailedReads > 0 && cause != histories.CauseCorrupt
	logsMayConflict := slices.ContainsFunc(m.cluster.machines, (*machine).lostDurableData)
	return counters.FailedSyncs > 0 || unreadable || full || m.lostStateFile.Load() || logsMayConflict
}

func (m *machine) lostDurableData() bool {
	counters := m.currentDisk().Counters()
	return counters.FlippedBits+counters.LostBytes > 0 || m.lostLog.Load()
}

// watchForFailure crashes the process when its node reports a fatal error. A node that blames a
// healthy disk has hit a bug of its own. That is recorded as a panic, because the next restart
// would hide it.
func (m *machine) watchForFailure(p *process) {
	m.cluster.background.Go(func() {
		select {
		case <-p.removed:
			return
		case <-p.node.Failed():
		}
		m.lifecycleLock <- struct{}{}
		defer m.unlock()
		if m.proc == p {
			causer, _ := p.node.(target.Causer)
			state := failedState("exited unexpectedly, "+p.node.Failure(), causer)
			if (state.Cause == histories.CauseDisk || state.Cause == histories.CauseCorrupt) &&
				!m.faultExplainsDiskFailure(state.Cause, state.Detail) {
				m.recordPanic(state.Detail + "; but no fault had damaged that disk")
			}
			m.crash(vfs.KeepCache, state.Detail)
			m.setExitState(state)
		}
	})
}

// crash kills the process at this instant. mode determines which data survives on the disk, and
// whether the connections are closed or just stop responding. The process's goroutines keep
// running, detached from the disk, network and logger, and are stopped in the background. The
// caller holds the lifecycle lock, and m.proc is not nil.
func (m *machine) crash(mode vfs.ImageMode, reason string) vfs.ImageReport {
	p := m.proc
	m.proc = nil
	close(p.removed)
	report := m.detach(p, mode, reason)
	m.reapInBackground(m.stopAsync(context.Background(), p))
	return report
}

// detach disconnects a process from the disk, the network and the logger.
func (m *machine) detach(p *process, mode vfs.ImageMode, reason string) vfs.ImageReport {
	p.log.close()
	if mode == vfs.PowerLoss || mode == vfs.DurableOnly {
		m.host.PowerOff()
	} else {
		m.host.Kill()
	}
	image, report := m.currentDisk().Image(mode)
	m.replaceDisk(image, reason)
	return report
}

// stop waits until the node's start has ended, and stops the node if it runs.
func (p *process) stop(ctx context.Context) error {
	if p.started != nil {
		<-p.started
	}
	if p.startErr != nil {
		return nil
	}
	return p.node.Stop(ctx)
}

// pendingStop tracks a call to a node's Stop, which may never return.
type pendingStop struct {
	done        chan error  // buffered; receives the result
	stackPrefix chan string // buffered; identifies the calling goroutine: "goroutine 17 "
}

// stopAsync calls the node's Stop in a new goroutine.
func (m *machine) stopAsync(ctx context.Context, p *process) pendingStop {
	s := pendingStop{make(chan error, 1), make(chan string, 1)}
	go func() {
		s.stackPrefix <- currentStackPrefix()
		ctx, cancel := context.WithTimeout(ctx, stopTimeout)
		defer cancel()
		s.done <- m.runAsNode(ctx, func() error { return p.stop(ctx) })
	}()
	return s
}

// reapInBackground waits in a goroutine for a detached process to stop. No fault can block the
// process anymore, so a timeout is a bug in the system under test, and is recorded as a panic.
func (m *machine) reapInBackground(s pendingStop) {
	m.cluster.background.Go(func() {
		select {
		case err := <-s.done:
			if !errors.Is(err, context.DeadlineExceeded) {
				return
			}
		case <-time.After(stopTimeout):
		}
		m.recordPanic(describeHungStop(<-s.stackPrefix))
	})
}

// shutdown stops the process gracefully, and kills it if that takes too long. It does nothing if
// the node is down. The caller holds the lifecycle lock.
func (m *machine) shutdown(ctx context.Context, reason string) error {
	p := m.proc
	if p == nil {
		return nil
	}
	m.proc = nil
	close(p.removed)
	s := m.stopAsync(ctx, p)
	var err error
	select {
	case err = <-s.done:
	case <-time.After(stopTimeout + time.Second): // lets a Stop that honors its context return first
		m.detach(p, vfs.KeepCache, reason)
		m.reapInBackground(s)
		return nil
	}
	m.host.Kill()
	disk := m.currentDisk()
	if err != nil {
		disk, _ = disk.Image(vfs.KeepCache) // leftover goroutines keep the old disk
		err = fmt.Errorf("shut down %s: %w", m.id, err)
	} else if p.startErr == nil {
		m.checkFlushed()
	}
	m.replaceDisk(disk, reason)
	if _, panicked := errors.AsType[*PanicError](err); panicked {
		return nil // a bug in the system under test, which Panics reports
	}
	return err
}

// checkFlushed records a panic if a graceful shutdown left log data unsynced, although the system
// promises to flush on shutdown (target.SimNode.Flushes).
func (m *machine) checkFlushed() {
	sim, counters := m.cluster.system.Sim, m.currentDisk().Counters()
	if !sim.Flushes || sim.Log == nil || counters.FailedSyncs+counters.FailedWrites+counters.FlippedBits > 0 {
		return
	}
	for _, f := range m.currentDisk().Stat() {
		if sim.Log(f.Name) && f.Unsynced > 0 {
			m.recordPanic(fmt.Sprintf("shut down, and left %s bytes of %s unsynced", text.Thousands(f.Unsynced), f.Name))
			return
		}
	}
}

// teardown stops the machine permanently.
func (m *machine) teardown(ctx context.Context) error {
	m.lifecycleLock <- struct{}{}
	defer m.unlock()
	m.currentDisk().Detach() // releases the disk from unhealed faults
	return m.shutdown(context.WithoutCancel(ctx), "stopped")
}
