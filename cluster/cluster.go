// Package cluster starts Kafka brokers within a test, and lets them fail. It tests your code, with
// any Kafka client:
//
//	c := cluster.Start(t, cluster.Nodes(3), cluster.Mode("isr"))
//	produceOrders(c.Brokers())
//	c.Kill(c.Leader("orders", 0))
//	consumeOrders(c.Brokers())
//	c.Ledger().MustBeProcessed(t)
//
// The brokers are assay's reference broker. They run in the process of the test, on disks and links
// in memory, and listen on loopback. They have no transactions, TLS or SASL.
//
// Within a testing/synctest bubble, time is virtual and nothing listens on loopback: give your
// client Cluster.Dial or Cluster.Dialer. docs/your-code.md says which clients allow that.
//
// A method that cannot do what it is asked fails the test, as t.Fatal does. So call it from the
// test's goroutine. Only Brokers, Dial, Dialer, Ledger, Ledger.Handled and Ledger.Expect are for
// any goroutine.
package cluster

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/internal/again"
)

// All names every node in a fault.
const All = "all"

// Always is the number of times of a chosen answer that is given until Heal.
const Always = testcluster.Always

// Option changes the cluster that Start starts.
type Option func(*testcluster.Config)

// Nodes sets the number of brokers, which are called n1, n2 and so on. The default is 3.
func Nodes(n int) Option { return func(c *testcluster.Config) { c.Nodes = n } }

// Mode sets how the brokers replicate: "isr" as Kafka, which is the default, or "master-slave" or
// "dledger" as RocketMQ.
func Mode(name string) Option { return func(c *testcluster.Config) { c.Mode = name } }

// Set sets an option of the brokers, such as min.insync.replicas. `assay list options --all` has
// them.
func Set(key, value string) Option { return func(c *testcluster.Config) { c.Options[key] = value } }

// Topic creates a topic at the start. Without any such option, each topic is created when a client
// first asks for it, with the option partitions, even if the client does not ask to create it.
func Topic(name string, partitions int) Option {
	return func(c *testcluster.Config) { c.Topics[name] = partitions }
}

// Patience sets how long a check of the ledger waits after the last message that it could tick off.
// The default is 20 s.
func Patience(d time.Duration) Option { return func(c *testcluster.Config) { c.Patience = d } }

// ID tells the ledger the id of a message, by which the test reports it. Without this option, an id
// is a message's value, or else its key. The function must not call the cluster.
func ID(of func(key, value []byte) string) Option { return func(c *testcluster.Config) { c.ID = of } }

// Cluster is a cluster that runs until its test ends.
type Cluster struct {
	t     testing.TB
	inner *testcluster.Cluster
}

// Start starts a cluster, and waits until it serves.
//
// If the test fails, its log ends with the faults and the command that runs it again. The variable
// ASSAY_SEED in that command decides what a power loss takes. It cannot repeat the timing.
func Start(t testing.TB, options ...Option) *Cluster {
	t.Helper()
	cfg := testcluster.Default()
	for _, option := range options {
		option(&cfg)
	}
	c := &Cluster{t: t}
	var err error
	cfg.Seed, err = again.Seed()
	c.must(err)
	c.inner, err = testcluster.Start(context.Background(), cfg)
	c.must(err)
	t.Cleanup(func() {
		t.Helper()
		if err := c.inner.Stop(); err != nil {
			t.Errorf("assay: %v", err)
		}
		if err := c.inner.AllUsed(); err != nil && !t.Failed() && !t.Skipped() {
			t.Errorf("assay: %v", err)
		}
		if t.Failed() {
			t.Logf("%s\nrun this test again: %s", c.inner.Faults(), again.Command(t, cfg.Seed))
		}
	})
	return c
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("assay: %v", err)
	}
}

// Brokers returns the address of each broker, as host:port. They stay when brokers restart.
func (c *Cluster) Brokers() []string { return c.inner.Brokers() }

// Dial connects to a broker, also in virtual time. With franz-go: kgo.Dialer(c.Dial).
func (c *Cluster) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return c.inner.Dial(ctx, network, address)
}

