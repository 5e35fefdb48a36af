package main

// Elections follow the Raft dissertation, with Pre-Vote (Raft section 9.6). A leader that cannot reach a
// majority steps down (Raft section 6.2).

import (
	"cmp"
	"log"
	"math/rand/v2"
	"time"
)

// hardState is the content of termFile.
type hardState struct{ Term, Vote int }

type voteRequest struct {
	Term, Candidate     int
	LastIndex, LastTerm int
	IsPreVote           bool
}

type voteResponse struct {
	Term    int
	Granted bool
}

// tick runs the timers for ever.
func (n *node) tick() {
	for range time.Tick(tickInterval) {
		n.mu.Lock()
		switch {
		case n.leader == n.self:
			n.checkQuorum()
		case !n.isReadOnly && time.Now().After(n.electionAt):
			n.forgetLeader()
			n.postponeElection()
			go n.campaign()
		}
		n.changed.Broadcast()
		n.mu.Unlock()
	}
}

func (n *node) postponeElection() {
	n.electionAt = time.Now().Add(electionTimeout + rand.N(electionTimeout/2))
}

func (n *node) checkQuorum() {
	if *staysLeader || *localReads {
		return
	}
	timeout := electionTimeout
	if *longLease {
		timeout *= 3
	}
	if !n.hasMajority(func(p *progress) bool { return time.Since(p.lastResponse) < timeout }) {
		n.forgetLeader()
	}
}

// forgetLeader makes the node a follower without a leader.
func (n *node) forgetLeader() {
	if n.leader == n.self {
		log.Printf("no longer the leader of term %d", n.Term)
		if *exitsDeposed {
			log.Fatal("exiting, to be restarted as a follower")
		}
		if *panicsDeposed {
			panic("unexpected transition from leader to follower")
		}
		n.wal.isLeading.Store(false)
		n.postponeElection()
	}
	n.leader = nobody
	n.changed.Broadcast()
}

// save makes a term and a vote durable before the node adopts them, and reports whether it could.
func (n *node) save(state hardState) bool {
	if n.isReadOnly {
		return false
	}
	err := replaceFile(n.dir, termFile, state)
	if err == nil {
		err = syncDir(n.dir)
	}
	if err != nil {
		n.failDisk(err)
		return false
	}
	n.hardState = state
	return true
}

// observeTerm adopts a higher term. It reports whether the node can take part in the given term.
func (n *node) observeTerm(term int) bool {
	if term > n.Term {
		n.forgetLeader()
		n.save(hardState{Term: term, Vote: nobody})
	}
	return term == n.Term && !n.isReadOnly
}

func (n *node) campaign() {
	n.mu.Lock()
	defer n.mu.Unlock()
	term := n.Term + 1
	couldWin := n.requestVotes(term, true)
	isStillNeeded := n.Term == term-1 && n.leader == nobody
	if !couldWin || !isStillNeeded || !n.save(hardState{Term: term, Vote: n.self}) {
		return
	}
	n.postponeElection()
	if n.requestVotes(term, false) && n.observeTerm(term) {
		n.becomeLeader()
	}
}

// requestVotes reports whether a majority grants its vote in time. It releases mu meanwhile.
func (n *node) requestVotes(term int, isPreVote bool) bool {
	last := n.log[n.lastIndex()]
	request := &voteRequest{Term: term, Candidate: n.self, LastIndex: last.Index, LastTerm: last.Term, IsPreVote: isPreVote}
	votes := 1
	for i, addr := range n.peers {
		if i == n.self {
			continue
		}
		go func() {
			var response voteResponse
			if callOnce(addr, peerRequest{Vote: request}, &response) != nil {
				return
			}
			n.mu.Lock()
			defer n.mu.Unlock()
			n.observeTerm(response.Term)
			if response.Granted {
				votes++
				n.changed.Broadcast()
			}
		}()
	}
	return n.await(electionTimeout, func() bool { return votes >= n.majority() })
}

func (n *node) handleVote(r *voteRequest) voteResponse {
	last := n.log[n.lastIndex()]
	isUpToDate := *votesForAny || cmp.Or(cmp.Compare(r.LastTerm, last.Term), cmp.Compare(r.LastIndex, last.Index)) >= 0
	if r.IsPreVote {
		hasLeader := n.leader == n.self || time.Since(n.leaderSeen) < electionTimeout/2
		canVote := r.Term > n.Term && !n.isReadOnly
		return voteResponse{Term: n.Term, Granted: canVote && isUpToDate && !hasLeader}
	}
	canVote := n.observeTerm(r.Term) && (n.Vote == nobody || n.Vote == r.Candidate)
	granted := canVote && isUpToDate && n.save(hardState{Term: r.Term, Vote: r.Candidate})
	if granted {
		n.postponeElection()
	}
	return voteResponse{Term: n.Term, Granted: granted}
}

func (n *node) becomeLeader() {
	log.Printf("leader of term %d", n.Term)
	n.leader, n.followers = n.self, nil
	n.wal.isLeading.Store(true)
	for i, addr := range n.peers {
		if i != n.self {
			p := &progress{next: n.lastIndex() + 1, lastResponse: time.Now()}
			n.followers = append(n.followers, p)
			go n.replicate(n.Term, &peer{addr: addr}, p)
		}
	}
	if !*earlyReads {
		n.propose(command{}) // commits the entries of earlier terms
	}
}
