package rabbitmq_test

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/targettest"
	"github.com/assay-project/assay/harness/target/rabbitmq"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/payload"
)

func encoded(value int64) string { return string(payload.Encode(value, 0)) }

// invoke executes one operation with a new client, and returns it with Type set to ok, fail or
// info.
func invoke(ctx context.Context, t *testing.T, op histories.Op, states []string, handle func(sc *serverConn)) histories.Op {
	t.Helper()
	s, dial := newFakeCluster(t, states, handle)
	c, err := s.Open(ctx, 0, dial)
	require.NoError(t, err)
	defer c.Close()
	op, err = c.Invoke(ctx, op)
	switch op.Type = histories.Info; {
	case err == nil:
		op.Type = histories.OK
	case errors.Is(err, harness.ErrNotApplied):
		op.Type = histories.Fail
	}
	return op
}

func TestPublishResponseClassification(t *testing.T) {
	op := histories.New(histories.Invoke, 0, histories.Enqueue)
	op.Value = 7
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for name, c := range map[string]struct {
		want   histories.Type
		handle func(sc *serverConn)
	}{
		"ack":  {histories.OK, func(sc *serverConn) { sc.writeMethod(basicAck + firstDeliveryTag + "\x00") }},
		"nack": {histories.Info, func(sc *serverConn) { sc.writeMethod(basicNack + firstDeliveryTag + "\x00") }},
		"return": {histories.Fail, func(sc *serverConn) {
			sc.writeContent(basicReturn+"\x01\x38\x08NO_ROUTE\x00\x00", -1, encoded(7))
			sc.writeMethod(basicAck + firstDeliveryTag + "\x00")
		}},
		"channel error": {histories.Info, func(sc *serverConn) { sc.writeMethod(channelClose + "\x02\x1d\x00" + basicPublish) }},
		"crash":         {histories.Info, func(sc *serverConn) { _ = sc.Close() }},
	} {
		require.Equal(t, c.want, invoke(t.Context(), t, op, []string{"0 leader 1 0"}, c.handle).Type, name)
	}
	require.Equal(t, histories.Info, invoke(ctx, t, op, []string{"0 leader 1 0"}, func(*serverConn) { cancel() }).Type)
	require.Equal(t, histories.Fail, invoke(t.Context(), t, op, []string{""}, nil).Type)
}

// The node starts every consumer at offset 5. That counts as a skip only if the requested offset is
// known to have existed.
func TestPollBeyondEndIsNotReportedAsSkip(t *testing.T) {
	s, dial := newFakeCluster(t, []string{"0 leader 1 6"}, deliverMessagesFrom(5, encoded(7)))
	c, err := s.Open(t.Context(), 0, dial)
	require.NoError(t, err)
	defer c.Close()
	poll := func(from int64) (op histories.Op, err error) {
		for err == nil && len(op.Msgs) == 0 { // a poll waits only briefly
			op = histories.New(histories.Invoke, 0, histories.Poll)
			op.From = from
			op, err = c.Invoke(t.Context(), op)
		}
		return op, err
	}
	_, err = poll(4)
	require.ErrorContains(t, err, "offset 4 may not have existed yet")
	for _, from := range []int64{5, 4} {
		got, err := poll(from)
		require.NoError(t, err)
		require.Equal(t, []histories.Message{{Offset: 5, Value: 7}}, got.Msgs)
	}
}

func TestProbePollNeverReturnsEmpty(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	op := histories.New(histories.Invoke, 0, histories.Poll)
	require.NotEqual(t, histories.OK, invoke(ctx, t, op, []string{"0 leader 1 1"}, deliverMessages()).Type)
	op.From = 0
	require.Equal(t, histories.OK, invoke(t.Context(), t, op, []string{"0 leader 1 1"}, deliverMessages()).Type)
}

