package conformance

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/assay-project/assay/broker/events"
)

// invariantChecker checks the nodes' events for two invariants that hold in every mode, even where
// clients could not observe a violation: each epoch has at most one leader, and a leader's commit
// position never decreases. Call reset before use.
type invariantChecker struct {
	mu         sync.Mutex // guards the following fields
	leaders    map[epochKey]int32
	committed  map[replicaKey]commitPoint
	violations []error
	emptied    []int64 // the offsets of all events.Emptied
}

// epochKey identifies a leader epoch of a replication group, or of a partition that has its own
// log.
type epochKey struct {
	group, epoch int32
	topic        uint64
	partition    int32
}

// replicaKey identifies one node's replica of a log.
type replicaKey struct {
	node      int32
	topic     uint64
	partition int32
}

// commitPoint is a leader's latest commit position, with its epoch.
type commitPoint struct {
	epoch int32
	end   int64
}

// sinkFor returns the event sink for one broker process. It ignores events after the process is
// killed.
func (c *invariantChecker) sinkFor(node, group int32, killed *atomic.Bool) events.Sink {
	return func(e events.Event) {
		if killed.Load() {
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		replica := replicaKey{node, e.Topic, e.Partition}
		switch e.Kind {
		case events.Led:
			key := epochKey{group, e.Epoch, e.Topic, e.Partition}
			if other, ok := c.leaders[key]; ok && other != node {
				c.violations = append(c.violations,
					fmt.Errorf("node %d leads epoch %d, which node %d has led", node, e.Epoch, other))
			}
			c.leaders[key] = node
			delete(c.committed, replica) // tracking restarts whenever a node becomes leader
		case events.Emptied:
			c.emptied = append(c.emptied, e.Offset)
		case events.Committed:
			if previous := c.committed[replica]; previous.epoch == e.Epoch && e.End < previous.end {
				c.violations = append(c.violations,
					fmt.Errorf("node %d commits up to %d in epoch %d, after %d", node, e.End, e.Epoch, previous.end))
			}
			c.committed[replica] = commitPoint{epoch: e.Epoch, end: e.End}
		}
	}
}

// err returns all violations found so far, or nil.
func (c *invariantChecker) err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return errors.Join(c.violations...)
}

// reset clears the recorded leaders and commit positions. It is called at the start of a test, and
// after all disks are restored from backups.
func (c *invariantChecker) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leaders, c.committed = make(map[epochKey]int32), make(map[replicaKey]commitPoint)
}

// EmptiedOffsets returns the offsets at which the nodes have so far reported that an empty log continues.
func (w *World) EmptiedOffsets() []int64 {
	w.invariants.mu.Lock()
	defer w.invariants.mu.Unlock()
	return slices.Clone(w.invariants.emptied)
}
