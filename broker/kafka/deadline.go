package kafka

import (
	"context"
	"time"
)

// deadline is context.WithDeadline for one request after the other. It uses the same context again
// until a deadline passes, because a new one for each small Produce request is a large part of its
// cost. Only one goroutine may call start and stop.
type deadline struct {
	ctx   *expiring // nil before the first request, and after a deadline has passed
	timer *time.Timer
}

// expiring is a context that is canceled with the cause context.DeadlineExceeded.
type expiring struct {
	context.Context
	expire func()
}

// Err implements context.Context.
func (e *expiring) Err() error { return context.Cause(e.Context) }

// start returns a context that ends at a moment, or with parent, which must be the same in every
// call. It must not be used after stop.
func (d *deadline) start(parent context.Context, at time.Time) context.Context {
	left := time.Until(at)
	if d.ctx == nil {
		ctx, cancel := context.WithCancelCause(parent)
		d.ctx = &expiring{ctx, func() { cancel(context.DeadlineExceeded) }}
		d.timer = time.AfterFunc(left, d.ctx.expire)
	} else {
		d.timer.Reset(left)
	}
	if left <= 0 { // the timer would be a moment late
		d.timer.Stop()
		d.ctx.expire()
	}
	return d.ctx
}

// stop ends the request.
func (d *deadline) stop() {
	if d.ctx != nil && !d.timer.Stop() {
		d.ctx = nil
	}
}
