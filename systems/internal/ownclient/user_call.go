package ownclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/harness"
)

const (
	// returnTimeout is how long a request waits for the user's code once its sockets are closed.
	returnTimeout = 100 * time.Millisecond
	// hangTimeout is how much longer that code may run before it counts as hung.
	hangTimeout = 3 * time.Second
)

// errAbandoned means that a call still runs, so the caller must not read what the call writes.
var errAbandoned = errors.New("the call has not returned")

// userCalls starts all calls of the user's code in a run, and notices those that panic or hang. It is safe
// for concurrent use.
type userCalls struct {
	panicked    context.Context //nolint:containedctx // it is an event, and belongs to no request
	reportPanic context.CancelCauseFunc

	mu         sync.Mutex // guards the fields below
	abandoned  []*userCall
	rejections map[harness.NodeID]time.Time
}

var _ harness.UserClient = (*userCalls)(nil)

func newUserCalls() *userCalls {
	u := &userCalls{rejections: make(map[harness.NodeID]time.Time)}
	u.panicked, u.reportPanic = context.WithCancelCause(context.Background())
	return u
}

// Panicked implements harness.UserClient.
func (u *userCalls) Panicked() context.Context { return u.panicked }

// Rejections implements harness.UserClient.
func (u *userCalls) Rejections() map[harness.NodeID]time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	return maps.Clone(u.rejections)
}

// addRejections notes the nodes that rejected a write which another has just acknowledged.
func (u *userCalls) addRejections(nodes []harness.NodeID) {
	for _, n := range nodes {
		u.mu.Lock()
		if _, known := u.rejections[n]; !known {
			u.rejections[n] = time.Now()
		}
		u.mu.Unlock()
	}
}

// HungCalls implements harness.UserClient.
func (u *userCalls) HungCalls() (names []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, c := range u.abandoned {
		if !c.hasReturned() && time.Since(c.abandonedAt) > hangTimeout && !slices.Contains(names, c.name) {
			names = append(names, c.name)
		}
	}
	return names
}

// userCall runs the user's code on its own goroutine, because a library may ignore its context.
type userCall struct {
	name        string        // of the user's method
	done        chan struct{} // closed after err is set
	err         error
	abandonedAt time.Time
}

func (u *userCalls) start(name string, do func() error) *userCall {
	c := &userCall{name: name, done: make(chan struct{}), err: errors.New("the call ended its goroutine")}
	go func() {
		defer close(c.done)
		defer func() {
			if p := recover(); p != nil {
				c.err = fmt.Errorf("panicked: %v", p)
				u.reportPanic(fmt.Errorf("the client's %s %w\n%s", name, c.err, debug.Stack()))
			}
		}()
		c.err = do()
	}()
	return c
}

// awaitOrAbandon returns the call's error, or errAbandoned.
func (u *userCalls) awaitOrAbandon(c *userCall) error {
	if c.awaitBriefly() {
		return c.err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	c.abandonedAt = time.Now()
	u.abandoned = append(slices.DeleteFunc(u.abandoned, (*userCall).hasReturned), c)
	return errAbandoned
}

// awaitBriefly reports whether the call returns within returnTimeout.
func (c *userCall) awaitBriefly() bool {
	select {
	case <-c.done:
		return true
	case <-time.After(returnTimeout):
		return c.hasReturned()
	}
}

func (c *userCall) hasReturned() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}
