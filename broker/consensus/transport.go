package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
)

// transport implements raft.Transport over connections that name both ends. So no server can answer
// for another one: the library does not check that.
//
// It also keeps two promises about disks, which is why the log can be flushed while it is copied.
// Both are about answers that say that a follower has entries:
//
//   - a follower's leaves it when everything up to the last of them is flushed there (listener.go);
//   - the library hears of it when the leader has flushed as much. It has counted the leader's own
//     copy since that was written.
//
// So whatever the library takes for committed is on the disks of a majority.
type transport struct {
	s      *Server
	opened time.Time
	calls  chan raft.RPC
	ctx    context.Context // ends with close
	cancel context.CancelFunc

	mu        sync.Mutex // guards what follows; held for in-memory work only
	links     map[ID]*link
	open      map[*peer.Conn]struct{} // every connection that is open
	heartbeat func(raft.RPC)          // the library's, for what must not wait for its main goroutine
	asked     uint64                  // the last term in which this server was asked to take over
	followed  time.Time               // when it last answered a leader as its follower, without the library
	whom      []byte                  // who that was
	handed    uint64                  // the last term in which this server has asked another one to take over
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
)

// errClosed is returned for requests to a server that no longer takes part.
var errClosed = errors.New("this node no longer takes part in the group")

func newTransport(s *Server) *transport {
	t := &transport{s: s, opened: time.Now(), calls: make(chan raft.RPC), links: make(map[ID]*link), open: make(map[*peer.Conn]struct{})}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

// link is what this server knows of another one, with the idle connections to it.
type link struct {
	mu       sync.Mutex // guards what follows; held for in-memory work only
	idle     []*peer.Conn
	match    uint64    // it has the log up to this index, as of the term in which it was answered last
	term     uint64    // of that answer
	answered time.Time // when the latest request was sent that it answered as a follower
	advanced time.Time // when it last copied an entry, or lacked none

	asking chan struct{} // has a token for each pending confirmation of reads
}

// mostIdle is how many unused connections are kept: for a heartbeat, and for entries.
const mostIdle = 2

func (t *transport) peer(id ID) *link {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.links[id]
	if l == nil {
		l = &link{asking: make(chan struct{}, 2)}
		t.links[id] = l
	}
	return l
}

// matchedIn returns the index up to which the server has the log of a term's leader.
func (l *link) matchedIn(term uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term != term {
		return 0
	}
	return l.match
}

// heard notes that the server follows this one in a term, and has the log up to an index.
func (l *link) heard(term, match uint64, sent time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term > l.term {
		l.term, l.match, l.answered, l.advanced = term, 0, time.Time{}, sent
	}
	if term < l.term {
		return
	}
	if match > l.match {
		l.match, l.advanced = match, sent
	}
	if sent.After(l.answered) {
		l.answered = sent
	}
}

// heardIn returns when the latest request of a term was sent that was answered; zero for none.
func (l *link) heardIn(term uint64) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term != term {
		return time.Time{}
	}
	return l.answered
}

// stuckIn says whether a server follows a term's leader, lacks entries before end, and has copied
// none for long: its disk is full, or hangs. A leader asks regularly.
func (l *link) stuckIn(term, end uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term == term && l.match >= end {
		l.advanced = time.Now()
	}
	return l.term == term && time.Since(l.advanced) > stuck
}

// take returns a connection that nobody uses, nil when there is none.
func (l *link) take() *peer.Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.idle)
	if n == 0 {
		return nil
	}
	c := l.idle[n-1]
	l.idle = l.idle[:n-1]
	return c
}

// put takes a connection back, and reports whether it is kept.
func (l *link) put(c *peer.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.idle) == mostIdle {
		return false
	}
	l.idle = append(l.idle, c)
	return true
}

// close ends all connections, and lets nothing more out.
func (t *transport) close() {
	t.cancel()
	t.mu.Lock()
	open := t.open
	t.open = nil
	t.mu.Unlock()
	for c := range open {
		_ = c.Close()
	}
}

