package masterslave

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/assay-project/assay/broker/commitlog"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// rejoin finds what this follower's log and the leader's have in common, and cuts the rest off.
func (b *Broker) rejoin(ctx context.Context, leader replication.Member, epoch int32) error {
	common, err := protocol.CommonPrefix(b.log, func(boundaries []protocol.Boundary) (int, protocol.Boundary, error) {
		return b.askMatch(ctx, leader, epoch, boundaries)
	})
	if errors.Is(err, protocol.ErrNothingCommon) {
		return b.beginAnew(ctx, leader, epoch)
	}
	if err != nil {
		return fmt.Errorf("find the common prefix: %w", err)
	}
	if e := b.do(ctx, func() { err = b.state.Cut(epoch, common, func() error { return b.cut(common) }) }); e != nil {
		return e
	}
	return err
}

// askMatch is the protocol.Matcher for a leader.
func (b *Broker) askMatch(ctx context.Context, leader replication.Member, epoch int32, boundaries []protocol.Boundary) (int, protocol.Boundary, error) {
	resp, err := b.call(ctx, leader, protocol.Request{Op: protocol.OpMatch, Group: b.self.Group, Epoch: epoch, Members: b.rules.IDs, Boundaries: boundaries})
	switch {
	case err == nil && resp.Error != "":
		err = errors.New(resp.Error)
	case err == nil && (resp.Match >= len(boundaries) || resp.Start == nil):
		err = fmt.Errorf("%w: match %d of %d", peer.ErrProtocol, resp.Match, len(boundaries))
	}
	if err != nil {
		return -1, protocol.Boundary{}, err
	}
	return resp.Match, *resp.Start, nil
}

// beginAnew replaces this follower's log by an empty one that begins where its leader's does.
func (b *Broker) beginAnew(ctx context.Context, leader replication.Member, epoch int32) error {
	at, state, err := b.copyStart(ctx, leader)
	if err != nil {
		return fmt.Errorf("copy the start of the log of node %d: %w", leader.ID, err)
	}
	sum := b.nothing()
	if err := b.loads(&sum)(bytes.NewReader(state)); err != nil {
		return fmt.Errorf("read the start of the log of node %d: %w", leader.ID, err)
	}
	if e := b.do(ctx, func() { err = b.state.Replace(epoch, at, func() error { return b.replace(at, state, sum) }) }); e != nil {
		return e
	}
	return err
}

// replace resets the log to an empty one with another start.
func (b *Broker) replace(at commitlog.Boundary, state []byte, sum summary) error {
	if err := b.log.Reset(at, bytes.NewBuffer(state)); err != nil {
		return err
	}
	b.state.summary = sum
	return nil
}

// copyStart copies the state at the start of a leader's log.
func (b *Broker) copyStart(ctx context.Context, leader replication.Member) (at commitlog.Boundary, state []byte, err error) {
	for {
		resp, err := b.call(ctx, leader, protocol.Request{Op: protocol.OpStart, Group: b.self.Group, Offset: int64(len(state))})
		switch p := resp.Part; {
		case err != nil:
			return at, nil, err
		case p == nil:
			return at, nil, fmt.Errorf("%w: no start: %s", peer.ErrProtocol, resp.Error)
		case len(state) > 0 && p.At != at: // it begins elsewhere by now
			at, state = commitlog.Boundary{}, nil
		case p.At.Position == 0 && p.Size == 0: // its log has everything from position 0 on
			var empty bytes.Buffer
			sum := b.nothing()
			_, err := sum.saved().WriteTo(&empty)
			return p.At, empty.Bytes(), err
		case p.At.Position < 0 || int64(len(state)+len(p.Bytes)) > p.Size || len(p.Bytes) == 0:
			return at, nil, fmt.Errorf("%w: a start at %d of %d bytes", peer.ErrProtocol, p.At.Position, p.Size)
		default:
			if at, state = p.At, append(state, p.Bytes...); int64(len(state)) == p.Size {
				return at, state, nil
			}
		}
	}
}
