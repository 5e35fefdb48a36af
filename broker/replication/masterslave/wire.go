package masterslave

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// Types of the messages between the nodes of a group, on top of package peer's. Integers are big
// endian. A connection carries either requests or the pulls of one follower, which may put a
// flushed message between two of them.
const (
	MsgPull    = peer.Protocol     // a follower asks for what follows its log, and confirms what it has
	MsgFrames  = peer.Protocol + 1 // answer to a pull
	MsgFlushed = peer.Protocol + 2 // a follower's log is flushed up to a position; no answer

	maxPullBytes = 256
	// maxShipBytes limits a leader's answer, unless its first frame is longer. maxFramesBytes is
	// the most that a follower accepts.
	maxShipBytes   = 1 << 20
	maxFramesBytes = 64 << 20

	// pullWait is how long a leader holds a pull while it has no news. So pulls are also
	// heartbeats.
	pullWait = 500 * time.Millisecond
)

const pullBody = 4 + 4 + 8 + 8 + 4 + 8 + 8 + 4 + 8 + 1

func appendPull(dst []byte, p protocol.Pull) []byte {
	be := binary.BigEndian
	dst = be.AppendUint32(dst, uint32(p.Group))
	dst = be.AppendUint32(dst, uint32(p.Node))
	dst = be.AppendUint64(dst, p.Config)
	dst = be.AppendUint64(dst, p.Session)
	dst = be.AppendUint32(dst, uint32(p.Epoch))
	dst = be.AppendUint64(dst, uint64(p.From))
	dst = be.AppendUint64(dst, p.Chain)
	dst = be.AppendUint32(dst, uint32(p.LastEpoch))
	dst = be.AppendUint64(dst, uint64(p.Flushed))
	if p.Joining {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func decodePull(b []byte) (protocol.Pull, error) {
	if len(b) != pullBody {
		return protocol.Pull{}, fmt.Errorf("%w: pull of %d bytes", peer.ErrProtocol, len(b))
	}
	be := binary.BigEndian
	p := protocol.Pull{
		Group: int32(be.Uint32(b)), Node: int32(be.Uint32(b[4:])), Config: be.Uint64(b[8:]),
		Session: be.Uint64(b[16:]), Epoch: int32(be.Uint32(b[24:])), From: int64(be.Uint64(b[28:])), Chain: be.Uint64(b[36:]),
		LastEpoch: int32(be.Uint32(b[44:])), Flushed: int64(be.Uint64(b[48:])), Joining: b[56] == 1,
	}
	if p.Epoch < 1 || p.From < 0 || p.Flushed < 0 || b[56] > 1 {
		return protocol.Pull{}, fmt.Errorf("%w: pull %+v", peer.ErrProtocol, p)
	}
	return p, nil
}

const shipmentHead = 1 + 4 + 8 + 8 + 8 + 1

func appendShipmentHead(dst []byte, s protocol.Shipment) []byte {
	be := binary.BigEndian
	dst = append(dst, byte(s.Verdict))
	dst = be.AppendUint32(dst, uint32(s.Epoch))
	dst = be.AppendUint64(dst, s.Session)
	dst = be.AppendUint64(dst, uint64(s.End))
	dst = be.AppendUint64(dst, uint64(s.Committed))
	if s.Serving {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func decodeShipment(b []byte) (protocol.Shipment, error) {
	if len(b) < shipmentHead {
		return protocol.Shipment{}, fmt.Errorf("%w: answer of %d bytes", peer.ErrProtocol, len(b))
	}
	be := binary.BigEndian
	s := protocol.Shipment{
		Verdict: protocol.Verdict(b[0]), Epoch: int32(be.Uint32(b[1:])), Session: be.Uint64(b[5:]),
		End: int64(be.Uint64(b[13:])), Committed: int64(be.Uint64(b[21:])), Serving: b[29] == 1, Frames: b[shipmentHead:],
	}
	if s.Verdict == protocol.VerdictNone || s.Verdict > protocol.VerdictMax || s.End < 0 || s.Committed < 0 || s.Committed > s.End || b[29] > 1 {
		return protocol.Shipment{}, fmt.Errorf("%w: answer with verdict %d, end %d, committed %d", peer.ErrProtocol, s.Verdict, s.End, s.Committed)
	}
	if s.Verdict != protocol.VerdictOK && len(s.Frames) > 0 {
		return protocol.Shipment{}, fmt.Errorf("%w: refusal with %d bytes of frames", peer.ErrProtocol, len(s.Frames))
	}
	return s, nil
}

func appendFlushed(dst []byte, f protocol.Flushed) []byte {
	dst = binary.BigEndian.AppendUint64(dst, f.Session)
	return binary.BigEndian.AppendUint64(dst, uint64(f.Position))
}

func decodeFlushed(b []byte) (protocol.Flushed, error) {
	if len(b) != 16 {
		return protocol.Flushed{}, fmt.Errorf("%w: flushed of %d bytes", peer.ErrProtocol, len(b))
	}
	f := protocol.Flushed{Session: binary.BigEndian.Uint64(b), Position: int64(binary.BigEndian.Uint64(b[8:]))}
	if f.Position < 0 {
		return protocol.Flushed{}, fmt.Errorf("%w: flushed position %d", peer.ErrProtocol, f.Position)
	}
	return f, nil
}
