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
	"github.com/assay-project/assay/internal/vfs"
)

// Waits of a follower that cannot go on.
const (
	redialMin  = 50 * time.Millisecond
	redialMax  = time.Second
	idleGap    = 100 * time.Millisecond // the limit while the leader does not lead yet: a promote is under way
	refusedGap = 500 * time.Millisecond // a refused follower asks again: a promote may have changed the answer
)

// follows is the puller: it follows the leader that the epoch names, whenever that is another node.
func (b *Broker) follows() {
	backoff := redialMin
	for b.ctx.Err() == nil {
		v, changed := b.atTurn()
		leader, follow := b.leaderToFollow(v)
		if !follow {
			backoff = redialMin
			select {
			case <-changed:
			case <-b.ctx.Done():
			}
			continue
		}
		pulled, err := b.pullFrom(leader, v.Epoch)
		if pulled {
			backoff = redialMin
		}
		if b.ctx.Err() != nil {
			return
		}
		b.logger.Debug("pulling stopped", "group", b.self.Group, "leader", leader.ID, "epoch", v.Epoch, "err", err)
		most := redialMax
		if errors.Is(err, commitlog.ErrRefused) {
			backoff = redialMax // until there is room on the disk
		}
		if errors.Is(err, protocol.ErrElsewhere) {
			most = idleGap
		}
		if b.restOrEpoch(min(backoff, most), v.Epoch) {
			backoff = redialMin
		} else {
			backoff = min(2*backoff, most)
		}
	}
}

// restOrEpoch waits for d. It returns true early if the epoch changes: its leader may answer.
func (b *Broker) restOrEpoch(d time.Duration, epoch int32) bool {
	rest := time.NewTimer(d)
	defer rest.Stop()
	for {
		v, changed := b.atTurn()
		if v.Epoch != epoch {
			return true
		}
		select {
		case <-changed:
		case <-rest.C:
			return false
		case <-b.ctx.Done():
			return false
		}
	}
}

func (b *Broker) leaderToFollow(v view) (replication.Member, bool) {
	m, err := replication.Find(b.rules.Group, v.Leader)
	return m, err == nil && (v.Ready || v.Joining) && v.Failed == "" && v.Leader != b.cfg.Node
}

// pullFrom copies a leader's log until the connection breaks or the epoch ends. pulled says that
// the leader answered.
func (b *Broker) pullFrom(leader replication.Member, epoch int32) (pulled bool, err error) {
	var follow context.Context
	notify := make(chan struct{}, 1)
	if err := b.do(b.ctx, func() { follow, b.state.follow.notify = b.state.follow.ctx, notify }); err != nil {
		return false, err
	}
	dialCtx, cancel := context.WithTimeout(follow, callTimeout)
	conn, err := b.port.Dial(dialCtx, leader.ID, leader.Peer)
	cancel()
	if err != nil {
		return false, err
	}
	conn.Patience(pullWait+peer.SendTimeout, peer.SendTimeout)
	stop := context.AfterFunc(follow, func() { _ = conn.Close() })
	p := &puller{
		b: b, leader: leader, epoch: epoch, follow: follow, conn: conn,
		turn: make(chan struct{}, 1), quit: make(chan struct{}), ended: make(chan struct{}),
	}
	go p.tell(notify)
	err = p.loop()
	stop()
	close(p.quit)
	b.port.Drop(conn)
	<-p.ended
	return p.pulled, err
}

// puller is one connection to a leader. Its loop sends pulls and reads answers. A second goroutine
// sends flushed positions, so that neither waits for the other.
type puller struct {
	b       *Broker
	leader  replication.Member
	epoch   int32
	follow  context.Context // ends with the epoch
	conn    *peer.Conn
	turn    chan struct{} // a lock of capacity 1: held while a message is written; guards told
	told    uint64        // the session that the last pull named, 0 for none
	quit    chan struct{} // closed when the loop has ended
	ended   chan struct{} // closed when the teller has ended
	session uint64
	pulled  bool
}

// tell sends flushed positions. After an error it closes the connection, which ends the loop.
func (p *puller) tell(notify <-chan struct{}) {
	defer close(p.ended)
	for {
		select {
		case <-p.quit:
			return
		case <-notify:
			if err := p.sendFlushed(); err != nil {
				_ = p.conn.Close()
				return
			}
		}
	}
}