// keep notes an open connection, so that close ends it. It is false after close, and c is closed
// then.
func (t *transport) keep(c *peer.Conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		_ = c.Close()
		return false
	}
	t.open[c] = struct{}{}
	return true
}

func (t *transport) drop(c *peer.Conn) {
	t.mu.Lock()
	delete(t.open, c)
	t.mu.Unlock()
	_ = c.Close()
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.calls }

// LocalAddr implements raft.Transport. It returns this server's identity. The library calls it an
// address, and uses it to tell leaders and candidates apart.
func (t *transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.s.id.String()) }

// EncodePeer implements raft.Transport.
func (t *transport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte { return []byte(id) }

// DecodePeer implements raft.Transport.
func (t *transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler implements raft.Transport.
func (t *transport) SetHeartbeatHandler(f func(raft.RPC)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heartbeat = f
}

// patience is how long a server waits for any sign of another one. One that is busy says so.
func (t *transport) patience() time.Duration { return 5 * t.s.cfg.Heartbeat / 2 }

// dial opens a connection to a server.
func (t *transport) dial(to ID, addr raft.ServerAddress) (*peer.Conn, error) {
	ctx, cancel := context.WithTimeout(t.ctx, t.patience())
	defer cancel()
	c, err := t.s.cfg.Dial(ctx, to, string(addr))
	if err != nil {
		return nil, err
	}
	c.Patience(t.patience(), t.patience())
	if !t.keep(c) {
		return nil, errClosed
	}
	return c, nil
}

// call runs an exchange on a connection to a server. An idle connection may have died meanwhile.
// Then call opens another, and starts again.
func (t *transport) call(id raft.ServerID, addr raft.ServerAddress, exchange func(c *peer.Conn) error) error {
	to, err := ParseID(string(id))
	if err != nil {
		return err
	}
	l := t.peer(to)
	if c := l.take(); c != nil {
		err := t.exchange(l, c, exchange)
		var late interface{ Timeout() bool }
		if err == nil || t.ctx.Err() != nil || errors.As(err, &late) && late.Timeout() {
			return err
		}
	}
	c, err := t.dial(to, addr)
	if err != nil {
		return err
	}
	return t.exchange(l, c, exchange)
}

func (t *transport) exchange(l *link, c *peer.Conn, exchange func(c *peer.Conn) error) error {
	err := exchange(c)
	if err != nil || !l.put(c) {
		t.drop(c)
	}
	if t.ctx.Err() != nil { // ignore an answer that came as this disk failed
		return errClosed
	}
	return err
}

// answer reads an answer of a type.
func answer(c *peer.Conn, typ byte) ([]byte, error) {
	for {
		got, body, err := c.Read(func(t byte) int {
			switch t {
			case typ:
				return maxSmallBytes
			case MsgWait:
				return 1
			}
			return 0
		})
		if err != nil || got == typ {
			return body, err
		}
	}
}

// AppendEntries implements raft.Transport.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, a *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) error {
	if t.ctx.Err() != nil { // the log may have failed, so it cannot be trusted
		return errClosed
	}
	if err := t.trim(id, a); err != nil { // like a follower that lacks the previous entry: the library then sends a snapshot
		t.s.store.forgetRemoved()
		// out still has the answer before. At the first entry, the library cannot go back any further.
		*out = raft.AppendEntriesResponse{Term: a.Term, LastLog: a.PrevLogEntry, NoRetryBackoff: a.PrevLogEntry > 0}
		return nil
	}
	var sent time.Time
	err := t.call(id, target, func(c *peer.Conn) error {
		sent = time.Now()
		if err := c.Send(MsgAppend, encodeAppend(a)...); err != nil {
			return err
		}
		b, err := answer(c, MsgAppended)
		if err != nil {
			return err
		}
		return decodeAppended(b, out)
	})
	if err == nil {
		return t.took(id, a, out, sent)
	}
	if !isHeartbeat(a) {
		t.awaitReturn(id, a.Term)
	}
	return err
}

// isHeartbeat says whether a request has nothing but its term.
func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return a.PrevLogEntry == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0
}

