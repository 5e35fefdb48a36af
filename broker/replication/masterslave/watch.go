package masterslave

import (
	"context"
	"errors"
	"time"

	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

const (
	// watchInterval is the time between two status requests to a peer. startGap replaces it during
	// the start round and in doubt.
	watchInterval = 500 * time.Millisecond
	startGap      = 100 * time.Millisecond
	// startRound bounds how long a node waits for its peers before it resumes its role.
	startRound = 1500 * time.Millisecond
	// waitsInterval is how often a node that cannot take part yet says whom it waits for.
	waitsInterval = 5 * time.Second
)

// sayWaits logs whom this node waits for, if it does.
func (b *Broker) sayWaits() {
	if why := b.state.WaitsFor(); why != "" {
		b.logger.Warn("waiting: "+why, "group", b.self.Group, "epoch", b.state.Epoch(), "end", b.log.End())
	}
}

// watch polls a peer's status while the broker runs.
func (b *Broker) watch(m replication.Member) {
	var conn *peer.Conn // nil while there is none
	defer func() {
		if conn != nil {
			b.port.Drop(conn)
		}
	}()
	for {
		asked, taken := time.Now(), false
		st, err := b.askPeer(m, &conn)
		if b.ctx.Err() != nil {
			return
		}
		_ = b.do(b.ctx, func() { // an error means that the broker stops
			switch {
			case errors.Is(err, peer.ErrRefused):
				b.state.Ignore(m, err)
			case err == nil:
				taken = b.state.TakeAnswer(m, st, time.Now())
			}
		})
		if taken && m.Group == b.self.Group {
			b.told(m.ID, heard{asked: asked, joining: st.Joining})
		}
		gap := watchInterval
		if v := b.seen(); !v.Ready || v.Unproven {
			gap = startGap
		}
		if task.Sleep(b.ctx, gap) != nil {
			return
		}
	}
}

// askPeer asks over the open connection, and opens one when there is none.
func (b *Broker) askPeer(m replication.Member, conn **peer.Conn) (protocol.Status, error) {
	ctx, cancel := context.WithTimeout(b.ctx, callTimeout)
	defer cancel()
	if *conn == nil {
		c, err := b.port.Dial(ctx, m.ID, m.Peer)
		if err != nil {
			return protocol.Status{}, err
		}
		*conn = c
	}
	var resp protocol.Response
	err := (*conn).Call(ctx, protocol.Request{Op: protocol.OpStatus, Brief: true}, &resp)
	if err == nil && resp.Status == nil {
		err = errors.New(resp.Error)
	}
	if err != nil {
		b.port.Drop(*conn)
		*conn = nil
		return protocol.Status{}, err
	}
	return *resp.Status, nil
}
