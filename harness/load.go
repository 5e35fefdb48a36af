package harness

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/histories"
)

// loadStream separates the load schedule's random stream from other streams with the same seed.
const loadStream = 0x6c6f6164

// loadDriver runs the load phase, in which clients perform the generator's ops while the nemesis
// injects faults. Each client has a fixed slot, which is its index in workers. The regular clients
// come first, followed by the standby clients, which get ops only during and just after faults.
//
// The goroutine that calls Run owns the driver's state. The workers and the nemesis communicate
// with it through channels and synchronized fields.
type loadDriver struct {
	r           *run
	start       time.Time
	gen         Generator
	genMu       sync.Mutex // guards gen while a nemesis runs, for deposedReader; a generator never blocks
	rng         *rand.Rand // reads from rngSource; see seedForOp
	rngSource   rand.PCG
	workers     []*worker
	idle        []int // the idle slots of regular clients
	standby     standby
	inFlight    map[int]*task
	completions chan completion
	bursts      chan uint64        // seeds of the request bursts that the nemesis asks for
	cancel      context.CancelFunc // cancels the ops in flight
	timer       *time.Timer        // reused by waitUntil
	writes      atomic.Int64       // see Stage.Writes

	outages       outageTracker // also read by the nemesis
	overtime      overtime      // written by the nemesis
	ops           histories.OpCounts
	nemesisResult chan error // receives the result of Nemesis.Run, then is closed; nil without a nemesis
	cancelNemesis context.CancelFunc
	err           error // the first harness error
	finished      bool  // the generator has no more ops

	lastResponse time.Duration // the time of the latest completion in the history

	queue       *queueLoad // nil unless gen is a QueueGenerator
	stage       Stage      // what every nemesis of the run shares
	hasDequeued bool       // since the closing crash became due
}

// runLoad generates load and runs the nemesis for Test.Time. It then waits until the ops in flight
// have completed and all faults are healed. The closing crash follows, if the test has one.
func (r *run) runLoad(ctx context.Context) (err error) {
	stopSnapshots := r.startSnapshots(ctx)
	defer func() { err = errors.Join(err, stopSnapshots()) }()
	l := r.newLoadDriver(ctx)
	r.load = l
	defer l.close()
	l.startNemesis(ctx, r.test.Nemesis, r.readsBetweenFaults())
	l.drive(ctx)
	l.drain(ctx, r.test.Closing != nil)
	l.fail(r.recordNote(histories.NewLoadNote(histories.Load{
		Invoked: l.ops.Total() + int64(len(l.inFlight)), Starved: l.ops.Starved, Done: l.finished,
	})))
	l.awaitNemesis(ctx)
	if r.test.Closing != nil {
		l.runClosing(ctx)
		l.drain(ctx, false)
	}
	return l.err
}

func (r *run) newLoadDriver(ctx context.Context) *loadDriver {
	l := &loadDriver{
		r: r, start: time.Now(), gen: r.test.Workload.Generator(r.test.Seed),
		inFlight: make(map[int]*task), completions: make(chan completion, r.test.slotCount()), timer: time.NewTimer(0),
		bursts: make(chan uint64, 1),
	}
	l.rng = rand.New(&l.rngSource)
	wctx, cancel := context.WithCancel(ctx)
	l.cancel = cancel
	for i := range r.test.slotCount() {
		w := &worker{r: r, slot: i, work: make(chan *task, 1), done: l.completions, exited: make(chan struct{})}
		w.process.Store(int64(i))
		l.workers = append(l.workers, w)
		l.markIdle(i)
		go w.loop(wctx)
	}
	l.stage = l.newStage()
	return l
}

// close cancels the ops and stops the workers and the nemesis. It also runs after a panic.
func (l *loadDriver) close() {
	l.r.result.Ops = l.ops
	l.r.result.Ops.Info += int64(len(l.inFlight))
	l.cancel()
	l.timer.Stop()
	for _, w := range l.workers {
		close(w.work)
		l.r.nextProcess = max(l.r.nextProcess, int(w.process.Load())+l.r.test.slotCount())
	}
	l.stopNemesis()
}

// processes returns the current process numbers of the regular clients. It omits the standby
// clients, so that network faults never isolate them from a node.
func (l *loadDriver) processes() []int {
	all := make([]int, l.r.test.Clients)
	for i, w := range l.workers[:len(all)] {
		all[i] = int(w.process.Load())
	}
	return all
}

