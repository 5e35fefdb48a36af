package nats_test

import (
	"bufio"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/targettest"
	"github.com/assay-project/assay/harness/target/nats"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/payload"
)

// requestHandler returns the frames with which a fake server responds to a request. An empty string
// closes the connection.
type requestHandler func(subject, reply, body string) string

func fakeServer(handle requestHandler) targettest.ConnHandler {
	return func(n harness.NodeID, in *bufio.Reader, out io.Writer) {
		fmt.Fprintf(out, "INFO {\"server_name\":%q,\"version\":\"2.15.3\"}\r\n", n)
		for {
			line, err := in.ReadString('\n')
			if err != nil {
				return
			}
			switch words := strings.Fields(line); words[0] {
			case "PING":
				fmt.Fprint(out, "PING\r\nPONG\r\n")
			case "PUB", "HPUB":
				size, _ := strconv.Atoi(words[len(words)-1])
				body := make([]byte, size+2)
				_, _ = io.ReadFull(in, body)
				frames := handle(words[1], words[2], string(body[:size]))
				if frames == "" {
					return
				}
				fmt.Fprint(out, frames)
			}
		}
	}
}

func newFakeClient(t *testing.T, handle requestHandler) harness.Client {
	_, c := targettest.NewFakeSystem(t, nats.Target(), nil, fakeServer(handle))
	return c
}

func msgFrame(subject, data string) string {
	return fmt.Sprintf("MSG %s 1 %d\r\n%s\r\n", subject, len(data), data)
}

func statusFrame(subject, text string) string {
	header := "NATS/1.0 " + text + "\r\n\r\n"
	return fmt.Sprintf("HMSG %s 1 %d %d\r\n%s\r\n", subject, len(header), len(header), header)
}

func apiErrorJSON(code int) string {
	return fmt.Sprintf(`{"error":{"code":503,"err_code":%d,"description":"no"},"seq":0}`, code)
}

// deliveryFrame returns the frame in which a consumer delivers message seq, whose value is 100+seq.
func deliveryFrame(consumer string, seq, pending int64) string {
	header, data := headerBlock(100+seq), payload.Encode(100+seq, 0)
	return fmt.Sprintf("HMSG assay-0 1 $JS.ACK.assay-0.%s.1.%d.1.99.%d %d %d\r\n%s%s\r\n",
		consumer, seq, pending, len(header), len(header)+len(data), header, data)
}

func TestSendResponseClassification(t *testing.T) {
	for resp, want := range map[string]histories.Type{
		`{"stream":"assay-0","seq":5}`: histories.OK,
		"503":                          histories.Fail,
		apiErrorJSON(10054):            histories.Fail,
		apiErrorJSON(10167):            histories.Fail,
		apiErrorJSON(10077):            histories.Info, // the leader could not store it
		apiErrorJSON(10023):            histories.Info,
		`{}`:                           histories.Info,
		`no JSON`:                      histories.Info,
		"":                             histories.Info,
	} {
		got, err := newFakeClient(t, func(_, reply, _ string) string {
			switch resp {
			case "":
				return ""
			case "503":
				return statusFrame(reply, resp)
			}
			return msgFrame("_INBOX.other.1", `{"seq":9}`) + "INFO {}\r\n" + msgFrame(reply, resp)
		}).Invoke(t.Context(), targettest.NewOp(histories.Send))
		require.Equal(t, want, targettest.OutcomeOf(err), "%s: %v", resp, err)
		if err == nil {
			require.EqualValues(t, 4, got.Offset)
			require.Empty(t, got.Node, "the connected server need not be the leader")
		}
	}
}

