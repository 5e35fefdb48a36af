package masterslave

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// A follower's delays before it retries a fetch.
const (
	minBackoff          = 50 * time.Millisecond
	maxBackoff          = time.Second
	maxNotLeaderBackoff = 100 * time.Millisecond // while the epoch's leader has not taken over: a promotion is in progress
	rejectedBackoff     = 500 * time.Millisecond // after a rejection, which a promotion may resolve
)

// followLoop replicates from the current epoch's leader, whenever that is another node. It
// reconnects with exponential backoff.
func (b *Broker) followLoop() {
	backoff := minBackoff
	for b.ctx.Err() == nil {
		v, changed := b.watchRole()
		leader, shouldFollow := b.leaderToFollow(v)
		if !shouldFollow {
			backoff = minBackoff
			select {
			case <-changed:
			case <-b.ctx.Done():
			}
			continue
		}
		responded, err := b.fetchFromLeader(leader, v.Epoch)
		if responded {
			backoff = minBackoff
		}
		if b.ctx.Err() != nil {
			return
		}
		b.logger.Debug("fetcher stopped", "group", b.self.Group, "leader", leader.ID, "epoch", v.Epoch, "err", err)
		limit := maxBackoff
		if errors.Is(err, commitlog.ErrRefused) {
			backoff = maxBackoff // wait for free disk space
		}
		if errors.Is(err, protocol.ErrElsewhere) {
			limit = maxNotLeaderBackoff
		}
		if b.waitForEpochChange(min(backoff, limit), v.Epoch) {
			backoff = minBackoff
		} else {
			backoff = min(2*backoff, limit)
		}
	}
}

// waitForEpochChange waits for at most d, and reports whether the epoch changed. A new epoch ends
// the backoff, because its leader may be reachable.
func (b *Broker) waitForEpochChange(d time.Duration, epoch int32) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		v, changed := b.watchRole()
		if v.Epoch != epoch {
			return true
		}
		select {
		case <-changed:
		case <-timer.C:
			return false
		case <-b.ctx.Done():
			return false
		}
	}
}

func (b *Broker) leaderToFollow(v view) (replication.Member, bool) {
	m, err := replication.Find(b.protoCfg.Group, v.Leader)
	return m, err == nil && (v.Ready || v.Joining) && v.Failed == "" && v.Leader != b.cfg.Node
}

// fetchFromLeader replicates a leader's log until the connection breaks or the epoch ends.
// responded reports whether the node responded as the leader at least once.
func (b *Broker) fetchFromLeader(leader replication.Member, epoch int32) (responded bool, err error) {
	var epochCtx context.Context
	notify := make(chan struct{}, 1)
	if err := b.withState(b.ctx, func() { epochCtx, b.state.follower.flushNotify = b.state.follower.ctx, notify }); err != nil {
		return false, err
	}
	dialCtx, cancel := context.WithTimeout(epochCtx, callTimeout)
	conn, err := b.port.Dial(dialCtx, leader.ID, leader.Peer)
	cancel()
	if err != nil {
		return false, err
	}
	// Set the read and write timeouts. A read must outlast the leader's long poll.
	conn.Patience(fetchMaxWait+peer.SendTimeout, peer.SendTimeout)
	stop := context.AfterFunc(epochCtx, func() { _ = conn.Close() })
	f := &fetcher{
		b: b, leader: leader, epoch: epoch, epochCtx: epochCtx, conn: conn,
		sendLock: make(chan struct{}, 1), quit: make(chan struct{}), reporterDone: make(chan struct{}),
	}
	go f.flushReportLoop(notify)
	err = f.fetchLoop()
	stop()
	close(f.quit)
	b.port.Drop(conn)
	<-f.reporterDone
	return f.leaderResponded, err
}

// fetcher is a follower's connection to its leader. fetchLoop sends fetch requests
// and handles the responses. flushReportLoop runs on a second goroutine, so
// that flush reports do not wait for a long poll.
type fetcher struct {
	b               *Broker
	leader          replication.Member
	epoch           int32
	epochCtx        context.Context // canceled when the epoch ends
	conn            *peer.Conn
	sendLock        chan struct{} // a mutex, held while a message is written; guards sentSession
	sentSession     uint64        // the session ID in the last fetch request, or 0
	quit            chan struct{} // closed when fetchLoop has returned
	reporterDone    chan struct{} // closed when flushReportLoop has returned
	session         uint64
	leaderResponded bool
}

// flushReportLoop reports each flush to the leader. After an error it closes the connection, which
// stops fetchLoop.
func (f *fetcher) flushReportLoop(notify <-chan struct{}) {
	defer close(f.reporterDone)
	for {
		select {
		case <-f.quit:
			return
		case <-notify:
			if err := f.sendFlushReport(); err != nil {
				_ = f.conn.Close()
				return
			}
		}
	}
}

