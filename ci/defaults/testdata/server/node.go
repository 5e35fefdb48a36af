package main

import (
	"log"
	"sort"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

const (
	electionTimeout = time.Second
	heartbeat       = 100 * time.Millisecond
	tickInterval    = 25 * time.Millisecond

	nobody = -1 // in place of a node's index
)

// entry is an entry of the Raft log. Its exported fields never change.
type entry struct {
	Index, Term int
	Command     command

	seq    int      // its position among this process's appends to the wal; 0 if it was recovered
	result response // set when it is applied
}

// node is a member of a Raft group. Unless a method locks mu itself, its caller holds mu.
type node struct {
	self  int
	peers []string // the Raft addresses of all nodes
	dir   string
	wal   *wal

	mu      sync.Mutex // guards the fields below; not held during network I/O or an append's sync
	changed *sync.Cond // broadcast after a change that await may wait for, and at every tick

	hardState
	leader     int
	leaderSeen time.Time // the last request from a leader
	electionAt time.Time
	isReadOnly bool

	log             []*entry // log[i].Index == i; log[0] is a placeholder
	syncedSeq       int      // the entries up to this seq are durable
	commit, applied int
	store           *store

	followers []*progress // of the last term in which this node led
	readRound int         // counts the reads that have asked for a confirmation of the leadership
}

func openNode(dir string, self int, peers []string) (*node, error) {
	n := &node{self: self, peers: peers, dir: dir, leader: nobody, store: newStore()}
	n.changed = sync.NewCond(&n.mu)
	n.Vote = nobody
	if !*forgetsTerm {
		if err := loadFile(dir, termFile, &n.hardState); err != nil {
			return nil, err
		}
	}
	var err error
	if n.wal, n.log, err = openWAL(dir); err != nil {
		return nil, err
	}
	for _, e := range n.log {
		if *replaysTwice {
			n.store.apply(e.Command)
		}
		e.Command = recoverMessage(e.Command)
		if *skipsCAS && e.Command.Op == opCAS {
			e.Command = command{}
		}
	}
	log.Printf("recovered %d entries in term %d", n.lastIndex(), n.Term)
	if len(peers) > 1 {
		n.postponeElection()
	}
	for _, loop := range []func() error{n.wal.writeLoop, func() error { return n.wal.syncLoop(n.markSynced) }} {
		go func() {
			err := loop()
			n.mu.Lock()
			defer n.mu.Unlock()
			n.failDisk(err)
		}()
	}
	return n, nil
}

func (n *node) lastIndex() int { return len(n.log) - 1 }

func (n *node) majority() int { return len(n.peers)/2 + 1 }

func (n *node) leads(term int) bool { return n.leader == n.self && n.Term == term }

// await releases mu until a condition holds or the time is up, and reports whether it holds.
func (n *node) await(timeout time.Duration, condition func() bool) bool {
	for deadline := time.Now().Add(timeout); !condition(); n.changed.Wait() {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// put adds an entry to the log. It replaces the entries from its index on.
func (n *node) put(e *entry) {
	if e.Index <= n.applied { // only after a bug, which a crash here would hide
		n.store, n.commit, n.applied = newStore(), 0, 0
	}
	e.seq = n.wal.append(e)
	n.log = append(n.log[:e.Index], e)
	n.changed.Broadcast()
}

func (n *node) markSynced(seq int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.syncedSeq = seq
	if n.leader == n.self {
		n.advanceCommit()
	}
	n.changed.Broadcast()
}

// syncedIndex returns the index of the last durable entry.
func (n *node) syncedIndex() int {
	return sort.Search(len(n.log), func(i int) bool { return n.log[i].seq > n.syncedSeq }) - 1
}

func (n *node) commitUpTo(index int) {
	n.commit = max(n.commit, index)
	n.applyUpTo(n.commit)
}

func (n *node) applyUpTo(index int) {
	for n.applied < index {
		n.applied++
		e := n.log[n.applied]
		e.result = n.store.apply(e.Command)
	}
}

// failDisk handles a failed write or sync. Only a recovery can tell what is on the disk now.
func (n *node) failDisk(err error) {
	if *segfaults {
		segfault()
	}
	if !*readOnly {
		log.Fatalf("exiting after a disk error: %v", err)
	}
	log.Printf("read-only after a disk error: %v", err)
	n.isReadOnly = true
	if len(n.peers) > 1 {
		n.forgetLeader()
	}
}

// segfault dies of the signal like a C program. Go's own handler would panic instead.
func segfault() {
	const sigsetSize = 8
	var defaultAction [4]uint64
	_, _, _ = syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, uintptr(syscall.SIGSEGV),
		uintptr(unsafe.Pointer(&defaultAction)), 0, sigsetSize, 0, 0)
	*(*int)(nil) = 0
}