func TestStatus429FailsOnlyWithItsErrorCode(t *testing.T) {
	const header = "NATS/1.0 429 Too Many Requests\r\n\r\n"
	for body, want := range map[string]histories.Type{apiErrorJSON(10167): histories.Fail, "": histories.Info, `{"seq":5}`: histories.Info} {
		_, err := newFakeClient(t, func(_, reply, _ string) string {
			return fmt.Sprintf("HMSG %s 1 %d %d\r\n%s\r\n", reply, len(header), len(header+body), header+body)
		}).Invoke(t.Context(), targettest.NewOp(histories.Send))
		require.Equal(t, want, targettest.OutcomeOf(err), body)
	}
}

// A deposed leader can reply with its own last sequence and its successor's name.
func TestPollAcceptsEndOffsetOnlyFromLeader(t *testing.T) {
	for peers, accepted := range map[string]bool{`{"name":"n1"},{"name":"n2"}`: true, `{"name":"n1"},{"name":"n3"}`: false, ``: false} {
		op := targettest.NewOp(histories.Poll)
		op.From = 129
		got, err := newFakeClient(t, func(_, reply, _ string) string {
			return msgFrame(reply, `{"config":{"num_replicas":3},"state":{"last_seq":35},"cluster":{"leader":"n3","replicas":[`+peers+`]}}`)
		}).Invoke(t.Context(), op)
		require.Equal(t, accepted, err == nil, peers)
		require.Equal(t, accepted, got.Node == "n3" && got.HW == 35, peers)
	}
}

// A gap counts only if a single response shows it. A "no message" error may come from a deposed
// leader.
func TestReadReportsOnlyGapsConfirmedByLeader(t *testing.T) {
	for want, next := range map[string][]int64{"[{0 101} {2 103}]": {1, 3, 3}, "[{0 101}]": {1, 0, 3}} {
		got, err := newFakeClient(t, func(subject, reply, body string) string {
			if strings.Contains(subject, "STREAM.INFO") {
				return msgFrame(reply, `{"state":{"last_seq":3},"cluster":{"leader":"n3"}}`)
			}
			seq := next[body[len(body)-2]-'1']
			if seq == 0 {
				return msgFrame(reply, apiErrorJSON(10037))
			}
			return msgFrame(reply, storedMessage(seq, 100+seq, headerBlock(100+seq)))
		}).Invoke(t.Context(), targettest.NewOp(histories.Final))
		require.NoError(t, err)
		require.Equal(t, want, fmt.Sprint(got.Msgs))
		require.Equal(t, "n3", got.Node)
		require.EqualValues(t, 3, got.HW)
	}
}

func TestServerWithoutAClusterIsItsOwnLeader(t *testing.T) {
	got, err := newFakeClient(t, func(subject, reply, _ string) string {
		if strings.Contains(subject, "STREAM.INFO") {
			return msgFrame(reply, `{"state":{"last_seq":1}}`)
		}
		return msgFrame(reply, storedMessage(1, 101, headerBlock(101)))
	}).Invoke(t.Context(), targettest.NewOp(histories.Final))
	require.NoError(t, err)
	require.Equal(t, []histories.Message{{Offset: 0, Value: 101}}, got.Msgs)
	require.NotEmpty(t, got.Node)
}

func TestMissingTailMustBeReportedTwiceBySameLeader(t *testing.T) {
	for secondLeader, wantTruncated := range map[string]bool{"n3": true, "n2": false} {
		t.Run(secondLeader, func(t *testing.T) {
			t.Parallel()
			leader, op := "n3", targettest.NewOp(histories.Final)
			op.From = 2
			got, err := newFakeClient(t, func(subject, reply, _ string) string {
				if strings.Contains(subject, "STREAM.INFO") {
					return msgFrame(reply, `{"state":{"last_seq":3},"cluster":{"leader":"`+leader+`"}}`)
				}
				leader = secondLeader
				return msgFrame(reply, apiErrorJSON(10037))
			}).Invoke(t.Context(), op)
			require.Equal(t, wantTruncated, err == nil && got.HW == 2, err)
		})
	}
}

