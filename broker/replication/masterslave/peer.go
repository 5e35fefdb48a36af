package masterslave

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// Limits of accepted connections: for each node of the group (one to pull, some to ask, some
// closing), and for administrators.
const (
	connsPerPeer = 8
	adminConns   = 64
)

// maxPeerConns bounds the connections that peers and administrators may have open.
func (b *Broker) maxPeerConns() int { return connsPerPeer*len(b.rules.Group) + adminConns }

// peerConn is an accepted connection. One goroutine reads it and answers control requests. The
// first pull starts a second one for pulls, because they wait while flushed positions keep coming.
type peerConn struct {
	b     *Broker
	conn  *peer.Conn
	node  int32              // the reader's: the follower that pulls here, 0 for none yet
	held  atomic.Uint64      // its session, 0 for none yet; set by the shipper
	early atomic.Int64       // its flushed position since its last pull; set by the reader, which may be ahead of the shipper
	pulls chan protocol.Pull // to the shipper, has room for one; nil before the first pull; closed by the reader
	ended chan struct{}      // closed when the shipper has ended
	raw   []byte             // the shipper's: memory for the frames of one answer after the other
}

// servePeer serves a connection until it ends or breaks the protocol.
func (b *Broker) servePeer(conn *peer.Conn) error {
	c := &peerConn{b: b, conn: conn}
	defer c.leave()
	for {
		typ, body, err := conn.Read(func(typ byte) int {
			switch typ {
			case peer.Request:
				return peer.MaxJSON
			case MsgPull, MsgFlushed:
				return maxPullBytes
			}
			return 0
		})
		if err != nil {
			return err
		}
		switch typ {
		case peer.Request:
			err = c.control(body)
		case MsgPull:
			err = c.takePull(body)
		case MsgFlushed:
			err = c.takeFlushed(body)
		}
		if err != nil {
			return err
		}
	}
}

// leave forgets the progress of the follower that pulled here. Its next connection starts without
// any.
func (c *peerConn) leave() {
	if c.pulls == nil {
		return
	}
	_ = c.conn.Close()
	close(c.pulls)
	<-c.ended
	if held := c.held.Load(); held != 0 {
		_ = c.b.do(c.b.ctx, func() { c.b.state.TakeLeave(c.node, held) }) // an error means that the broker stops
	}
}

func (c *peerConn) control(body []byte) error {
	var req protocol.Request
	if err := peer.DecodeJSON(body, &req); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.b.ctx, c.b.controlLimit())
	defer cancel()
	if req.Op == protocol.OpRest && c.b.wrongGroup(req) == "" {
		return c.write(c.b.rest(req))
	}
	resp := c.b.answer(ctx, req)
	if len(req.Holds) > 0 && resp.Status != nil {
		v := c.b.seen()
		resp.Status.Holds = c.b.Holdings(v.Machine, req.Holds, c.b.log.Flushed(), v.Committed)
	}
	return c.conn.SendJSON(peer.Response, resp)
}

// controlLimit is the longest that a control request may take here: a topic operation waits for its
// commit.
func (b *Broker) controlLimit() time.Duration { return b.opts.Timeout + peer.CallTimeout }

// wrongGroup returns why a request is not for this node's group, "" when it is.
func (b *Broker) wrongGroup(req protocol.Request) string {
	if req.Op != protocol.OpStatus && req.Group != b.self.Group {
		return fmt.Sprintf("node %d is in group %d, not in %d", b.cfg.Node, b.self.Group, req.Group)
	}
	if slices.Contains([]string{protocol.OpRecord, protocol.OpLead, protocol.OpMatch, protocol.OpHolds, protocol.OpFetch, protocol.OpRest}, req.Op) && !slices.Equal(req.Members, b.rules.IDs) {
		return fmt.Sprintf("node %d lists the nodes of group %d as %v, and the sender as %v: an epoch would name another leader; configure all alike",
			b.cfg.Node, b.self.Group, b.rules.IDs, req.Members)
	}
	return ""
}

// answer carries out a control request.
func (b *Broker) answer(ctx context.Context, req protocol.Request) protocol.Response {
	if why := b.wrongGroup(req); why != "" {
		return protocol.Response{Error: why}
	}
	switch req.Op {
	case protocol.OpStatus:
		st := b.Status()
		if req.Brief {
			st.Options, st.Followers = nil, nil
		}
		return protocol.Response{Status: &st}
	case protocol.OpRecord, protocol.OpLead:
		return b.change(ctx, func() error { return b.state.Obey(req, time.Now()) })
	case protocol.OpFetch:
		err := b.fetch(ctx, req.Epoch, req.Node)
		return b.change(ctx, func() error { return err })
	case protocol.OpMatch, protocol.OpHolds:
		v := b.seen()
		return b.rules.Compare(&v.View, req)
	case protocol.OpStart:
		part, err := b.startFrom(req.Offset)
		if err != nil {
			return protocol.Response{Error: err.Error()}
		}
		return protocol.Response{Part: part}
	case protocol.OpTopic:
		if req.Topic == nil {
			return protocol.Response{Error: "no topic"}
		}
		a := b.Answer(ctx, *req.Topic)
		return protocol.Response{Topic: &a}
	default:
		return protocol.Response{Error: fmt.Sprintf("unknown operation %q", req.Op)}
	}
}

