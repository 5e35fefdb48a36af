package protocol

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
)

// leaderState is the volatile state of a leader. It lasts for one epoch in one process, and
// inherits nothing from earlier ones.
//
// Invariants: at some time since this node became leader, it and Copies-1 followers had all
// acknowledged the replicated position. replicated <= highWatermark, and they are equal unless lag
// is set. Each of the two is 0 or at least epochFrameEnd, and never decreases.
type leaderState struct {
	epochFrameEnd  int64 // log position after the epoch's first frame
	initialLogEnd  int64 // log end on becoming leader; reads are served once highWatermark reaches it
	highWatermark  int64
	replicated     int64               // the position that the required number of replicas have reached
	lag            *lagState           // nil if the followers are in sync, or with on-timeout=weak
	followers      []*followerProgress // all other nodes of the group, in configuration order
	maxFlushed     map[int32]int64     // by follower, over all its connections; 0 until it has flushed the epoch's first frame
	cachedStatuses []FollowerStatus
	statusesStale  bool // followers has changed since cachedStatuses was built
}

// followerProgress is a follower's replication progress, as reported on its latest connection.
//
// Invariants: 0 <= flushed <= appended <= the leader's log end. Both are 0 unless matched is set.
type followerProgress struct {
	node          int32
	session       uint64 // identifies the current connection; a newer connection resets the progress
	matched       bool   // its log is a prefix of the leader's up to appended
	joining       bool   // it does not count toward the quorum yet
	appended      int64
	flushed       int64
	reportedFlush int64 // highest flushed position since the logs matched; may exceed appended until the next fetch
	rejectReason  string
}

// newLeaderState returns the state of a new leader, with no follower progress.
func (s *State) newLeaderState(epochFrameEnd int64) *leaderState {
	l := &leaderState{epochFrameEnd: epochFrameEnd, initialLogEnd: s.log.End(), statusesStale: true}
	for _, m := range s.group {
		if m.ID != s.cfg.Self.ID {
			l.followers = append(l.followers, &followerProgress{node: m.ID})
		}
	}
	l.maxFlushed = make(map[int32]int64)
	return l
}

func (l *leaderState) statuses() []FollowerStatus {
	if l.statusesStale {
		l.cachedStatuses, l.statusesStale = make([]FollowerStatus, len(l.followers)), false
		for i, p := range l.followers {
			l.cachedStatuses[i] = FollowerStatus{
				Node:     p.node,
				Matched:  p.matched,
				Joining:  p.joining,
				Appended: p.appended,
				Flushed:  p.flushed,
				Refused:  p.rejectReason,

				MaxFlushed: l.maxFlushed[p.node],
			}
		}
	}
	return l.cachedStatuses
}

// Matching is the result of the log consistency check of a fetch request. Match produces it for
// HandleFetchRequest.
type Matching struct {
	epoch    int32 // this node's epoch at the time of the check
	verdict  Verdict
	mismatch string // details for VerdictDiverged
}

// Match is the log consistency check: it tests whether the follower's log is a prefix of this
// leader's. v is the node's latest view. Match reads the disk if the follower is far behind, so the
// caller must not hold the lock that guards the State.
func (c *Config) Match(v *View, req FetchRequest) Matching {
	m := Matching{epoch: v.Epoch, verdict: VerdictEpoch}
	if !v.Leading || req.Epoch != v.Epoch {
		return m
	}
	switch {
	case req.From > v.End:
		m.verdict = VerdictAhead
		return m
	case req.From < c.Log.Start().Position:
		m.verdict = VerdictBehind
		return m
	}
	chain, err := c.Log.ChainAt(req.From)
	switch {
	case errors.Is(err, commitlog.ErrPosition):
		m.verdict, m.mismatch = VerdictDiverged, err.Error()
	case err != nil:
		// A local read error is no evidence of divergence. The follower may have the only intact
		// replica.
		c.Logger.Error("a follower's log cannot be compared with this node's",
			"follower", req.Node, "position", req.From, "err", err)
		m.verdict = VerdictBusy
	case chain != req.Chain:
		m.verdict, m.mismatch = VerdictDiverged, fmt.Sprintf("hash chain mismatch: leader has %016x, follower has %016x", chain, req.Chain)
	default:
		m.verdict = VerdictOK
	}
	return m
}

