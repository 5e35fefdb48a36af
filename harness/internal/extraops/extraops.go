// Package extraops records the requests that a client sends on its own initiative, such as deliberate
// retries. No worker invokes them, so the client finds the run's Recorder in its context.
package extraops

import (
	"cmp"
	"context"
	"sync"

	"github.com/assay-project/assay/histories"
)

// Recorder adds operations to a history, each under a process number of its own while it is in
// progress. It is safe for concurrent use. A nil Recorder records nothing.
type Recorder struct {
	history *histories.Recorder

	mu          sync.Mutex // guards the fields below
	nextProcess int
	idle        []int // processes that may be reused
	closed      bool
	err         error // the first failure to record
}

type contextKey struct{}

// New returns a Recorder that numbers its processes from firstProcess, and a context that has it.
func New(ctx context.Context, history *histories.Recorder, firstProcess int) (context.Context, *Recorder) {
	r := &Recorder{history: history, nextProcess: firstProcess}
	return context.WithValue(ctx, contextKey{}, r), r
}

// From returns the Recorder of a context, or nil.
func From(ctx context.Context) *Recorder {
	r, _ := ctx.Value(contextKey{}).(*Recorder)
	return r
}

// Invoke records the invocation of op, and returns it with its process. Call it before the request
// is sent.
func (r *Recorder) Invoke(op histories.Op) histories.Op {
	if r == nil {
		return op
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	op.Type = histories.Invoke
	// Checkers expect a process to poll from where its last poll ended, so a poll needs a new one.
	if last := len(r.idle) - 1; last >= 0 && op.F != histories.Poll {
		op.Process = r.idle[last]
		r.idle = r.idle[:last]
	} else {
		op.Process = r.nextProcess
		r.nextProcess++
	}
	r.record(op)
	return op
}

// Complete records a completion: the result of Invoke, with its Type and results set.
func (r *Recorder) Complete(op histories.Op) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.record(op)
	if op.Type != histories.Info {
		r.idle = append(r.idle, op.Process)
	}
}

func (r *Recorder) record(op histories.Op) {
	if !r.closed {
		_, err := r.history.Record(op)
		r.err = cmp.Or(r.err, err)
	}
}

// Close ends the recording, and returns its first error. Operations in progress stay incomplete.
func (r *Recorder) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	return r.err
}