func TestGetResponseClassification(t *testing.T) {
	message := func(redelivered, body string) func(sc *serverConn) {
		return func(sc *serverConn) {
			sc.writeContent(basicGetOK+firstDeliveryTag+redelivered+"\x00\x00"+encodeLongString(""), -1, body)
		}
	}
	for name, c := range map[string]struct {
		want       histories.Type
		value, seq int64
		handle     func(sc *serverConn)
	}{
		"message":     {histories.OK, 7, 0, message("\x00", encoded(7))},
		"redelivered": {histories.OK, 7, 2, message("\x01", encoded(7))},
		"damaged":     {histories.OK, -2, 0, message("\x00", "6"+encoded(7)[1:])},
		"empty":       {histories.OK, histories.Unset, 0, func(sc *serverConn) { sc.writeMethod(basicGetEmpty + "\x00") }},
		"crash":       {histories.Fail, histories.Unset, 0, func(sc *serverConn) { _ = sc.Close() }},
	} {
		op := invoke(t.Context(), t, histories.New(histories.Invoke, 0, histories.Dequeue), []string{"0 leader 1 0"}, c.handle)
		require.Equal(t, []any{c.want, c.value, c.seq}, []any{op.Type, op.Value, op.Seq}, name)
	}
}

func TestFinalReadReachesLeaderEndOffset(t *testing.T) {
	op := histories.New(histories.Invoke, 0, histories.Final)
	op.From = 0
	got := invoke(t.Context(), t, op, []string{"0 leader 1 1", "0 leader 2 2", ""}, deliverMessages(encoded(7), encoded(8), encoded(9)))
	require.Equal(t, []any{histories.OK, "n2", int64(2)}, []any{got.Type, got.Node, got.HW})
	require.Equal(t, []histories.Message{{Offset: 0, Value: 7}, {Offset: 1, Value: 8}}, got.Msgs)

	closeEarly := func(sc *serverConn) { deliverMessages(encoded(7))(sc); _ = sc.Close() }
	require.NotEqual(t, histories.OK, invoke(t.Context(), t, op, []string{"0 leader 1 2"}, closeEarly).Type)
	require.NotEqual(t, histories.OK, invoke(t.Context(), t, op, []string{"0 follower 1 0"}, nil).Type)
}

// A poll that starts later would skip messages.
func TestPollWithoutOffsetStartsAtBeginning(t *testing.T) {
	requests := make(chan string, 1)
	got := invoke(t.Context(), t, histories.New(histories.Invoke, 0, histories.Poll), []string{"0 leader 1 1"}, func(sc *serverConn) {
		requests <- sc.requestArgs
		deliverMessages(encoded(7))(sc)
	})
	require.Equal(t, histories.OK, got.Type)
	require.Contains(t, <-requests, "x-stream-offsetl"+encodeUint64(0))
}

func TestCaughtUpRequiresLeaderEpochAndEndOffset(t *testing.T) {
	s, _ := newFakeCluster(t, []string{"0 leader 2 9", "0 follower 2 9", "0 follower 2 8", "0 follower 1 9", "3 none 0 0", "0 starting 0 0", ""}, nil)
	states, err := harness.States(t.Context(), s.Operator.(harness.Groups), 0, s.Nodes)
	require.NoError(t, err)
	for i, state := range states {
		require.Equal(t, []bool{i < 5, i == 0, i == 1}, []bool{state.Up, state.Serving, state.CaughtUp}, state.Node)
	}
	require.ErrorContains(t, s.Ready(t.Context()), "the cluster of n5 has 3 of 7 nodes")
}

func TestOptionsAreValidated(t *testing.T) {
	effective := func(key, value string) error {
		_, err := rabbitmq.Target().Effective(target.Config{Mode: rabbitmq.ModeQuorum, Nodes: 3, Options: map[string]string{key: value}})
		return err
	}
	require.NoError(t, effective("net_ticktime", "8"))
	require.Error(t, effective("acks", "1"))
	require.Error(t, effective("listeners.tcp.default", "1"))
	require.Error(t, effective("net_ticktime", "8\nlog.console = false"))
	require.Error(t, effective("cluster_name", "$(HOME)"))
}

