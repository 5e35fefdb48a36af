package node

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/masterslave"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/internal/simulation/netsim"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

func startSimulatedMasterSlave(t *testing.T, nodes int, options map[string]string) (*netsim.Network, []*Node, []Config) {
	t.Helper()
	return startSimulated(t, ModeMasterSlave, nodes, options)
}

// startSimulated starts a cluster on a simulated network with simulated disks. Call it inside a
// synctest bubble.
func startSimulated(t *testing.T, mode string, nodes int, options map[string]string) (*netsim.Network, []*Node, []Config) {
	t.Helper()
	nw := netsim.New(1, netsim.Config{})
	var cfgs []Config
	var members []replication.Member
	for i := range nodes {
		members = append(members, replication.Member{ID: int32(i + 1), Kafka: fmt.Sprintf("n%d:9092", i+1), Peer: fmt.Sprintf("n%d:9093", i+1), Rack: fmt.Sprintf("r%d", i+1)})
	}
	var out []*Node
	for i, m := range members {
		cfg := Config{Cluster: "test", ID: m.ID, Mode: mode, Listen: m.Kafka, Peer: m.Peer, Nodes: members, Options: options}
		host := nw.Host(fmt.Sprintf("n%d", i+1))
		n, err := New(cfg, Env{FS: vfs.NewDisk(uint64(i), vfs.DiskOptions{}), Listen: host.Listen, Dial: host.Dial,
			Rand: rand.New(rand.NewPCG(uint64(i), 1)), Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		require.NoError(t, n.Start(context.Background()))
		out, cfgs = append(out, n), append(cfgs, cfg)
	}
	return nw, out, cfgs
}

func masterSlaveStatus(n *Node) protocol.Status { return n.broker.(*masterslave.Broker).Status() }

func waitHealthy(t *testing.T, nodes []*Node) {
	t.Helper()
	var h protocol.Health
	for range 3000 {
		var st []protocol.Status
		for _, n := range nodes {
			st = append(st, masterSlaveStatus(n))
		}
		if h = protocol.GroupHealth(st, len(nodes)); h.Recovered(false) {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	require.Failf(t, "the group did not become healthy", "%+v", h)
}

// A Kafka client produces to and consumes from a three-node cluster, across a manual failover.
func TestClientEndToEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nw, nodes, cfgs := startSimulatedMasterSlave(t, 3, map[string]string{"replication": "sync"})
		defer nw.Close()
		defer func() {
			for _, n := range nodes {
				require.NoError(t, n.Stop(context.Background()))
			}
		}()
		waitHealthy(t, nodes)
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		host := nw.Host("client")
		cl, err := kgo.NewClient(kgo.SeedBrokers("n1:9092"), kgo.Dialer(host.Dial), kgo.AllowAutoTopicCreation(), kgo.ConsumeTopics("t"),
			kgo.MetadataMinAge(100*time.Millisecond))
		require.NoError(t, err)
		defer cl.Close()
		var want []string
		for i := range 30 {
			v := fmt.Sprint("v", i)
			want = append(want, v)
			require.NoError(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(v)}).FirstErr())
			if i == 15 {
				res, err := masterslave.Promote(ctx, protocol.PromoteRequest{Node: 2}, cfgs[0].Nodes, host.Dial)
				require.NoError(t, err)
				require.True(t, res.Safe)
			}
		}
		var got []string
		for len(got) < len(want) {
			f := cl.PollFetches(ctx)
			require.NoError(t, ctx.Err())
			require.NoError(t, f.Err0())
			f.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		}
		require.ElementsMatch(t, want, got)
		state := nodes[1].State()
		require.Equal(t, "leader", state.Role)
		require.EqualValues(t, 4, state.Epoch)
	})
}

