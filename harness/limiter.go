package harness

import (
	"context"
	"sync/atomic"
	"time"
)

// limiter is context.WithTimeout for one op after the other. All ops share one timer and one link
// to the parent: making them for each op is a twentieth of a simulation's work. Only one goroutine
// may call start.
type limiter struct {
	parent context.Context
	timer  *time.Timer
	latest atomic.Pointer[opContext]
}

// newLimiter returns a limiter, and a function that releases it.
func newLimiter(parent context.Context) (_ *limiter, release func()) {
	l := &limiter{parent: parent}
	l.timer = time.AfterFunc(time.Hour, l.check)
	stop := context.AfterFunc(parent, l.check)
	return l, func() {
		l.timer.Stop()
		stop()
	}
}

// start returns the context of the next op. The caller must abort it before it starts another.
func (l *limiter) start(limit time.Duration) *opContext {
	op := &opContext{Context: l.parent, deadline: time.Now().Add(limit), done: make(chan struct{})}
	l.latest.Store(op)
	l.timer.Reset(limit)
	if limit <= 0 || l.parent.Err() != nil {
		l.check()
	}
	return op
}

// check ends the latest op if it is over. The timer may have fired for an earlier one.
func (l *limiter) check() {
	switch op := l.latest.Load(); {
	case op == nil:
	case l.parent.Err() != nil:
		op.end(l.parent.Err())
	case !time.Now().Before(op.deadline):
		op.end(context.DeadlineExceeded)
	}
}

// opContext is the context of one op.
type opContext struct {
	context.Context
	deadline time.Time
	ended    atomic.Bool
	err      error // set before done is closed
	done     chan struct{}
}

// Deadline implements context.Context.
func (c *opContext) Deadline() (time.Time, bool) {
	if end, ok := c.Context.Deadline(); ok && end.Before(c.deadline) {
		return end, true
	}
	return c.deadline, true
}

// Done implements context.Context.
func (c *opContext) Done() <-chan struct{} { return c.done }

// Err implements context.Context.
func (c *opContext) Err() error {
	select {
	case <-c.done:
		return c.err
	default:
		return nil
	}
}

// Abort cancels the context. So a client whose Close ends its op needs no context of its own.
func (c *opContext) Abort() { c.end(context.Canceled) }

func (c *opContext) end(err error) {
	if !c.ended.Swap(true) {
		c.err = err
		close(c.done)
	}
}
