package ownclient

// This file receives the messages of one consuming connection. A call of Receive outlasts the
// dequeue that started it, because canceling it could drop a message or interrupt the subscribe
// request. The next dequeue takes its result.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
)

// emptyWait is how long a dequeue waits for a message before it reports an empty queue.
const emptyWait = 100 * time.Millisecond

var (
	errConnectionLost = errors.New("the node closed the connection")
	errNotSubscribed  = errors.New("no response to the subscription")
	// errNeverDelivered marks the failure of a connection that had only reported an empty queue. It may
	// never have subscribed, so the history must show the failure, and not another node's response.
	errNeverDelivered = errors.New("the connection had delivered nothing")
)

// subscription is a connection that consumes. One goroutine uses it at a time.
type subscription struct {
	session[Queue]
	node int // an index into cluster.nodes

	receiveCtx    context.Context //nolint:containedctx // it lasts as long as the connection
	cancelReceive context.CancelFunc
	pending       *receiveCall // nil if no call of Receive has a result to be taken

	writesAtConnect int  // the writes of connect, which precede the subscription
	isSubscribed    bool // the node has responded since the first call of Receive
	hasDelivered    bool
	wasEmpty        bool      // the last dequeue got no message
	idleSince       time.Time // the last delivery, or else when it connected
}

// receiveCall is one call of the user's Receive.
type receiveCall struct {
	*userCall
	payload      string // set before done is closed
	writesBefore int
}

func (s *subscription) open(ctx context.Context) error {
	if err := s.ensureConnected(ctx); err != nil {
		return err
	}
	s.receiveCtx, s.cancelReceive = context.WithCancel(context.Background())
	s.writesAtConnect, s.idleSince = s.current.sockets.state().writes, time.Now()
	return nil
}

func (s *subscription) close() {
	s.cancelReceive()
	s.session.close()
}

// hasResult reports whether Receive has returned since the last dequeue.
func (s *subscription) hasResult() bool { return s.pending != nil && s.pending.hasReturned() }

func (s *subscription) hasMessage() bool { return s.hasResult() && s.pending.payload != "" }

func (s *subscription) hasFailed() bool { return s.hasResult() && !isEmptyResult(s.pending.err) }

// receive returns the next payload, or "" if the queue is empty. Silence means that only on an intact
// connection, and once the node has responded to the subscription, if needsResponse reports true.
func (s *subscription) receive(ctx context.Context, needsResponse func() bool) (string, error) {
	if s.hasResult() && !s.hasMessage() && isEmptyResult(s.pending.err) {
		s.pending = nil // it says nothing about the queue now
	}
	for wasAnswered := false; ; {
		call, err := s.awaitCall(ctx)
		if err != nil {
			return "", err
		}
		if call != nil && call.payload != "" {
			s.isSubscribed, s.hasDelivered, s.idleSince = true, true, time.Now()
			return call.payload, nil
		}
		state := s.current.sockets.state()
		isAnswered := state.writes > s.writesAtConnect && !state.isWaiting
		hasPolled := call != nil && state.writes > call.writesBefore && isAnswered
		switch {
		case state.writes == 0:
			return "", errBypassedDial
		case state.isLost && !hasPolled: // a library may hide that, and wait for ever
			return "", errConnectionLost
		}
		// A subscription may take several requests, and one look could fall between two of them.
		s.isSubscribed = s.isSubscribed || hasPolled || isAnswered && wasAnswered
		if s.isSubscribed || !needsResponse() {
			return "", nil
		}
		wasAnswered = isAnswered
		if call != nil && !harness.Sleep(ctx, emptyWait) {
			return "", fmt.Errorf("%w: %w", errNotSubscribed, ctx.Err())
		}
	}
}

// awaitCall calls Receive unless a call is pending. It returns the call, or nil if that has not
// returned within emptyWait.
func (s *subscription) awaitCall(ctx context.Context) (*receiveCall, error) {
	if s.pending == nil {
		c, call, receiveCtx := s.current, &receiveCall{writesBefore: s.current.sockets.state().writes}, s.receiveCtx
		call.userCall = s.calls.start("Receive", func() (err error) {
			call.payload, err = c.methods.Receive(receiveCtx)
			return err
		})
		s.pending, c.lastCall = call, call.userCall
	}
	select {
	case <-s.pending.done:
	case <-time.After(emptyWait):
		return nil, nil //nolint:nilnil // the call goes on
	case <-ctx.Done():
		if !s.isSubscribed {
			return nil, fmt.Errorf("%w: %w", errNotSubscribed, ctx.Err())
		}
		return nil, fmt.Errorf("no response: %w", ctx.Err())
	}
	call := s.pending
	s.pending = nil
	if !isEmptyResult(call.err) {
		return nil, call.err
	}
	return call, nil
}

// isEmptyResult reports whether an error of Receive is nil, or a timeout that the user has set.
func isEmptyResult(err error) bool {
	return err == nil || err == context.DeadlineExceeded //nolint:errorlint // a wrapped one is a failed request
}