// DescribeConfigs reports only the options that are in effect. For example, it omits copies if
// replication=async.
func TestConfigsAreDescribed(t *testing.T) {
	for _, c := range []struct {
		options       map[string]string
		broker, topic map[string]string
		absent        string // a broker config that must not be reported
	}{
		{
			map[string]string{"replication": "sync", "copies": "3", "flush": "sync"},
			map[string]string{"mode": "master-slave", "replication": "sync", "copies": "3", "flush": "sync", "broker.id": "1", "auto.create.topics.enable": "true"},
			map[string]string{"min.insync.replicas": "3", "cleanup.policy": "delete", "max.message.bytes": "1048588"}, "-",
		},
		{
			map[string]string{"preset": "vendor", "auto.create.topics.enable": "false"},
			map[string]string{"replication": "async", "flush": "async", "auto.create.topics.enable": "false"},
			map[string]string{"min.insync.replicas": "1", "retention.ms": "-1"}, "copies",
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			nw, nodes, _ := startSimulatedMasterSlave(t, 3, c.options)
			defer nw.Close()
			defer func() {
				for _, n := range nodes {
					require.NoError(t, n.Stop(context.Background()))
				}
			}()
			waitHealthy(t, nodes)
			createTopicReplicas(t, nodes)
			cl, err := kgo.NewClient(kgo.SeedBrokers("n1:9092"), kgo.Dialer(nw.Host("client").Dial))
			require.NoError(t, err)
			defer cl.Close()
			configs := func(kind kmsg.ConfigResourceType, name string) map[string]string {
				req := kmsg.NewPtrDescribeConfigsRequest()
				req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
				resp, err := req.RequestWith(context.Background(), cl.Broker(1))
				require.NoError(t, err)
				got := map[string]string{}
				for _, c := range resp.Resources[0].Configs {
					got[c.Name] = *c.Value
				}
				return got
			}
			broker := configs(kmsg.ConfigResourceTypeBroker, "1")
			require.Subset(t, broker, c.broker)
			require.NotContains(t, broker, c.absent)
			require.Subset(t, configs(kmsg.ConfigResourceTypeTopic, "t"), c.topic)
		})
	}
}

// Three nodes replicate produced records using real sockets and real directories.
func TestReplicationOverLoopback(t *testing.T) {
	members := loopbackMembers(t, 3)
	var nodes []*Node
	for _, m := range members {
		env, err := OSEnv(t.TempDir(), slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		n, err := New(Config{ID: m.ID, Listen: m.Kafka, Peer: m.Peer, Nodes: members, Options: map[string]string{"replication": "sync", "copies": "3"}}, env)
		require.NoError(t, err)
		require.NoError(t, n.Start(context.Background()))
		nodes = append(nodes, n)
	}
	defer func() {
		for _, n := range nodes {
			require.NoError(t, n.Stop(context.Background()))
		}
	}()
	require.Eventually(t, func() bool { return masterSlaveStatus(nodes[0]).Serving }, 20*time.Second, 10*time.Millisecond)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(members[1].Kafka), kgo.AllowAutoTopicCreation())
	require.NoError(t, err)
	defer cl.Close()
	for i := range 10 {
		require.NoError(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(fmt.Sprint(i))}).FirstErr())
	}
	require.Eventually(t, func() bool { return masterSlaveStatus(nodes[2]).End == masterSlaveStatus(nodes[0]).End }, 20*time.Second, 10*time.Millisecond)
	require.Equal(t, masterSlaveStatus(nodes[0]).Chain, masterSlaveStatus(nodes[2]).Chain)
}

// loopbackMembers returns n members with loopback ports that were just free. It keeps all listeners
// open until it returns, so that the OS cannot assign a port twice.
func loopbackMembers(t testing.TB, n int32) (members []replication.Member) {
	t.Helper()
	var addrs []string
	for range 2 * n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		defer l.Close()
		addrs = append(addrs, l.Addr().String())
	}
	for i := range n {
		members = append(members, replication.Member{ID: i + 1, Kafka: addrs[2*i], Peer: addrs[2*i+1]})
	}
	return members
}
