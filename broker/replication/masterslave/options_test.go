package masterslave

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/broker/replication/options"
)

func TestOptions(t *testing.T) {
	server := options.Read(options.LogTable(), nil).Log().Server
	o, err := ParseOptions(nil)
	require.NoError(t, err)
	require.Equal(t, Options{Values: o.Values, FlushInterval: 500 * time.Millisecond, Options: protocol.Options{Copies: 2, Flush: protocol.FlushSync, Groups: 1, Timeout: 3 * time.Second}, Log: options.Log{Server: server, DefaultPartitions: 3, AutoCreate: true, SegmentBytes: 64 << 20, CheckpointBytes: 256 << 20, RetentionBytes: -1, Retention: -time.Millisecond, Groups: 1}}, o)
	o, err = ParseOptions(map[string]string{"replication": "sync", "copies": "3", "groups": "2", "flush": "sync", "follower-read": "true",
		"visible": "appended", "replication.timeout.ms": "50", "partitions": "7", "auto.create.topics.enable": "false", "segment.bytes": "5000",
		"retention.bytes": "0", "retention.ms": "7000"})
	require.NoError(t, err)
	require.Equal(t, Options{Values: o.Values, FlushInterval: 500 * time.Millisecond, Options: protocol.Options{Copies: 3, Groups: 2, Flush: protocol.FlushSync, FollowerRead: true, VisibleAppended: true, Timeout: 50 * time.Millisecond}, Log: options.Log{Server: server, DefaultPartitions: 7, SegmentBytes: 5000, CheckpointBytes: 256 << 20, Retention: 7 * time.Second, Groups: 2}}, o)
	o, err = ParseOptions(map[string]string{"replication": "sync", "flush": "leader"})
	require.NoError(t, err)
	require.Equal(t, 2, o.Copies)
	require.Equal(t, protocol.FlushLeader, o.Flush)
	o, err = ParseOptions(map[string]string{"partitions": "+07", "preset": "vendor"})
	require.NoError(t, err)
	require.Subset(t, o.Values, map[string]string{"partitions": "7", "flush": "async", "retention.ms": "-1"})
	require.Len(t, o.Values, len(OptionTable())-2, "all but copies and on-timeout")
	for _, m := range []map[string]string{nil, {"replication": "sync", "copies": "4", "flush": "leader", "visible": "appended", "groups": "3"}, {"flush": "sync", "follower-read": "true"}, {"replication": "sync", "on-timeout": "degrade"}} {
		o, err := ParseOptions(m)
		require.NoError(t, err)
		roundTripped, err := ParseOptions(o.Values)
		require.NoError(t, err)
		require.Equal(t, o, roundTripped)
	}
	for _, bad := range []struct{ key, value, want string }{
		{"flush", "maybe", `bad option flush="maybe" (want async, sync or leader)`},
		{"copies", "2", "needs replication=sync"},
		{"on-timeout", "refuse", "option on-timeout=refuse needs replication=sync"},
		{"on-timeout", "wait", `bad option on-timeout="wait" (want weak, refuse or degrade)`},
		{"replication", "", "want async or sync"},
		{"preset", "kafka", `bad option preset="kafka" (want durable or vendor)`},
		{"groups", "0", "want at least 1"},
		{"partitions", "4097", "1 to 4096"},
		{"segment.bytes", "4095", `bad option segment.bytes="4095" (want 4096 to 1073741824)`},
		{"replication.timeout.ms", "3s", "1 to 3600000"},
		{"auto.create.topics.enable", "yes", "true or false"},
		{"min.insync.replicas", "2", "unknown option"},
	} {
		_, err := ParseOptions(map[string]string{"preset": "vendor", bad.key: bad.value})
		require.ErrorContains(t, err, bad.want, bad.key)
	}
	for _, d := range OptionTable() {
		require.NotEmpty(t, d.Doc)
		require.NotEmpty(t, d.Allowed)
	}
}
