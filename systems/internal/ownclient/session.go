package ownclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// errBypassedDial is returned when a request succeeds although nothing was sent through dial.
var errBypassedDial = errors.New("the client sent nothing through the dial function that it was given, so no fault could affect it")

// errUnansweredCAS replaces a mismatch that the node cannot have reported. A client may return false
// for any request that wrote nothing, but only a node's response says anything about the register.
var errUnansweredCAS = errors.New("the client returned false, although the node did not respond")

// session is a user's connection to one node. It connects on demand, and again after an error. One
// goroutine uses it.
type session[M any] struct {
	calls   *userCalls
	connect Connector[M]
	addr    string
	dial    target.DialFunc
	anyHost bool // the connection may also dial other nodes

	current *connection[M] // nil while it is not connected
}

// connection is what one call of connect has opened. An abandoned call keeps it, and so shares nothing
// with later calls.
type connection[M any] struct {
	sockets  *sockets
	methods  M
	conn     any
	lastCall *userCall
}

// call runs one request, and returns soon after ctx ends. Its error begins with name, which is the user's
// method, and wraps harness.ErrNotApplied only if the request can have no effect.
func (s *session[M]) call(ctx context.Context, name string, request func(M) error) error {
	if err := s.ensureConnected(ctx); err != nil {
		return err
	}
	if err := s.send(ctx, name, request); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func (s *session[M]) ensureConnected(ctx context.Context) error {
	if s.current != nil {
		return nil
	}
	c := &connection[M]{sockets: &sockets{addr: s.addr, anyHost: s.anyHost, dialNode: s.dial, open: make(map[*socket]bool)}}
	s.current = c
	connect, addr := s.connect, s.addr
	err := s.run(ctx, "connect", func() (err error) {
		c.methods, c.conn, err = connect(ctx, addr, c.sockets.dial)
		return err
	})
	if err != nil {
		s.close()
		return fmt.Errorf("%.0wconnect: %w", harness.ErrNotApplied, err)
	}
	return nil
}

func (s *session[M]) send(ctx context.Context, name string, request func(M) error) error {
	c := s.current
	c.sockets.beginRequest()
	err := s.run(ctx, name, func() error { return request(c.methods) })
	isRefusal := errors.Is(err, harness.ErrNotApplied)
	if err != nil && !isRefusal || ctx.Err() != nil {
		s.close() // a late response would be mistaken for the next one
	}
	switch wrote, dialFailed := c.sockets.activity(); {
	case err == nil && !wrote:
		return errBypassedDial
	case errors.Is(err, errCASMismatch) && (!wrote || dialFailed || c.sockets.lostRequest() || ctx.Err() != nil):
		s.close()
		return notApplied(errUnansweredCAS)
	case err != nil && !isRefusal && dialFailed && !wrote && !errors.Is(err, errAbandoned):
		return notApplied(err)
	}
	return err
}

// run calls do, and closes the sockets if ctx ends first, so that users need set no deadlines.
func (s *session[M]) run(ctx context.Context, name string, do func() error) error {
	c := s.current
	c.lastCall = s.calls.start(name, do)
	select {
	case <-c.lastCall.done:
	case <-ctx.Done():
		c.sockets.close()
	}
	switch err := s.calls.awaitOrAbandon(c.lastCall); {
	case errors.Is(err, errAbandoned):
		return fmt.Errorf("no response: %w, and %w", ctx.Err(), err)
	case err == nil, ctx.Err() == nil, errors.Is(err, harness.ErrNotApplied):
		return err
	}
	return fmt.Errorf("no response: %w", ctx.Err())
}

// close leaves the user's Close behind if it blocks. No request waits for it, so it never counts as hung.
func (s *session[M]) close() {
	c := s.current
	if c == nil {
		return
	}
	s.current = nil
	c.sockets.close() // first, so that the user's Close can flush nothing
	s.calls.start("Close", func() error {
		<-c.lastCall.done // a connection need not be safe for concurrent use
		if closer, ok := c.conn.(io.Closer); ok {
			_ = closer.Close() // it fails on the closed sockets
		}
		return nil
	}).awaitBriefly()
}

func notApplied(err error) error { return fmt.Errorf("%w: %w", harness.ErrNotApplied, err) }

// sockets tracks what a user's connection has opened and sent. It is safe for concurrent use, because
// libraries dial and write in the background.
type sockets struct {
	addr     string
	anyHost  bool
	dialNode target.DialFunc

	mu         sync.Mutex       // guards the fields below; not held during I/O
	open       map[*socket]bool // nil after close
	writes     int              // to all sockets so far
	isLost     bool             // a socket has failed, or the node has closed it
	wrote      bool             // since beginRequest, like the fields below
	dialFailed bool
	broke      bool // a socket failed between a request and its response
}

func (s *sockets) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := s.dialOwnNode(ctx, network, address)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != nil:
		s.dialFailed = true
		return nil, err
	case s.open == nil:
		return nil, errors.Join(net.ErrClosed, conn.Close())
	}
	tracked := &socket{Conn: conn, owner: s}
	s.open[tracked] = true
	return tracked, nil
}

