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

	"github.com/assay-project/assay/internal/program/programtest"
	"github.com/assay-project/assay/internal/trials"
)

// Kafka Streams creates its internal topics, counts correctly through a broker kill, and restores
// its state from the changelog. The records that it purges are not reported as lost.
func TestKafkaStreams(t *testing.T) {
	c := startAppCluster(t)
	c.do("create", "lines", "2")
	app := c.startApp("WordCount", t.TempDir())
	window := time.Now()
	count := func(round int) {
		var lines []*kgo.Record
		for i := range 50 {
			key := fmt.Appendf(nil, "%d-%d", round, i)
			lines = append(lines, &kgo.Record{Topic: "lines", Key: key, Value: []byte("red red blue"), Timestamp: window})
		}
		require.NoError(t, c.client.ProduceSync(within(t, time.Minute), lines...).FirstErr())
		app.await(fmt.Sprint("red=", 100*round), fmt.Sprint("blue=", 50*round))
	}
	count(1)
	c.do("kill", "coordinator:wc")
	count(2)
	c.do("processed", "lines", "wc-counts-repartition") // all is committed, so nothing is counted twice
	app.send("")
	app.await("started")
	count(3)
	require.True(t, until(soon, func() bool {
		starts, err := kadm.NewClient(c.client).ListStartOffsets(within(t, soon), "wc-counts-repartition")
		return err == nil && starts["wc-counts-repartition"][0].Offset+starts["wc-counts-repartition"][1].Offset > 0
	}), "Streams has not purged its repartition topic")
	app.stop()

	c.requireTopic("wc-counts-changelog", 2, "compact,delete")
	c.do("stored")
	c.do("ordered")
	c.do("processed", "lines", "wc-counts-repartition")
}

// Spring Kafka creates its topics and bills every order through a broker kill, some of them from a
// retry topic.
func TestSpringKafka(t *testing.T) {
	c := startAppCluster(t)
	app := c.startApp("SpringOrders")
	bill := func(orders ...string) {
		app.send(strings.Join(orders, "\n"))
		app.await(orders...)
		c.do(append([]string{"handled"}, orders...)...)
	}
	bill("order-1", "flaky-2", "order-3")
	c.do("kill", "leader:orders/0")
	bill("order-4", "flaky-5", "order-6")

	c.requireTopic("prices", 2, "compact")
	c.do("stored")
	c.do("stored-once")
	c.do("processed")
	app.stop()
}

// appCluster is an `assay cluster` process with the default options.
type appCluster struct {
	t                               *testing.T
	bin, socket, brokers, classPath string
	client                          *kgo.Client
}

func startAppCluster(t *testing.T) *appCluster {
	trials.Integration(t, "needs Java and Maven")
	if !needs(t, "Kafka Streams and Spring Kafka (Java 17 with Maven)", "mvn", "--version") {
		t.Skip("needs Java and Maven")
	}
	jars, classes := buildJava(t, "apps")
	c := &appCluster{
		t: t, bin: programtest.Assay(t), socket: filepath.Join(t.TempDir(), "s"),
		classPath: classes + ":" + filepath.Join(jars, "*"),
	}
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

// do runs a subcommand of `assay cluster`, which must succeed.
func (c *appCluster) do(args ...string) {
	c.t.Helper()
	run(c.t, c.bin, slices.Concat([]string{"cluster"}, args, []string{"--socket", c.socket})...)
}

func (c *appCluster) startApp(class string, args ...string) *piped {
	return startPiped(c.t, slices.Concat(jvm, []string{c.classPath, class, c.brokers}, args)...)
}

// requireTopic checks that a topic is as the application declared it, and so was not auto-created.
func (c *appCluster) requireTopic(name string, partitions int, policy string) {
	c.t.Helper()
	admin := kadm.NewClient(c.client)
	topics, err := admin.ListTopics(within(c.t, soon), name)
	require.NoError(c.t, err)
	require.Len(c.t, topics[name].Partitions, partitions)
	configs, err := admin.DescribeTopicConfigs(within(c.t, soon), name)
	require.NoError(c.t, err)
	i := slices.IndexFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == "cleanup.policy" })
	require.Equal(c.t, policy, configs[0].Configs[i].MaybeValue())
}

// piped is a process that the test controls through standard input and output.
type piped struct {
	t   *testing.T
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Scanner
}

// startPiped starts a process. It is killed when the test ends or times out.
func startPiped(t *testing.T, args ...string) *piped {
	cmd := exec.CommandContext(within(t, 3*time.Minute), args[0], args[1:]...)
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return &piped{t, cmd, in, bufio.NewScanner(out)}
}

func (p *piped) send(line string) {
	_, err := fmt.Fprintln(p.in, line)
	require.NoError(p.t, err)
}

// await reads the output until all these lines have appeared, in any order.
func (p *piped) await(lines ...string) {
	p.t.Helper()
	for missing := slices.Clone(lines); len(missing) > 0; {
		require.True(p.t, p.out.Scan(), "the process exited or timed out before it printed %q", missing)
		p.t.Log(p.out.Text())
		missing = slices.DeleteFunc(missing, func(line string) bool { return line == p.out.Text() })
	}
}

func (p *piped) stop() {
	require.NoError(p.t, p.in.Close())
	require.NoError(p.t, p.cmd.Wait())
}