// HandleFetchRequest handles a fetch request on the leader: it checks the epoch and session,
// records the follower's progress, and advances the high watermark. The response has no frames yet.
// connSession is the connection's session ID, or 0 on its first request. stale means that a newer
// connection has replaced this one, which the caller must close.
func (s *State) HandleFetchRequest(req FetchRequest, m Matching, connSession uint64, now time.Time) (resp FetchResponse, stale bool) {
	if req.Epoch > s.meta.Epoch {
		// A higher epoch fences this leader.
		s.Hear(req.Epoch)
	}
	resp = FetchResponse{Verdict: VerdictEpoch, Epoch: s.meta.Epoch}
	l := s.leader
	if l == nil || s.meta.Epoch != req.Epoch {
		return resp, false
	}
	if s.failure != "" || m.epoch != req.Epoch || m.verdict == VerdictEpoch || m.verdict == VerdictBusy {
		resp.Verdict = VerdictBusy // a disk error, or this node became leader after Match; the follower retries
		return resp, false
	}
	f := l.follower(req.Node)
	if connSession != 0 && connSession != f.session || req.Session != connSession {
		return resp, true
	}
	l.statusesStale = true
	if connSession == 0 {
		s.lastSessionID++
		*f = followerProgress{node: req.Node, session: s.lastSessionID, joining: req.Joining}
	}
	resp = FetchResponse{Verdict: m.verdict, Epoch: s.meta.Epoch, Session: f.session, End: s.log.End(), Committed: l.highWatermark,
		Serving: l.highWatermark >= l.initialLogEnd}
	if m.verdict != VerdictOK {
		*f = followerProgress{node: req.Node, session: f.session, joining: req.Joining}
		if m.verdict != VerdictBehind {
			f.rejectReason = describeRejection(req, m, resp.End)
		}
		return resp, false
	}
	f.rejectReason, f.joining = "", req.Joining
	if connSession != 0 {
		f.matched, f.appended = true, req.From
		f.reportedFlush = max(f.reportedFlush, req.Flushed)
		f.flushed = min(f.reportedFlush, req.From)
		s.Advance(now)
		l.rememberFlushed(f)
		resp.Committed, resp.Serving = l.highWatermark, l.highWatermark >= l.initialLogEnd
	}
	return resp, false
}

// describeRejection explains why a follower's log failed the consistency check.
func describeRejection(req FetchRequest, m Matching, end int64) string {
	if m.verdict == VerdictAhead {
		return fmt.Sprintf("ahead: its log ends at %d, the leader's at %d", req.From, end)
	}
	return fmt.Sprintf("diverged: its log differs from the leader's before position %d (%s)", req.From, m.mismatch)
}

func (l *leaderState) follower(node int32) *followerProgress {
	return l.followers[slices.IndexFunc(l.followers, func(p *followerProgress) bool { return p.node == node })]
}

// TakeFlushed handles a follower's flush report, which may advance the high watermark.
func (s *State) TakeFlushed(node int32, f Flushed, now time.Time) {
	l := s.leader
	if l == nil {
		return
	}
	p := l.follower(node)
	if p.session != f.Session || !p.matched {
		return
	}
	// A rejected follower truncates before it matches again, which invalidates its flushed
	// position. So that position is kept only while the logs match.
	p.reportedFlush = max(p.reportedFlush, f.Position)
	if flushed := min(p.reportedFlush, p.appended); flushed > p.flushed {
		p.flushed, l.statusesStale = flushed, true
		s.Advance(now)
	}
	l.rememberFlushed(p)
}

// rememberFlushed records a follower's flushed position beyond its connection, so that the leader
// can tell it if it returns with an older copy of its disk.
func (l *leaderState) rememberFlushed(p *followerProgress) {
	if p.flushed >= l.epochFrameEnd && p.flushed > l.maxFlushed[p.node] {
		l.maxFlushed[p.node], l.statusesStale = p.flushed, true
	}
}

// Serving reports whether this node is a leader that can serve reads: its high watermark covers the
// log that it started with.
func (s *State) Serving() bool {
	return s.leader != nil && s.leader.highWatermark >= s.leader.initialLogEnd
}

// Witnesses returns the number of peers needed to confirm leadership. If Copies-1 peers know no
// newer epoch, no safe promotion has replaced this leader. With asynchronous replication, it is 1
// if any follower has connected. The node must be the leader.
func (s *State) Witnesses() int {
	followed := slices.ContainsFunc(s.leader.followers, func(p *followerProgress) bool { return p.session != 0 })
	if s.cfg.Copies == 1 && followed {
		return 1
	}
	return s.cfg.Copies - 1
}

// Copied returns the lowest log end of the connected followers, capped at the high watermark.
// allConnected reports whether all followers are connected with matching logs. The node must be the
// leader.
func (s *State) Copied() (limit int64, allConnected bool) {
	limit, allConnected = s.leader.highWatermark, true
	for _, f := range s.leader.followers {
		allConnected = allConnected && f.matched
		if f.matched {
			limit = min(limit, f.appended)
		}
	}
	return limit, allConnected
}

// TakeLeave handles a follower's disconnect by discarding the progress of that session.
func (s *State) TakeLeave(node int32, session uint64) {
	if l := s.leader; l != nil {
		if p := l.follower(node); p.session == session {
			*p, l.statusesStale = followerProgress{
				node: node, session: session, joining: p.joining, rejectReason: p.rejectReason,
			}, true
		}
	}
}
