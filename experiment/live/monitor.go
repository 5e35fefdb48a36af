// Package live checks a run on an existing cluster while it is in progress, in bounded memory.
//
// A Monitor tracks recent sends and reads them back. Periodically, and as soon as a read looks
// wrong, it builds a window: a complete history of the tracked messages, with a final read of each
// partition. The package does not decide verdicts. Its caller passes each window to the usual
// checkers.
//
// Windows overlap, so no anomaly is missed at a boundary. An intact message stays in the following
// windows, and a message whose outcome is still unknown is deferred to a later one.
//
// A canary, which is a continuous run against a cluster, is built on a Monitor too. It reads back
// the sends of its earlier processes under the same limits.
package live

import (
	"context"
	"sync"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// The timing of reads and windows.
const (
	ReadInterval      = time.Second // between two reads of the newest messages
	MaxWindowInterval = time.Minute // the longest time between two windows
	maxWindowOps      = 5000        // this many operations trigger a window early
	// faultDelay is the time from a suspicious read until the next window is checked. It lets the
	// run record the fault that caused the anomaly.
	faultDelay = 2 * time.Second
	// logEndTimeout is how long a message must stay beyond the end of the log before it counts as
	// lost without other evidence. It exceeds the time for which a lagging follower holds back
	// Kafka's high watermark by default.
	logEndTimeout = time.Minute
	// FinalLogEndTimeout replaces logEndTimeout at the end of the run.
	FinalLogEndTimeout = 10 * time.Second
	// FinalReadTimeout is how long reads are retried then.
	FinalReadTimeout = 30 * time.Second
)

// Config connects a Monitor to a run. Observe, Sync and Forget may be nil.
type Config struct {
	// Open returns a client for the monitor's own reads. process is the client's ID in the history.
	Open func(ctx context.Context, process int) (harness.Client, error)
	// Clock is the clock of the run's recorder.
	Clock     func() time.Duration
	Retention contract.Retention
	// Check checks a window and returns its anomalies.
	Check func(*Window) []checker.Anomaly
	// Unreadable is called when a partition is first missing from a window because of an error.
	Unreadable func(part int32, err error)
	// Unavailable is called when the set of unavailable partitions changes.
	Unavailable func(Outages)
	Counters    *Counters
	// Observe is called with each operation, in order.
	Observe func(*histories.Op)
	// Sync is called before each read of the newest messages.
	Sync func()
	// Forget is called after each window with the first values of the sends that are no longer
	// tracked.
	Forget  func(values map[int64]bool)
	Resumed Resumed
}

// Resumed describes a topic to which a canary wrote before its restart. Windows omit those messages.
type Resumed struct {
	FirstValue int64   // all earlier values are below it; 0: there are none
	Ends       []int64 // by partition: the log end offset at the restart
}

// Monitor splits a run into windows. Write may be called concurrently with the other methods.
type Monitor struct {
	cfg       Config
	readers   []*reader
	announced Outages
	tracker

	mu        sync.Mutex // guards the rest; not held during I/O
	queue     []histories.Op
	nextIndex int64 // the next index, shared by the run's operations and the monitor's
}

// New returns a Monitor, which is idle until Watch is called.
func New(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg, tracker: newTracker()}
	if r := cfg.Resumed; r.FirstValue > 0 {
		m.minValue, m.maxValue, m.resumedEnds = 0, r.FirstValue-1, r.Ends
	}
	for i := range MaxReaders {
		m.readers = append(m.readers, &reader{m: m, process: FirstReaderProcess + i})
	}
	return m
}

// Write receives one encoded operation from a histories.Recorder.
func (m *Monitor) Write(line []byte) (int, error) {
	op, err := histories.DecodeOp(line)
	if err != nil {
		return 0, err
	}
	if m.cfg.Observe != nil {
		m.cfg.Observe(&op)
	}
	m.cfg.Counters.observe(&op)
	if op.Process == histories.NemesisProcess || op.F == histories.Send || op.F == histories.Poll && op.Member == nil {
		m.enqueue(op)
	}
	return len(line), nil
}

// enqueue queues an operation for the tracker.
func (m *Monitor) enqueue(op histories.Op) {
	m.mu.Lock()
	defer m.mu.Unlock()
	op.Index = m.nextIndex
	m.nextIndex++
	m.queue = append(m.queue, op)
}

// historyPosition is an operation index and a time in the run's history.
type historyPosition struct{ index, time int64 }

// drain passes the queued operations to the tracker, and returns the position after them.
func (m *Monitor) drain() historyPosition {
	m.mu.Lock()
	ops, now := m.queue, historyPosition{m.nextIndex, int64(m.cfg.Clock())}
	m.queue = nil
	m.nextIndex++
	m.mu.Unlock()
	for i := range ops {
		m.add(&ops[i])
	}
	return now
}

