package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/assay-project/assay/broker/internal/gather"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
)

// called is another server's request that waits for its answer.
type called struct {
	command any                   // for the library
	typ     byte                  // of the answer
	answer  chan raft.RPCResponse // has room for the one answer
	term    uint64                // in which a leader asks this server to take over
	flush   uint64                // with success, everything up to this index must be flushed before it is answered; 0: nothing
	body    []byte                // memory that is free when the library answers; may be nil
}

// Serve serves a connection whose first message was already read, until it ends or breaks the
// protocol.
func (s *Server) Serve(c *peer.Conn, typ byte, body []byte) error {
	from := ID{Node: c.From, Disk: c.FromDisk}
	r := s.running()
	if r == nil {
		return errClosed
	}
	if from.Node < 1 || from.Disk == "" {
		return fmt.Errorf("%w: the server does not say which one it is", peer.ErrProtocol)
	}
	if !r.trans.keep(c) {
		return errClosed
	}
	defer r.trans.drop(c)
	calls := make(chan called, 2*window)
	ended := make(chan struct{})
	if !s.tryGo(func() {
		defer close(ended)
		if err := r.trans.answers(c, calls); err != nil {
			_ = c.Close() // which ends the reader
		}
		for range calls { // until the reader has seen the end
		}
	}) {
		return errClosed
	}
	defer func() {
		close(calls)
		<-ended
	}()
	for name := []byte(from.String()); ; {
		call, err := decodeCall(name, typ, body)
		if err != nil {
			return err
		}
		if !task.Send(calls, call, r.trans.ctx.Done()) {
			return errClosed
		}
		if err := r.trans.take(c, call); err != nil {
			return err
		}
		if typ, body, err = c.Read(Limit); err != nil {
			return err
		}
	}
}

// decodeCall decodes a request of the server with a name. The request refers to name.
func decodeCall(name []byte, typ byte, body []byte) (called, error) {
	head := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: name, Addr: name}
	out := called{answer: make(chan raft.RPCResponse, 1)}
	switch typ {
	case MsgAppend:
		a, err := decodeAppend(body)
		if err != nil {
			return out, err
		}
		a.RPCHeader, a.Leader = head, name //nolint:staticcheck // the library reads it
		if len(a.Entries) > 0 {
			out.flush = lastOf(a)
		}
		if len(body) >= gather.Large {
			detach(a)
			out.body = body
		}
		out.typ, out.command = MsgAppended, a
	case MsgVote, MsgPreVote:
		v, err := decodeBallot(body)
		if err != nil {
			return out, err
		}
		out.typ = MsgVoted
		if typ == MsgPreVote {
			out.command = &raft.RequestPreVoteRequest{RPCHeader: head, Term: v.term, LastLogIndex: v.lastIndex, LastLogTerm: v.lastTerm}
		} else {
			out.command = &raft.RequestVoteRequest{
				RPCHeader: head, Term: v.term, Candidate: name, //nolint:staticcheck // the library reads it
				LastLogIndex: v.lastIndex, LastLogTerm: v.lastTerm, LeadershipTransfer: v.transfer,
			}
		}
	case MsgTimeoutNow:
		r := reader{b: body}
		out.term = r.u64()
		if err := r.end("a request to take over"); err != nil {
			return out, err
		}
		out.typ, out.command = MsgDone, &raft.TimeoutNowRequest{RPCHeader: head}
	case MsgSnapshot:
		a, err := decodeSnapshot(body)
		if err != nil {
			return out, err
		}
		a.RPCHeader, a.Leader = head, name
		out.typ, out.command = MsgInstalled, a
	default:
		return out, fmt.Errorf("%w: unknown message type %d", peer.ErrProtocol, typ)
	}
	return out, nil
}

