//go:build unix

package cli

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/experiment"
)

func TestClusterExamplesParse(t *testing.T) {
	for _, c := range clusterRequests() {
		_, err := c.parse(strings.Fields(c.example))
		require.NoError(t, err, c.use)
	}
}

// startCluster runs `assay cluster` until the returned Closer closes its standard input. exited
// receives its exit code.
func startCluster(t *testing.T, flags ...string) (brokers string, _ io.Closer, exited <-chan int) {
	stdin, input := io.Pipe()
	output, stdout := io.Pipe()
	code := make(chan int, 1)
	go func() {
		defer stdout.Close()
		a := &app{catalog: experiment.Standard(), stdin: stdin, stdout: stdout, stderr: t.Output()}
		code <- a.executeWithRecovery(t.Context(), append([]string{"cluster", "--json", "--until-eof"}, flags...))
	}()
	var started struct{ Brokers string }
	require.NoError(t, json.NewDecoder(output).Decode(&started))
	t.Cleanup(func() { _ = input.Close() })
	return started.Brokers, input, code
}

func TestClusterControlCommands(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(socketEnv, "control")
	staleSocket, err := net.ListenUnix("unix", &net.UnixAddr{Name: "control"})
	require.NoError(t, err)
	staleSocket.SetUnlinkOnClose(false) // as after kill -9
	require.NoError(t, staleSocket.Close())
	brokers, _, exited := startCluster(t, "--topic", "orders", "--patience", "100ms")
	expect := func(args string, code int, want string) string {
		t.Helper()
		r := runCLI(t, strings.Fields("cluster "+args)...)
		require.Equal(t, code, r.code, r.stdout+r.stderr)
		require.Regexp(t, want, r.stdout+r.stderr)
		return strings.TrimSpace(r.stdout)
	}
	expect("", 1, "a cluster is already running")
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(brokers, ",")...), kgo.DefaultProduceTopic("orders"))
	require.NoError(t, err)
	defer cl.Close()
	expect("fail produce topic-authorization-failed", 0, "^$")
	require.Error(t, cl.ProduceSync(t.Context(), kgo.StringRecord("a")).FirstErr())
	require.NoError(t, cl.ProduceSync(t.Context(), kgo.StringRecord("b")).FirstErr())
	expect("stored", 3, `"a" for orders: its producer gave up after 1 attempt.*\nnot stored: 1 of 2 messages\n$`)
	expect("processed --json", 3, `"missing":\[{"message":"\\"b\\"","topic":"orders","partition":0,"offset":0,`)
	consumer, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(brokers, ",")...), kgo.ConsumerGroup("audit"), kgo.ConsumeTopics("orders"))
	require.NoError(t, err)
	require.NoError(t, consumer.CommitRecords(t.Context(), consumer.PollFetches(t.Context()).Records()...))
	consumer.Close()
	expect("processed", 2, "none was reported as handled\n$")
	expect("processed --commits-only", 0, "^all messages were read and committed: 1 checked\n$")
	expect("handled", 0, "^$")
	expect("handled b", 0, "^$")
	expect("processed", 0, "^no messages missing: 1 checked\n$")
	expect("handled b --group billing --topic invoices", 0, "^$")
	expect("handled b --group billing --topic orders", 0, "^$")
	expect("processed-once", 0, "^no messages processed more than once")
	expect("handled b --group billing", 0, "^$")
	expect("processed-once --group billing", 3, `group "billing" handled it 2 times`)
	expect("stored-once", 3, "not stored")
	expect("ordered", 3, "not stored")
	leader := expect("kill leader:orders/0", 0, `^n\d\n$`)
	expect("status", 0, `(?s)`+leader+` +127.0.0.1:\d+ +down\n.*orders/0 `)
	expect("kill "+leader+" --json", 1, `^{"ok":false,"error":"kill: n\d is down"}`)
	expect("heal", 0, "^$")
	expect("split n1", 0, "n1")
	expect("pause n1", 0, "n1")
	expect("slow 1ms n2", 0, "n2")
	expect("status", 0, `(?s)paused,split\n.*slow\n.*up\n`)
	expect("slow 5 n2", 1, "want a duration with its unit")

	conn, err := net.Dial("unix", "control")
	require.NoError(t, err)
	defer conn.Close()
	replies := bufio.NewScanner(conn)
	for line, want := range map[string]string{"kill n1": "want one object per line", `{"do":"kil"}`: "unknown request", `{"do":"kill","node":"n1"}`: "unknown field"} {
		fmt.Fprintf(conn, "%s\r\n", line)
		require.True(t, replies.Scan())
		require.Contains(t, replies.Text(), want)
	}
	expect("drop DeleteTopics always", 0, "^$")
	expect("stop", 1, "no request triggered the injected dropped response to DeleteTopics")
	require.NoFileExists(t, "control")
	require.Zero(t, <-exited)

	_, input, exited := startCluster(t, "--nodes", "1")
	require.NoError(t, input.Close())
	require.Zero(t, <-exited)
}
