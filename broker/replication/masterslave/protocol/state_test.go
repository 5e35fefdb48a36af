package protocol

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/commitlog"
)

// Each epoch is assigned to one node, and nextEpoch returns the smallest higher epoch of a given
// node.
func TestEpochDeterminesLeader(t *testing.T) {
	for n := 1; n <= 7; n++ {
		require.Equal(t, 0, leaderIndex(firstEpoch(n), n))
		require.Positive(t, firstEpoch(n))
		require.LessOrEqual(t, firstEpoch(n), int32(n))
		for above := int32(0); above < 40; above++ {
			for i := range n {
				e := nextEpoch(above, i, n)
				require.Equal(t, i, leaderIndex(e, n))
				require.Greater(t, e, above)
				require.LessOrEqual(t, e, above+int32(n))
			}
		}
	}
}

// newGroupWithLeader returns a group whose first node leads the initial epoch, and has three
// unreplicated messages.
func newGroupWithLeader(t *testing.T, n int, o Options) (m *model, leader *node) {
	m = newModel(t, n, o)
	m.fakeProgress = true
	m.startAll()
	require.True(t, m.nodes[0].Leading())
	for range 3 {
		require.True(t, m.send(0))
	}
	m.flush(0)
	return m, m.nodes[0]
}

// Bug RF-04: replication alone does not commit an entry of an older epoch. It is committed together
// with the current epoch's first frame.
func TestOldEntriesCommitThroughTheEpochFrame(t *testing.T) {
	m, n := newGroupWithLeader(t, 3, Options{Copies: 2})
	require.NoError(t, n.Adopt(6))
	require.NoError(t, n.TakeLead(6, n.config.Incarnation, m.now))
	l := n.leader
	require.EqualValues(t, 5*frameSize, l.epochFrameEnd)
	f := l.followers[0]
	*f = followerProgress{node: f.node, session: 99, matched: true, appended: l.epochFrameEnd - frameSize}
	n.Advance(m.now)
	require.Zero(t, l.highWatermark, "two nodes have the old entry, and that is not enough")
	require.EqualError(t, n.weakAckError(1), "copies 1 of 2", "a producer also waits for the epoch's first frame")
	f.appended = l.epochFrameEnd
	n.Advance(m.now)
	require.Equal(t, l.epochFrameEnd, l.highWatermark)
}

// A disconnected or rejected follower no longer counts toward the quorum. The high watermark must
// not drop as a result, or consumers would see the log shrink.
func TestHighWatermarkIsMonotonic(t *testing.T) {
	m, n := newGroupWithLeader(t, 3, Options{Copies: 2})
	l, end := n.leader, n.disk.End()
	fast, lagging := l.followers[0], l.followers[1]
	*fast = followerProgress{node: fast.node, session: 98, matched: true, appended: end}
	*lagging = followerProgress{node: lagging.node, session: 99, matched: true, appended: l.epochFrameEnd}
	n.Advance(m.now)
	require.Equal(t, end, l.highWatermark)
	n.TakeLeave(fast.node, 98)
	n.Advance(m.now)
	require.Equal(t, end, l.highWatermark)
}

// handleFetch passes a fetch request to the leader, on a connection with the request's session ID.
func (m *model) handleFetch(p FetchRequest) (s FetchResponse, stale bool, f *followerProgress) {
	n := m.nodes[0]
	v := n.View()
	s, stale = n.HandleFetchRequest(p, n.config.Match(&v, p), p.Session, m.now)
	if n.leader != nil {
		f = n.leader.followers[0]
	}
	return s, stale, f
}

