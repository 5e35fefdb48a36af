package consensus

import (
	"errors"

	"github.com/hashicorp/raft"
)

// Unheard is the minimum number of terms that an unsafe recovery skips. It exceeds the number of
// terms that can pass while a server is partitioned. Recover adds a random amount, because another
// server may have been recovered too.
const Unheard = 1000

// Recover performs an unsafe recovery: it forces a single-node quorum with this server's current
// log. Entries that only other members have are lost. Those members must never return with their
// old disks, because that would cause a split brain. The new configuration entry has a term that no
// other server has used, so no other log can contain a matching entry.
//
// It waits while the disk is full, so a request that has timed out can still take effect. If the
// operator then recovers another member, this one counts among those that must not return.
func (s *Server) Recover(addr string) error {
	s.lifecycleLock <- struct{}{}
	defer func() { <-s.lifecycleLock }()
	tail := s.log.Tail()
	switch {
	case s.Err() != nil:
		return s.Err()
	case tail.Ordinal == 0:
		return errors.New("this node has no log to recover from")
	}
	s.cfg.Logger.Warn("forcing a single-node quorum", "end", tail.Position)
	return s.restartWithMembers(max(s.vote.get().Term, uint64(tail.Epoch))+Unheard+s.recoveryTermJitter,
		[]Member{{ID: s.id, Addr: addr}})
}

// Begin bootstraps a group with its initial members, which must include this server. Only one
// member may call it, and only if all of their logs are empty. They may have voted before, if the
// group has lost all of its disks.
func (s *Server) Begin(members []Member) error {
	s.lifecycleLock <- struct{}{}
	defer func() { <-s.lifecycleLock }()
	switch {
	case s.Err() != nil:
		return s.Err()
	case s.Begun():
		return errors.New("this node already has a log")
	}
	return s.restartWithMembers(s.vote.get().Term+1, members)
}

// restartWithMembers stops Raft, appends a configuration entry in an unused term, and starts Raft
// again. It waits while the disk is full. The caller holds lifecycleLock.
func (s *Server) restartWithMembers(term uint64, members []Member) error {
	if s.ctx.Err() != nil {
		return errClosed
	}
	s.stopRaft()
	if s.store.needsRebuild {
		s.cfg.Owner.Replace(nil)
		if err := s.store.rebuildState(s.log.Replay); err != nil {
			return s.fail("read the log", err)
		}
	}
	if err := s.vote.voteForSelf(term, s.id); err != nil {
		return err
	}
	encoded := raft.EncodeConfiguration(configurationOf(members))
	if err := s.store.StoreLog(&raft.Log{Index: s.lastIndex() + 1, Term: term, Type: raft.LogConfiguration, Data: encoded}); err != nil {
		return err
	}
	return s.startRaft()
}
