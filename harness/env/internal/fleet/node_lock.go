package fleet

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/assay-project/assay/harness"
)

// Turn is a node's lock, which serializes the operations on that node. Unlike with sync.Mutex, a
// context can cancel the wait.
type Turn struct {
	ID  harness.NodeID
	sem chan struct{} // capacity 1; full while the lock is held
}

// NewNodeLock returns an unlocked lock for a node.
func NewNodeLock(id harness.NodeID) Turn { return Turn{ID: id, sem: make(chan struct{}, 1)} }

// Lock acquires the lock, or fails when ctx is done.
func (t *Turn) Lock(ctx context.Context) error {
	select {
	case t.sem <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for a concurrent operation on node %s: %w", t.ID, context.Cause(ctx))
	}
}

// Unlock releases the lock.
func (t *Turn) Unlock() { <-t.sem }

func (t *Turn) nodeLock() *Turn { return t }

// Node is an environment's node type. It satisfies this interface by embedding its lock, a Turn.
type Node interface{ nodeLock() *Turn }

// Find returns the node with the given ID.
func Find[N Node](nodes []N, id harness.NodeID) (zero N, err error) {
	var known []harness.NodeID
	for _, n := range nodes {
		if n.nodeLock().ID == id {
			return n, nil
		}
		known = append(known, n.nodeLock().ID)
	}
	return zero, fmt.Errorf("unknown node %q (want one of %v)", id, known)
}

// WithNode calls fn with the node's lock held. The context passed to fn is canceled when the
// cluster stops.
func WithNode[N Node](ctx context.Context, l *Lifecycle, nodes []N, id harness.NodeID, fn func(context.Context, N) (harness.Effect, error)) (harness.Effect, error) {
	n, err := Find(nodes, id)
	if err = cmp.Or(l.Usable(), err); err != nil {
		return harness.Effect{}, err
	}
	ctx, release := l.Bound(ctx)
	defer release()
	if err := n.nodeLock().Lock(ctx); err != nil {
		return harness.Effect{}, err
	}
	defer n.nodeLock().Unlock()
	if err := l.Usable(); err != nil { // the cluster may have stopped during the wait
		return harness.Effect{}, err
	}
	return fn(ctx, n)
}

// LockAll waits for the node operations in progress, and blocks new ones until release is called.
// It gives up after the timeout, because cleaning up while an operation hangs is better than not
// cleaning up.
func LockAll[N Node](ctx context.Context, nodes []N, timeout time.Duration) (release func()) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var held []*Turn
	for _, n := range nodes {
		if n.nodeLock().Lock(ctx) == nil {
			held = append(held, n.nodeLock())
		}
	}
	return func() {
		for _, t := range held {
			t.Unlock()
		}
	}
}
