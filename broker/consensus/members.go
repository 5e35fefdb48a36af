package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// decodeMembers decodes who the members are. The library panics at bytes that it cannot decode.
func decodeMembers(b []byte) (c raft.Configuration, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("cannot decode the list of members: %v", p)
		}
	}()
	c = raft.DecodeConfiguration(b)
	for _, s := range c.Servers {
		if _, err := ParseID(string(s.ID)); err != nil {
			return c, err
		}
	}
	return c, nil
}

// MostMembers is the largest number of members in a group. The log counts them in a byte.
const MostMembers = 255

// voters returns the voting members, encoded as at the start of a KindMembers frame.
func voters(servers []byte) []byte {
	c, err := decodeMembers(servers)
	if err != nil {
		return []byte{0} // they were checked before
	}
	out := []byte{0} // MostMembers are fewer than 256
	for _, m := range membersOf(c) {
		if !m.Learns {
			out[0]++
			out = binary.BigEndian.AppendUint32(out, uint32(m.ID.Node))
		}
	}
	return out
}

func membersOf(c raft.Configuration) []Member {
	var out []Member
	for _, s := range c.Servers {
		if id, err := ParseID(string(s.ID)); err == nil {
			out = append(out, Member{ID: id, Addr: string(s.Address), Learns: s.Suffrage != raft.Voter})
		}
	}
	return out
}

func configurationOf(members []Member) raft.Configuration {
	var c raft.Configuration
	for _, m := range members {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(m.ID.String()), Address: raft.ServerAddress(m.Addr)})
	}
	return c
}

// Members returns the latest list of members that this server knows. It may not be committed. It is
// empty before the group has begun.
func (s *Server) Members() []Member { return slices.Clone(s.store.roster()) }

// Follower is a member with its progress.
type Follower struct {
	Member
	Matched uint64 // index up to which it has the leader's log; always 0 if this server does not lead
}

// Followers returns all members, including this server.
func (s *Server) Followers() []Follower {
	r, lead := s.running(), s.leadership()
	var out []Follower
	for _, m := range s.Members() {
		f := Follower{Member: m}
		switch {
		case lead.Term == 0 || r == nil:
		case m.ID == s.id:
			f.Matched = uint64(s.log.Tail().Ordinal)
		default:
			f.Matched = r.trans.peer(m.ID).matchedIn(uint64(lead.Term))
		}
		out = append(out, f)
	}
	return out
}

// away is the number of unanswered heartbeats after which nobody waits for a member.
const away = 20

// stuck is how long a lagging member may copy nothing before nobody waits for it. If its disk is
// full, the others would keep old messages until theirs are full, too.
const stuck = 30 * time.Second

// Copied returns the position up to which every reachable member has the leader's log. Members that
// are stuck do not count.
func (s *Server) Copied() int64 {
	r, lead := s.running(), s.leadership()
	if r == nil || lead.Term == 0 {
		return 0
	}
	term, end := uint64(lead.Term), uint64(s.log.Tail().Ordinal)
	copied := end
	for _, f := range s.Followers() {
		if f.ID == s.id {
			continue
		}
		l := r.trans.peer(f.ID)
		if !l.stuckIn(term, end) && time.Since(l.heardIn(term)) < away*s.cfg.Heartbeat {
			copied = min(copied, f.Matched)
		}
	}
	at, err := s.log.EntryAt(int64(copied))
	if err != nil {
		return 0
	}
	return at.Position
}

// IsMember says whether this server has a vote, according to its latest list of members.
func (s *Server) IsMember() bool {
	return slices.ContainsFunc(s.Members(), func(m Member) bool { return m.ID == s.id && !m.Learns })
}

// Begun says whether this server has a log.
func (s *Server) Begun() bool { return s.last() > 0 }

// Term returns the greatest term that this server knows.
func (s *Server) Term() uint64 { return s.vote.get().Term }

// Leading says whether this server leads.
func (s *Server) Leading() bool { return s.leadership().Term > 0 }

// Committed returns the index up to which this server knows that the log is committed.
func (s *Server) Committed() uint64 { return s.store.committed() }