// sendFlushReport sends the flushed position, which it must read under sendLock. The log may have
// been truncated since the wake-up, and an older position would not apply to the frames appended
// since.
func (f *fetcher) sendFlushReport() error {
	f.sendLock <- struct{}{}
	defer func() { <-f.sendLock }()
	if f.sentSession == 0 {
		return nil // the next fetch request carries the position
	}
	return f.conn.Send(MsgFlushed, appendFlushReport(nil, protocol.Flushed{Session: f.sentSession, Position: f.b.log.Flushed()}))
}

func (f *fetcher) sendFetch(req protocol.FetchRequest) error {
	f.sendLock <- struct{}{}
	defer func() { <-f.sendLock }()
	f.sentSession = req.Session
	return f.conn.Send(MsgFetch, appendFetchRequest(make([]byte, 0, fetchRequestSize), req))
}

func (f *fetcher) fetchLoop() error {
	req, err := f.nextRequest(func() error { return nil })
	for err == nil {
		if err := f.sendFetch(req); err != nil {
			return err
		}
		_, body, err := f.conn.Borrow(peer.Only(MsgFrames, maxFetchResponseBytes))
		if err != nil {
			return err
		}
		resp, err := decodeFetchResponse(body)
		if err != nil {
			return err
		}
		f.session = resp.Session
		if req, err = f.handleResponse(req, resp); err != nil {
			return err
		}
	}
	return err
}

// nextRequest runs prepare and builds the next fetch request, without releasing the state lock in
// between.
func (f *fetcher) nextRequest(prepare func() error) (req protocol.FetchRequest, err error) {
	ok := false
	if lockErr := f.b.withState(f.epochCtx, func() {
		if err = prepare(); err == nil {
			req, ok = f.b.state.NextFetchRequest(f.epoch, f.session)
		}
	}); lockErr != nil {
		return protocol.FetchRequest{}, errors.Join(protocol.ErrElsewhere, lockErr)
	}
	if err == nil && !ok {
		err = protocol.ErrElsewhere
	}
	return req, err
}

// handleResponse handles a fetch response, and returns the next request.
func (f *fetcher) handleResponse(req protocol.FetchRequest, resp protocol.FetchResponse) (protocol.FetchRequest, error) {
	switch {
	case resp.Verdict == protocol.VerdictEpoch:
		// Adopt the responder's epoch if it is higher.
		_ = f.b.withState(f.epochCtx, func() { f.b.state.Hear(resp.Epoch) })
		return protocol.FetchRequest{}, fmt.Errorf("%w: node %d reports epoch %d", protocol.ErrElsewhere, f.leader.ID, resp.Epoch)
	case resp.Verdict == protocol.VerdictBusy || resp.Epoch != f.epoch:
		return protocol.FetchRequest{}, fmt.Errorf("%w: node %d is not ready", protocol.ErrElsewhere, f.leader.ID)
	case resp.Verdict == protocol.VerdictBehind:
		f.leaderResponded = true
		if err := f.b.resetToLeaderLogStart(f.epochCtx, f.leader, f.epoch); err != nil {
			return protocol.FetchRequest{}, err
		}
		return f.nextRequest(func() error { return nil })
	case resp.Verdict == protocol.VerdictOK:
		// Do not append while the disk is low on space.
		if err := vfs.Room(f.b.rawFS); err != nil && len(resp.Frames) > 0 {
			return protocol.FetchRequest{}, fmt.Errorf("%w: %w", commitlog.ErrRefused, err)
		}
		f.leaderResponded = true
		return f.nextRequest(func() error { return f.b.appendFetchedFrames(f.epoch, resp) })
	}
	f.leaderResponded = true
	if err := f.handleDivergence(req, resp); err != nil {
		return protocol.FetchRequest{}, err
	}
	return f.nextRequest(func() error { return nil })
}

// handleDivergence handles a response that reports this log as ahead of the leader's, or diverged
// from it. A log that ends in an older epoch is truncated. Otherwise the follower keeps its log,
// and stays rejected. The caller may fetch again if the result is nil.
func (f *fetcher) handleDivergence(req protocol.FetchRequest, resp protocol.FetchResponse) error {
	if req.LastEpoch < f.epoch {
		return f.b.truncateToCommonPrefix(f.epochCtx, f.leader, f.epoch)
	}
	if err := f.b.withState(f.epochCtx, func() { f.b.state.TakeRefusal(f.epoch, req, resp) }); err != nil {
		return err
	}
	return task.Sleep(f.epochCtx, rejectedBackoff)
}

// appendFetchedFrames appends the frames of a fetch response. The caller holds the state lock.
func (b *Broker) appendFetchedFrames(epoch int32, resp protocol.FetchResponse) error {
	if err := b.state.HandleFetchResponse(epoch, resp); err != nil {
		return err
	}
	if len(resp.Frames) > 0 {
		b.maybeRequestFlush()
	}
	b.maybeScheduleDeletion()
	return nil
}