func TestPersistentlyMissingStreamReadsAsEmpty(t *testing.T) {
	for _, rejections := range []int{1, 2} {
		t.Run(strconv.Itoa(rejections), func(t *testing.T) {
			t.Parallel()
			requests := 0
			got, err := newFakeClient(t, func(_, reply, _ string) string {
				if requests++; requests <= rejections {
					return msgFrame(reply, apiErrorJSON(10059))
				}
				return msgFrame(reply, `{"state":{"last_seq":3},"cluster":{"leader":"n3"}}`)
			}).Invoke(t.Context(), targettest.NewOp(histories.Final))
			require.Equal(t, rejections == 2, err == nil && got.HW == 0)
		})
	}
}

func TestScanWaitsForReplicaToCatchUp(t *testing.T) {
	var consumers []string // the first consumer is placed on n1, the second on n2, and so on
	pulls := 0
	op := targettest.NewOp(histories.Scan)
	op.Node = "n3"
	got, err := newFakeClient(t, func(subject, reply, _ string) string {
		name := subject[strings.LastIndex(subject, ".")+1:]
		switch {
		case strings.Contains(subject, "STREAM.INFO"):
			return msgFrame(reply, `{"state":{"last_seq":2},"cluster":{"leader":"n1"}}`)
		case strings.Contains(subject, "CONSUMER.CREATE"):
			consumers = append(consumers, name)
			return msgFrame(reply, fmt.Sprintf(`{"cluster":{"leader":"n%d"}}`, len(consumers)))
		case !strings.Contains(subject, "MSG.NEXT") || len(consumers) != 3 || name != consumers[2]:
			return msgFrame(reply, "{}")
		}
		pulls++
		return map[int]string{1: deliveryFrame(name, 1, 0), 3: deliveryFrame(name, 2, 0)}[pulls] + statusFrame(reply, "404 No Messages")
	}).Invoke(t.Context(), op)
	require.NoError(t, err)
	require.Equal(t, []histories.Message{{Offset: 0, Value: 101}, {Offset: 1, Value: 102}}, got.Msgs)
	require.EqualValues(t, 2, got.HW)
}

func TestDequeueIsOKOnlyIfItsAckIsConfirmed(t *testing.T) {
	for _, c := range []struct {
		delivers, confirms bool
		want               histories.Type
	}{{true, true, histories.OK}, {true, false, histories.Weak}, {false, false, histories.Fail}} {
		got, err := newFakeClient(t, func(subject, reply, _ string) string {
			switch {
			case strings.Contains(subject, "MSG.NEXT") && c.delivers:
				return deliveryFrame("workers", 1, 0)
			case strings.HasPrefix(subject, "$JS.ACK") && c.confirms:
				return msgFrame(reply, "")
			}
			return ""
		}).Invoke(t.Context(), targettest.NewOp(histories.Dequeue))
		require.Equal(t, c.want, targettest.OutcomeOf(err))
		require.Equal(t, c.delivers, got.Value == 101)
	}
}

func TestAbandonedDeliveryIsNotAcknowledged(t *testing.T) {
	op := targettest.NewOp(histories.Dequeue)
	op.Acks = histories.AcksAbandon
	got, err := newFakeClient(t, func(subject, _, _ string) string {
		if strings.HasPrefix(subject, "$JS.ACK") {
			t.Error("the delivery was acknowledged")
		}
		return deliveryFrame("workers", 1, 0)
	}).Invoke(t.Context(), op)
	require.Equal(t, histories.Weak, targettest.OutcomeOf(err))
	require.Equal(t, histories.CodeAbandoned, harness.CodeOf(err))
	require.EqualValues(t, 101, got.Value)
}