// Leader returns the leader that this server knows, and its term. The ID is zero if it knows none.
func (s *Server) Leader() (ID, uint64) {
	if lead := s.leadership(); lead.Term > 0 {
		return s.id, uint64(lead.Term)
	}
	r := s.running()
	if r == nil {
		return ID{}, 0
	}
	_, leader := r.raft.LeaderWithID()
	id, err := ParseID(string(leader))
	if err != nil || id == s.id { // this server does not lead yet, or any more
		return ID{}, 0
	}
	return id, s.Term()
}

// Heard returns when this server last heard from a leader, or last stopped leading itself. It is
// zero before that.
func (s *Server) Heard() time.Time {
	r := s.running()
	if r == nil {
		return time.Time{}
	}
	return r.raft.LastContact()
}

// Unheard is more than the number of terms that can pass while a server is cut off. A server that
// goes on alone skips at least this many terms. It draws some more at random, because another
// server may have gone on alone, too.
const Unheard = 1000

// Recover lets this server go on alone, with its log as it is. What only other members have is
// lost. They must never come back with their old disks, because there would be two groups. The
// entry that reduces the list of members has a term that nobody else has used. So no other log can
// have the same entry.
func (s *Server) Recover(addr string) error {
	s.life <- struct{}{}
	defer func() { <-s.life }()
	tail := s.log.Tail()
	switch {
	case s.Err() != nil:
		return s.Err()
	case tail.Ordinal == 0:
		return errors.New("this node has no log to recover from")
	}
	s.cfg.Logger.Warn("forcing a single-node quorum", "end", tail.Position)
	return s.found(max(s.vote.get().Term, uint64(tail.Epoch))+Unheard+s.leap, []Member{{ID: s.id, Addr: addr}})
}

// Begin starts a group with its first members. This server must be one of them. Only one member may
// call it, and only if all of their logs are empty. They may have voted before: then the group has
// lost all of its disks.
func (s *Server) Begin(members []Member) error {
	s.life <- struct{}{}
	defer func() { <-s.life }()
	switch {
	case s.Err() != nil:
		return s.Err()
	case s.Begun():
		return errors.New("this node already has a log")
	}
	return s.found(s.vote.get().Term+1, members)
}

// found writes the list of members in an unused term, and starts this server. Its caller has the
// token of life.
func (s *Server) found(term uint64, members []Member) error {
	if s.ctx.Err() != nil {
		return errClosed
	}
	s.end()
	if s.store.unwritten {
		s.cfg.Owner.Replace(nil)
		if err := s.store.rebuild(s.log.Replay); err != nil {
			return s.fail("read the log", err)
		}
	}
	if err := s.vote.take(term, s.id); err != nil {
		return err
	}
	to := raft.EncodeConfiguration(configurationOf(members))
	if err := s.store.StoreLog(&raft.Log{Index: s.last() + 1, Term: term, Type: raft.LogConfiguration, Data: to}); err != nil {
		return err
	}
	return s.begin()
}

// changeTimeout bounds how long a change of the members waits for the one before.
const changeTimeout = 5 * time.Second

// Add makes a server a member, and returns when that is committed. The server gets a vote after it
// has copied the log. Until then, the others need no more copies than before. If ctx ends earlier,
// the server goes on copying, and Add may be called again. Remove a member of the same node with
// another disk first.
func (s *Server) Add(ctx context.Context, m Member) error {
	for _, old := range s.Members() {
		if old.ID.Node == m.ID.Node && old.ID != m.ID {
			return fmt.Errorf("node %d is already a member with the disk %s; remove that member first", m.ID.Node, old.ID.Disk)
		}
		if old.ID == m.ID && !old.Learns {
			return s.changed(ctx, votes, m.ID)
		}
	}
	id, addr := raft.ServerID(m.ID.String()), raft.ServerAddress(m.Addr)
	if err := s.change(ctx, func(r *raft.Raft) raft.Future { return r.AddNonvoter(id, addr, 0, changeTimeout) },
		func(in *Member) bool { return in != nil }, m.ID); err != nil {
		return err
	}
	if err := s.copied(ctx, m.ID); err != nil {
		return err
	}
	return s.change(ctx, func(r *raft.Raft) raft.Future { return r.AddVoter(id, addr, 0, changeTimeout) }, votes, m.ID)
}

// The state of a server after a change of the members; nil: it is no member.
func votes(in *Member) bool { return in != nil && !in.Learns }
func gone(in *Member) bool  { return in == nil }

// copiedGap is the time between two checks of how much a server has copied.
const copiedGap = 20 * time.Millisecond

