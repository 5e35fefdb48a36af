package main

import (
	"slices"
	"time"
)

// maxEntries limits an append request, a read, and how far a rejected request moves back.
const maxEntries = 128

// progress is what a leader knows about a follower.
type progress struct {
	next         int // the index to send next
	synced       int // the follower has synced the leader's log up to this index
	readRound    int // node.readRound when the last answered request was sent
	lastResponse time.Time
}

type appendRequest struct {
	Term, Leader        int
	PrevIndex, PrevTerm int
	Entries             []*entry
	Commit              int
}

type appendResponse struct {
	Term         int
	Next, Synced int // as in progress; Next is 0 if the follower takes no part in the request's term
}

func (n *node) propose(c command) *entry {
	e := &entry{Index: n.lastIndex() + 1, Term: n.Term, Command: c}
	n.put(e)
	return e
}

// hasMajority reports whether the leader and the followers that meet a condition are a majority.
func (n *node) hasMajority(meets func(*progress) bool) bool {
	count := 1
	for _, p := range n.followers {
		if meets(p) {
			count++
		}
	}
	return count >= n.majority()
}

func (n *node) advanceCommit() {
	synced := []int{n.syncedIndex()}
	for _, p := range n.followers {
		synced = append(synced, p.synced)
	}
	slices.Sort(synced)
	index := synced[len(synced)-n.majority()]
	if *noMajority {
		index = n.syncedIndex()
	}
	if n.log[index].Term == n.Term { // Raft section 3.6.2, in the dissertation
		n.commitUpTo(index)
	}
}

// replicate sends entries and heartbeats to one follower while the node leads in a term.
func (n *node) replicate(term int, follower *peer, p *progress) {
	defer follower.close()
	n.mu.Lock()
	defer n.mu.Unlock()
	for n.leads(term) {
		round := n.readRound
		request := &appendRequest{
			Term: term, Leader: n.self, PrevIndex: p.next - 1, PrevTerm: n.log[p.next-1].Term, Commit: n.commit,
			Entries: slices.Clone(n.log[p.next:min(p.next+maxEntries, len(n.log))]),
		}
		var response appendResponse
		n.mu.Unlock()
		err := follower.call(peerRequest{Append: request}, &response)
		n.mu.Lock()
		if err == nil {
			n.observeTerm(response.Term)
		}
		if err != nil || response.Next == 0 || !n.leads(term) {
			n.await(heartbeat, func() bool { return !n.leads(term) })
			continue
		}
		*p = progress{next: response.Next, synced: response.Synced, readRound: round, lastResponse: time.Now()}
		n.advanceCommit()
		n.changed.Broadcast()
		n.await(heartbeat, func() bool { return p.synced < n.lastIndex() || p.readRound < n.readRound })
	}
}

// handleAppend waits only briefly for the sync, so that a slow disk causes no election. The leader
// then asks again.
func (n *node) handleAppend(r *appendRequest) appendResponse {
	if !n.observeTerm(r.Term) {
		return appendResponse{Term: n.Term}
	}
	n.leader, n.leaderSeen = r.Leader, time.Now()
	n.postponeElection()
	if !n.hasEntry(r.PrevIndex, r.PrevTerm) {
		return appendResponse{Term: n.Term, Next: max(1, min(r.PrevIndex-maxEntries, n.lastIndex()+1))}
	}
	for _, e := range r.Entries {
		if !n.hasEntry(e.Index, e.Term) {
			n.put(e)
		}
	}
	last := r.PrevIndex + len(r.Entries)
	n.commitUpTo(min(r.Commit, last))
	if *followerEarlyAck {
		return appendResponse{Term: n.Term, Next: last + 1, Synced: last}
	}
	n.await(heartbeat, func() bool { return n.syncedIndex() >= last })
	// If another leader has changed the log meanwhile, the higher term voids this response.
	return appendResponse{Term: n.Term, Next: last + 1, Synced: min(last, n.syncedIndex())}
}

func (n *node) hasEntry(index, term int) bool {
	return index <= n.lastIndex() && (n.log[index].Term == term || *noLogMatching)
}
