package masterslave

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// Limits on inbound connections. Each peer in the group needs one for fetching and a few for
// control requests, and may have some that are still closing. Admin clients have an additional
// allowance.
const (
	connsPerPeer = 8
	adminConns   = 64
)

// maxPeerConns bounds the connections that peers and administrators may have open.
func (b *Broker) maxPeerConns() int { return connsPerPeer*len(b.protoCfg.Group) + adminConns }

// peerConn is an inbound connection. servePeer reads from it, and handles control requests and
// flush reports. The first fetch request starts respondLoop on a second goroutine,
// because flush reports keep arriving during a long poll.
type peerConn struct {
	b             *Broker
	conn          *peer.Conn
	followerID    int32                      // 0 before the first fetch request; used only by servePeer
	session       atomic.Uint64              // the follower's session ID, or 0; set by respondLoop
	reportedFlush atomic.Int64               // flushed position reported since the last fetch; set by servePeer, possibly before respondLoop sees that fetch
	requests      chan protocol.FetchRequest // to respondLoop; capacity 1; nil before the first fetch; closed by endSession
	responderDone chan struct{}              // closed when respondLoop has returned
	readBuf       []byte                     // reused by respondLoop for the frames of each response
}

// servePeer serves a connection until it is closed or the peer violates the protocol.
func (b *Broker) servePeer(conn *peer.Conn) error {
	c := &peerConn{b: b, conn: conn}
	defer c.endSession()
	for {
		typ, body, err := conn.Read(func(typ byte) int {
			switch typ {
			case peer.Request:
				return peer.MaxJSON
			case MsgFetch, MsgFlushed:
				return maxFetchRequestBytes
			}
			return 0
		})
		if err != nil {
			return err
		}
		switch typ {
		case peer.Request:
			err = c.serveControlMessage(body)
		case MsgFetch:
			err = c.enqueueFetch(body)
		case MsgFlushed:
			err = c.handleFlushReport(body)
		}
		if err != nil {
			return err
		}
	}
}

// endSession stops respondLoop and discards the follower's progress. The follower's next connection
// starts from zero.
func (c *peerConn) endSession() {
	if c.requests == nil {
		return
	}
	_ = c.conn.Close()
	close(c.requests)
	<-c.responderDone
	if session := c.session.Load(); session != 0 {
		_ = c.b.withState(c.b.ctx, func() { c.b.state.TakeLeave(c.followerID, session) }) // fails only during shutdown
	}
}

// enqueueFetch validates a fetch request, and passes it to respondLoop.
func (c *peerConn) enqueueFetch(body []byte) error {
	req, err := decodeFetchRequest(body)
	if err != nil {
		return err
	}
	known := slices.Contains(c.b.protoCfg.IDs, req.Node)
	if req.Group != c.b.self.Group || req.Node == c.b.cfg.Node || !known || c.followerID != 0 && c.followerID != req.Node {
		return fmt.Errorf("%w: unexpected fetch request from node %d, group %d", peer.ErrProtocol, req.Node, req.Group)
	}
	if req.Config != c.b.fingerprint {
		return fmt.Errorf("%w: node %d has a different cluster name, node list, or number of groups or copies: use the same settings on all nodes",
			peer.ErrProtocol, req.Node)
	}
	if c.requests == nil {
		c.followerID, c.requests, c.responderDone = req.Node, make(chan protocol.FetchRequest, 1), make(chan struct{})
		go c.respondLoop()
	}
	c.reportedFlush.Store(0) // the follower may have truncated its log since that report
	select {
	case c.requests <- req:
		return nil
	default:
		return fmt.Errorf("%w: node %d sent a fetch request while another was in flight", peer.ErrProtocol, req.Node)
	}
}

// respondLoop serves fetch requests in order. After an error it closes the connection, which stops
// servePeer.
func (c *peerConn) respondLoop() {
	defer close(c.responderDone)
	for req := range c.requests {
		if err := c.serveFetch(req); err != nil {
			_ = c.conn.Close()
			c.b.logger.Debug("stopped serving fetch requests", "to", req.Node, "err", err)
			for range c.requests { // drain until endSession closes the channel
			}
			return
		}
	}
}

