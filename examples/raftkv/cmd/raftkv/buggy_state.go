package main

import (
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// buggyState adds the bugs follower-skips and forgets-state to the state machine.
type buggyState struct {
	*state
	bug  string
	id   raft.ServerID
	node atomic.Pointer[raft.Raft] // nil while Raft starts
}

// Apply implements raft.FSM.
func (b *buggyState) Apply(l *raft.Log) any {
	node := b.node.Load()
	if b.bug == bugFollowerSkips && l.Index%3 == 0 && node != nil && node.State() != raft.Leader {
		return result{}
	}
	return b.state.Apply(l)
}

// StoreConfiguration implements raft.ConfigurationStore.
func (b *buggyState) StoreConfiguration(_ uint64, c raft.Configuration) {
	isMember := slices.ContainsFunc(c.Servers, func(s raft.Server) bool { return s.ID == b.id })
	if b.bug == bugForgetsState && !isMember {
		b.mu.Lock()
		defer b.mu.Unlock()
		clear(b.logs)
		clear(b.registers)
	}
}
