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

// fetchLimit is how long a candidate may copy: nobody leads meanwhile.
const fetchLimit = 3 * time.Second

// fetch copies what another node's log has beyond this one's. The epoch is recorded on both, and
// nobody leads it yet.
func (b *Broker) fetch(ctx context.Context, epoch, node int32) error {
	ctx, cancel := context.WithTimeout(ctx, fetchLimit)
	defer cancel()
	m, err := replication.Find(b.rules.Group, node)
	if err != nil {
		return fmt.Errorf("node %d is not in group %d", node, b.self.Group)
	}
	conn, err := b.port.Dial(ctx, m.ID, m.Peer)
	if err != nil {
		return err
	}
	defer b.port.Drop(conn)
	for more := true; more; {
		if more, err = b.fetchOnce(ctx, conn, epoch); err != nil {
			return fmt.Errorf("copy the rest of the log from node %d: %w", node, err)
		}
	}
	return nil
}

// fetchOnce copies one answer's worth; more says that there is more.
func (b *Broker) fetchOnce(ctx context.Context, conn *peer.Conn, epoch int32) (more bool, err error) {
	tail := b.log.Tail()
	req := protocol.Request{Op: protocol.OpRest, Group: b.self.Group, Epoch: epoch, Members: b.rules.IDs, Boundaries: []protocol.Boundary{protocol.BoundaryOf(tail)}}
	body, err := conn.Exchange(ctx, req, MsgFrames, maxFramesBytes)
	if err != nil {
		return false, err
	}
	s, err := decodeShipment(body)
	if err != nil {
		return false, err
	}
	if s.Verdict != protocol.VerdictOK {
		return false, errors.New(map[protocol.Verdict]string{
			protocol.VerdictEpoch:    "it has recorded another epoch, or leads",
			protocol.VerdictDiverged: "its log does not begin with this one",
			protocol.VerdictBusy:     "it cannot read its log",
		}[s.Verdict])
	}
	if len(s.Frames) == 0 {
		return false, nil
	}
	e := b.do(ctx, func() { err = b.state.TakeRest(epoch, tail.Position, s.Frames) })
	return b.log.End() < s.End, errors.Join(e, err)
}

// rest answers a candidate that fetches.
func (b *Broker) rest(req protocol.Request) protocol.Shipment {
	v := b.seen()
	if len(req.Boundaries) != 1 {
		return protocol.Shipment{Verdict: protocol.VerdictEpoch, Epoch: v.Epoch}
	}
	return b.rules.Rest(&v.View, req.Epoch, req.Boundaries[0], func(from, end int64) ([]byte, error) {
		raw, _, err := b.log.ReadRaw(from, end, maxShipBytes)
		return raw, err
	})
}
