// Package watch wakes goroutines that wait for the next change of something. One channel can wait
// for changes of many things. The package does not say what has changed.
package watch

import (
	"container/list"
	"sync"
	"sync/atomic"

	"github.com/assay-project/assay/broker/internal/task"
)

// Group is the set of channels that wait for changes of one thing. The zero value is empty. Any
// goroutine may call its methods.
type Group struct {
	some atomic.Bool // all is not empty: telling nobody costs next to nothing

	mu  sync.Mutex // guards all
	all list.List  // of chan<- struct{}, oldest first
}

// Add makes Tell send to wake, without blocking, until remove is called. With a channel of capacity
// 1, no change is missed if the caller reads the state after Add.
func (g *Group) Add(wake chan<- struct{}) (remove func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	e := g.all.PushBack(wake)
	g.some.Store(true)
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.all.Remove(e)
		g.some.Store(g.all.Len() > 0)
	}
}

// Tell wakes everyone.
func (g *Group) Tell() {
	if !g.some.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for e := g.all.Front(); e != nil; e = e.Next() {
		task.Wake(e.Value.(chan<- struct{}))
	}
}
