// Package fleet implements the cluster lifecycle for the real-time environments. It serialises
// start-up, node operations and shutdown. Each environment provides the means to start and signal a
// process.
package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// Waits of a cluster.
const (
	ReadyPoll    = 20 * time.Millisecond // between two questions whether a cluster is ready
	ListenTime   = 30 * time.Second      // for a node that starts to listen
	DialTime     = 5 * time.Second       // for one attempt to connect
	ShutdownTime = 10 * time.Second      // for a node to end by itself after SIGTERM
	HoldTime     = 15 * time.Second      // of a stop, for operations on nodes
)

// ShutdownTimeOf is ShutdownTime for a system. One that starts slowly also ends slowly.
func ShutdownTimeOf(s *target.System) time.Duration {
	return max(ShutdownTime, (s.StartTime / 3).Truncate(time.Second))
}

// ErrStopped is returned (wrapped) when a cluster is used after Stop.
var ErrStopped = errors.New("the cluster has been stopped")

// Life is the life of a cluster: it starts once, and may be stopped at any time. Its methods may be
// called concurrently.
type Life struct {
	ctx context.Context // ends with End
	end context.CancelFunc
	up  atomic.Bool

	mu   sync.Mutex    // guards idle
	idle chan struct{} // closed when Start has returned; nil before Start
}

// NewLife returns the life of a cluster that was not started.
func NewLife() *Life {
	ctx, end := context.WithCancel(context.Background())
	return &Life{ctx: ctx, end: end}
}

// Over reports whether End was called.
func (l *Life) Over() bool { return l.ctx.Err() != nil }

// Up notes that the start has come so far that nodes can be used.
func (l *Life) Up() { l.up.Store(true) }

// Usable says why nodes cannot be used; nil between Up and End.
func (l *Life) Usable() error {
	switch {
	case l.Over():
		return ErrStopped
	case !l.up.Load():
		return errors.New("the cluster was not started")
	}
	return nil
}

// Bound returns a context that also ends with End, with the cause ErrStopped.
func (l *Life) Bound(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	forget := context.AfterFunc(l.ctx, func() { cancel(ErrStopped) })
	return ctx, func() {
		forget()
		cancel(context.Canceled)
	}
}

// Start calls start with a Bound context, unless the cluster was started or stopped before.
func (l *Life) Start(ctx context.Context, start func(context.Context) error) error {
	if err := l.begin(); err != nil {
		return err
	}
	defer close(l.idle)
	ctx, release := l.Bound(ctx)
	defer release()
	return start(ctx)
}

func (l *Life) begin() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.Over():
		return ErrStopped
	case l.idle != nil:
		return errors.New("the cluster was already started; create a new one")
	}
	l.idle = make(chan struct{})
	return nil
}

// End ends the life, and waits until no Start is under way. It may be called again.
func (l *Life) End(ctx context.Context) error {
	l.end()
	l.mu.Lock()
	idle := l.idle
	l.mu.Unlock()
	if idle == nil {
		return nil
	}
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("stop the cluster: a start is still in progress: %w", ctx.Err())
	}
}

// Turn makes the operations on one node serial. It is a lock that can be waited for with a context.
type Turn struct {
	ID   harness.NodeID
	held chan struct{} // of size 1
}

// NewTurn returns the turn of a node, which nobody holds.
func NewTurn(id harness.NodeID) Turn { return Turn{ID: id, held: make(chan struct{}, 1)} }

// Lock waits for the turn.
func (t *Turn) Lock(ctx context.Context) error {
	select {
	case t.held <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for a concurrent operation on node %s: %w", t.ID, context.Cause(ctx))
	}
}

// Unlock gives the turn up.
func (t *Turn) Unlock() { <-t.held }

func (t *Turn) turn() *Turn { return t }

// Node is an environment's node. It embeds a Turn.
type Node interface{ turn() *Turn }