// Bug MS-01: a follower's reported progress counts only up to the leader's log end, only after the
// logs have matched, and only on its newest connection.
func TestLeaderValidatesFollowerProgress(t *testing.T) {
	m, n := newGroupWithLeader(t, 2, Options{Copies: 2, Flush: FlushSync})
	tail := n.disk.Tail()
	end := tail.Position
	p := FetchRequest{Node: 2, Epoch: 2, From: end, Chain: tail.Chain, Flushed: 1 << 40}
	s, _, f := m.handleFetch(p)
	require.Equal(t, VerdictOK, s.Verdict)
	require.Zero(t, f.appended, "a new connection starts with no progress")
	p.Session = s.Session
	_, _, f = m.handleFetch(p)
	require.Equal(t, end, f.appended)
	require.Equal(t, end, f.flushed, "the flushed position is capped at the follower's log end")

	ahead := p
	ahead.From = end + 1000
	s, _, f = m.handleFetch(ahead)
	require.Equal(t, VerdictAhead, s.Verdict)
	require.Zero(t, f.appended)
	n.TakeFlushed(2, Flushed{Session: p.Session, Position: end}, m.now)
	require.Zero(t, f.flushed, "flush reports are ignored until the logs match")

	other := p
	other.Chain++
	s, _, f = m.handleFetch(other)
	require.Equal(t, VerdictDiverged, s.Verdict)
	require.Zero(t, f.appended)
	midFrame := p
	midFrame.From -= 5
	s, _, _ = m.handleFetch(midFrame)
	require.Equal(t, VerdictDiverged, s.Verdict, "not a boundary")

	low := p
	low.Flushed = 10
	s, _, f = m.handleFetch(low)
	require.Equal(t, VerdictOK, s.Verdict)
	require.EqualValues(t, 10, f.flushed, "a rejection invalidates the earlier flushed position")

	older, fresh := p, p
	fresh.Session = 0
	s, _, _ = m.handleFetch(fresh)
	require.NotEqual(t, older.Session, s.Session)
	_, stale, f := m.handleFetch(older)
	require.True(t, stale, "an older connection is closed")
	require.Zero(t, f.appended)
	n.TakeFlushed(2, Flushed{Session: older.Session, Position: end}, m.now)
	require.Zero(t, f.flushed)

	oldEpoch := p
	oldEpoch.Epoch = 1
	s, _, _ = m.handleFetch(oldEpoch)
	require.Equal(t, VerdictEpoch, s.Verdict)

	v := n.View()
	_, stale = n.HandleFetchRequest(p, n.config.Match(&v, p), 0, m.now)
	require.True(t, stale, "a session that this connection was not given")
	fresh.Session = f.session
	_, _, f = m.handleFetch(fresh)
	require.Equal(t, end, f.appended)
	n.TakeLeave(2, older.Session)
	require.Equal(t, end, f.appended, "closing an older connection must not affect the newer one")
	n.TakeLeave(2, fresh.Session)
	require.Zero(t, f.appended)

	newer := fresh
	newer.Epoch = 3
	s, _, _ = m.handleFetch(newer)
	require.Equal(t, VerdictEpoch, s.Verdict)
	require.False(t, n.Leading(), "the follower knows of a newer epoch")
	require.EqualValues(t, 3, n.Epoch())
}

// Flush reports are sent independently of fetch requests, so a stale one may arrive. It may
// describe the log before a truncation, or come from a dead process whose successor has lost the
// data. Accepting it would count a replica that is not durable.
func TestStaleFlushReportIsIgnored(t *testing.T) {
	m, n := newGroupWithLeader(t, 2, Options{Copies: 2, Flush: FlushSync})
	tail := n.disk.Tail()
	f := n.leader.followers[0]
	fetch := func(session, chain uint64) uint64 {
		s, stale, _ := m.handleFetch(FetchRequest{Node: 2, Epoch: 2, Session: session, From: tail.Position, Chain: chain, Flushed: 10})
		require.False(t, stale)
		return s.Session
	}
	session := fetch(0, tail.Chain)
	fetch(session, tail.Chain)
	require.EqualValues(t, 10, f.flushed)

	fetch(session, tail.Chain+1) // rejected, so the follower will truncate
	n.TakeFlushed(2, Flushed{Session: session, Position: tail.Position}, m.now)
	fetch(session, tail.Chain) // the follower has truncated and caught up
	require.EqualValues(t, 10, f.flushed, "the report predates the truncation")

	fresh := fetch(0, tail.Chain) // the restarted follower
	fetch(fresh, tail.Chain)
	n.TakeFlushed(2, Flushed{Session: session, Position: tail.Position}, m.now)
	require.EqualValues(t, 10, f.flushed, "the report came from the dead process")
	n.TakeFlushed(2, Flushed{Session: fresh, Position: tail.Position + 1000}, m.now)
	require.Equal(t, tail.Position, f.flushed, "the flushed position is capped at the matched position")

	n.Fail("test", errDisk)
	s, _, _ := m.handleFetch(FetchRequest{Node: 2, Epoch: 2, Session: fresh, From: tail.Position, Chain: tail.Chain})
	require.Equal(t, VerdictBusy, s.Verdict, "a leader with a failed disk serves no fetches")
}

