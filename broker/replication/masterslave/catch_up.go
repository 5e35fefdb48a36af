package masterslave

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// catchUpTimeout limits a candidate's catch-up, because the group has no leader during it.
const catchUpTimeout = 3 * time.Second

// catchUpFrom runs on the candidate of a promotion. It fetches the frames that another node has
// beyond this node's log end. Both nodes have recorded the epoch, which has no active leader yet.
func (b *Broker) catchUpFrom(ctx context.Context, epoch, node int32) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	m, err := replication.Find(b.protoCfg.Group, node)
	if err != nil {
		return fmt.Errorf("node %d is not in group %d", node, b.self.Group)
	}
	conn, err := b.port.Dial(ctx, m.ID, m.Peer)
	if err != nil {
		return err
	}
	defer b.port.Drop(conn)
	for more := true; more; {
		if more, err = b.fetchCatchUpChunk(ctx, conn, epoch); err != nil {
			return fmt.Errorf("catch up from node %d: %w", node, err)
		}
	}
	return nil
}

// fetchCatchUpChunk fetches and appends one response. more reports whether the source has further
// frames.
func (b *Broker) fetchCatchUpChunk(ctx context.Context, conn *peer.Conn, epoch int32) (more bool, err error) {
	tail := b.log.Tail()
	req := protocol.Request{
		Op:         protocol.OpRest,
		Group:      b.self.Group,
		Epoch:      epoch,
		Members:    b.protoCfg.IDs,
		Boundaries: []protocol.Boundary{protocol.BoundaryOf(tail)},
	}
	body, err := conn.Exchange(ctx, req, MsgFrames, maxFetchResponseBytes)
	if err != nil {
		return false, err
	}
	resp, err := decodeFetchResponse(body)
	if err != nil {
		return false, err
	}
	if resp.Verdict != protocol.VerdictOK {
		return false, errors.New(map[protocol.Verdict]string{
			protocol.VerdictEpoch:    "the source is in another epoch, or is the leader",
			protocol.VerdictDiverged: "the candidate's log is not a prefix of the source's",
			protocol.VerdictBusy:     "the source cannot read its log",
		}[resp.Verdict])
	}
	if len(resp.Frames) == 0 {
		return false, nil
	}
	// Append the fetched frames.
	lockErr := b.withState(ctx, func() { err = b.state.TakeRest(epoch, tail.Position, resp.Frames) })
	return b.log.End() < resp.End, errors.Join(lockErr, err)
}

// handleCandidateFetch serves a candidate's catch-up request (protocol.OpRest).
func (b *Broker) handleCandidateFetch(req protocol.Request) protocol.FetchResponse {
	v := b.currentView()
	if len(req.Boundaries) != 1 {
		return protocol.FetchResponse{Verdict: protocol.VerdictEpoch, Epoch: v.Epoch}
	}
	return b.protoCfg.Rest(&v.View, req.Epoch, req.Boundaries[0], func(from, end int64) ([]byte, error) {
		raw, _, err := b.log.ReadRaw(from, end, fetchMaxBytes)
		return raw, err
	})
}
