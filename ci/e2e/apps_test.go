package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/internal/process/program/programtest"
	"github.com/assay-project/assay/internal/testing/trials"
)

// Kafka Streams creates its internal topics, counts correctly through a broker kill, and restores
// its state from the changelog. The records that it purges are not reported as lost.
func TestKafkaStreams(t *testing.T) {
	c := startAppCluster(t)
	c.runCommand("create", "lines", "2")
	app := c.startApp("WordCount", t.TempDir())
	window := time.Now()
	count := func(round int) {
		var lines []*kgo.Record
		for i := range 50 {
			key := fmt.Appendf(nil, "%d-%d", round, i)
			lines = append(lines, &kgo.Record{Topic: "lines", Key: key, Value: []byte("red red blue"), Timestamp: window})
		}
		require.NoError(t, c.client.ProduceSync(timeoutContext(t, time.Minute), lines...).FirstErr())
		app.awaitLines(fmt.Sprint("red=", 100*round), fmt.Sprint("blue=", 50*round))
	}
	count(1)
	c.runCommand("kill", "coordinator:wc")
	count(2)
	c.runCommand("processed", "--commits-only", "lines", "wc-counts-repartition") // all offsets are committed, so the restart counts nothing twice
	app.send("")
	app.awaitLines("started")
	count(3)
	require.True(t, eventually(opTimeout, func() bool {
		starts, err := kadm.NewClient(c.client).ListStartOffsets(timeoutContext(t, opTimeout), "wc-counts-repartition")
		return err == nil && starts["wc-counts-repartition"][0].Offset+starts["wc-counts-repartition"][1].Offset > 0
	}), "Streams has not purged its repartition topic")
	app.stop()

	c.requireTopic("wc-counts-changelog", 2, "compact,delete")
	c.runCommand("stored")
	c.runCommand("ordered")
	c.runCommand("processed", "--commits-only", "lines", "wc-counts-repartition")
}

// Spring Kafka creates its topics and bills every order through a broker kill, some of them from a
// retry topic.
func TestSpringKafka(t *testing.T) {
	c := startAppCluster(t)
	app := c.startApp("SpringOrders")
	bill := func(orders ...string) {
		app.send(strings.Join(orders, "\n"))
		app.awaitLines(orders...)
		c.runCommand(append([]string{"handled"}, orders...)...)
	}
	bill("order-1", "flaky-2", "order-3")
	c.runCommand("kill", "leader:orders/0")
	bill("order-4", "flaky-5", "order-6")

	c.requireTopic("prices", 2, "compact")
	c.runCommand("stored")
	c.runCommand("stored-once")
	c.runCommand("processed")
	app.stop()
}

// appCluster is an `assay cluster` process with the default options.
type appCluster struct {
	t                               *testing.T
	bin, socket, brokers, classPath string
	client                          *kgo.Client
}

// buildApps compiles the sample applications, and returns their class path.
func buildApps(t *testing.T) string {
	trials.Integration(t, "needs Java and Maven")
	if !checkDependency(t, "Kafka Streams and Spring Kafka (Java 25 with Maven)", "mvn", "--version") {
		t.Skip("needs Java and Maven")
	}
	jars, classes := buildJava(t, "apps", "-Xlint:all", "-Werror")
	return classes + ":" + filepath.Join(jars, "*")
}

func startAppCluster(t *testing.T) *appCluster {
	classPath := buildApps(t)
	c := &appCluster{t: t, bin: programtest.Assay(t), socket: filepath.Join(t.TempDir(), "s"), classPath: classPath}
	p := startPiped(t, c.bin, "cluster", "--json", "--socket", c.socket)
	var status struct {
		Brokers string `json:"brokers"`
	}
	require.True(t, p.out.Scan(), "the cluster did not start")
	require.NoError(t, json.Unmarshal(p.out.Bytes(), &status))
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(status.Brokers, ",")...), kgo.MetadataMinAge(100*time.Millisecond))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	c.brokers, c.client = status.Brokers, client
	return c
}

// runCommand runs a subcommand of `assay cluster`, which must succeed.
func (c *appCluster) runCommand(args ...string) {
	c.t.Helper()
	mustRun(c.t, c.bin, slices.Concat([]string{"cluster"}, args, []string{"--socket", c.socket})...)
}

func (c *appCluster) startApp(class string, args ...string) *pipedProcess {
	return startPiped(c.t, slices.Concat(javaCommand, []string{c.classPath, class, c.brokers}, args)...)
}

// requireTopic checks that a topic is as the application declared it, and so was not auto-created.
func (c *appCluster) requireTopic(name string, partitions int, policy string) {
	c.t.Helper()
	admin := kadm.NewClient(c.client)
	topics, err := admin.ListTopics(timeoutContext(c.t, opTimeout), name)
	require.NoError(c.t, err)
	require.Len(c.t, topics[name].Partitions, partitions)
	configs, err := admin.DescribeTopicConfigs(timeoutContext(c.t, opTimeout), name)
	require.NoError(c.t, err)
	i := slices.IndexFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == "cleanup.policy" })
	require.Equal(c.t, policy, configs[0].Configs[i].MaybeValue())
}

// pipedProcess is a process that the test controls through standard input and output.
type pipedProcess struct {
	t   *testing.T
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Scanner
}

// startPiped starts a process. It is killed when the test ends or times out.
func startPiped(t *testing.T, args ...string) *pipedProcess {
	cmd := exec.CommandContext(timeoutContext(t, 3*time.Minute), args[0], args[1:]...)
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return &pipedProcess{t, cmd, in, bufio.NewScanner(out)}
}

func (p *pipedProcess) send(line string) {
	_, err := fmt.Fprintln(p.in, line)
	require.NoError(p.t, err)
}

// awaitLines reads the output until all these lines have appeared, in any order.
func (p *pipedProcess) awaitLines(lines ...string) {
	p.t.Helper()
	for missing := slices.Clone(lines); len(missing) > 0; {
		require.True(p.t, p.out.Scan(), "the process exited or timed out before it printed %q", missing)
		p.t.Log(p.out.Text())
		missing = slices.DeleteFunc(missing, func(line string) bool { return line == p.out.Text() })
	}
}

func (p *pipedProcess) stop() {
	require.NoError(p.t, p.in.Close())
	require.NoError(p.t, p.cmd.Wait())
}