// A follower records a newer epoch between two replication steps. From then on, it must not send
// requests in the old epoch, or apply responses from the old leader.
func TestNewEpochFencesFollowerOperations(t *testing.T) {
	m, _ := newGroupWithLeader(t, 2, Options{Copies: 2})
	n := m.nodes[1]
	_, ok := n.NextFetchRequest(2, 1)
	require.True(t, ok)
	require.NoError(t, n.Adopt(4))
	_, ok = n.NextFetchRequest(2, 1)
	require.False(t, ok)
	mustNotRun := func() error { return errors.New("unexpected truncation") }
	require.ErrorIs(t, n.HandleFetchResponse(2, FetchResponse{Verdict: VerdictOK, Epoch: 2}), ErrElsewhere)
	require.ErrorIs(t, n.Cut(2, 0, mustNotRun), ErrElsewhere)
	require.ErrorIs(t, n.Replace(2, commitlog.Boundary{}, mustNotRun), ErrElsewhere)
	require.ErrorIs(t, n.TakeRest(2, 0, nil), ErrElsewhere)
	n.TakeRefusal(2, FetchRequest{}, FetchResponse{})
	require.Empty(t, n.View().Refused)
}

// A truncation lowers the follower's high watermark before it removes frames. A log that has frames
// of the leader's own epoch is never truncated.
func TestTruncationLowersHighWatermark(t *testing.T) {
	m, leader := newGroupWithLeader(t, 2, Options{Copies: 2, Flush: FlushSync, FollowerRead: true})
	n := m.nodes[1]
	end := leader.disk.End()
	require.NoError(t, n.HandleFetchResponse(2, FetchResponse{Verdict: VerdictOK, Epoch: 2, End: end, Committed: end, Serving: true, Frames: leader.disk.read(nil, 0, end)}))
	truncate := func() error { n.disk.truncate(0); return nil }
	require.Equal(t, end, n.Committed())
	require.ErrorContains(t, n.Cut(2, 0, truncate), "not truncating", "its last frame is of epoch 2")
	require.NoError(t, n.Adopt(4))
	require.ErrorContains(t, n.Cut(4, end+frameSize, truncate), "not truncating", "the position is beyond the log end")
	require.Equal(t, end, n.Committed())
	during := View{}
	require.NoError(t, n.Cut(4, 0, func() error { during = n.View(); return truncate() }))
	require.True(t, during.Rebuilding)
	require.False(t, during.Readable)
	require.Zero(t, during.Visible, "the visible position drops before frames are removed")
	require.Zero(t, n.Committed())
	require.ErrorIs(t, n.Cut(4, 0, func() error { return errDisk }), errDisk)
	require.Equal(t, RoleFailed, n.View().Role)
}

