package consensus

import (
	"slices"
	"time"
)

// Members returns the latest membership in this server's log, which may be uncommitted. It is empty
// before the group is bootstrapped.
func (s *Server) Members() []Member { return slices.Clone(s.store.latestMembers()) }

// Follower is a member with its replication progress.
type Follower struct {
	Member
	Matched uint64 // Raft's matchIndex; always 0 if this server is not the leader
}

// Followers returns all members, including this server.
func (s *Server) Followers() []Follower {
	r, lead := s.runningInstance(), s.leadership()
	var out []Follower
	for _, m := range s.Members() {
		f := Follower{Member: m}
		switch {
		case lead.Term == 0 || r == nil:
		case m.ID == s.id:
			f.Matched = uint64(s.log.Tail().Ordinal)
		default:
			f.Matched = r.trans.peer(m.ID).matchIndexInTerm(uint64(lead.Term))
		}
		out = append(out, f)
	}
	return out
}

// unreachableHeartbeats is the number of heartbeat timeouts without a response after which
// retention stops waiting for a member.
const unreachableHeartbeats = 20

// followerStallTimeout is how long a lagging member may make no progress before retention stops
// waiting for it. Otherwise one full disk would make the other members keep old messages until
// their disks fill up too.
const followerStallTimeout = 30 * time.Second

// Copied returns the position up to which all members have replicated the leader's log, ignoring
// unreachable and stalled members. It returns 0 if this server is not the leader.
func (s *Server) Copied() int64 {
	r, lead := s.runningInstance(), s.leadership()
	if r == nil || lead.Term == 0 {
		return 0
	}
	term, end := uint64(lead.Term), uint64(s.log.Tail().Ordinal)
	minMatchIndex := end
	for _, f := range s.Followers() {
		if f.ID == s.id {
			continue
		}
		progress := r.trans.peer(f.ID)
		if !progress.isStalledInTerm(term, end) &&
			time.Since(progress.lastContactInTerm(term)) < unreachableHeartbeats*s.cfg.Heartbeat {
			minMatchIndex = min(minMatchIndex, f.Matched)
		}
	}
	at, err := s.log.EntryAt(int64(minMatchIndex))
	if err != nil {
		return 0
	}
	return at.Position
}

// IsMember reports whether this server is a voter in its latest membership.
func (s *Server) IsMember() bool {
	return slices.ContainsFunc(s.Members(), func(m Member) bool { return m.ID == s.id && !m.Learns })
}

// Begun reports whether this server is bootstrapped, meaning that its last log index is not 0.
func (s *Server) Begun() bool { return s.lastIndex() > 0 }

// Term returns the current term: the highest that this server has persisted.
func (s *Server) Term() uint64 { return s.vote.get().Term }

// Leading reports whether this server is the leader of the current term.
func (s *Server) Leading() bool { return s.leadingTerm() > 0 }

// leadingTerm returns the current term if this server leads it, and otherwise 0. A leader persists a
// higher term before it steps down, and a slow disk can keep it between those steps for long.
func (s *Server) leadingTerm() uint64 {
	if term := uint64(s.leadership().Term); term == s.Term() {
		return term
	}
	return 0
}

// Committed returns this server's commit index.
func (s *Server) Committed() uint64 { return s.store.getCommitIndex() }

// Leader returns the current leader and its term. The ID is zero if the leader is unknown.
func (s *Server) Leader() (ID, uint64) {
	if term := s.leadingTerm(); term > 0 {
		return s.id, term
	}
	r := s.runningInstance()
	if r == nil {
		return ID{}, 0
	}
	_, leader := r.raft.LeaderWithID()
	id, err := ParseID(string(leader))
	if err != nil || id == s.id { // onBecomeLeader has not run yet, or onStepDown already has
		return ID{}, 0
	}
	return id, s.Term()
}

// Heard returns the time of the last contact with a leader, or of this server's last step-down. It
// is zero if neither has happened.
func (s *Server) Heard() time.Time {
	r := s.runningInstance()
	if r == nil {
		return time.Time{}
	}
	return r.raft.LastContact()
}
