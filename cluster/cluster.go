// Package cluster starts Kafka-compatible brokers inside a Go test and injects faults into them.
// Use it to test your own producers and consumers, with any Kafka client:
//
//	c := cluster.Start(t, cluster.Nodes(3), cluster.Mode("isr"))
//	produceOrders(c.Brokers())
//	c.Kill(c.Leader("orders", 0))
//	consumeOrders(c.Brokers(), c.Ledger().Handled)
//	c.Ledger().MustBeProcessed(t)
//
// The brokers are instances of assay's reference broker. They run in the test process, with
// in-memory disks and inter-broker links, and listen on loopback by default.
//
// Methods report errors with t.Fatal, so call them from the test's goroutine. Only Brokers, Dial,
// Dialer, Ledger, Ledger.Handled and Ledger.Expect may be called from any goroutine.
//
// # Virtual time
//
// Inside a testing/synctest bubble, time is virtual and the brokers do not listen on loopback.
// Configure your client with [Cluster.Dial] or [Cluster.Dialer] instead:
//
//   - With franz-go, use kgo.Dialer(c.Dial), and do not use zstd.
//   - With sarama, set Net.Proxy.Dialer to c.Dialer(), and enable Net.Proxy.Enable and
//     metrics.UseNilMetrics. Consumer groups need real time: sarama holds a mutex while it waits,
//     and a goroutine blocked on it stops the virtual clock. Faults can cause this too, and so can
//     a real-time SyncProducer in the same test binary.
//   - confluent-kafka-go needs real time, because its sockets are opened in C.
//   - Use real time with kafka-go, which is not tested with synctest.
package cluster

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/cluster/testcluster"
	"github.com/assay-project/assay/internal/testing/reprocmd"
	"github.com/assay-project/assay/internal/testing/testcache"
)

// All selects every node in a fault method, such as [Cluster.Kill].
const All = "all"

// Always is the times argument of Fail, Delay or Drop that affects every matching request until Heal.
const Always = testcluster.Always

// Option configures the cluster that [Start] creates.
type Option func(*testcluster.Config)

// Nodes sets the number of brokers, which are called n1, n2 and so on. The default is 3.
func Nodes(n int) Option { return func(c *testcluster.Config) { c.Nodes = n } }

// Mode sets the replication mode: "isr" (Kafka-style, the default), or "master-slave" or "dledger"
// (RocketMQ-style).
func Mode(name string) Option { return func(c *testcluster.Config) { c.Mode = name } }

// Set sets a broker option, such as min.insync.replicas. See `assay list options --all`.
func Set(key, value string) Option { return func(c *testcluster.Config) { c.Options[key] = value } }

// Topic creates a topic at startup. As in Kafka, other topics are created on first use if the client
// allows it, and the "partitions" broker option sets their partition count. If no Topic option is
// given, franz-go's producers and consumers need not allow it.
func Topic(name string, partitions int) Option {
	return func(c *testcluster.Config) { c.Topics[name] = partitions }
}

// Patience sets how long a [Ledger] check waits without progress before it fails. The timeout
// restarts whenever another message is accounted for. The default is 20 s.
func Patience(d time.Duration) Option { return func(c *testcluster.Config) { c.Patience = d } }

// ID sets the function that extracts a message's ID for [Ledger.Handled] and [Ledger.Expect]. By
// default, an ID is matched against message values and then keys. The function must not call the
// cluster's methods.
func ID(extract func(key, value []byte) string) Option {
	return func(c *testcluster.Config) { c.ID = extract }
}

// Cluster is a set of running brokers. It stops automatically when its test ends.
type Cluster struct {
	t      testing.TB
	inner  *testcluster.Cluster
	target string // the topic or partition set by On
}

// Start starts a cluster and waits until it accepts requests.
//
// If the test fails, its log ends with the injected faults and a command to rerun it. ASSAY_SEED in
// that command determines which data a power loss discards. It does not reproduce the timing.
//
// go test does not cache the result of a package whose tests call Start.
func Start(t testing.TB, options ...Option) *Cluster {
	t.Helper()
	testcache.Disable(t)
	cfg := testcluster.Default()
	for _, option := range options {
		option(&cfg)
	}
	if cfg.Listener.TLS {
		cfg.Listener.TLSDir = t.TempDir()
	}
	c := &Cluster{t: t}
	var err error
	cfg.Seed, err = reprocmd.Seed()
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
			t.Logf("%s\nrun this test again: %s", c.inner.Faults(), reprocmd.Command(t, cfg.Seed))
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

// Brokers returns each broker's address as host:port. Addresses do not change across restarts.
func (c *Cluster) Brokers() []string { return c.inner.Brokers() }

// Dial connects to a broker, in real or virtual time. With franz-go, use kgo.Dialer(c.Dial).
func (c *Cluster) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return c.inner.Dial(ctx, network, address)
}

// Dialer adapts [Cluster.Dial] for clients that dial without a context.
type Dialer struct{ c *Cluster }

// Dial connects to a broker.
func (d Dialer) Dial(network, address string) (net.Conn, error) {
	return d.c.Dial(context.Background(), network, address)
}

// Dialer returns a dialer for using sarama in virtual time. Assign it to Net.Proxy.Dialer and set
// Net.Proxy.Enable.
func (c *Cluster) Dialer() Dialer { return Dialer{c} }

