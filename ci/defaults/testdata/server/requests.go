package main

import "time"

// writeTimeout is how long a write waits for its commit.
const writeTimeout = 10 * time.Second

// The values of response.Error.
const (
	errRejected      = "rejected"      // the request has no effect, and never will
	errIndeterminate = "indeterminate" // the write may still take effect
)

func (n *node) handleClient(c command) response {
	n.mu.Lock()
	result, leader := n.execute(c), n.leader
	n.mu.Unlock()
	knowsOtherLeader := leader != nobody && leader != n.self
	if *forwards && result.Error == errRejected && knowsOtherLeader {
		result = response{}
		if callOnce(n.peers[leader], peerRequest{Forward: &c}, &result) != nil {
			return response{Error: errIndeterminate}
		}
	}
	return result
}

func (n *node) execute(c command) response {
	isRead := c.Op == opGet || c.Op == opRead
	switch {
	case c.Op == opStatus:
		return response{Leader: n.leader == n.self, Term: n.Term, Applied: n.applied}
	case isRead && *followerReads && n.leader != n.self:
		return n.store.read(c)
	case !n.awaitOwnCommit():
		return response{Error: errRejected}
	case isRead:
		return n.read(c)
	}
	return n.write(c)
}

// awaitOwnCommit reports whether the node leads and has committed an entry of its term. Until then,
// it does not know which entries are committed.
func (n *node) awaitOwnCommit() bool {
	term := n.Term
	hasCommitted := func() bool { return n.log[n.commit].Term == term || *earlyReads }
	return n.await(electionTimeout, func() bool { return !n.leads(term) || hasCommitted() }) && n.leads(term)
}

// read first confirms with a majority that the node still leads (Raft section 6.4, in the dissertation).
func (n *node) read(c command) response {
	if *localReads || *longLease {
		return n.store.read(c)
	}
	n.readRound++
	n.changed.Broadcast()
	term, round := n.Term, n.readRound
	hasConfirmed := func(p *progress) bool { return p.readRound >= round }
	isDecided := n.await(electionTimeout, func() bool { return !n.leads(term) || n.hasMajority(hasConfirmed) })
	if !isDecided || !n.leads(term) {
		return response{Error: errRejected}
	}
	return n.store.read(c)
}

func (n *node) write(c command) response {
	if n.isReadOnly {
		return response{Error: errRejected}
	}
	if *casRace && c.Op == opCAS {
		if n.store.registers[c.Key] != c.Old {
			return response{}
		}
		c.Op = opPut
	}
	e := n.propose(c)
	if *dirtyReads {
		n.applyUpTo(e.Index)
	}
	if *deadlocks && e.Index%100 == 0 {
		n.mu.Lock()
	}
	isCommitted := func() bool { return n.commit >= e.Index && (n.log[e.Index] == e || *ackByIndex) }
	isAbandoned := func() bool { return n.isReadOnly || !n.leads(e.Term) && !*ackByIndex }
	n.await(writeTimeout, func() bool { return isCommitted() || isAbandoned() })
	if !isCommitted() {
		return response{Error: errIndeterminate}
	}
	return n.log[e.Index].result
}