func TestCASAndUpdateSendExpectedSequence(t *testing.T) {
	for _, c := range []struct {
		f    string
		from int64
		want histories.Type
	}{{histories.CAS, 5, histories.OK}, {histories.CAS, 6, histories.Fail}, {histories.Put, 0, histories.OK}} {
		op := targettest.NewOp(c.f)
		op.From = c.from
		_, client := targettest.NewFakeSystem(t, nats.Target(), map[string]string{"put": "update"}, fakeServer(func(subject, reply, body string) string {
			switch {
			case strings.Contains(subject, "MSG.GET"):
				return msgFrame(reply, fmt.Sprintf(`{"message":{"seq":42,"data":%s}}`, base64JSON(payload.Encode(5, 0))))
			case strings.Contains(body, "Nats-Expected-Last-Subject-Sequence: 42\r\n"):
				return msgFrame(reply, `{"seq":43}`)
			}
			return ""
		}))
		_, err := client.Invoke(t.Context(), op)
		require.Equal(t, c.want, targettest.OutcomeOf(err))
	}
}

// An indeterminate create may still take effect, so only a rejected create is followed by a write.
func TestPutOverwritesOnlyAfterRejectedCreate(t *testing.T) {
	for _, c := range []struct {
		put, response string
		sent          []string
		want          histories.Type
	}{
		{"plain", "", []string{"write"}, histories.OK},
		{"create", `{"seq":1}`, []string{"create"}, histories.OK},
		{"create", apiErrorJSON(10071), []string{"create", "write"}, histories.OK},
		{"create", apiErrorJSON(10077), []string{"create"}, histories.Info},
	} {
		var sent []string
		_, client := targettest.NewFakeSystem(t, nats.Target(), map[string]string{"put": c.put}, fakeServer(func(_, reply, body string) string {
			if strings.Contains(body, "Nats-Expected-Last-Subject-Sequence: 0\r\n") {
				sent = append(sent, "create")
				return msgFrame(reply, c.response)
			}
			sent = append(sent, "write")
			return msgFrame(reply, `{"seq":2}`)
		}))
		_, err := client.Invoke(t.Context(), targettest.NewOp(histories.Put))
		require.Equal(t, c.want, targettest.OutcomeOf(err), c.response)
		require.Equal(t, c.sent, sent)
	}
}

func TestCaughtUpRequiresCurrentReplicaAtLeaderEnd(t *testing.T) {
	for _, c := range []struct {
		current  bool
		last     int
		caughtUp bool
		end      int64
	}{{true, 9, true, 9}, {true, 8, false, 8}, {false, 9, false, 0}} {
		s, _ := targettest.NewFakeSystem(t, nats.Target(), nil, func(n harness.NodeID, in *bufio.Reader, out io.Writer) {
			for line := "?"; len(line) > 0; line = strings.TrimSpace(line) {
				line, _ = in.ReadString('\n')
			}
			fmt.Fprintf(out, "HTTP/1.0 200 OK\r\n\r\n"+`{"meta_cluster":{"leader":"n1"},"account_details":[{"stream_detail":[{"name":"assay-0",
				"state":{"last_seq":%d},"cluster":{"leader":"n1","replicas":[{"name":"n2","current":%t}]}}]}]}`, map[harness.NodeID]int{"n1": 9, "n2": c.last}[n], c.current)
		})
		state, err := s.Operator.(harness.Groups).State(t.Context(), 0, "n2")
		require.NoError(t, err)
		require.True(t, state.Up, state.Detail)
		require.Equal(t, c.caughtUp, state.CaughtUp)
		require.Equal(t, c.end, state.End)
	}
}

// sequentialDamage damages n1, and then n2 after n1 has caught up.
func sequentialDamage(impact histories.Harm) contract.Facts {
	f := targettest.FaultFacts(impact, "n1")
	f.Damages = append(f.Damages, contract.Damage{Harm: impact, Node: "n2", From: 10e9, Over: 11e9, Until: 12e9})
	return f
}

