package recorded

import "github.com/assay-project/assay/histories"

// Sessions maps the invocation index of each successful operation to that of the first operation
// of its session. A session is a series of operations that one process certainly sent over one connection.
//
// A client may keep one node for its reads and another for its writes. It may have reconnected after an error,
// or when it moves to another node, so either ends all its sessions.
func (r *Run) Sessions() map[int64]int64 {
	type client struct {
		nodeByKind  map[bool]string // by whether the operation is a read
		firstByNode map[string]int64
	}
	clients, sessions := make(map[int]client), make(map[int64]int64)
	for inv, done := range r.Walk() {
		if done == nil || done.Type != histories.OK {
			if done == nil || !done.IsMismatch() {
				delete(clients, inv.Process)
			}
			continue
		}
		isRead := inv.F == histories.Get || inv.F == histories.Poll || inv.F == histories.Final
		c, isKnown := clients[inv.Process]
		if previous, hasNode := c.nodeByKind[isRead]; !isKnown || hasNode && previous != done.Node {
			c = client{make(map[bool]string), make(map[string]int64)}
			clients[inv.Process] = c
		}
		if _, isOpen := c.firstByNode[done.Node]; !isOpen {
			c.firstByNode[done.Node] = inv.Index
		}
		c.nodeByKind[isRead], sessions[inv.Index] = done.Node, c.firstByNode[done.Node]
	}
	return sessions
}