// Dialer is Cluster.Dial without a context.
type Dialer struct{ c *Cluster }

// Dial connects to a broker.
func (d Dialer) Dial(network, address string) (net.Conn, error) {
	return d.c.Dial(context.Background(), network, address)
}

// Dialer returns what sarama needs in virtual time, as Net.Proxy.Dialer with Net.Proxy.Enable.
func (c *Cluster) Dialer() Dialer { return Dialer{c} }

func (c *Cluster) find(word string) string {
	c.t.Helper()
	nodes, err := c.inner.Find(context.Background(), word)
	c.must(err)
	return nodes[0]
}

// Leader returns the node that leads a partition. It waits up to 30 s for one that is not down.
func (c *Cluster) Leader(topic string, partition int) string {
	c.t.Helper()
	return c.find(fmt.Sprintf("leader:%s/%d", topic, partition))
}

// Follower returns a node that has a replica of a partition, does not lead it, and is not down.
func (c *Cluster) Follower(topic string, partition int) string {
	c.t.Helper()
	return c.find(fmt.Sprintf("follower:%s/%d", topic, partition))
}

// Coordinator returns the node that serves a consumer group. It waits as Leader does.
func (c *Cluster) Coordinator(group string) string {
	c.t.Helper()
	return c.find("coordinator:" + group)
}

func (c *Cluster) strike(fault func(context.Context, ...string) ([]string, error), nodes []string) {
	c.t.Helper()
	_, err := fault(context.Background(), nodes...)
	c.must(err)
}

// Kill ends nodes as kill -9 does, until Restart or Heal. What they wrote stays.
func (c *Cluster) Kill(nodes ...string) {
	c.t.Helper()
	c.strike(c.inner.Kill, nodes)
}

// PowerLoss ends nodes without closing their connections, until Restart or Heal. Any part of what
// they had not synced is lost. As Kafka, they sync messages only with flush.messages=1.
func (c *Cluster) PowerLoss(nodes ...string) {
	c.t.Helper()
	c.strike(c.inner.PowerLoss, nodes)
}

// Restart starts nodes that are down. It stops the others first, as SIGTERM does.
func (c *Cluster) Restart(nodes ...string) {
	c.t.Helper()
	c.strike(c.inner.Restart, nodes)
}

// Pause makes nodes silent, until Heal. Their connections stay open.
func (c *Cluster) Pause(nodes ...string) {
	c.t.Helper()
	c.strike(c.inner.Pause, nodes)
}

// Split cuts nodes off from the other nodes, until Heal. Clients reach both sides.
func (c *Cluster) Split(nodes ...string) {
	c.t.Helper()
	c.strike(c.inner.Split, nodes)
}

// Slow delays everything that a node sends, to clients and to other nodes, until Heal.
func (c *Cluster) Slow(node string, by time.Duration) {
	c.t.Helper()
	_, err := c.inner.Slow(context.Background(), by, node)
	c.must(err)
}

// Heal ends all faults and chosen answers, and starts the nodes that are down.
func (c *Cluster) Heal() {
	c.t.Helper()
	c.must(c.inner.Heal(context.Background()))
}

// Fail refuses the next requests of an API, such as "Produce", with an error for all that they ask.
// They have no effect. times is their number, or Always. If none comes, the test fails at its end.
func (c *Cluster) Fail(api string, with *kerr.Error, times int) {
	c.t.Helper()
	answer := testcluster.Answer{API: api, Times: times}
	if with != nil {
		answer.Code = with.Code
	}
	c.must(c.inner.Choose(answer))
}

// Delay is Fail for requests that are done, and whose answers come late.
func (c *Cluster) Delay(api string, by time.Duration, times int) {
	c.t.Helper()
	c.must(c.inner.Choose(testcluster.Answer{API: api, Delay: by, Times: times}))
}

// Drop is Fail for requests that are done, and whose connection ends instead of their answer.
func (c *Cluster) Drop(api string, times int) {
	c.t.Helper()
	c.must(c.inner.Choose(testcluster.Answer{API: api, Drop: true, Times: times}))
}
