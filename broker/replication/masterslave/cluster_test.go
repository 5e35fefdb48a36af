package masterslave

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/conformance"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
)

// testCluster extends the conformance suite's simulated cluster with helpers for master-slave mode.
type testCluster struct {
	*conformance.World
	options         map[string]string
	nextMsg         int
	checkpointBytes int64     // logs above this size get checkpoints; 0 selects the default
	logs            io.Writer // receives the log output of nodes started later; nil discards it
}

// runCluster runs f in a synctest bubble, on a cluster of n nodes that are not started yet. They
// form one group, unless the groups option is set.
func runCluster(t *testing.T, n int, options map[string]string, f func(cl *testCluster)) {
	t.Helper()
	runSeededCluster(t, n, 1, options, f)
}

func runSeededCluster(t *testing.T, n int, seed uint64, options map[string]string, f func(cl *testCluster)) {
	t.Helper()
	opts, err := ParseOptions(conformance.OnVendorPreset(options))
	require.NoError(t, err)
	cl := &testCluster{options: options}
	m := conformance.Mode{Open: func(cfg replication.Config, _ map[string]string) (replication.Broker, error) {
		broker, err := Open(cl.brokerConfig(cfg))
		if err != nil {
			return nil, err
		}
		return broker, nil
	}}
	m.Run(t, conformance.Case{Nodes: n, Groups: opts.Groups}, seed, func(base *conformance.World) {
		cl.World = base
		f(cl)
	})
}

// config returns the configuration with which to open a stopped node.
func (cl *testCluster) config(id int32) Config { return cl.brokerConfig(cl.Config(id)) }

func (cl *testCluster) brokerConfig(cfg replication.Config) Config {
	opts, err := ParseOptions(conformance.OnVendorPreset(cl.options))
	require.NoError(cl.T, err)
	opts.Log.CheckpointBytes = cl.checkpointBytes
	if cl.logs != nil {
		cfg.Logger = slog.New(slog.NewTextHandler(cl.logs, nil)).With("node", cfg.Node)
	}
	return Config{Options: opts, Config: cfg}
}

// node returns a node's broker, or nil while the node is down.
func (cl *testCluster) node(id int32) *Broker {
	broker, _ := cl.Broker(id).(*Broker)
	return broker
}

func (cl *testCluster) status(id int32) protocol.Status { return cl.node(id).Status() }

// awaitHealthy waits until a group has a leader, all followers are in sync, and every log is known
// to be complete.
func (cl *testCluster) awaitHealthy(group int32) {
	cl.T.Helper()
	var h protocol.Health
	defer func() {
		if cl.T.Failed() {
			cl.T.Logf("health: %+v", h)
		}
	}()
	cl.WaitUntil("group has recovered", func() bool {
		var st []protocol.Status
		size, unproven := 0, false
		for _, m := range cl.Members {
			if m.Group == group {
				size++
				if broker := cl.node(m.ID); broker != nil {
					st = append(st, broker.Status())
					unproven = unproven || st[len(st)-1].Unproven
				}
			}
		}
		h = protocol.GroupHealth(st, size)
		return h.Recovered(false) && !unproven
	})
}

func (cl *testCluster) awaitLeader(id int32) {
	cl.T.Helper()
	cl.WaitUntil(fmt.Sprintf("node %d leads", id), func() bool { s := cl.status(id); return s.Role == protocol.RoleLeader })
}

// createTopic creates a topic with one partition per group, or fails the test. It first waits until
// node via knows each group's leader, because an earlier request would get a retriable error.
func (cl *testCluster) createTopic(via int32, name string) {
	cl.T.Helper()
	opts, err := ParseOptions(conformance.OnVendorPreset(cl.options))
	require.NoError(cl.T, err)
	for g := range opts.Groups {
		cl.WaitUntil(fmt.Sprintf("node %d knows the leader of group %d", via, g), func() bool {
			leader, _ := cl.node(via).GroupLeader(g)
			return leader > 0
		})
	}
	_, created, err := cl.node(via).CreateTopic(context.Background(), replication.TopicSpec{Name: name, Partitions: opts.Groups})
	require.NoError(cl.T, err)
	require.True(cl.T, created)
}

