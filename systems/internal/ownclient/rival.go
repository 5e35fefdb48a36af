package ownclient

// This file sends some writes to a second node that may lead. Clients otherwise stay with a leader
// that keeps acknowledging, and a split brain would go unnoticed.

import (
	"sync"
	"time"
)

// rivalInterval is the least time between two such writes.
const rivalInterval = time.Second

// rivalSearch spaces the writes of all clients. It is safe for concurrent use.
type rivalSearch struct {
	running sync.Mutex // held during a write, and only tried; guards the fields below
	next    time.Time
	turn    int
}

// tryRival sets writeNode to another node, if one may lead and is due. The caller then calls done
// after its write. Otherwise done is nil.
func (c *client) tryRival() (done func()) {
	s, began := &c.rivals, time.Now()
	if len(c.nodes) == 1 || !s.running.TryLock() {
		return nil
	}
	for i := 0; i < len(c.nodes) && began.After(s.next); i++ {
		if s.turn = (s.turn + 1) % len(c.nodes); c.mayHaveTakenOver(s.turn) {
			c.writeNode = s.turn
			return func() {
				s.next = time.Now().Add(rivalInterval + 4*time.Since(began)) // a frozen node must not occupy a client
				s.running.Unlock()
			}
		}
	}
	s.running.Unlock()
	return nil
}

// mayHaveTakenOver reports whether a node gets no writes, although it may lead beside writeNode. With
// Status, it must have become the leader after writeNode did. Without, any node of a queue may, because
// the backup of a pair activates on its own.
func (c *client) mayHaveTakenOver(node int) bool {
	current, other := c.node(c.nodes[c.writeNode]), c.node(c.nodes[node])
	isServed := func(n *sharedNode) bool { return time.Since(n.lastWrite()) < rivalInterval }
	if !isServed(current) || isServed(other) {
		return false
	}
	if c.Status == nil {
		return c.Queue != nil
	}
	return current.leads() && other.leaderSince.Load() > current.leaderSince.Load()
}
