package masterslave

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/durable"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/broker/replication/options"
	"github.com/assay-project/assay/internal/vfs"
)

func TestOptions(t *testing.T) {
	server := options.Read(options.LogTable(), nil).Log().Server
	o, err := ParseOptions(nil)
	require.NoError(t, err)
	require.Equal(t, Options{Values: o.Values, FlushInterval: 500 * time.Millisecond, Options: protocol.Options{Copies: 1, Groups: 1, Timeout: 3 * time.Second}, Log: options.Log{Server: server, DefaultPartitions: 3, AutoCreate: true, SegmentBytes: 64 << 20, CheckpointBytes: 256 << 20, RetentionBytes: -1, Retention: -time.Millisecond, Groups: 1}}, o)
	o, err = ParseOptions(map[string]string{"replication": "sync", "copies": "3", "groups": "2", "flush": "sync", "follower-read": "true",
		"visible": "appended", "replication.timeout.ms": "50", "partitions": "7", "auto.create.topics.enable": "false", "segment.bytes": "5000",
		"retention.bytes": "0", "retention.ms": "7000"})
	require.NoError(t, err)
	require.Equal(t, Options{Values: o.Values, FlushInterval: 500 * time.Millisecond, Options: protocol.Options{Copies: 3, Groups: 2, Flush: protocol.FlushSync, FollowerRead: true, VisibleAppended: true, Timeout: 50 * time.Millisecond}, Log: options.Log{Server: server, DefaultPartitions: 7, SegmentBytes: 5000, CheckpointBytes: 256 << 20, Retention: 7 * time.Second, Groups: 2}}, o)
	o, err = ParseOptions(map[string]string{"replication": "sync", "flush": "leader"})
	require.NoError(t, err)
	require.Equal(t, 2, o.Copies)
	require.Equal(t, protocol.FlushLeader, o.Flush)
	o, err = ParseOptions(map[string]string{"partitions": "+07"})
	require.NoError(t, err)
	require.Subset(t, o.Values, map[string]string{"partitions": "7", "flush": "async", "retention.ms": "-1"})
	require.Len(t, o.Values, len(OptionTable())-2, "all but copies and on-timeout")
	for _, m := range []map[string]string{nil, {"replication": "sync", "copies": "4", "flush": "leader", "visible": "appended", "groups": "3"}, {"flush": "sync", "follower-read": "true"}, {"replication": "sync", "on-timeout": "degrade"}} {
		o, err := ParseOptions(m)
		require.NoError(t, err)
		again, err := ParseOptions(o.Values)
		require.NoError(t, err)
		require.Equal(t, o, again)
	}
	for _, bad := range []struct{ key, value, want string }{
		{"flush", "maybe", `bad option flush="maybe" (want async, sync or leader)`},
		{"copies", "2", "needs replication=sync"},
		{"on-timeout", "refuse", "option on-timeout=refuse needs replication=sync"},
		{"on-timeout", "wait", `bad option on-timeout="wait" (want weak, refuse or degrade)`},
		{"replication", "", "want async or sync"},
		{"groups", "0", "want at least 1"},
		{"partitions", "4097", "1 to 4096"},
		{"segment.bytes", "4095", `bad option segment.bytes="4095" (want 4096 to 1073741824)`},
		{"replication.timeout.ms", "3s", "1 to 3600000"},
		{"auto.create.topics.enable", "yes", "true or false"},
		{"min.insync.replicas", "2", "unknown option"},
	} {
		_, err := ParseOptions(map[string]string{bad.key: bad.value})
		require.ErrorContains(t, err, bad.want, bad.key)
	}
	for _, d := range OptionTable() {
		require.NotEmpty(t, d.Doc)
		require.NotEmpty(t, d.Allowed)
	}
}

func TestMeta(t *testing.T) {
	disk := vfs.NewDisk(1, vfs.DiskOptions{})
	_, found, err := loadMeta(disk)
	require.NoError(t, err)
	require.False(t, found)
	m := protocol.Meta{Cluster: "c", Group: 1, Node: 2, Groups: 3, Members: []int32{2, 5}, Epoch: 7, Leading: true}
	require.NoError(t, storeMeta(disk, m))
	got, found, err := loadMeta(disk)
	require.NoError(t, err)
	require.True(t, found)
	require.Equal(t, m, got)

	require.NoError(t, disk.FlipBit(metaFile.Name, 20, 3))
	_, _, err = loadMeta(disk)
	require.ErrorIs(t, err, ErrMeta)
	require.ErrorContains(t, err, "remove the file")
	for _, wrong := range []string{"", "{", `{"epoch": -1}`} {
		require.NoError(t, metaFile.Store(disk, []byte(wrong)))
		_, _, err = loadMeta(disk)
		require.ErrorIs(t, err, ErrMeta, wrong)
	}
	require.NoError(t, metaFile.Store(disk, []byte(`{"years": 1}`)))
	_, _, err = loadMeta(disk)
	require.ErrorIs(t, err, durable.ErrLater)
	require.NotErrorIs(t, err, ErrMeta, "it is not damaged, so it must stay")
}