// sendFlushed reads the flushed position just before it sends it. The log may have been truncated
// since the wake-up, and an older position says nothing about bytes copied there since.
func (p *puller) sendFlushed() error {
	p.turn <- struct{}{}
	defer func() { <-p.turn }()
	if p.told == 0 {
		return nil // the next pull says it
	}
	return p.conn.Send(MsgFlushed, appendFlushed(nil, protocol.Flushed{Session: p.told, Position: p.b.log.Flushed()}))
}

func (p *puller) sendPull(pl protocol.Pull) error {
	p.turn <- struct{}{}
	defer func() { <-p.turn }()
	p.told = pl.Session
	return p.conn.Send(MsgPull, appendPull(make([]byte, 0, pullBody), pl))
}

func (p *puller) loop() error {
	pl, err := p.next(func() error { return nil })
	for err == nil {
		if err := p.sendPull(pl); err != nil {
			return err
		}
		_, body, err := p.conn.Borrow(peer.Only(MsgFrames, maxFramesBytes))
		if err != nil {
			return err
		}
		s, err := decodeShipment(body)
		if err != nil {
			return err
		}
		p.session = s.Session
		if pl, err = p.take(pl, s); err != nil {
			return err
		}
	}
	return err
}

// next makes the next pull after first, in one turn as the owner of the state.
func (p *puller) next(first func() error) (pl protocol.Pull, err error) {
	ok := false
	if e := p.b.do(p.follow, func() {
		if err = first(); err == nil {
			pl, ok = p.b.state.NextPull(p.epoch, p.session)
		}
	}); e != nil {
		return protocol.Pull{}, errors.Join(protocol.ErrElsewhere, e)
	}
	if err == nil && !ok {
		err = protocol.ErrElsewhere
	}
	return pl, err
}

// take acts on an answer, and returns the next pull.
func (p *puller) take(pl protocol.Pull, s protocol.Shipment) (protocol.Pull, error) {
	switch {
	case s.Verdict == protocol.VerdictEpoch:
		_ = p.b.do(p.follow, func() { p.b.state.Hear(s.Epoch) })
		return protocol.Pull{}, fmt.Errorf("%w: node %d says epoch %d", protocol.ErrElsewhere, p.leader.ID, s.Epoch)
	case s.Verdict == protocol.VerdictBusy || s.Epoch != p.epoch:
		return protocol.Pull{}, fmt.Errorf("%w: node %d is not ready", protocol.ErrElsewhere, p.leader.ID)
	case s.Verdict == protocol.VerdictBehind:
		p.pulled = true
		if err := p.b.beginAnew(p.follow, p.leader, p.epoch); err != nil {
			return protocol.Pull{}, err
		}
		return p.next(func() error { return nil })
	case s.Verdict == protocol.VerdictOK:
		if err := vfs.Room(p.b.space); err != nil && len(s.Frames) > 0 {
			return protocol.Pull{}, fmt.Errorf("%w: %w", commitlog.ErrRefused, err)
		}
		p.pulled = true
		return p.next(func() error { return p.b.takeShipment(p.epoch, s) })
	}
	p.pulled = true
	if err := p.refusedBy(pl, s); err != nil {
		return protocol.Pull{}, err
	}
	return p.next(func() error { return nil })
}

// refusedBy acts on an answer that says that the logs differ. Without an error the leader may be
// asked again.
func (p *puller) refusedBy(pl protocol.Pull, s protocol.Shipment) error {
	if pl.LastEpoch < p.epoch {
		return p.b.rejoin(p.follow, p.leader, p.epoch)
	}
	if err := p.b.do(p.follow, func() { p.b.state.TakeRefusal(p.epoch, pl, s) }); err != nil {
		return err
	}
	return task.Sleep(p.follow, refusedGap)
}

// takeShipment appends what the leader sent.
func (b *Broker) takeShipment(epoch int32, s protocol.Shipment) error {
	if err := b.state.TakeShipment(epoch, s); err != nil {
		return err
	}
	if len(s.Frames) > 0 {
		b.flushSoon()
	}
	b.removeSoon()
	return nil
}
