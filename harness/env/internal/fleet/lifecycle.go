package fleet

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// ErrStopped is returned (wrapped) when a cluster is used after Stop.
var ErrStopped = errors.New("the cluster has been stopped")

// Lifecycle tracks whether a cluster has been started or stopped. A cluster starts once, and may be
// stopped at any time. The methods may be called concurrently.
type Lifecycle struct {
	ctx    context.Context // canceled by End
	cancel context.CancelFunc
	usable atomic.Bool

	mu        sync.Mutex    // guards startDone
	startDone chan struct{} // closed when Start has returned; nil before Start
}

// NewLifecycle returns the lifecycle of a cluster that has not been started.
func NewLifecycle() *Lifecycle {
	ctx, cancel := context.WithCancel(context.Background())
	return &Lifecycle{ctx: ctx, cancel: cancel}
}

// Over reports whether the cluster has been stopped by End.
func (l *Lifecycle) Over() bool { return l.ctx.Err() != nil }

// Up marks the cluster as usable: startup has progressed far enough for node operations.
func (l *Lifecycle) Up() { l.usable.Store(true) }

// Usable returns nil between Up and End. Otherwise it returns the reason why the nodes cannot be
// used.
func (l *Lifecycle) Usable() error {
	switch {
	case l.Over():
		return ErrStopped
	case !l.usable.Load():
		return errors.New("the cluster was not started")
	}
	return nil
}

// Bound derives a context that is also canceled when the cluster stops, with the cause ErrStopped.
func (l *Lifecycle) Bound(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	unregister := context.AfterFunc(l.ctx, func() { cancel(ErrStopped) })
	return ctx, func() {
		unregister()
		cancel(context.Canceled)
	}
}

// Start calls start with a context that End cancels. It fails if the cluster has already been
// started or stopped.
func (l *Lifecycle) Start(ctx context.Context, start func(context.Context) error) error {
	if err := l.beginStart(); err != nil {
		return err
	}
	defer close(l.startDone)
	ctx, release := l.Bound(ctx)
	defer release()
	return start(ctx)
}

func (l *Lifecycle) beginStart() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.Over():
		return ErrStopped
	case l.startDone != nil:
		return errors.New("the cluster was already started; create a new one")
	}
	l.startDone = make(chan struct{})
	return nil
}

// End marks the cluster as stopped, and waits for a Start in progress to return. It is idempotent.
func (l *Lifecycle) End(ctx context.Context) error {
	l.cancel()
	l.mu.Lock()
	startDone := l.startDone
	l.mu.Unlock()
	if startDone == nil {
		return nil
	}
	select {
	case <-startDone:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("stop the cluster: a start is still in progress: %w", ctx.Err())
	}
}