func (s *sockets) dialOwnNode(ctx context.Context, network, address string) (net.Conn, error) {
	s.mu.Lock()
	isClosed := s.open == nil
	s.mu.Unlock()
	if isClosed { // an abandoned call may retry for ever
		return nil, net.ErrClosed
	}
	own, _, _ := net.SplitHostPort(s.addr)
	if host, _, _ := net.SplitHostPort(address); host != own && !s.anyHost {
		return nil, fmt.Errorf("a connection to %s may not dial %s: return ErrNotApplied instead of following a redirect", s.addr, address)
	}
	return s.dialNode(ctx, network, address)
}

func (s *sockets) beginRequest() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wrote, s.dialFailed, s.broke = false, false, false
}

func (s *sockets) activity() (wrote, dialFailed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.wrote, s.dialFailed
}

// socketState describes all sockets of a connection.
type socketState struct {
	writes    int
	isLost    bool
	isWaiting bool // some open socket has read nothing since its last write
}

func (s *sockets) state() socketState {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := socketState{writes: s.writes, isLost: s.isLost}
	for socket := range s.open {
		state.isWaiting = state.isWaiting || socket.isWaiting
	}
	return state
}

func (s *sockets) lostRequest() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.broke
}

// close closes every socket. Nothing is sent afterwards.
func (s *sockets) close() {
	s.mu.Lock()
	open := s.open
	s.open = nil
	s.mu.Unlock()
	for socket := range open {
		_ = socket.Conn.Close()
	}
}

// socket is a connection that reports to its owner.
type socket struct {
	net.Conn
	owner *sockets
	// isWaiting means that nothing was read since the last write. owner.mu guards it.
	isWaiting bool
}

func (s *socket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	s.owner.mu.Lock()
	defer s.owner.mu.Unlock()
	s.isWaiting = s.isWaiting && n == 0
	s.owner.broke = s.owner.broke || err != nil && s.isWaiting
	if err != nil && s.owner.open[s] && !errors.Is(err, os.ErrDeadlineExceeded) {
		s.owner.isLost = true
	}
	return n, err
}

func (s *socket) Write(p []byte) (int, error) {
	s.owner.mu.Lock()
	isOpen := s.owner.open[s]
	s.owner.wrote, s.isWaiting = s.owner.wrote || isOpen, true
	s.owner.writes++
	s.owner.mu.Unlock()
	if !isOpen {
		return 0, net.ErrClosed
	}
	n, err := s.Conn.Write(p)
	if err != nil {
		s.owner.mu.Lock()
		s.owner.broke, s.owner.isLost = true, true
		s.owner.mu.Unlock()
	}
	return n, err
}

func (s *socket) Close() error {
	s.owner.mu.Lock()
	delete(s.owner.open, s)
	s.owner.mu.Unlock()
	return s.Conn.Close()
}