func (c *Cluster) findNode(selector string) string {
	c.t.Helper()
	nodes, err := c.inner.Find(context.Background(), selector)
	c.must(err)
	return nodes[0]
}

// Leader returns the name of a partition's leader. It waits up to 30 s for a running leader.
func (c *Cluster) Leader(topic string, partition int) string {
	c.t.Helper()
	return c.findNode(fmt.Sprintf("leader:%s/%d", topic, partition))
}

// Follower returns the name of a running follower of a partition.
func (c *Cluster) Follower(topic string, partition int) string {
	c.t.Helper()
	return c.findNode(fmt.Sprintf("follower:%s/%d", topic, partition))
}

// Coordinator returns the name of a consumer group's coordinator. It waits up to 30 s for one.
func (c *Cluster) Coordinator(group string) string {
	c.t.Helper()
	return c.findNode("coordinator:" + group)
}

// TxnCoordinator returns the name of a transactional ID's coordinator. It waits up to 30 s for one.
func (c *Cluster) TxnCoordinator(transactionalID string) string {
	c.t.Helper()
	return c.findNode("txn-coordinator:" + transactionalID)
}

func (c *Cluster) injectFault(fault func(context.Context, ...string) ([]string, error), nodes []string) {
	c.t.Helper()
	_, err := fault(context.Background(), nodes...)
	c.must(err)
}

// Kill crashes nodes, like kill -9. They stay down until Restart or Heal. Written data survives,
// even if it was not flushed.
func (c *Cluster) Kill(nodes ...string) {
	c.t.Helper()
	c.injectFault(c.inner.Kill, nodes)
}

// PowerLoss stops nodes without closing their connections. They stay down until Restart or Heal.
// Any unflushed data may be lost. The brokers flush each acks=all message before they acknowledge
// it. With the option preset=vendor they do not, like Kafka.
func (c *Cluster) PowerLoss(nodes ...string) {
	c.t.Helper()
	c.injectFault(c.inner.PowerLoss, nodes)
}

// Restart shuts nodes down gracefully, if they are running, and starts them again.
func (c *Cluster) Restart(nodes ...string) {
	c.t.Helper()
	c.injectFault(c.inner.Restart, nodes)
}

// Pause makes nodes unresponsive until Heal. Their connections stay open.
func (c *Cluster) Pause(nodes ...string) {
	c.t.Helper()
	c.injectFault(c.inner.Pause, nodes)
}

// Split creates a network partition between the given nodes and the rest, until Heal. Clients can
// still reach both sides.
func (c *Cluster) Split(nodes ...string) {
	c.t.Helper()
	c.injectFault(c.inner.Split, nodes)
}

// Slow delays a node's outgoing traffic, to both clients and other nodes, until Heal.
func (c *Cluster) Slow(node string, delay time.Duration) {
	c.t.Helper()
	_, err := c.inner.Slow(context.Background(), delay, node)
	c.must(err)
}

// Heal clears all faults and injected responses, and starts any nodes that are down.
func (c *Cluster) Heal() {
	c.t.Helper()
	c.must(c.inner.Heal(context.Background()))
}

// On returns a view of the cluster whose Fail, Delay and Drop affect only requests for a topic
// ("orders") or a partition ("orders/0"). Fail then rejects only that part of a request, and the
// rest is processed. Delay and Drop affect the whole response. All other methods are unchanged.
//
// Produce, Fetch, Metadata, ListOffsets, OffsetCommit, OffsetFetch, OffsetForLeaderEpoch and
// DeleteRecords take a topic or a partition. CreateTopics, CreatePartitions and DeleteTopics take
// only a topic.
//
//	c.On("orders/0").Fail("Produce", kerr.NotEnoughReplicas, 3)
func (c *Cluster) On(target string) *Cluster {
	view := *c
	view.target = target
	return &view
}

// Fail rejects the next requests to a Kafka API, such as "Produce", without processing them. Every
// item in a request gets the given error. times is the number of requests, or [Always]. If no
// request triggers the error, the test fails during cleanup.
//
// As in Kafka, NOT_ENOUGH_REPLICAS_AFTER_APPEND appends the records first.
func (c *Cluster) Fail(api string, kafkaErr *kerr.Error, times int) {
	c.t.Helper()
	response := testcluster.Answer{API: api, On: c.target, Times: times}
	if kafkaErr != nil {
		response.Code = kafkaErr.Code
	}
	c.must(c.inner.Choose(response))
}

// Delay processes the next requests to a Kafka API but delays their responses. times is the number
// of requests, or [Always]. If no request triggers the delay, the test fails during cleanup.
func (c *Cluster) Delay(api string, delay time.Duration, times int) {
	c.t.Helper()
	c.must(c.inner.Choose(testcluster.Answer{API: api, On: c.target, Delay: delay, Times: times}))
}

// Drop processes the next requests to a Kafka API but closes the connection instead of responding.
// times is the number of requests, or [Always]. If no request triggers the drop, the test fails
// during cleanup.
func (c *Cluster) Drop(api string, times int) {
	c.t.Helper()
	c.must(c.inner.Choose(testcluster.Answer{API: api, On: c.target, Drop: true, Times: times}))
}
