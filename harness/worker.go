package harness

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/histories"
)

// openRetryDelay is the delay between attempts to open a client.
const openRetryDelay = 200 * time.Millisecond

// The states of a task. A task is invoked only from taskPending, and its completion is recorded
// only from taskInvoked. Moving it to taskAbandoned therefore prevents both.
const (
	taskPending int32 = iota
	taskInvoked
	taskCompleted
	taskAbandoned
)

// task is an op assigned to a worker.
type task struct {
	op      histories.Op
	timeout time.Duration
	state   atomic.Int32
	// closesClient marks a task without an op. The next op opens a new client.
	closesClient bool
}

// completion is the outcome of a task.
type completion struct {
	slot    int
	invoked bool
	op      histories.Op // as recorded
	err     error        // a harness error
}

// worker is the goroutine that executes the ops of one client, one at a time. slot is its fixed
// index among the workers. After an indeterminate (info) completion, it continues under a new
// process number with a new client, as in Jepsen.
type worker struct {
	r       *run
	slot    int
	process atomic.Int64
	client  Client // owned by the goroutine
	task    task   // reused for every op; the loadDriver writes it while the slot is idle
	work    chan *task
	done    chan<- completion // buffers one completion per worker
	exited  chan struct{}     // closed when the goroutine has ended
}

func (w *worker) loop(ctx context.Context) {
	defer close(w.exited)
	timer, release := newOpTimer(ctx)
	defer release()
	for t := range w.work {
		c := w.execute(ctx, t, timer)
		c.slot = w.slot
		w.done <- c
	}
	w.close()
}

// execute invokes a task's op, and records its invocation and completion.
func (w *worker) execute(ctx context.Context, t *task, timer *opTimer) (c completion) {
	defer Guard("the client of process "+strconv.Itoa(t.op.Process), &c.err)
	if t.closesClient {
		w.close()
		return completion{}
	}
	if !w.awaitTurn(ctx, t) || !w.ensureClient(ctx, t) || !t.state.CompareAndSwap(taskPending, taskInvoked) {
		return completion{}
	}
	op, err := w.r.test.Recorder.Record(t.op)
	if err != nil {
		return completion{err: err}
	}
	if !w.r.functions[op.F].ReadOnly {
		w.r.pendingWrites.Add(1)
		defer w.r.pendingWrites.Add(-1)
	}
	octx := timer.start(t.timeout)
	defer octx.Abort()
	op, harnessErr := invoke(octx, w.client, w.r.functions[op.F], op)
	if op.Type == histories.Info {
		w.close()
		w.process.Add(int64(w.r.test.slotCount()))
	}
	if !t.state.CompareAndSwap(taskInvoked, taskCompleted) {
		return completion{}
	}
	op, err = w.r.test.Recorder.Record(op)
	return completion{invoked: true, op: op, err: errors.Join(err, harnessErr)}
}

// awaitTurn delays a write while writes are suspended. It returns false if the load ends first.
func (w *worker) awaitTurn(ctx context.Context, t *task) bool {
	for w.r.writeSuspensions.Load() > 0 && !w.r.functions[t.op.F].ReadOnly {
		if !Sleep(ctx, openRetryDelay) {
			return false
		}
	}
	return true
}

// ensureClient opens a client if the worker has none, and reports whether it has one. It retries
// until the load ends or the task is abandoned.
func (w *worker) ensureClient(ctx context.Context, t *task) bool {
	// Only the first failure is a warning.
	for level := slog.LevelWarn; w.client == nil; level = slog.LevelDebug {
		if ctx.Err() != nil || t.state.Load() == taskAbandoned {
			return false
		}
		client, err := openClient(ctx, w.r.test.Cluster, t.op.Process)
		if err == nil {
			w.client = client
			return true
		}
		w.r.test.Logger.Log(ctx, level, "no client", "process", t.op.Process, "err", err)
		if !Sleep(ctx, openRetryDelay) {
			return false
		}
	}
	return true
}

func (w *worker) close() {
	if w.client == nil {
		return
	}
	if err := closeClient(w.client); err != nil {
		w.r.test.Logger.Debug("closing a client", "process", w.process.Load(), "err", err)
	}
	w.client = nil
}

// openClient calls Cluster.Open, and converts a panic into an error.
func openClient(ctx context.Context, c Cluster, process int) (client Client, err error) {
	defer Guard("opening a client", &err)
	client, err = c.Open(ctx, process)
	if err == nil && client == nil {
		err = fmt.Errorf("the cluster returned neither a client nor an error for process %d", process)
	}
	return client, err
}

func closeClient(c Client) (err error) {
	defer Guard("closing a client", &err)
	return c.Close()
}