// CommonPrefix needs only a few round trips on long logs, wherever they diverge.
func TestCommonPrefix(t *testing.T) {
	for _, common := range []int{0, 1, 2, 127, 128, 129, 5000, 99999, 100000} {
		a, b := &memDisk{}, &memDisk{}
		for i := range 100000 {
			f := frame{epoch: 1, payload: uint32(i)}
			a.append(f)
			if i >= common {
				f.epoch = 2
			}
			b.append(f)
		}
		rounds := 0
		leaderCfg := Config{Log: b}
		at, err := CommonPrefix(a, func(boundaries []Boundary) (int, Boundary, error) {
			rounds++
			r := leaderCfg.Compare(&View{LogView: LogView{Leading: true}}, Request{Op: OpMatch, Boundaries: boundaries})
			require.Empty(t, r.Error)
			return r.Match, *r.Start, nil
		})
		require.NoError(t, err)
		require.EqualValues(t, common*frameSize, at)
		require.LessOrEqual(t, rounds, 5)
	}
}

// A mismatch in any shared setting is detected, both in a status response and in a fetch request's
// fingerprint.
func TestConfigMismatchIsDetected(t *testing.T) {
	m, n := newGroupWithLeader(t, 3, Options{Copies: 2})
	peer := m.members[1]
	require.NoError(t, n.validatePeerConfig(peer, m.nodes[1].status()))
	for wantErr, change := range map[string]func(*Status){
		"group 0 of 2":           func(s *Status) { s.Groups = 2 },
		"group 1 of 1":           func(s *Status) { s.Group = 1 },
		"has copies=3":           func(s *Status) { s.Copies = 3 },
		"lists the nodes":        func(s *Status) { s.Members = []int32{2, 1, 3} },
		"out of range":           func(s *Status) { s.Epoch = MaxEpoch + 1 },
		"group 0 as [1 2 3 4], ": func(s *Status) { s.Members = []int32{1, 2, 3, 4} },
	} {
		s := m.nodes[1].status()
		change(&s)
		require.ErrorContains(t, n.validatePeerConfig(peer, s), wantErr)
		s.Epoch = max(s.Epoch, 99)
		n.TakeAnswer(peer, s, m.now)
		require.EqualValues(t, 3, n.Epoch(), "the peer's epoch must be ignored: %s", wantErr)
	}
	for _, change := range []func(*Config){
		func(c *Config) { c.Cluster = "other" },
		func(c *Config) { c.Self.Group = 1 },
		func(c *Config) { c.Copies = 3 },
		func(c *Config) { c.Groups = 2 },
		func(c *Config) { c.IDs = []int32{2, 1, 3} },
		func(c *Config) { c.IDs = []int32{1, 2} },
	} {
		other := n.config
		change(&other)
		require.NotEqual(t, n.config.Fingerprint(), other.Fingerprint())
	}
}

// A node has lost part of its log, and replicates from a leader whose own log may be incomplete.
// Verifying the beginning of its log says nothing about the end, so the node must stay unproven.
func TestScrubDoesNotProveLogComplete(t *testing.T) {
	m, n := newGroupWithLeader(t, 3, Options{Copies: 2, Flush: FlushSync})
	require.False(t, n.status().Unproven)
	n.scrubPending = true
	require.True(t, n.status().Unproven)
	n.stepDownAfterDataLoss(2)
	n.joinTarget, n.peerStatuses[2], n.peerStatuses[3] = 0, m.nodes[1].status(), m.nodes[2].status()
	n.maybeFinishJoining()
	n.maybeMarkProven()
	n.Checked()
	require.False(t, n.status().Joining)
	require.True(t, n.status().Unproven)
}

// A node becomes leader before its startup phase is over. The end of that phase must not reset its
// leader state, which would discard the high watermark and block reads.
func TestBecomeLeaderDuringStartup(t *testing.T) {
	m, _ := newGroupWithLeader(t, 3, Options{Copies: 2})
	n := m.nodes[1]
	m.start(1)
	require.NoError(t, n.Adopt(4))
	require.False(t, n.View().Ready)
	require.NoError(t, n.TakeLead(4, n.config.Incarnation, m.now))
	original := n.leader
	require.NotNil(t, original)
	n.FinishStart(m.now)
	require.NoError(t, n.TakeLead(4, n.config.Incarnation, m.now))
	require.Same(t, original, n.leader)
}