func TestGuaranteeExemptions(t *testing.T) {
	dropped := func(files ...histories.DroppedFile) contract.Facts {
		f := targettest.FaultFacts(histories.HarmUnsynced, "n2")
		f.Damages[0].Dropped = &histories.Dropped{Nodes: []string{"n2"}, Files: files}
		return f
	}
	duringAnotherFault := targettest.FaultFacts(histories.HarmUnsynced, "n2")
	duringAnotherFault.Strikes = append(duringAnotherFault.Strikes, targettest.FaultFacts(histories.HarmNone, "n3").Strikes...)
	for i, c := range []struct {
		sync  string
		facts contract.Facts
		want  string
	}{
		{"2m", targettest.FaultFacts(histories.HarmUnsynced, "n2"), targettest.Unspecified},
		{"2m", dropped(histories.DroppedFile{Node: "n2", Bytes: 1}), targettest.Unspecified},
		{"2m", targettest.FaultFacts(histories.HarmUnsynced, "n1", "n2"), targettest.Allowed},
		{"2m", duringAnotherFault, targettest.Allowed},
		{"2m", dropped(), targettest.Forbidden},
		{"2m", targettest.FaultFacts(histories.HarmNone, "n1", "n2", "n3"), targettest.Forbidden},
		{"always", targettest.FaultFacts(histories.HarmUnsynced, "n1", "n2", "n3"), targettest.Forbidden},
		{"always", targettest.FaultFacts(histories.HarmDisk, "n2"), targettest.Forbidden},
		{"always", targettest.FaultFacts(histories.HarmBits, "n1"), targettest.Forbidden},
		{"always", targettest.FaultFacts(histories.HarmWrites, "n1", "n2"), targettest.Forbidden},
		{"always", sequentialDamage(histories.HarmDisk), targettest.Forbidden},
		{"always", sequentialDamage(histories.HarmBits), targettest.Unspecified},
		{"always", targettest.FaultFacts(histories.HarmDisk, "n1", "n2"), targettest.Allowed},
	} {
		require.Equal(t, c.want, targettest.ClassifyLoss(t, nats.Target(), map[string]string{"sync_interval": c.sync}, c.facts), i)
	}
}

func TestOptionsAreValidatedAndPassedThrough(t *testing.T) {
	for _, bad := range [][2]string{
		{"sync_interval", "alway"}, {"sync_intervall", "1s"}, {"jetstream.sync", "always"}, {"jetstream.store_dir", "x"}, {"num_replicas", "1"},
		{"debug", "true\nport: 1"}, {"debug", "$HOME"},
	} {
		_, err := nats.Target().Effective(target.Config{Mode: "jetstream", Nodes: 3, Options: map[string]string{bad[0]: bad[1]}})
		require.ErrorContains(t, err, bad[0])
	}
	s, _ := targettest.NewFakeSystem(t, nats.Target(), map[string]string{"sync_interval": "always", "jetstream.max_file": "1G", "debug": "true"}, nil)
	p, err := s.Process("n1")
	require.NoError(t, err)
	require.Contains(t, string(p.Files["nats.conf"]), "debug: true\njetstream {\n  store_dir: \"data\"\n  sync_interval: \"always\"\n  max_file: 1G\n}")
}

// Servers before 2.10 do not start with a sync_interval.
func TestDefaultSyncIntervalIsOmittedFromConfig(t *testing.T) {
	s, _ := targettest.NewFakeSystem(t, nats.Target(), nil, nil)
	p, err := s.Process("n1")
	require.NoError(t, err)
	require.NotContains(t, string(p.Files["nats.conf"]), "sync_interval")
}

func TestClientConfigErrorsDoNotLeakSecrets(t *testing.T) {
	for text, want := range map[string]string{
		`{"password": s3cret}`:              "not a NATS CLI context",
		`{"password": ["s3cret"]}`:          "not a NATS CLI context",
		`{"creds": "s3cret"}`:               `cannot use "creds"`,
		`{"cert": "s3cret","key":"s3cret"}`: `the file for "key"`,
		`{"ca": "context.json"}`:            "no certificate",
	} {
		r := target.Remote{Dir: t.TempDir()}
		r.ClientConfig = filepath.Join(r.Dir, "context.json")
		require.NoError(t, os.WriteFile(r.ClientConfig, []byte(text), 0o600))
		_, err := nats.Target().Attach(t.Context(), target.Config{}, r)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "s3cret")
	}
}