// take has a request carried out.
func (t *transport) take(c *peer.Conn, call called) error {
	rpc := raft.RPC{Command: call.command, RespChan: call.answer}
	switch a := call.command.(type) {
	case *raft.AppendEntriesRequest:
		if t.beats(a, rpc) {
			return nil
		}
		// Another server was elected. The library's main goroutine may be stuck on the disk, and
		// not learn of it.
		if lead := t.s.leadership(); lead.Term > 0 && a.Term > uint64(lead.Term) {
			t.s.lost(lead.Term)
		}
	case *raft.RequestPreVoteRequest:
		a.ID = t.voter()
		if t.bound() {
			call.answer <- raft.RPCResponse{Response: &raft.RequestPreVoteResponse{Term: a.Term}}
			return nil
		}
	case *raft.RequestVoteRequest:
		a.ID = nil
		if t.bound() && !a.LeadershipTransfer {
			call.answer <- raft.RPCResponse{Response: &raft.RequestVoteResponse{Term: a.Term}}
			return nil
		}
	case *raft.TimeoutNowRequest: // a late request of another term: somebody else may lead
		if call.term != t.s.vote.get().Term {
			call.answer <- raft.RPCResponse{Response: &raft.TimeoutNowResponse{}}
			return nil
		}
		t.mu.Lock()
		t.asked = call.term
		t.mu.Unlock()
	case *raft.InstallSnapshotRequest:
		return t.install(c, a, rpc)
	}
	return t.hand(rpc)
}

// voter returns the name of any server that has a vote, as far as this one knows. The library
// refuses a candidate that is not in its list of voters, so the request names this server instead.
// The candidate may be the only one that can be elected, and the servers that know it may be gone.
// So a voter must not use its own list of members (Ongaro, Consensus: Bridging Theory and Practice,
// 4.1). The candidate's address says who gets the vote.
func (t *transport) voter() []byte {
	if all := t.s.voting(); len(all) > 0 {
		return []byte(all[0].ID.String())
	}
	return nil
}

// hand gives a request to the library's main goroutine.
func (t *transport) hand(call raft.RPC) error {
	if !task.Send(t.calls, call, t.ctx.Done()) {
		return errClosed
	}
	return nil
}

// bound says whether this server may have promised a leader before its restart not to elect another
// one. A lease relies on that promise.
func (t *transport) bound() bool { return time.Since(t.opened) < t.s.cfg.Heartbeat }

// beats answers a heartbeat outside the library's main goroutine, which may wait for the disk. The
// heartbeat must change no term or role, because the library would do that without a lock.
func (t *transport) beats(a *raft.AppendEntriesRequest, call raft.RPC) bool {
	r := t.s.running()
	if !isHeartbeat(a) || r == nil || r.trans != t {
		return false
	}
	if r.raft.State() != raft.Follower || r.raft.CurrentTerm() != a.Term {
		return false
	}
	t.mu.Lock()
	beat := t.heartbeat
	t.followed, t.whom = time.Now(), a.ID
	t.mu.Unlock()
	if beat == nil {
		return false
	}
	beat(call)
	return true
}

// answers answers requests in order. During a slow one, it tells the other end to keep waiting.
func (t *transport) answers(c *peer.Conn, calls <-chan called) error {
	busy := time.NewTicker(t.s.cfg.Heartbeat / 2)
	defer busy.Stop()
	wait := func(done <-chan error) error {
		for {
			select {
			case err := <-done:
				return err
			case <-busy.C:
				if err := c.Send(MsgWait); err != nil {
					return err
				}
			case <-t.ctx.Done():
				return errClosed
			}
		}
	}
	for call := range calls {
		var r raft.RPCResponse
		if len(call.answer) > 0 { // as for most heartbeats; the select costs much more
			r = <-call.answer
		}
		for r.Response == nil && r.Error == nil {
			select {
			case r = <-call.answer:
			case <-busy.C:
				if err := c.Send(MsgWait); err != nil {
					return err
				}
			case <-t.ctx.Done():
				return errClosed
			}
		}
		c.Reuse(call.body)
		if a, ok := r.Response.(*raft.AppendEntriesResponse); ok && a.Success && call.flush > 0 {
			if err := wait(t.s.gate.await(call.flush)); err != nil {
				return err
			}
		}
		// While the vote was written, a heartbeat may have been answered: that leader relies on it.
		if v, ok := r.Response.(*raft.RequestVoteResponse); ok && v.Granted && !call.command.(*raft.RequestVoteRequest).LeadershipTransfer {
			t.mu.Lock()
			v.Granted = time.Since(t.followed) >= t.s.cfg.Heartbeat || bytes.Equal(t.whom, call.command.(*raft.RequestVoteRequest).Addr)
			t.mu.Unlock()
		}
		if err := errors.Join(r.Error, t.ctx.Err()); err != nil {
			return err
		}
		t.s.confirms(call.command, r.Response)
		if err := c.Send(call.typ, encodeAnswer(r.Response)); err != nil {
			return err
		}
	}
	return nil
}