func FuzzMeta(f *testing.F) {
	f.Add([]byte(`{"cluster":"c","epoch":3}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		disk := vfs.NewDisk(1, vfs.DiskOptions{})
		if len(b) > metaFile.Most {
			return
		}
		require.NoError(t, metaFile.Store(disk, b))
		if m, _, err := loadMeta(disk); err == nil {
			require.NoError(t, storeMeta(disk, m))
		}
	})
}

func TestWireRoundTrip(t *testing.T) {
	p := protocol.Pull{Group: 1, Node: 2, Config: 10, Session: 4, Epoch: 5, From: 6, Chain: 7, LastEpoch: 8, Flushed: 9, Joining: true}
	got, err := decodePull(appendPull(nil, p))
	require.NoError(t, err)
	require.Equal(t, p, got)
	s := protocol.Shipment{Verdict: protocol.VerdictOK, Epoch: 1, Session: 2, End: 4, Committed: 3, Serving: true, Frames: []byte{1}}
	back, err := decodeShipment(append(appendShipmentHead(nil, s), s.Frames...))
	require.NoError(t, err)
	require.Equal(t, s, back)
	fl := protocol.Flushed{Session: 1, Position: 2}
	gotFl, err := decodeFlushed(appendFlushed(nil, fl))
	require.NoError(t, err)
	require.Equal(t, fl, gotFl)
}

// A body decodes to something that encodes to the same bytes, or is refused.
func FuzzWire(f *testing.F) {
	f.Add(MsgPull, appendPull(nil, protocol.Pull{Epoch: 1}))
	f.Add(MsgFrames, append(appendShipmentHead(nil, protocol.Shipment{Verdict: protocol.VerdictOK, End: 1}), 1, 2, 3))
	f.Add(MsgFlushed, appendFlushed(nil, protocol.Flushed{Session: 1}))
	f.Fuzz(func(t *testing.T, typ byte, body []byte) {
		var again []byte
		var err error
		switch typ {
		case MsgPull:
			p, e := decodePull(body)
			again, err = appendPull(nil, p), e
		case MsgFrames:
			s, e := decodeShipment(body)
			again, err = append(appendShipmentHead(nil, s), s.Frames...), e
		case MsgFlushed:
			x, e := decodeFlushed(body)
			again, err = appendFlushed(nil, x), e
		default:
			return
		}
		if err != nil {
			require.ErrorIs(t, err, peer.ErrProtocol)
			return
		}
		require.Equal(t, body, again)
	})
}

// What breaks the protocol closes its connection, and nothing else.
func TestGarbageFromAPeer(t *testing.T) {
	inBubble(t, 3, sync2(), func(w *world) {
		w.up()
		same := w.replica(1).config
		for name, m := range map[string]struct {
			typ  byte
			body []byte
		}{
			"a leader's answer":    {MsgFrames, appendShipmentHead(nil, protocol.Shipment{Verdict: protocol.VerdictOK})},
			"bad JSON":             {peer.Request, []byte("{")},
			"short pull":           {MsgPull, nil},
			"a stranger's pull":    {MsgPull, appendPull(nil, protocol.Pull{Node: 99, Config: same, Epoch: 3})},
			"its own pull":         {MsgPull, appendPull(nil, protocol.Pull{Node: 1, Config: same, Epoch: 3})},
			"flushed first":        {MsgFlushed, appendFlushed(nil, protocol.Flushed{Session: 1})},
			"configured otherwise": {MsgPull, appendPull(nil, protocol.Pull{Node: 2, Config: same + 1, Epoch: 3})},
			"two pulls at once":    {MsgPull, appendPull(nil, protocol.Pull{Node: 2, Config: same, Epoch: 3})},
		} {
			conn, err := peer.Remote{Addr: "n1:9093", Dial: w.Admin.Dial, Hello: peer.Hello{To: 1}}.Open(context.Background())
			require.NoError(t, err)
			conn.Patience(time.Minute, time.Minute)
			for range 5 {
				_ = conn.Send(m.typ, m.body) // fails once the connection is closed
			}
			for err == nil {
				_, _, err = conn.Read(func(byte) int { return maxFramesBytes })
			}
			require.NotErrorIs(t, err, os.ErrDeadlineExceeded, "%s: the connection stays open", name)
			require.NoError(t, conn.Close())
		}
		w.fill(1, 3)
		w.well(0)
	})
}