func TestAttachTouchesOnlyItsOwnStreams(t *testing.T) {
	var mu sync.Mutex
	streams := map[string]bool{"orders": true, "assay-x-y-0": true}
	dial := targettest.NewDialer(t, fakeServer(func(subject, reply, body string) string {
		mu.Lock()
		defer mu.Unlock()
		switch name := subject[strings.LastIndex(subject, ".")+1:]; {
		case name == "LIST": // one stream on each page, and a lags in the second
			isCurrent := strings.Contains(body, `"offset":0`)
			return msgFrame(reply, fmt.Sprintf(`{"total":2,"streams":[{"cluster":{"leader":"b","replicas":[{"name":"a","current":%t}]}}]}`, isCurrent))
		case strings.Contains(subject, "STREAM.CREATE"):
			streams[name] = true
		case strings.Contains(subject, "STREAM.DELETE"):
			delete(streams, name)
		case strings.Contains(subject, "STREAM.INFO") && !streams[name]:
			return msgFrame(reply, apiErrorJSON(10059))
		}
		return msgFrame(reply, `{"cluster":{"leader":"b","replicas":[{"name":"a","current":true}]}}`)
	}))
	var conns sync.Map // each connection, and its address
	trackingDial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		conns.Store(conn, addr)
		return conn, err
	}
	attach := func() *target.Attached {
		a, err := nats.Target().Attach(t.Context(), target.Config{}, target.Remote{Bootstrap: []string{"a:1", "b:1"}, Topic: "assay-x", Dial: trackingDial})
		require.NoError(t, err)
		t.Cleanup(a.Close)
		return a
	}
	count := func() int {
		mu.Lock()
		defer mu.Unlock()
		return len(streams)
	}
	a := attach()
	found, err := a.Inspect(t.Context())
	require.NoError(t, err)
	require.Equal(t, []harness.NodeID{"a", "b"}, found.Nodes)
	require.Equal(t, "2", found.Options["num_replicas"])
	require.True(t, found.Unforced)
	require.Equal(t, 2, count())

	require.NoError(t, a.Prepare(t.Context()))
	require.Equal(t, 2+found.Partitions, count())
	require.Equal(t, found.Nodes, a.Survey(t.Context()).Up)
	require.Equal(t, []harness.NodeID{"b", "a"}, a.Survey(t.Context()).Partitions[2].InSync)
	require.Equal(t, histories.Observation{
		Part: 2, Leader: "b", Replicas: []string{"a", "b"}, ISR: []string{"a", "b"}, Logs: []histories.ReplicaLog{{Node: "b", AtLeast: true}},
	}, a.Observe(t.Context())[2])
	require.Equal(t, histories.SourceAssumed, found.Sources["sync_interval"])
	lagging, err := a.Lagging(t.Context())
	require.NoError(t, err)
	require.Equal(t, []harness.NodeID{"a"}, lagging)

	for conn, addr := range conns.Range {
		if addr == "a:1" {
			conn.(net.Conn).Close()
		}
	}
	require.Equal(t, []harness.NodeID{"b"}, a.Survey(t.Context()).Up, "a may have restarted")
	require.Equal(t, found.Nodes, a.Survey(t.Context()).Up)

	require.NoError(t, attach().Remove(t.Context()))
	require.Equal(t, 2, count())
	require.True(t, streams["orders"] && streams["assay-x-y-0"])
}

// base64JSON encodes bytes as a JSON string.
func base64JSON(data []byte) string { return strconv.Quote(base64.StdEncoding.EncodeToString(data)) }