// awaitReturn holds an error back until the follower answers a heartbeat again, or the leader of
// this term no longer needs it. The library doubles its wait after each error, up to 10 s. So a
// follower would get no entries for as long again as it was away, even if a majority needed it.
func (t *transport) awaitReturn(id raft.ServerID, term uint64) {
	to, err := ParseID(string(id))
	if err != nil {
		return
	}
	l, failed := t.peer(to), time.Now()
	needed := func() bool {
		return uint64(t.s.leadership().Term) == term && slices.ContainsFunc(t.s.Members(), func(m Member) bool { return m.ID == to })
	}
	for needed() && l.heardIn(term).Before(failed) {
		if task.Sleep(t.ctx, t.s.cfg.Heartbeat/10) != nil {
			return
		}
	}
}

// mostAppendBytes is how much of the log one request has, if its first entry is not longer.
const mostAppendBytes = 512 << 10

// mostAsked is how many entries the library takes for a request, whatever their size.
const mostAsked = 64

// errRemoved ends a request whose entries have been removed since the library looked for them. It
// will look again, and send a snapshot.
var errRemoved = errors.New("the entry has been removed")

// errReplaced ends a request with entries of two logs: this node lost the lead while the library
// read them, and now has the next leader's log. A follower that missed the change would keep an old
// entry below a new one, unnoticed.
var errReplaced = errors.New("the next leader has replaced the log")

// trim removes entries from the end of a request that is too long. The library continues after the
// last one that is left. It also holds back the entry that removes the follower, until the others
// have it. Otherwise, if the leader died, the others could not be elected without the entry, and
// the follower would be no member.
func (t *transport) trim(id raft.ServerID, a *raft.AppendEntriesRequest) error {
	size, term := 0, a.PrevLogTerm
	for i, e := range a.Entries {
		if e.Term < term || e.Term > a.Term {
			return errReplaced
		}
		term = e.Term
		if hollow(e) {
			if err := t.s.store.fill(e); err != nil {
				return err
			}
		}
		if len(e.Data) == 0 { // store.known invents such entries
			return errRemoved
		}
		removed := e.Type == raft.LogConfiguration && !lists(e.Data, id) && !lists(t.s.store.latest().servers, id)
		if size += len(e.Data); removed || i > 0 && size > mostAppendBytes {
			a.Entries = a.Entries[:i]
			break
		}
	}
	return nil
}

// lists says whether a server is among some, as the log has them.
func lists(servers []byte, id raft.ServerID) bool {
	c, err := decodeMembers(servers)
	return err == nil && slices.ContainsFunc(c.Servers, func(s raft.Server) bool { return s.ID == id })
}

// lastOf returns a follower's last index after it accepts the request.
func lastOf(a *raft.AppendEntriesRequest) uint64 { return a.PrevLogEntry + uint64(len(a.Entries)) }

// learn adopts a newer term from a follower's answer. The library only steps down, and expects that
// follower to become a candidate. One without a vote never does, so leader after leader would step
// down. learn sends the library a vote request that nobody can grant.
func (t *transport) learn(term uint64) {
	req := &raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: term, LeadershipTransfer: true}
	t.s.goes(func() { _ = t.hand(raft.RPC{Command: req, RespChan: make(chan raft.RPCResponse, 1)}) })
}

// took waits until an answer may count, and notes it.
func (t *transport) took(id raft.ServerID, a *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse, sent time.Time) error {
	if out.Term > a.Term {
		t.learn(out.Term)
	}
	if !out.Success || out.Term != a.Term {
		return nil
	}
	if len(a.Entries) > 0 {
		if err := t.s.gate.wait(t.ctx, lastOf(a)); err != nil {
			return err
		}
	}
	if to, err := ParseID(string(id)); err == nil {
		t.peer(to).heard(a.Term, lastOf(a), sent)
	}
	return nil
}

