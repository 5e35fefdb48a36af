package masterslave

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// Replication message types, in addition to those of package peer. Integers are big-endian. A
// connection carries either control requests, or one follower's fetch requests and flush reports.
const (
	MsgFetch   = peer.Protocol     // fetch request, which also acknowledges the follower's log end
	MsgFrames  = peer.Protocol + 1 // fetch response
	MsgFlushed = peer.Protocol + 2 // flush report (protocol.Flushed); has no response

	maxFetchRequestBytes = 256
	// fetchMaxBytes limits the frames in a fetch response, unless the first frame alone is larger.
	// maxFetchResponseBytes is the largest response that a follower accepts.
	fetchMaxBytes         = 1 << 20
	maxFetchResponseBytes = 64 << 20

	// fetchMaxWait is how long a leader holds a fetch request while it has nothing to send. Fetches
	// therefore also serve as heartbeats.
	fetchMaxWait = 500 * time.Millisecond
)

const fetchRequestSize = 4 + 4 + 8 + 8 + 4 + 8 + 8 + 4 + 8 + 1

func appendFetchRequest(dst []byte, req protocol.FetchRequest) []byte {
	be := binary.BigEndian
	dst = be.AppendUint32(dst, uint32(req.Group))
	dst = be.AppendUint32(dst, uint32(req.Node))
	dst = be.AppendUint64(dst, req.Config)
	dst = be.AppendUint64(dst, req.Session)
	dst = be.AppendUint32(dst, uint32(req.Epoch))
	dst = be.AppendUint64(dst, uint64(req.From))
	dst = be.AppendUint64(dst, req.Chain)
	dst = be.AppendUint32(dst, uint32(req.LastEpoch))
	dst = be.AppendUint64(dst, uint64(req.Flushed))
	if req.Joining {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func decodeFetchRequest(b []byte) (protocol.FetchRequest, error) {
	if len(b) != fetchRequestSize {
		return protocol.FetchRequest{}, fmt.Errorf("%w: fetch request of %d bytes", peer.ErrProtocol, len(b))
	}
	be := binary.BigEndian
	req := protocol.FetchRequest{
		Group: int32(be.Uint32(b)), Node: int32(be.Uint32(b[4:])), Config: be.Uint64(b[8:]),
		Session: be.Uint64(b[16:]), Epoch: int32(be.Uint32(b[24:])), From: int64(be.Uint64(b[28:])), Chain: be.Uint64(b[36:]),
		LastEpoch: int32(be.Uint32(b[44:])), Flushed: int64(be.Uint64(b[48:])), Joining: b[56] == 1,
	}
	if req.Epoch < 1 || req.From < 0 || req.Flushed < 0 || b[56] > 1 {
		return protocol.FetchRequest{}, fmt.Errorf("%w: invalid fetch request %+v", peer.ErrProtocol, req)
	}
	return req, nil
}

const fetchResponseHeaderSize = 1 + 4 + 8 + 8 + 8 + 1

func appendFetchResponseHeader(dst []byte, resp protocol.FetchResponse) []byte {
	be := binary.BigEndian
	dst = append(dst, byte(resp.Verdict))
	dst = be.AppendUint32(dst, uint32(resp.Epoch))
	dst = be.AppendUint64(dst, resp.Session)
	dst = be.AppendUint64(dst, uint64(resp.End))
	dst = be.AppendUint64(dst, uint64(resp.Committed))
	if resp.Serving {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func decodeFetchResponse(b []byte) (protocol.FetchResponse, error) {
	if len(b) < fetchResponseHeaderSize {
		return protocol.FetchResponse{}, fmt.Errorf("%w: fetch response of %d bytes", peer.ErrProtocol, len(b))
	}
	be := binary.BigEndian
	resp := protocol.FetchResponse{
		Verdict: protocol.Verdict(b[0]), Epoch: int32(be.Uint32(b[1:])), Session: be.Uint64(b[5:]),
		End: int64(be.Uint64(b[13:])), Committed: int64(be.Uint64(b[21:])),
		Serving: b[29] == 1, Frames: b[fetchResponseHeaderSize:],
	}
	if resp.Verdict == protocol.VerdictNone || resp.Verdict > protocol.VerdictMax || resp.End < 0 || resp.Committed < 0 ||
		resp.Committed > resp.End || b[29] > 1 {
		return protocol.FetchResponse{}, fmt.Errorf("%w: fetch response with verdict %d, end %d, committed %d",
			peer.ErrProtocol, resp.Verdict, resp.End, resp.Committed)
	}
	if resp.Verdict != protocol.VerdictOK && len(resp.Frames) > 0 {
		return protocol.FetchResponse{}, fmt.Errorf("%w: error response with %d bytes of frames", peer.ErrProtocol, len(resp.Frames))
	}
	return resp, nil
}

func appendFlushReport(dst []byte, f protocol.Flushed) []byte {
	dst = binary.BigEndian.AppendUint64(dst, f.Session)
	return binary.BigEndian.AppendUint64(dst, uint64(f.Position))
}

func decodeFlushReport(b []byte) (protocol.Flushed, error) {
	if len(b) != 16 {
		return protocol.Flushed{}, fmt.Errorf("%w: flush report of %d bytes", peer.ErrProtocol, len(b))
	}
	f := protocol.Flushed{Session: binary.BigEndian.Uint64(b), Position: int64(binary.BigEndian.Uint64(b[8:]))}
	if f.Position < 0 {
		return protocol.Flushed{}, fmt.Errorf("%w: flushed position %d", peer.ErrProtocol, f.Position)
	}
	return f, nil
}