// confirms tells Config.Confirmed of an answer that is about to be sent.
func (s *Server) confirms(request, response any) {
	a, _ := request.(*raft.AppendEntriesRequest)
	r, _ := response.(*raft.AppendEntriesResponse)
	if s.cfg.Confirmed == nil || a == nil || r == nil || !r.Success || len(a.Entries) == 0 {
		return
	}
	if last, tail := a.Entries[len(a.Entries)-1], s.log.Tail(); last.Index == uint64(tail.Ordinal) && last.Term == uint64(tail.Epoch) {
		s.cfg.Confirmed(a.Term, tail.Position)
	}
}

func encodeAnswer(response any) []byte {
	switch a := response.(type) {
	case *raft.AppendEntriesResponse:
		return encodeAppended(a)
	case *raft.RequestVoteResponse:
		return append(numbers(a.Term), bits(a.Granted))
	case *raft.RequestPreVoteResponse:
		return append(numbers(a.Term), bits(a.Granted))
	case *raft.InstallSnapshotResponse:
		return append(numbers(a.Term), bits(a.Success))
	}
	return nil // of MsgDone
}

// install hands a snapshot to the library, unless the log already has all of it. The request may be
// old, and entries confirmed since must not be dropped.
func (t *transport) install(c *peer.Conn, a *raft.InstallSnapshotRequest, rpc raft.RPC) error {
	data := &parts{c: c, left: a.Size}
	c.ReadPatience(t.patience())
	defer c.ReadPatience(peer.IdleTimeout)
	term := t.s.vote.get().Term
	if a.Term == term && t.s.store.has(a.LastLogIndex, a.LastLogTerm) {
		if _, err := io.Copy(io.Discard, data); err != nil {
			return err
		}
		if err := t.s.gate.wait(t.ctx, a.LastLogIndex); err != nil {
			return err
		}
		rpc.RespChan <- raft.RPCResponse{Response: &raft.InstallSnapshotResponse{Term: term, Success: true}}
		return nil
	}
	done := make(chan raft.RPCResponse, 1)
	answer := rpc.RespChan
	rpc.Reader, rpc.RespChan = data, done
	if err := t.hand(rpc); err != nil {
		return err
	}
	select {
	case r := <-done: // the library has read everything
		answer <- r
		return nil
	case <-t.ctx.Done():
		return errClosed
	}
}

// parts reads the bytes of a snapshot from a connection.
type parts struct {
	c    *peer.Conn
	left int64
	now  []byte
	err  error // of the connection: nobody waits for it twice
}

// Read implements io.Reader.
func (p *parts) Read(b []byte) (int, error) {
	if len(p.now) == 0 {
		if p.left == 0 {
			return 0, io.EOF
		}
		if p.err != nil {
			return 0, p.err
		}
		_, body, err := p.c.Read(peer.Only(MsgPart, maxPartBytes))
		if err != nil {
			p.err = err
			return 0, err
		}
		if len(body) == 0 || int64(len(body)) > p.left {
			return 0, fmt.Errorf("%w: the snapshot is longer than it claims", peer.ErrProtocol)
		}
		p.now, p.left = body, p.left-int64(len(body))
	}
	n := copy(b, p.now)
	p.now = p.now[n:]
	return n, nil
}