// serveFetch serves one fetch request: it compares the logs, records the follower's progress, waits
// for new frames, and responds.
func (c *peerConn) serveFetch(req protocol.FetchRequest) error {
	var resp protocol.FetchResponse
	var stale bool
	session := c.session.Load()
	v := c.b.currentView()
	match := c.b.protoCfg.Match(&v.View, req)
	if err := c.b.withState(c.b.ctx, func() { resp, stale = c.b.state.HandleFetchRequest(req, match, session, time.Now()) }); err != nil {
		return err
	}
	if stale {
		return fmt.Errorf("node %d has a newer connection", req.Node)
	}
	if resp.Session != 0 {
		c.session.Store(resp.Session)
	}
	if resp.Verdict == protocol.VerdictOK {
		if flushed := c.reportedFlush.Load(); flushed > 0 && session != 0 { // reapply a flush report that overtook this request
			if err := c.b.withState(c.b.ctx, func() {
				c.b.state.TakeFlushed(req.Node, protocol.Flushed{Session: session, Position: flushed}, time.Now())
			}); err != nil {
				return err
			}
		}
		var err error
		if resp, err = c.awaitFrames(req, resp, session == 0); err != nil {
			return err
		}
	}
	return c.sendFetchResponse(resp)
}

func (c *peerConn) sendFetchResponse(resp protocol.FetchResponse) error {
	return c.conn.Send(MsgFrames, appendFetchResponseHeader(nil, resp), resp.Frames)
}

// awaitFrames is the long poll. It waits up to fetchMaxWait for new frames or, with follower reads,
// for a new high watermark, and then fills in the response. A session's first fetch does not wait.
func (c *peerConn) awaitFrames(req protocol.FetchRequest, resp protocol.FetchResponse, firstFetch bool) (protocol.FetchResponse, error) {
	timer := time.NewTimer(fetchMaxWait)
	defer timer.Stop()
	for waiting := !firstFetch; ; {
		v, changed := c.b.watchLog()
		watermarkCurrent := !c.b.opts.FollowerRead || v.Committed == resp.Committed && v.Readable == resp.Serving
		if v.Shippable <= req.From && v.Epoch == req.Epoch && v.Leading && watermarkCurrent && waiting {
			select {
			case <-changed:
			case <-timer.C:
				waiting = false
			case <-c.b.ctx.Done():
				return resp, errStopped
			}
			continue
		}
		if v.Shippable > req.From && v.Epoch == req.Epoch && v.Leading {
			raw, _, err := c.b.log.ReadRawIn(c.readBuf, req.From, v.Shippable, fetchMaxBytes)
			if err != nil {
				return resp, fmt.Errorf("read the log for node %d: %w", req.Node, err)
			}
			resp.Frames = raw
			if cap(raw) <= 2*fetchMaxBytes {
				c.readBuf = raw
			}
		}
		// A leader never truncates during its epoch, so the frames are valid if the epoch is
		// unchanged.
		v = c.b.currentView()
		if v.Epoch != req.Epoch || !v.Leading {
			return protocol.FetchResponse{Verdict: protocol.VerdictEpoch, Epoch: v.Epoch}, nil
		}
		resp.End, resp.Committed, resp.Serving = v.End, v.Committed, v.Readable
		return resp, nil
	}
}

// handleFlushReport records a follower's flushed position. The report has no effect if a newer
// connection has replaced this session.
func (c *peerConn) handleFlushReport(body []byte) error {
	f, err := decodeFlushReport(body)
	if err != nil {
		return err
	}
	if c.followerID == 0 || f.Session == 0 || f.Session != c.session.Load() {
		return fmt.Errorf("%w: flush report outside a fetch session", peer.ErrProtocol)
	}
	c.reportedFlush.Store(f.Position)
	return c.b.withState(c.b.ctx, func() { c.b.state.TakeFlushed(c.followerID, f, time.Now()) })
}
