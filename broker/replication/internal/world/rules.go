package world

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/assay-project/assay/broker/events"
)

// rules hold in every run of every mode, whatever clients see. They are checked on the nodes' disks
// and decisions. Call anew first.
type rules struct {
	mu        sync.Mutex // guards what follows
	led       map[term]int32
	committed map[copied]position
	bad       []error
}

// term is an epoch of a group, or of a partition that has its own log.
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

// of returns the sink of one process of a node. Events after its kill are ignored.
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