// drive issues the ops. In an open loop, op i is due at a random time within the i-th interval of
// 1/rate, whether or not the system keeps up. If all processes are busy then, the op is counted as
// starved instead of being invoked.
func (l *loadDriver) drive(ctx context.Context) {
	if l.isClosedLoop() {
		l.driveClosedLoop(ctx)
		return
	}
	for i, tick := range l.ticks(ctx) {
		l.seedForOp(i)
		due := tick.begin + time.Duration(l.rng.Float64()*float64(l.opInterval()))
		if due < tick.window.At || due >= tick.window.At+tick.window.For {
			continue
		}
		if !l.waitUntil(ctx, due) || l.finished {
			return
		}
		l.issue(i)
	}
}

// maxBurstOps is the maximum size of a burst. Burst ops are numbered from firstBurstOp, far above
// regular ops.
const maxBurstOps, firstBurstOp = 16, 1 << 50

// issueBurst issues several ops at once, unless the current time is outside the load windows. It
// keeps a third of the idle clients free for the time after the fault injection.
func (l *loadDriver) issueBurst(seed uint64) {
	if !l.isInWindow() {
		return
	}
	defer func(saved rand.PCG) { l.rngSource = saved }(l.rngSource) // rng is already seeded for the next regular op
	l.pollCompletions()
	for i := range int64(min(maxBurstOps, len(l.idle)*2/3)) {
		number := firstBurstOp + int64(uint32(seed))*maxBurstOps + i
		if l.err == nil && !l.finished {
			l.seedForOp(number)
			l.issue(number)
		}
	}
}

// isInWindow reports whether Test.Windows let an op start now.
func (l *loadDriver) isInWindow() bool {
	now, windows := time.Since(l.start), l.r.test.Windows
	return len(windows) == 0 || slices.ContainsFunc(windows, func(w Window) bool { return w.At <= now && now < w.At+w.For })
}

// pollCompletions handles all queued completions without blocking.
func (l *loadDriver) pollCompletions() {
	for {
		select {
		case c := <-l.completions:
			l.handleCompletion(c)
		default:
			return
		}
	}
}

func (l *loadDriver) fail(err error) {
	if l.err == nil {
		l.err = err
	}
}

// issue assigns an op to a random client slot or, if that slot is busy, to the next idle one.
func (l *loadDriver) issue(number int64) {
	if l.issueStandby(number) {
		return
	}
	if len(l.idle) == 0 {
		l.ops.Starved++
		return
	}
	clients := l.r.test.Clients
	preferred := l.rng.IntN(clients)
	distance := func(slot int) int { return (slot - preferred + clients) % clients }
	l.issueTo(slices.MinFunc(l.idle, func(a, b int) int { return distance(a) - distance(b) }), number)
}

// issueTo generates an op for the process in an idle slot, and passes it to the slot's worker.
func (l *loadDriver) issueTo(slot int, number int64) { l.offer(slot, number, false) }

// offer is issueTo, also for an op that is not due: see QueueContext.IsExtra.
func (l *loadDriver) offer(slot int, number int64, isExtra bool) {
	if l.mustStayQuiet() {
		return
	}
	process := int(l.workers[slot].process.Load())
	isStandby := slot >= l.r.test.Clients
	op, status := l.generate(Context{
		Now: time.Since(l.start), Process: process, Clients: len(l.workers), Number: number, Standby: isStandby,
		WritesSuspended: l.r.writeSuspensions.Load() > 0, Queue: l.queueContext(isExtra),
	})
	switch status {
	case Ready:
		if _, ok := l.r.functions[op.F]; !ok {
			l.fail(undeclaredFunctionError(l.r.test.Workload, op.F))
			return
		}
		op.Type, op.Process = histories.Invoke, process
		t := &l.workers[slot].task
		*t = task{op: op, timeout: l.chooseTimeout(op.F)}
		if h, ok := l.gen.(ShortTimeouts); ok && h.ShortTimeout(process) > 0 {
			t.timeout = min(t.timeout, h.ShortTimeout(process))
		}
		if op.F == histories.Send && op.Acks != histories.AcksNone && l.r.test.Owed != nil {
			l.outages.onSend(op.Part)
		}
		l.queue.onIssued(slot, &op)
		l.startTask(slot)
	case Starved:
		if !l.isClosedLoop() && !isStandby { // after a standby client, a regular one is tried
			l.ops.Starved++
		}
	case Done:
		l.finished = true
	}
}

// startTask passes the task of an idle slot to its worker.
func (l *loadDriver) startTask(slot int) {
	idle, w := l.idleList(slot), l.workers[slot]
	*idle = slices.DeleteFunc(*idle, func(s int) bool { return s == slot })
	l.inFlight[slot] = &w.task
	w.work <- &w.task // does not block, because the slot is idle
}