// Watch checks the run until ctx ends.
func (m *Monitor) Watch(ctx context.Context) {
	defer m.disconnect()
	due := m.cfg.Clock() + MaxWindowInterval
	for harness.Sleep(ctx, ReadInterval) {
		m.announceOutages()
		if m.cfg.Sync != nil {
			m.cfg.Sync()
		}
		if suspicious, _ := m.readBack(ctx, readScope{logEndTimeout: logEndTimeout}); suspicious {
			due = min(due, m.cfg.Clock()+faultDelay)
		}
		if m.cfg.Clock() >= due || m.opsSinceWindow >= maxWindowOps {
			m.checkWindow(ctx, readScope{all: true, logEndTimeout: logEndTimeout})
			due = m.cfg.Clock() + MaxWindowInterval
		}
	}
}

// Finish checks the last window. Call it after Watch has returned and all sends are over. Messages
// that it cannot check count as unverified.
func (m *Monitor) Finish(ctx context.Context) {
	defer m.disconnect()
	for deadline := m.cfg.Clock() + FinalReadTimeout; ; {
		// Read every message, so that the timeouts of all missing messages expire before the last
		// window.
		_, settled := m.readBack(ctx, readScope{all: true, logEndTimeout: FinalLogEndTimeout})
		timedOut := m.cfg.Clock() >= deadline
		if (settled || timedOut) && m.checkWindow(ctx, readScope{all: true, toEnd: true, logEndTimeout: FinalLogEndTimeout}) {
			return
		}
		if timedOut || !harness.Sleep(ctx, ReadInterval) {
			break
		}
	}
	for _, p := range m.parts {
		for _, s := range p.sends {
			if !s.checked && s.done.Type == histories.OK {
				m.cfg.Counters.AddUnverified(len(s.values))
			}
		}
	}
}

// readBack reads tracked messages. It reports whether a window would probably show an anomaly,
// and whether the outcome of every completed send is known.
func (m *Monitor) readBack(ctx context.Context, scope readScope) (suspicious, settled bool) {
	settled = true
	for _, r := range m.readAll(ctx, m.drain(), scope) {
		if r.err != nil {
			settled = false
			continue
		}
		for s := range r.part.allSends() {
			removedEarly := s.hasOffset() && s.low < r.part.logStartOffset && !m.mayExpire(s)
			suspicious = suspicious || s.misplaced || removedEarly
			if s.complete() && s.hasOffset() && s.low >= r.firstOffset {
				state := r.stateOf(s)
				suspicious, settled = suspicious || state == Lost, settled && state != Pending
			}
		}
	}
	return suspicious, settled
}

// mayExpire reports whether retention may have removed a message by now.
func (m *Monitor) mayExpire(s *send) bool {
	r := m.cfg.Retention
	return r.Removes && (r.Bytes >= 0 || r.Age >= 0 && m.cfg.Clock()-time.Duration(s.inv.Time) >= r.Age)
}

// checkWindow reads all tracked messages, passes their window to Config.Check, and stops tracking
// those that are no longer needed. It reports whether every acknowledged message was checked.
func (m *Monitor) checkWindow(ctx context.Context, scope readScope) (complete bool) {
	began := m.drain()
	reads := m.readAll(ctx, began, scope)
	if ctx.Err() != nil {
		return false
	}
	b := &windowBuilder{
		tracker:     &m.tracker,
		began:       began,
		clockOrigin: time.Now().Add(-m.cfg.Clock()),
		states:      make(map[*send]SendState),
	}
	for _, r := range reads {
		m.recordOffsets(r.part, r.msgs)
	}
	complete, readable := true, true
	for _, r := range reads {
		if r.err != nil && !r.part.unreadable {
			m.cfg.Unreadable(r.part.id, r.err)
		}
		r.part.unreadable, readable = r.err != nil, readable && r.err == nil
		for s := range r.part.allSends() {
			state := r.stateOf(s)
			s.checked = state != Pending
			// A stuck high watermark hides messages although every read succeeds.
			hidden := !s.checked && s.missingSince > 0 && began.time-s.missingSince > int64(logEndTimeout)
			readable = readable && !hidden
			complete = complete && (s.checked || s.done.Type != histories.OK)
			if s.sample && state == BelowLogStart && m.mayExpire(s) {
				state = Expired
			} else if state == Intact && s.misplaced {
				state = Misplaced
			}
			b.states[s] = state
		}
	}
	b.ended = m.drain()
	var anomalies []checker.Anomaly
	if w := b.build(reads); w != nil {
		anomalies = m.cfg.Check(w)
		if readable {
			m.cfg.Counters.markChecked()
		}
	}
	m.cfg.Counters.AddUnverified(b.retire(reads, anomalies))
	if m.cfg.Forget != nil {
		m.cfg.Forget(m.forgotten)
	}
	clear(m.forgotten)
	return complete
}
