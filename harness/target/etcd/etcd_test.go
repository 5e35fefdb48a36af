package etcd_test

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/etcd"
	"github.com/assay-project/assay/harness/target/internal/targettest"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/payload"
)

// newFakeCluster returns a system whose members reply with the JSON that respond returns. An empty
// string closes the connection, and a response with a "message" field is sent as an error.
func newFakeCluster(t *testing.T, options map[string]string, respond func(path, body string) string) (*target.System, harness.Client) {
	var mu sync.Mutex
	return targettest.NewFakeSystem(t, etcd.Target(), options, func(_ harness.NodeID, in *bufio.Reader, out io.Writer) {
		for {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			body, _ := io.ReadAll(r.Body)
			mu.Lock()
			text, code := respond(r.URL.Path, string(body)), http.StatusOK
			mu.Unlock()
			if text == "" {
				return
			}
			if strings.Contains(text, `"message"`) {
				code = http.StatusServiceUnavailable
			}
			fmt.Fprintf(out, "HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s", code, len(text), text)
		}
	})
}

func encodeBase64(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func rangeResponse(key string, value int64) string {
	return fmt.Sprintf(`{"response_range":{"kvs":[{"key":%q,"value":%q}]}}`, encodeBase64(key), encodeBase64(string(payload.Encode(value, 0))))
}

func TestWriteResponseClassification(t *testing.T) {
	for response, want := range map[string]histories.Type{
		`{"succeeded":true,"responses":[{}]}`:                     histories.OK,
		`{"header":{}}`:                                           histories.Fail, // the comparison is false
		`{"message":"etcdserver: no leader"}`:                     histories.Fail,
		`{"message":"etcdserver: too many requests"}`:             histories.Fail,
		`{"message":"etcdserver: request timed out"}`:             histories.Info,
		`{"message":"etcdserver: leader changed"}`:                histories.Info,
		`{"message":"etcdserver: mvcc: database space exceeded"}`: histories.Info,
		`{"succeeded":true}`:                                      histories.Info,
		"":                                                        histories.Info,
	} {
		_, c := newFakeCluster(t, nil, func(_, _ string) string { return response })
		_, err := c.Invoke(t.Context(), targettest.NewOp(histories.CAS))
		require.Equal(t, want, targettest.OutcomeOf(err), "%s: %v", response, err)
	}
}

func TestSendRetriesAtReportedEndOffset(t *testing.T) {
	_, c := newFakeCluster(t, nil, func(_, body string) string {
		if strings.Contains(body, encodeBase64("log/0/000000000005")) {
			return `{"succeeded":true,"responses":[{},{}]}`
		}
		return `{"responses":[` + rangeResponse("log/0/end", 5) + `]}`
	})
	got, err := c.Invoke(t.Context(), targettest.NewOp(histories.Send))
	require.NoError(t, err)
	require.EqualValues(t, 5, got.Offset)
}

func TestOnlyScansAndConfiguredPollsAreSerializable(t *testing.T) {
	for _, c := range []struct {
		f, consistency string
		serializable   bool
	}{
		{histories.Poll, "linearizable", false}, {histories.Poll, "serializable", true},
		{histories.Final, "serializable", false}, {histories.Scan, "linearizable", true},
	} {
		_, client := newFakeCluster(t, map[string]string{"consistency": c.consistency}, func(_, body string) string {
			if strings.Contains(body, fmt.Sprintf(`"serializable":%t`, !c.serializable)) {
				return ""
			}
			return `{"succeeded":true,"responses":[` + rangeResponse("log/0/end", 11) + "," + rangeResponse("log/0/000000000010", 7) + `]}`
		})
		got, err := client.Invoke(t.Context(), targettest.NewOp(c.f))
		require.NoError(t, err, c)
		require.Equal(t, []histories.Message{{Offset: 10, Value: 7}}, got.Msgs)
		require.EqualValues(t, 11, got.HW)
	}
}

func TestFinalGetsAreLinearizable(t *testing.T) {
	const stale, fresh = 1, 2
	_, c := newFakeCluster(t, map[string]string{"consistency": "serializable"}, func(_, body string) string {
		value := map[bool]int64{true: stale, false: fresh}[strings.Contains(body, `"serializable":true`)]
		return `{"succeeded":true,"responses":[` + rangeResponse("register/1", value) + `]}`
	})
	for from, want := range map[int64]int64{histories.Unset: stale, 0: fresh} {
		op := targettest.NewOp(histories.Get)
		op.From = from
		got, err := c.Invoke(t.Context(), op)
		require.NoError(t, err)
		require.Equal(t, want, got.Value)
	}
}

func TestErrorNamesInvalidFlag(t *testing.T) {
	program := filepath.Join(t.TempDir(), "etcd")
	const script = "#!/bin/sh\n[ $1 = --snapshot-count=1 ] && exit\nprintf 'flag provided but not defined: %s\\nUsage:\\n' $1 >&2\nexit 2\n"
	require.NoError(t, os.WriteFile(program, []byte(script), 0o700))
	system := func(flag string) error {
		_, err := etcd.Target().New(target.Config{Nodes: 1, Program: program, Options: map[string]string{flag: "1"}}, target.Place{})
		return err
	}
	require.NoError(t, system("snapshot-count"))
	require.EqualError(t, system("snapshot-cont"), "bad option for etcd: flag provided but not defined: --snapshot-cont=1 (etcd --help lists its flags)")
}

func TestWipedMemberIsReplaced(t *testing.T) {
	changes := make(chan string, 10)
	s, _ := newFakeCluster(t, nil, func(path, body string) string {
		if strings.HasSuffix(path, "/remove") || strings.HasSuffix(path, "/add") {
			changes <- body
		}
		return `{"leader":"1","members":[{"ID":"1","peerURLs":["http://n1:1"]},{"ID":"2","peerURLs":["http://n2:1"]}]}`
	})
	args := func() []string {
		p, err := s.Process("n2")
		require.NoError(t, err)
		return p.Args
	}
	const existing = "--initial-cluster-state=existing"
	require.NotContains(t, args(), existing)

	s.Wiped("n2")
	require.Subset(t, args(), []string{existing, "--initial-cluster=n1=http://n1:1,n2=http://n2:1"})
	require.Contains(t, args(), existing)
	require.Len(t, changes, 2, "a second start replaces nothing")
	require.JSONEq(t, `{"ID":"2"}`, <-changes)

	for _, n := range s.Nodes {
		s.Wiped(n)
	}
	require.NotContains(t, args(), existing, "the nodes form a new cluster once all are wiped")
}

func TestGuaranteeExemptions(t *testing.T) {
	for i, c := range []struct {
		noFsync string
		facts   contract.Facts
		want    string
	}{
		{"true", targettest.FaultFacts(histories.HarmUnsynced, "n1"), targettest.Allowed},
		{"true", targettest.FaultFacts(histories.HarmNone, "n1", "n2", "n3"), targettest.Forbidden},
		{"false", targettest.FaultFacts(histories.HarmUnsynced, "n1", "n2", "n3"), targettest.Forbidden},
		{"false", targettest.FaultFacts(histories.HarmDisk, "n1"), targettest.Forbidden},
		{"false", targettest.FaultFacts(histories.HarmDisk, "n1", "n2"), targettest.Unspecified},
		{"false", targettest.FaultFacts(histories.HarmDisk, "n1", "n2", "n3"), targettest.Allowed},
	} {
		require.Equal(t, c.want, targettest.ClassifyLoss(t, etcd.Target(), map[string]string{"unsafe-no-fsync": c.noFsync}, c.facts), i)
	}
}

func TestIntactMemberMayBeUnavailableOnlyWithoutQuorum(t *testing.T) {
	guarantee, err := etcd.Target().Promise(target.Config{Nodes: 3})
	require.NoError(t, err)
	for want, wiped := range map[bool][]string{false: {"n1"}, true: {"n1", "n2"}} {
		k, _ := guarantee.After(targettest.FaultFacts(histories.HarmDisk, wiped...))
		got, _ := k.Covers(checker.Stall, contract.Case{Began: 60e9, Seen: 60e9, Stall: true, Down: &contract.Down{Node: "n3"}})
		require.Equal(t, want, got)
	}
}

func TestOptionsAreValidatedAndPassedThrough(t *testing.T) {
	for _, bad := range [][2]string{{"unsafe-no-fsync", "yes"}, {"data-dir", "x"}, {"discovery-srv", "x"}, {"listen-metrics-urls", "x"}, {"snapshot-count", "1 --x"}} {
		_, err := etcd.Target().Effective(target.Config{Mode: "raft", Nodes: 3, Options: map[string]string{bad[0]: bad[1]}})
		require.ErrorContains(t, err, bad[0])
	}
	s, _ := newFakeCluster(t, map[string]string{"unsafe-no-fsync": "true", "snapshot-count": "10"}, nil)
	p, err := s.Process("n1")
	require.NoError(t, err)
	require.Subset(t, p.Args, []string{"--unsafe-no-fsync", "--snapshot-count=10"})
}
