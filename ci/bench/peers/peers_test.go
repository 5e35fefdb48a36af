package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/linux"
	"github.com/assay-project/assay/internal/testing/trials"
)

func TestParse(t *testing.T) {
	all, err := parseFlags(nil, io.Discard)
	require.NoError(t, err)
	require.Len(t, all.systems, 8)
	require.Len(t, all.cases, 16)

	p, err := parseFlags(strings.Fields("-systems isr,floor* -points yes/1/1,no/*/100"), io.Discard)
	require.NoError(t, err)
	require.Equal(t, []string{"floor2", "floor3", "isr"}, []string{p.systems[0].name, p.systems[1].name, p.systems[2].name})
	require.Equal(t, "[no/1/100 no/16/100 no/256/100 yes/1/1]", fmt.Sprint(p.cases))

	for args, wantErr := range map[string]string{
		"-systems kafak": `unknown system "kafak"`, "-points no/2/1": `unknown point "no/2/1"`, "-points [": "unknown point",
		"-rounds 0": "at least one round", "-turn 0s": "a positive -turn", "isr": "unexpected argument",
	} {
		_, err := parseFlags(strings.Fields(args), io.Discard)
		require.ErrorContains(t, err, wantErr)
	}
}

// Every target accepts the options that the benchmark sets.
func TestOptions(t *testing.T) {
	for _, s := range allSystems() {
		for _, fsync := range []bool{false, true} {
			_, err := s.effectiveConfig(s.target(fsync), fsync)
			require.NoError(t, err, s.name)
		}
	}
}

// Each mode is compared with Kafka, and with the baseline that waits for the same number of
// replicas.
func TestTables(t *testing.T) {
	p, err := parseFlags(strings.Fields("-systems floor*,kafka,dledger,isr -points no/1/1,consume"), io.Discard)
	require.NoError(t, err)
	send, consume := p.cases[0], p.cases[1]
	r := results{plan: p, startups: map[string]startupStats{"kafka": {"4.4.0", 10 * time.Second, 390e6}}, samples: map[cell][]roundResult{
		{send, "floor2"}: {{perSecond: 8000}}, {send, "floor3"}: {{perSecond: 4000}}, {send, "kafka"}: {{perSecond: 1000}},
		{send, "dledger"}: {{perSecond: 9000}, {perSecond: 100}, {perSecond: 2000}}, {send, "isr"}: {{perSecond: 3000}},
		{consume, "kafka"}: {{perSecond: 2e6}}, {consume, "isr"}: {{perSecond: 1e6}},
	}}
	var out bytes.Buffer
	r.print(&out)
	require.Contains(t, out.String(), "| no | 1 | 1 | 8,000 | 4,000 | 1,000 | 2,000 (~2.00, ~0.25) | 3,000 (3.00, 0.75) |\n")
	require.Contains(t, out.String(), "| consuming | 100 | 1 | - | - | 2,000,000 | - | 1,000,000 (0.50, -) |\n")
	require.Contains(t, out.String(), "| After startup | Kafka 4.4.0 | `dledger` | `isr` |\n|---|---|---|---|\n| First acknowledgement | 10.0 s |")
	require.Contains(t, out.String(), "| Memory per node | 390 MB |")
	require.NotContains(t, out.String(), "Cold")

	cold := roundResult{perSecond: 30}
	cold.recordCPU(map[harness.NodeID]resourceUsage{"n1": {cpu: time.Second}}, map[harness.NodeID]resourceUsage{
		"n1": {cpu: 3 * time.Second, jitCPU: time.Second}, "n2": {cpu: time.Second}, "n3": {cpu: time.Second},
	}, "n2", 1000)
	require.Equal(t, roundResult{perSecond: 30, leaderCPU: 1000, followerCPU: 3000, jitShare: 0.25}, cold)
	r.samples[cell{send, "kafka"}] = []roundResult{cold}
	r.print(&out)
	require.Contains(t, out.String(), "| 30 (cold) |")
}

func TestRunStepsCountsOnlySuccessfulRequests(t *testing.T) {
	errRejected := errors.New("refused")
	records, err := runSteps([]step{func() (int, error) { return 3, nil }, func() (int, error) { return 5, errRejected }}, 0)
	require.ErrorIs(t, err, errRejected)
	require.Equal(t, 3, records)
}

func TestVerifyCommitted(t *testing.T) {
	verify := func(want int, aborted ...kmsg.FetchResponseTopicPartitionAbortedTransaction) error {
		client, server := net.Pipe()
		defer client.Close()
		p := kmsg.FetchResponseTopicPartition{HighWatermark: 3, AbortedTransactions: aborted}
		p.RecordBatches = newTxnProducer("", "", 3).encode()
		resp := kmsg.FetchResponse{Version: 11, Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{p}}}}
		go func() {
			defer server.Close() // the client reports any error
			_, _ = (&framedConn{Conn: server}).readFrame()
			_, _ = server.Write(kbin.AppendBytes(nil, resp.AppendTo(make([]byte, 4))))
		}()
		return verifyCommitted(&framedConn{Conn: client}, "", 0, map[int64]int{0: want})
	}
	require.NoError(t, verify(3))
	require.ErrorIs(t, verify(4), errWrongRecords)
	require.ErrorIs(t, verify(3, kmsg.FetchResponseTopicPartitionAbortedTransaction{}), errWrongRecords)
}

// TestRun runs a short benchmark in Linux namespaces, omitting the systems that need a download.
func TestRun(t *testing.T) {
	trials.Integration(t, "needs Linux namespaces")
	if err := linux.Available(t.Context()); err != nil {
		require.NotEqual(t, "true", os.Getenv("CI"), err)
		t.Skip("NOTHING WAS TESTED:", err)
	}
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	p, err := parseFlags(strings.Fields("-systems floor2,master-slave -points */1/1,txn/16 -rounds 1 -turn 50ms"), io.Discard)
	require.NoError(t, err)
	var out bytes.Buffer
	require.NoError(t, p.run(t.Context(), &out, t.Output()))
	require.Regexp(t, `\| yes \| 1 \| 1 \| [0-9,]+ \| [0-9,]+ \(-, [0-9.]+\) \|`, out.String())
	require.Regexp(t, `\| transactions \| 10 \| 16 \| - \| [1-9]`, out.String())
	require.Regexp(t, `Memory per node \| [1-9][0-9]+ MB`, out.String())
	leftovers, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, leftovers)
}
