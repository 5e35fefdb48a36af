package masterslave

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

func TestWireRoundTrip(t *testing.T) {
	p := protocol.FetchRequest{Group: 1, Node: 2, Config: 10, Session: 4, Epoch: 5, From: 6, Chain: 7, LastEpoch: 8, Flushed: 9, Joining: true}
	got, err := decodeFetchRequest(appendFetchRequest(nil, p))
	require.NoError(t, err)
	require.Equal(t, p, got)
	s := protocol.FetchResponse{Verdict: protocol.VerdictOK, Epoch: 1, Session: 2, End: 4, Committed: 3, Serving: true, Frames: []byte{1}}
	gotResp, err := decodeFetchResponse(append(appendFetchResponseHeader(nil, s), s.Frames...))
	require.NoError(t, err)
	require.Equal(t, s, gotResp)
	fl := protocol.Flushed{Session: 1, Position: 2}
	gotFl, err := decodeFlushReport(appendFlushReport(nil, fl))
	require.NoError(t, err)
	require.Equal(t, fl, gotFl)
}

// A message body is either rejected, or re-encodes to the same bytes.
func FuzzWire(f *testing.F) {
	f.Add(MsgFetch, appendFetchRequest(nil, protocol.FetchRequest{Epoch: 1}))
	f.Add(MsgFrames, append(appendFetchResponseHeader(nil, protocol.FetchResponse{Verdict: protocol.VerdictOK, End: 1}), 1, 2, 3))
	f.Add(MsgFlushed, appendFlushReport(nil, protocol.Flushed{Session: 1}))
	f.Fuzz(func(t *testing.T, typ byte, body []byte) {
		var roundTripped []byte
		var err error
		switch typ {
		case MsgFetch:
			p, e := decodeFetchRequest(body)
			roundTripped, err = appendFetchRequest(nil, p), e
		case MsgFrames:
			s, e := decodeFetchResponse(body)
			roundTripped, err = append(appendFetchResponseHeader(nil, s), s.Frames...), e
		case MsgFlushed:
			x, e := decodeFlushReport(body)
			roundTripped, err = appendFlushReport(nil, x), e
		default:
			return
		}
		if err != nil {
			require.ErrorIs(t, err, peer.ErrProtocol)
			return
		}
		require.Equal(t, body, roundTripped)
	})
}

// A protocol violation closes the offending connection, and the group keeps working.
func TestProtocolViolationClosesConnection(t *testing.T) {
	runCluster(t, 3, syncOptions(), func(cl *testCluster) {
		cl.startWithTopic()
		fingerprint := cl.node(1).fingerprint
		for name, m := range map[string]struct {
			typ  byte
			body []byte
		}{
			"unsolicited response":      {MsgFrames, appendFetchResponseHeader(nil, protocol.FetchResponse{Verdict: protocol.VerdictOK})},
			"bad JSON":                  {peer.Request, []byte("{")},
			"short fetch request":       {MsgFetch, nil},
			"fetch from unknown node":   {MsgFetch, appendFetchRequest(nil, protocol.FetchRequest{Node: 99, Config: fingerprint, Epoch: 3})},
			"fetch from the leader":     {MsgFetch, appendFetchRequest(nil, protocol.FetchRequest{Node: 1, Config: fingerprint, Epoch: 3})},
			"flush report before fetch": {MsgFlushed, appendFlushReport(nil, protocol.Flushed{Session: 1})},
			"configuration mismatch":    {MsgFetch, appendFetchRequest(nil, protocol.FetchRequest{Node: 2, Config: fingerprint + 1, Epoch: 3})},
			"concurrent fetches":        {MsgFetch, appendFetchRequest(nil, protocol.FetchRequest{Node: 2, Config: fingerprint, Epoch: 3})},
		} {
			conn, err := peer.Remote{Addr: "n1:9093", Dial: cl.Admin.Dial, Hello: peer.Hello{To: 1}}.Open(context.Background())
			require.NoError(t, err)
			conn.Patience(time.Minute, time.Minute)
			for range 5 {
				_ = conn.Send(m.typ, m.body) // fails once the connection is closed
			}
			for err == nil {
				_, _, err = conn.Read(func(byte) int { return maxFetchResponseBytes })
			}
			require.NotErrorIs(t, err, os.ErrDeadlineExceeded, "%s: the connection stays open", name)
			require.NoError(t, conn.Close())
		}
		cl.produceAcked(1, 3)
		cl.awaitHealthy(0)
	})
}