// ballot asks for a vote or a pre-vote. The library may believe in entries that a snapshot has
// replaced, and nobody may vote for a log that does not exist.
func (t *transport) ballot(typ byte, id raft.ServerID, target raft.ServerAddress, v ballot) (term uint64, granted bool, err error) {
	if tail := t.s.log.Tail(); uint64(tail.Ordinal) != v.lastIndex || uint64(tail.Epoch) != v.lastTerm {
		return 0, false, fmt.Errorf("the log ends at entry %d (want %d)", tail.Ordinal, v.lastIndex)
	}
	err = t.call(id, target, func(c *peer.Conn) error {
		if err := c.Send(typ, v.encode()); err != nil {
			return err
		}
		b, err := answer(c, MsgVoted)
		if err == nil {
			term, granted, err = decodeVerdict(b)
		}
		return err
	})
	return term, granted, err
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, a *raft.RequestVoteRequest, out *raft.RequestVoteResponse) (err error) {
	t.mu.Lock()
	asked, followed := t.asked, t.followed
	t.mu.Unlock()
	// Only the leader of the term before can release the others from their promise.
	v := ballot{term: a.Term, lastIndex: a.LastLogIndex, lastTerm: a.LastLogTerm, transfer: a.LeadershipTransfer && a.Term == asked+1}
	if !v.transfer && time.Since(followed) < t.s.cfg.Heartbeat {
		return errors.New("this node already has a leader")
	}
	out.Term, out.Granted, err = t.ballot(MsgVote, id, target, v)
	return err
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, a *raft.RequestPreVoteRequest, out *raft.RequestPreVoteResponse) (err error) {
	out.Term, out.Granted, err = t.ballot(MsgPreVote, id, target, ballot{term: a.Term, lastIndex: a.LastLogIndex, lastTerm: a.LastLogTerm})
	return err
}

// TimeoutNow implements raft.Transport. However late it arrives, the other server starts an
// election although there is a leader. So from here on no lease is valid in this term.
func (t *transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, _ *raft.TimeoutNowRequest, _ *raft.TimeoutNowResponse) error {
	term := t.s.vote.get().Term
	t.mu.Lock()
	t.handed = term
	t.mu.Unlock()
	return t.call(id, target, func(c *peer.Conn) error {
		if err := c.Send(MsgTimeoutNow, numbers(term)); err != nil {
			return err
		}
		_, err := answer(c, MsgDone)
		return err
	})
}

// handedOver says whether another server was asked to take over in a term.
func (t *transport) handedOver(term uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.handed == term
}

// InstallSnapshot implements raft.Transport.
func (t *transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, a *raft.InstallSnapshotRequest, out *raft.InstallSnapshotResponse, data io.Reader) error {
	to, err := ParseID(string(id))
	if err != nil {
		return err
	}
	c, err := t.dial(to, target) // the data can be read once only
	if err != nil {
		t.awaitReturn(id, a.Term)
		return err
	}
	sent := time.Now()
	err = t.exchange(t.peer(to), c, func(c *peer.Conn) (err error) {
		if err = sendSnapshot(c, a, data); err != nil {
			return err
		}
		b, err := answer(c, MsgInstalled)
		if err == nil {
			out.Term, out.Success, err = decodeVerdict(b)
		}
		return err
	})
	if err == nil && out.Success && out.Term == a.Term {
		t.peer(to).heard(a.Term, a.LastLogIndex, sent)
	}
	return err
}

func sendSnapshot(c *peer.Conn, a *raft.InstallSnapshotRequest, data io.Reader) error {
	if err := c.Send(MsgSnapshot, encodeSnapshot(a)...); err != nil {
		return err
	}
	part := make([]byte, maxPartBytes)
	for left := a.Size; left > 0; {
		n, err := io.ReadFull(data, part[:min(left, int64(len(part)))])
		if err != nil {
			return err
		}
		if err := c.Send(MsgPart, part[:n]); err != nil {
			return err
		}
		left -= int64(n)
	}
	return nil
}
