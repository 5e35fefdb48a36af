package world

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/assay-project/assay/broker/events"
)

// rules are what no run of any mode may break, whatever clients see: they are judged on what the
// nodes' disks have and on what the nodes decide. Call anew first.
type rules struct {
	mu        sync.Mutex // guards what follows
	led       map[term]int32
	committed map[copied]position
	bad       []error
}

// term is an epoch of a group or, where each has a log of its own, of a partition.
type term struct {
	group, epoch int32
	topic        uint64
	partition    int32
}

// copied is what a node has of it.
type copied struct {
	node      int32
	topic     uint64
	partition int32
}

// position is how far a leader has committed.
type position struct {
	epoch int32
	end   int64
}

// of returns the sink of one process of a node. What it does after it was killed is not looked at.
func (r *rules) of(node, group int32, killed *atomic.Bool) events.Sink {
	return func(e events.Event) {
		if killed.Load() {
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		log := copied{node, e.Topic, e.Partition}
		switch e.Kind {
		case events.Led:
			at := term{group, e.Epoch, e.Topic, e.Partition}
			if other, ok := r.led[at]; ok && other != node {
				r.bad = append(r.bad, fmt.Errorf("node %d leads epoch %d, which node %d has led", node, e.Epoch, other))
			}
			r.led[at] = node
			delete(r.committed, log) // a leadership begins with nothing
		case events.Committed:
			if before := r.committed[log]; before.epoch == e.Epoch && e.End < before.end {
				r.bad = append(r.bad, fmt.Errorf("node %d commits up to %d in epoch %d, after %d", node, e.End, e.Epoch, before.end))
			}
			r.committed[log] = position{epoch: e.Epoch, end: e.End}
		}
	}
}

// broken returns what was broken.
func (r *rules) broken() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return errors.Join(r.bad...)
}

// anew forgets who has led: at the start, and after every disk was replaced by an older copy.
func (r *rules) anew() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.led, r.committed = make(map[term]int32), make(map[copied]position)
}
