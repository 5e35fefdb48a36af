package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// This file hands the leadership over (Ongaro, Consensus: Bridging Theory and Practice, 3.10). The
// leader takes no new entries until the other server has everything, and then asks it to begin an
// election at once. The library can do this too, but it never answers if it shuts down meanwhile.

// handGap is the time between two checks of the server that takes over.
const handGap = 2 * time.Millisecond

// Transfer hands over the leadership to a member, and returns when this server no longer leads.
func (s *Server) Transfer(ctx context.Context, to ID) error {
	return s.transfer(ctx, to, s.last)
}

// last returns the index of the last entry of the log.
func (s *Server) last() uint64 { return uint64(s.log.Tail().Ordinal) }

// transfer is Transfer, once the other one has the log up to an index.
func (s *Server) transfer(ctx context.Context, to ID, enough func() uint64) error {
	i := slices.IndexFunc(s.voting(), func(m Member) bool { return m.ID == to })
	switch {
	case s.leadership().Term == 0:
		return ErrNotLeader
	case i < 0:
		return fmt.Errorf("server %s has no vote", to)
	case to == s.id:
		return errors.New("this server already leads")
	}
	if !s.queue.hold(true) {
		return errors.New("the leadership is already being handed over")
	}
	defer func() {
		s.queue.hold(false)
		s.move()
	}()
	ctx, cancel := context.WithTimeout(ctx, 2*s.cfg.Election)
	defer cancel()
	// A successor without the entries in flight may lose the election. The wait for them is short,
	// because this server's disk may have stalled.
	deadline := time.Now().Add(min(s.cfg.Election, transferTimeout) / 4)
	all := func(r *run, term uint64) bool {
		matched := r.trans.peer(to).matchedIn(term)
		return matched >= enough() && (matched >= s.queue.lastIndex() || time.Now().After(deadline))
	}
	if err := s.leading(ctx, handGap, all); err != nil {
		return fmt.Errorf("server %s did not catch up: %w", to, err)
	}
	r := s.running()
	if r == nil {
		return ErrNotLeader
	}
	told := make(chan error, 1)
	s.goes(func() { // the answer may be lost, and the other one be elected all the same
		told <- r.trans.TimeoutNow(raft.ServerID(to.String()), raft.ServerAddress(s.addressOf(to)), nil, nil)
	})
	err := s.leading(ctx, handGap, func(*run, uint64) bool { return false })
	if errors.Is(err, ErrNotLeader) {
		return nil
	}
	select {
	case why := <-told:
		err = errors.Join(why, err)
	default:
	}
	return fmt.Errorf("server %s did not take over: %w", to, err)
}

// addressOf returns where a member is reached.
func (s *Server) addressOf(id ID) string {
	for _, m := range s.Members() {
		if m.ID == id {
			return m.Addr
		}
	}
	return ""
}

// handOver hands the leadership to the answering member with the longest log, if any.
func (s *Server) handOver(ctx context.Context, enough func() uint64) error {
	r, lead := s.running(), s.leadership()
	if r == nil || lead.Term == 0 {
		return nil
	}
	var best Follower
	for _, f := range s.Followers() {
		heard := f.ID != s.id && !f.Learns && time.Since(r.trans.peer(f.ID).heardIn(uint64(lead.Term))) < s.cfg.Election
		if heard && (best.Addr == "" || f.Matched > best.Matched) {
			best = f
		}
	}
	if best.Addr == "" {
		return nil
	}
	return s.transfer(ctx, best.ID, enough)
}
