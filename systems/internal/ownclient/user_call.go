package ownclient

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"
)

// returnTimeout is how long the user's code may take to return once its sockets are closed.
const returnTimeout = 100 * time.Millisecond

var (
	// errAbandoned means that a call still runs, so the caller must not read what the call writes.
	errAbandoned = errors.New("the call has not returned")
	errPanicked  = errors.New("panicked")
)

// userCall runs the user's code on its own goroutine, because a library may ignore its context.
type userCall struct {
	done chan struct{} // closed after err is set
	err  error
}

func startCall(do func() error) *userCall {
	c := &userCall{done: make(chan struct{}), err: errors.New("the call ended its goroutine")}
	go func() {
		defer close(c.done)
		defer func() {
			if p := recover(); p != nil {
				c.err = fmt.Errorf("%w: %v\n%s", errPanicked, p, debug.Stack())
			}
		}()
		c.err = do()
	}()
	return c
}

func (c *userCall) awaitOrAbandon(name string) error {
	select {
	case <-c.done:
		return c.err
	case <-time.After(returnTimeout):
	}
	go func() {
		if <-c.done; errors.Is(c.err, errPanicked) {
			slog.Error("an abandoned call of the client panicked", "call", name, "err", c.err)
		}
	}()
	return errAbandoned
}