// Debian links /usr/sbin/rabbitmq-server to a wrapper, next to which is a link to the real script.
func TestLocateResolvesLinkedWrapperAndChecksKeys(t *testing.T) {
	dir := t.TempDir()
	for _, sub := range []string{"sbin", "bin", "real/sbin", "real/plugins/rabbit_common-3.10.8"} {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, sub), 0o755))
	}
	for _, file := range []string{"bin/wrapper", "real/sbin/rabbitmq-server"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, file), nil, 0o755))
	}
	require.NoError(t, os.Symlink("../bin/wrapper", filepath.Join(dir, "sbin/rabbitmq-server")))
	require.NoError(t, os.Symlink("../real/sbin/rabbitmq-server", filepath.Join(dir, "bin/rabbitmq-server")))
	found, err := rabbitmq.Target().Server.Locate(t.Context(), target.Wanted{Program: filepath.Join(dir, "sbin")})
	require.NoError(t, err)
	require.Equal(t, "3.10.8", found.Version)

	schema := filepath.Join(dir, "real/plugins/rabbit-3.10.8/priv/schema")
	require.NoError(t, os.MkdirAll(schema, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(schema, "rabbit.schema"), []byte(`{mapping, "net_ticktime", []}. {mapping, "auth_backends.$num", []}.`), 0o644))
	for key, known := range map[string]bool{"net_ticktime": true, "auth_backends.1": true, "net_ticktim": false} {
		c := target.Config{Mode: rabbitmq.ModeQuorum, Nodes: 1, Program: found.Path, Options: map[string]string{key: "4"}}
		s, err := rabbitmq.Target().System(c, target.Place{Addr: func(harness.NodeID, string) string { return "127.0.0.1:1" }})
		require.NoError(t, err)
		process, err := s.Process("n1")
		if !known {
			require.ErrorContains(t, err, key)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, key+" = 4\n", string(process.Files["rabbitmq.conf"]))
	}
}

func TestGuaranteeExemptions(t *testing.T) {
	const forbidden, unspecified, allowed = "forbidden", "unspecified", "allowed"
	for _, c := range []struct {
		mode   string
		impact histories.Harm
		nodes  int
		want   string
	}{
		{rabbitmq.ModeQuorum, histories.HarmUnsynced, 3, forbidden},
		{rabbitmq.ModeQuorum, histories.HarmDisk, 1, forbidden},
		{rabbitmq.ModeQuorum, histories.HarmDisk, 2, allowed},
		{rabbitmq.ModeStream, histories.HarmUnsynced, 0, forbidden},
		{rabbitmq.ModeStream, histories.HarmUnsynced, 1, forbidden},
		{rabbitmq.ModeStream, histories.HarmUnsynced, 2, allowed},
	} {
		facts := contract.Facts{Members: map[int][]string{0: {"n1", "n2", "n3"}}}
		for _, n := range facts.Members[0][:c.nodes] {
			facts.Damages = append(facts.Damages, contract.Damage{Harm: c.impact, Node: n, From: 1, Over: 2, Until: 3})
		}
		guarantee, err := rabbitmq.Target().Promise(target.Config{Mode: c.mode, Nodes: 3})
		require.NoError(t, err)
		k, _ := guarantee.After(facts)
		verdict := func(sent time.Duration) string {
			loss := contract.Case{Began: int64(sent), Seen: math.MaxInt64, Ack: contract.AckFull}
			if ok, _ := k.Covers(checker.LostWrite, loss); ok {
				return allowed
			} else if ok, _ := k.Unspecified().Covers(checker.LostWrite, loss); ok {
				return unspecified
			}
			return forbidden
		}
		require.Equal(t, c.want, verdict(0), "%+v", c)
		require.Equal(t, forbidden, verdict(time.Minute), "%+v", c)
	}
}

func TestPollWaitsLongerForSlowNode(t *testing.T) {
	op := histories.New(histories.Invoke, 0, histories.Poll)
	op.From = 0
	got := invoke(t.Context(), t, op, []string{"0 leader 1 1"}, func(sc *serverConn) {
		sc.sendDelay = 200 * time.Millisecond
		deliverMessages(encoded(7))(sc)
		sc.sendDelay = 0
	})
	require.Len(t, got.Msgs, 1)
}

func TestDamagedPayloadsAreDetected(t *testing.T) {
	states := []string{"0 leader 1 1"}
	targettest.RequireDamageDetected(t, func(body []byte) histories.Op {
		return invoke(t.Context(), t, histories.New(histories.Invoke, 0, histories.Dequeue), states, func(sc *serverConn) {
			sc.writeContent(basicGetOK+firstDeliveryTag+"\x00\x00\x00"+encodeLongString(""), -1, string(body))
		})
	})
	targettest.RequireDamageDetected(t, func(body []byte) histories.Op {
		op := histories.New(histories.Invoke, 0, histories.Final)
		op.From = 0
		return invoke(t.Context(), t, op, states, deliverMessages(string(body)))
	})
}