func (cl *testCluster) partition(id int32, topic string) *partitions.Index {
	return localPartition(cl.node(id), topic)
}

func localPartition(broker *Broker, topic string) *partitions.Index {
	t := broker.currentView().Machine.TopicByName(topic)
	if t == nil {
		return nil
	}
	return t.Local(broker.self.Group, broker.opts.Groups)
}

// send appends a message to topic t on a node and waits for its acknowledgement.
func (cl *testCluster) send(id int32, text string) (offset int64, err error) {
	return cl.sendBatch(id, conformance.Batch(text, -1, -1, -1))
}

func (cl *testCluster) sendBatch(id int32, batch []byte) (offset int64, err error) {
	return sendTo(cl.node(id), batch)
}

func sendTo(broker *Broker, batch []byte) (offset int64, err error) {
	p := localPartition(broker, "t")
	if p == nil {
		return -1, kerr.UnknownTopicOrPartition
	}
	a, err := replica{broker, p}.Append(context.Background(), batch, true)
	if err != nil {
		return -1, err
	}
	return a.Wait(context.Background())
}

// produceAcked sends n messages, requires an acknowledgment for each, and returns them.
func (cl *testCluster) produceAcked(id int32, n int) []string {
	cl.T.Helper()
	out := make([]string, n)
	for i := range out {
		cl.nextMsg++
		out[i] = fmt.Sprintf("m%d", cl.nextMsg)
		_, err := cl.send(id, out[i])
		require.NoError(cl.T, err)
	}
	return out
}

// messages reads topic t on a node to the end of its log.
func (cl *testCluster) messages(id int32) []string {
	cl.T.Helper()
	broker := cl.node(id)
	p := localPartition(broker, "t")
	if p == nil {
		return nil
	}
	var out []string
	entries := p.Batches(0, p.LogEnd(), 1<<30)
	for i := range entries {
		b, err := replica{broker, p}.AppendBatches(nil, entries[i:i+1])
		require.NoError(cl.T, err)
		out = append(out, string(b[61:]))
	}
	return out
}

func (cl *testCluster) promote(node int32, force bool) (protocol.PromoteResult, error) {
	return Promote(context.Background(), protocol.PromoteRequest{Node: node, Force: force}, cl.Members, cl.Admin.Dial)
}

// call sends a control request to a node as an admin client.
func (cl *testCluster) call(node int32, req protocol.Request) (resp protocol.Response, err error) {
	err = peer.Remote{Addr: cl.Members[node-1].Peer, Dial: cl.Admin.Dial, Hello: peer.Hello{To: node}}.Call(context.Background(), req, &resp)
	return resp, err
}

// startFakePeer starts a peer that handles each connection with serve. It stops when the test ends.
func (cl *testCluster) startFakePeer(serve func(c *peer.Conn) error) replication.Member {
	const id = 99
	host := cl.Net.Host("fake")
	l, err := host.Listen("tcp", ":1")
	require.NoError(cl.T, err)
	p := peer.New(peer.Config{Cluster: "test", Node: id, Most: 1, Dial: host.Dial, Logger: slog.New(slog.DiscardHandler), Serve: serve})
	p.Listen(l)
	cl.T.Cleanup(p.Close)
	return replication.Member{ID: id, Peer: "fake:1"}
}

func kafkaError(err error) *kerr.Error {
	var ke *kerr.Error
	if errors.As(err, &ke) {
		return ke
	}
	return nil
}

func asyncOptions() map[string]string { return map[string]string{"replication": "async"} }

func withOptions(m map[string]string, keyValues ...string) map[string]string {
	for i := 0; i < len(keyValues); i += 2 {
		m[keyValues[i]] = keyValues[i+1]
	}
	return m
}

// startWithTopic starts all nodes, creates topic t, and waits until group 0 is healthy.
func (cl *testCluster) startWithTopic() {
	cl.T.Helper()
	cl.Start(cl.NodeIDs()...)
	cl.awaitHealthy(0)
	cl.createTopic(cl.NodeIDs()[0], "t")
	cl.awaitHealthy(0)
}