// Find finds a node by its name.
func Find[N Node](nodes []N, id harness.NodeID) (none N, err error) {
	var known []harness.NodeID
	for _, n := range nodes {
		if n.turn().ID == id {
			return n, nil
		}
		known = append(known, n.turn().ID)
	}
	return none, fmt.Errorf("unknown node %q (want one of %v)", id, known)
}

// With does something to a node while nobody else does. It gives do a Bound context.
func With[N Node](ctx context.Context, l *Life, nodes []N, id harness.NodeID, do func(context.Context, N) (harness.Effect, error)) (harness.Effect, error) {
	n, err := Find(nodes, id)
	if err = cmp.Or(l.Usable(), err); err != nil {
		return harness.Effect{}, err
	}
	ctx, release := l.Bound(ctx)
	defer release()
	if err := n.turn().Lock(ctx); err != nil {
		return harness.Effect{}, err
	}
	defer n.turn().Unlock()
	if err := l.Usable(); err != nil { // a stop came first
		return harness.Effect{}, err
	}
	return do(ctx, n)
}

// Hold waits for what is being done to nodes, and keeps anything else from being done until
// release. It does not wait for ever: cleaning up while an operation hangs is better than not at
// all.
func Hold[N Node](ctx context.Context, nodes []N, limit time.Duration) (release func()) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var held []*Turn
	for _, n := range nodes {
		if n.turn().Lock(ctx) == nil {
			held = append(held, n.turn())
		}
	}
	return func() {
		for _, t := range held {
			t.Unlock()
		}
	}
}

// CheckName returns an error if a name cannot be a part of the name of a file or a container. names
// says which of them it is for.
func CheckName(what, name, names string) error {
	const longest = 64
	for _, r := range name {
		if (r < 'a' || r > 'z') && (r < '0' || r > '9') && r != '-' {
			return fmt.Errorf("bad %s %q (want only a-z, 0-9 and -, since it names %s)", what, name, names)
		}
	}
	if name == "" || len(name) > longest {
		return fmt.Errorf("bad %s %q (want 1 to %d characters)", what, name, longest)
	}
	return nil
}

// Addr returns the address of a port of a node. While s is nil, the port has only its name, and so
// has the node while host is invalid.
func Addr(s *target.System, id harness.NodeID, host netip.Addr, port string) string {
	if s != nil {
		for _, p := range s.PortsOf(id) {
			if p.Name == port {
				port = strconv.Itoa(p.Number)
			}
		}
	}
	if !host.IsValid() {
		return net.JoinHostPort(string(id), port)
	}
	return net.JoinHostPort(host.String(), port)
}

// Log returns the path of a node's log in a directory.
func Log(dir string, id harness.NodeID) string { return filepath.Join(dir, string(id)+".log") }

// Panics returns the panics in the nodes' logs. Without a directory, there are none.
func Panics(dir string, nodes []harness.NodeID) []harness.Panic {
	if dir == "" {
		return nil
	}
	return harness.PanicsIn(nodes, func(n harness.NodeID) string { return Log(dir, n) })
}

// Killed returns the effect of a kill. pid is 0 where the number of the process means nothing.
func Killed(id harness.NodeID, pid int) harness.Effect {
	if pid == 0 {
		return harness.Effect{Count: 1, Text: fmt.Sprintf("%s killed", id)}
	}
	return harness.Effect{Count: 1, Text: fmt.Sprintf("%s killed (process %d gone)", id, pid)}
}

// Wiped returns the effect of a wipe that has deleted size bytes, and may have killed the node.
func Wiped(id harness.NodeID, killed bool, size int64) harness.Effect {
	switch {
	case killed:
		return harness.Effect{Count: 1, Text: fmt.Sprintf("%s killed, its disk with %d bytes deleted", id, size)}
	case size > 0:
		return harness.Effect{Count: 1, Text: fmt.Sprintf("%s was down, its disk with %d bytes deleted", id, size)}
	}
	return harness.Effect{}
}
