package consensus

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
)

// gate holds those that wait until the log is flushed up to an index.
type gate struct {
	mu      sync.Mutex // guards what follows; held for in-memory work only
	flushed uint64     // index up to which the log is on the disk
	cuts    uint64     // number of truncations
	waiting []atGate
}

type atGate struct {
	index uint64
	done  chan error // has room for the one answer
}

// errCut is returned to a waiter whose entry was truncated.
var errCut = errors.New("a newer leader has replaced the entry")

// open lets everybody through from now on.
func (g *gate) open() { g.advance(math.MaxUint64, 0) }

// state returns the index up to which the log is flushed, and the number of truncations.
func (g *gate) state() (flushed, cuts uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.flushed, g.cuts
}

// advance notes that everything up to an index is flushed. cuts is from a call of state before the
// log's end was read: after a truncation, other entries have those indexes.
func (g *gate) advance(index, cuts uint64) {
	g.mu.Lock()
	var through []atGate
	if cuts == g.cuts {
		g.flushed = max(g.flushed, index)
		through = g.take(func(w atGate) bool { return w.index <= g.flushed })
	}
	g.mu.Unlock()
	for _, w := range through {
		w.done <- nil
	}
}

// cut notes that the log was cut, and ends at an index. It is called before anything is written
// again.
func (g *gate) cut(index uint64) {
	g.mu.Lock()
	g.cuts++
	if g.flushed != math.MaxUint64 {
		g.flushed = min(g.flushed, index)
	}
	gone := g.take(func(w atGate) bool { return w.index > index })
	g.mu.Unlock()
	for _, w := range gone {
		w.done <- errCut
	}
}

// take removes some of the waiters, and returns them. The caller holds mu.
func (g *gate) take(which func(atGate) bool) (taken []atGate) {
	g.waiting = slices.DeleteFunc(g.waiting, func(w atGate) bool {
		if which(w) {
			taken = append(taken, w)
			return true
		}
		return false
	})
	return taken
}

// await returns a channel that says once whether everything up to an index got flushed.
func (g *gate) await(index uint64) <-chan error {
	w := atGate{index: index, done: make(chan error, 1)}
	g.mu.Lock()
	through := index <= g.flushed
	if !through {
		g.waiting = append(g.waiting, w)
	}
	g.mu.Unlock()
	if through {
		w.done <- nil
	}
	return w.done
}

// wait waits until everything up to an index is flushed. The error is ctx's or errCut.
func (g *gate) wait(ctx context.Context, index uint64) error {
	if flushed, _ := g.state(); index <= flushed && ctx.Err() == nil {
		return nil
	}
	select {
	case err := <-g.await(index):
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