func (l *loadDriver) generate(c Context) (histories.Op, Status) {
	l.genMu.Lock()
	defer l.genMu.Unlock()
	return l.gen.Next(c)
}

func (l *loadDriver) observe(op histories.Op) {
	l.genMu.Lock()
	defer l.genMu.Unlock()
	l.gen.Observe(Context{Now: time.Since(l.start), Process: op.Process}, op)
}

// The bounds of the delay from the start of an op to a simulated client crash. The delay is
// log-uniform, so it is often near the minimum, which is about one round trip.
const (
	minCrashDelay = 100 * time.Microsecond
	maxCrashDelay = 64 * time.Millisecond
)

// ShortTimeouts is a Generator in which some processes have a shorter timeout. They switch to a new
// leader while the others still wait for the old one.
type ShortTimeouts interface {
	// ShortTimeout returns the timeout of a process's ops under load. 0 means Test.OpTimeout.
	ShortTimeout(process int) time.Duration
}

// chooseTimeout returns the timeout for an op of function f. A very short timeout simulates a
// client crash.
func (l *loadDriver) chooseTimeout(f string) time.Duration {
	crashRate := l.r.functions[f].Dies
	if minTimeout := l.r.functions[f].Patience; minTimeout > 0 && minTimeout < l.r.test.OpTimeout {
		return LogUniform(l.rng, minTimeout, l.r.test.OpTimeout)
	}
	if crashRate <= 0 || l.rng.Float64() >= crashRate {
		return l.r.test.OpTimeout
	}
	return time.Duration(float64(minCrashDelay) * math.Pow(float64(maxCrashDelay/minCrashDelay), l.rng.Float64()))
}

func (l *loadDriver) handleCompletion(c completion) {
	delete(l.inFlight, c.slot)
	l.markIdle(c.slot)
	l.fail(c.err)
	if !c.invoked {
		return
	}
	l.ops.Count(c.op.Type)
	l.fail(l.r.observeAdmission(&c.op, time.Since(l.start)))
	l.r.observeFirstWrite(&c.op)
	l.lastResponse = max(l.lastResponse, time.Duration(c.op.Time))
	if !l.r.functions[c.op.F].ReadOnly && (c.op.Type == histories.OK || c.op.Type == histories.Weak) {
		if c.op.F == histories.Dequeue { // it may need no response, so it does not show a recovery
			l.hasDequeued = true
		} else {
			l.writes.Add(1)
		}
	}
	if c.op.F == histories.Send && c.op.Acks != histories.AcksNone && (c.op.Type == histories.OK || c.op.Type == histories.Weak) {
		l.outages.onAck(c.op.Part)
	}
	l.queue.onCompleted(&c.op)
	l.observe(c.op)
	l.r.sampler.trackPartition(c.op.Part)
}

// drain waits up to one op timeout for the ops in flight, and then cancels their contexts. An op
// that still does not return is abandoned, and its completion is never recorded. If the load will
// resume, it only waits.
func (l *loadDriver) drain(ctx context.Context, willResume bool) {
	if ctx.Err() == nil && l.err == nil {
		l.awaitCompletions(ctx, l.r.test.OpTimeout)
		if willResume {
			return
		}
	}
	l.cancel()
	l.awaitCompletions(context.WithoutCancel(ctx), cancelGrace)
	for slot, t := range l.inFlight {
		if t.state.CompareAndSwap(taskPending, taskAbandoned) {
			delete(l.inFlight, slot) // was never invoked
			continue
		}
		t.state.CompareAndSwap(taskInvoked, taskAbandoned)
	}
	for l.hasPendingCompletion() {
		l.handleCompletion(<-l.completions)
	}
}

// awaitCompletions handles completions until no op is in flight or d has elapsed.
func (l *loadDriver) awaitCompletions(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for len(l.inFlight) > 0 {
		select {
		case c := <-l.completions:
			l.handleCompletion(c)
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// hasPendingCompletion reports whether a worker is about to deliver the completion of an op in
// flight.
func (l *loadDriver) hasPendingCompletion() bool {
	for _, t := range l.inFlight {
		if t.state.Load() == taskCompleted {
			return true
		}
	}
	return false
}

// awaitWorkers waits for all workers to exit. It fails after a timeout, because a client that
// ignores its context can block its worker forever.
func (r *run) awaitWorkers() error {
	if r.load == nil {
		return nil
	}
	timer := time.NewTimer(DefaultOpTimeout)
	defer timer.Stop()
	for i, w := range r.load.workers {
		select {
		case <-w.exited:
		case <-timer.C:
			return fmt.Errorf("the client of slot %d has not returned %v after its context ended", i, DefaultOpTimeout)
		}
	}
	return nil
}