// copied waits until a server has everything that this one had a moment ago.
func (s *Server) copied(ctx context.Context, id ID) error {
	end := uint64(s.log.Tail().Ordinal)
	err := s.leading(ctx, copiedGap, func(r *run, term uint64) bool { return r.trans.peer(id).matchedIn(term) >= end })
	if errors.Is(err, ErrNotLeader) || err == nil {
		return err
	}
	return fmt.Errorf("server %s %w: %w", id, ErrCopying, err)
}

// leading waits for a condition, as long as this server leads in one term.
func (s *Server) leading(ctx context.Context, gap time.Duration, so func(r *run, term uint64) bool) error {
	term := s.leadership().Term
	for {
		r := s.running()
		if r == nil || term == 0 || s.leadership().Term != term {
			return ErrNotLeader
		}
		if so(r, uint64(term)) {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.ctx.Done():
			return ErrNotLeader
		case <-time.After(gap):
		}
	}
}

// Remove ends the membership of a server, and returns when that is committed. If the server is this
// one, it hands over the leadership and returns ErrNotLeader.
func (s *Server) Remove(ctx context.Context, id ID) error {
	members := s.Members()
	if !slices.ContainsFunc(members, func(m Member) bool { return m.ID == id }) {
		return s.changed(ctx, gone, id) // the list may be newer than what is committed
	}
	if len(members) == 1 {
		return errors.New("cannot remove the last member of a group")
	}
	if err := s.Spare(ctx, id); err != nil {
		return err
	}
	if id == s.id { // if only it had the entry, it could not be elected, and others would need its vote
		if err := s.handOver(ctx, s.last); err != nil {
			return err
		}
		return ErrNotLeader // the new leader can do it
	}
	return s.change(ctx, func(r *raft.Raft) raft.Future {
		return r.RemoveServer(raft.ServerID(id.String()), 0, changeTimeout)
	}, gone, id)
}

// Spare returns why this server could not remove a member now: too few of the others answer, or it
// does not lead. A new leader has not heard from everybody, so it may take a moment.
func (s *Server) Spare(ctx context.Context, id ID) error {
	why := error(nil)
	soon, cancel := context.WithTimeout(ctx, s.cfg.Election)
	defer cancel()
	if err := s.leading(soon, copiedGap, func(*run, uint64) bool { why = s.without(id); return why == nil }); errors.Is(err, ErrNotLeader) {
		return err
	}
	return why
}

// Answers reports whether a member has recently answered this leader.
func (s *Server) Answers(id ID) bool {
	r, term := s.running(), uint64(s.leadership().Term)
	return r != nil && term > 0 && (id == s.id || time.Since(r.trans.peer(id).heardIn(term)) < s.cfg.Election)
}

// without returns why the group could not go on without a member: too few of the others answer.
func (s *Server) without(id ID) error {
	r, term := s.running(), uint64(s.leadership().Term)
	if r == nil || term == 0 {
		return ErrNotLeader
	}
	left, there := 0, 0
	for _, m := range s.voting() {
		if m.ID == id {
			continue
		}
		left++
		if s.Answers(m.ID) {
			there++
		}
	}
	if there <= left/2 {
		return fmt.Errorf("only %[2]d of the %[1]d remaining voters answer (want a majority)", left, there)
	}
	return nil
}

// change asks the library for another list of members, and waits for it as changed does.
func (s *Server) change(ctx context.Context, ask func(*raft.Raft) raft.Future, so func(in *Member) bool, id ID) error {
	r := s.running()
	if r == nil {
		return ErrNotLeader
	}
	s.goes(func() { ask(r.raft) }) // the answer may never come: the library forgets what it has queued when it ends
	return s.changed(ctx, so, id)
}

// changed waits until the server's entry in a committed list of members satisfies so. If ctx ends
// first, the change may still happen, and the error matches ErrUnclear.
func (s *Server) changed(ctx context.Context, so func(in *Member) bool, id ID) error {
	err := s.leading(ctx, copiedGap, func(*run, uint64) bool {
		latest, all := s.store.latest(), s.store.roster()
		i := slices.IndexFunc(all, func(m Member) bool { return m.ID == id })
		var in *Member
		if i >= 0 {
			in = &all[i]
		}
		return so(in) && latest.index <= s.store.committed()
	})
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnclear, err)
	}
	return nil
}