// change carries out a change of role, and answers with the status as of after it.
func (b *Broker) change(ctx context.Context, f func() error) (resp protocol.Response) {
	err := b.do(ctx, func() {
		err := f()
		b.publish()
		st := b.Status()
		resp.Status = &st
		if err != nil {
			resp.Error, resp.Refused = err.Error(), errors.Is(err, protocol.ErrRecorded)
		}
	})
	if err != nil {
		return protocol.Response{Error: err.Error()}
	}
	return resp
}

// takePull hands a pull to the shipper.
func (c *peerConn) takePull(body []byte) error {
	p, err := decodePull(body)
	if err != nil {
		return err
	}
	known := slices.Contains(c.b.rules.IDs, p.Node)
	if p.Group != c.b.self.Group || p.Node == c.b.cfg.Node || !known || c.node != 0 && c.node != p.Node {
		return fmt.Errorf("%w: pull of node %d, group %d", peer.ErrProtocol, p.Node, p.Group)
	}
	if p.Config != c.b.config {
		return fmt.Errorf("%w: node %d pulls, and has another cluster name, list of nodes, or number of groups or copies: configure all alike", peer.ErrProtocol, p.Node)
	}
	if c.pulls == nil {
		c.node, c.pulls, c.ended = p.Node, make(chan protocol.Pull, 1), make(chan struct{})
		go c.shipper()
	}
	c.early.Store(0) // the follower may have truncated since
	select {
	case c.pulls <- p:
		return nil
	default:
		return fmt.Errorf("%w: node %d pulls before its last pull was answered", peer.ErrProtocol, p.Node)
	}
}

// shipper answers pulls, one after the other. After an error it closes the connection, which ends
// the reader.
func (c *peerConn) shipper() {
	defer close(c.ended)
	for p := range c.pulls {
		if err := c.answer(p); err != nil {
			_ = c.conn.Close()
			c.b.logger.Debug("shipping stopped", "to", p.Node, "err", err)
			for range c.pulls { // until the reader has seen the end
			}
			return
		}
	}
}

// answer serves one pull: it waits for something new, for a while.
func (c *peerConn) answer(p protocol.Pull) error {
	var s protocol.Shipment
	var stale bool
	held := c.held.Load()
	v := c.b.seen()
	m := c.b.rules.Match(&v.View, p)
	if err := c.b.do(c.b.ctx, func() { s, stale = c.b.state.TakePull(p, m, held, time.Now()) }); err != nil {
		return err
	}
	if stale {
		return fmt.Errorf("node %d has a newer connection", p.Node)
	}
	if s.Session != 0 {
		c.held.Store(s.Session)
	}
	if s.Verdict == protocol.VerdictOK {
		if at := c.early.Load(); at > 0 && held != 0 { // it did not count if it came before this pull was counted
			if err := c.b.do(c.b.ctx, func() { c.b.state.TakeFlushed(p.Node, protocol.Flushed{Session: held, Position: at}, time.Now()) }); err != nil {
				return err
			}
		}
		var err error
		if s, err = c.ship(p, s, held == 0); err != nil {
			return err
		}
	}
	return c.write(s)
}

func (c *peerConn) write(s protocol.Shipment) error {
	return c.conn.Send(MsgFrames, appendShipmentHead(nil, s), s.Frames)
}

// ship waits until there are frames to send, or something to tell, and completes the answer.
func (c *peerConn) ship(p protocol.Pull, s protocol.Shipment, first bool) (protocol.Shipment, error) {
	wait := time.NewTimer(pullWait)
	defer wait.Stop()
	for waiting := !first; ; {
		v, changed := c.b.atProgress()
		told := !c.b.opts.FollowerRead || v.Committed == s.Committed && v.Readable == s.Serving
		if v.Shippable <= p.From && v.Epoch == p.Epoch && v.Leading && told && waiting {
			select {
			case <-changed:
			case <-wait.C:
				waiting = false
			case <-c.b.ctx.Done():
				return s, errStopped
			}
			continue
		}
		if v.Shippable > p.From && v.Epoch == p.Epoch && v.Leading {
			raw, _, err := c.b.log.ReadRawIn(c.raw, p.From, v.Shippable, maxShipBytes)
			if err != nil {
				return s, fmt.Errorf("read the log for node %d: %w", p.Node, err)
			}
			s.Frames = raw
			if cap(raw) <= 2*maxShipBytes {
				c.raw = raw
			}
		}
		// A leader never truncates in its epoch. So in the same epoch, the bytes are valid.
		v = c.b.seen()
		if v.Epoch != p.Epoch || !v.Leading {
			return protocol.Shipment{Verdict: protocol.VerdictEpoch, Epoch: v.Epoch}, nil
		}
		s.End, s.Committed, s.Serving = v.End, v.Committed, v.Readable
		return s, nil
	}
}

// takeFlushed counts a flush. The session may have been replaced by the leader meanwhile: then it
// does not count.
func (c *peerConn) takeFlushed(body []byte) error {
	f, err := decodeFlushed(body)
	if err != nil {
		return err
	}
	if c.node == 0 || f.Session == 0 || f.Session != c.held.Load() {
		return fmt.Errorf("%w: a flushed position without a pull before it", peer.ErrProtocol)
	}
	c.early.Store(f.Position)
	return c.b.do(c.b.ctx, func() { c.b.state.TakeFlushed(c.node, f, time.Now()) })
}
