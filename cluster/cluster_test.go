package cluster_test

import (
	"context"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/cluster"
)

// In real time, a client needs only the brokers' addresses, and no custom dialer.
func TestClientConnectsOverLoopback(t *testing.T) {
	c := cluster.Start(t, cluster.Nodes(3), cluster.Mode("isr"), cluster.Set("partitions", "1"))
	cl := newGroupMember(t, c, "billing", kgo.Dialer((&net.Dialer{}).DialContext), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	require.NoError(t, send(cl, 0, 50))
	leader := c.Leader("orders", 0)
	c.Kill(leader)
	address := c.Brokers()[leader[1]-'1']
	_, err := net.Dial("tcp", address)
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	require.NoError(t, send(cl, 50, 60))
	require.NotEqual(t, leader, c.Leader("orders", 0))
	commit(t, cl, read(t, cl, 60))
	c.Restart(leader)
	reconnected := newClient(t, c, kgo.SeedBrokers(address))
	require.NoError(t, reconnected.Ping(t.Context()), "a restarted broker keeps its address")
	c.Ledger().MustBeCommitted(t)
	c.Ledger().MustBeStored(t)
}

// Each fault on the leader causes a failover, and an idempotent producer with acks=all loses no
// messages.
func TestLeaderFailoverLosesNoMessages(t *testing.T) {
	modes := map[string][]cluster.Option{
		"isr":          {cluster.Set("min.insync.replicas", "2")},
		"dledger":      {cluster.Mode("dledger")},
		"master-slave": {cluster.Mode("master-slave"), cluster.Set("failover", "controller"), cluster.Set("all-ack", "true")},
	}
	faults := map[string]func(*cluster.Cluster, ...string){
		"kill": (*cluster.Cluster).Kill, "power": (*cluster.Cluster).PowerLoss, "pause": (*cluster.Cluster).Pause, "split": (*cluster.Cluster).Split,
	}
	for mode, options := range modes {
		for name, fault := range faults {
			runInBubble(t, mode+" "+name, func(t *testing.T) {
				c := startCluster(t, options...)
				cl := newClient(t, c)
				require.NoError(t, send(cl, 0, 5))
				leader := c.Leader("orders", 0)
				require.NotEqual(t, leader, c.Follower("orders", 0))
				fault(c, leader)
				require.NoError(t, send(cl, 5, 10))
				require.NotEqual(t, leader, c.Leader("orders", 0))
				c.Heal()
				billing := newGroupMember(t, c, "billing")
				commit(t, billing, read(t, billing, 10))
				c.Restart(c.Coordinator("billing"))
				c.Ledger().MustBeCommitted(t)
				c.Ledger().MustBeStored(t)
			})
		}
	}
}

func TestSlowAndDelayAddLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, cluster.Nodes(1))
		cl := newClient(t, c)
		sendLatency := func(order int) time.Duration {
			start := time.Now()
			require.NoError(t, send(cl, order, order+1))
			return time.Since(start)
		}
		sendLatency(0)
		c.Slow("n1", 300*time.Millisecond)
		require.GreaterOrEqual(t, sendLatency(1), 300*time.Millisecond)
		c.Heal()
		c.Delay("Produce", 2*time.Second, 1)
		require.InDelta(t, 2, sendLatency(2).Seconds(), 0.1)
		require.Less(t, sendLatency(3), 100*time.Millisecond)
	})
}

// requireSendSurvivesOutage kills all brokers for a minute, and requires that a send blocks until
// they return and then succeeds.
func requireSendSurvivesOutage(t testing.TB, c *cluster.Cluster, send func() error) {
	c.Kill(cluster.All)
	sent := make(chan error, 1)
	go func() { sent <- send() }()
	select {
	case err := <-sent:
		t.Fatalf("the send returned while all brokers were down: %v", err)
	case <-time.After(time.Minute):
	}
	c.Heal()
	require.NoError(t, <-sent)
	c.Ledger().MustBeStored(t)
}

func TestProducerSurvivesOneMinuteOutage(t *testing.T) {
	runInBubble(t, "franz-go", func(t *testing.T) {
		c := startCluster(t)
		cl := newClient(t, c)
		requireSendSurvivesOutage(t, c, func() error { return send(cl, 0, 3) })
	})
}

func TestInjectedResponses(t *testing.T) {
	runInBubble(t, "a rejected request has no effect", func(t *testing.T) {
		c := startCluster(t)
		cl := newGroupMember(t, c, "billing")
		c.Fail("Produce", kerr.NotLeaderForPartition, 3)
		c.Fail("Produce", kerr.TopicAuthorizationFailed, 1)
		require.ErrorIs(t, send(cl, 0, 1), kerr.TopicAuthorizationFailed)
		require.NoError(t, send(cl, 1, 2))
		got := read(t, cl, 1)
		require.Equal(t, "order-1", string(got[0].Value))
		c.Fail("offsetcommit", kerr.GroupAuthorizationFailed, cluster.Always)
		for range 3 {
			require.ErrorIs(t, cl.CommitRecords(t.Context(), got...), kerr.GroupAuthorizationFailed)
		}
		c.Heal()
		commit(t, cl, got)
	})
	runInBubble(t, "a dropped response causes a duplicate", func(t *testing.T) {
		c := startCluster(t)
		cl := newClient(t, c, kgo.DisableIdempotentWrite(), kgo.ConsumeTopics("orders"))
		require.NoError(t, send(cl, 0, 1))
		c.Drop("Produce", 1)
		require.NoError(t, send(cl, 1, 2))
		got := read(t, cl, 3)
		require.Equal(t, got[1].Value, got[2].Value)
	})
	runInBubble(t, "a group recovers from errors in every API", func(t *testing.T) {
		c := startCluster(t)
		for api, kafkaErr := range map[string]*kerr.Error{
			"Metadata": kerr.LeaderNotAvailable, "FindCoordinator": kerr.CoordinatorNotAvailable, "InitProducerID": kerr.CoordinatorLoadInProgress,
			"JoinGroup": kerr.NotCoordinator, "SyncGroup": kerr.RebalanceInProgress, "OffsetFetch": kerr.CoordinatorLoadInProgress,
			"ListOffsets": kerr.NotLeaderForPartition, "Fetch": kerr.NotLeaderForPartition, "OffsetCommit": kerr.NotCoordinator,
		} {
			c.Fail(api, kafkaErr, 2)
		}
		cl := newGroupMember(t, c, "billing")
		require.NoError(t, send(cl, 0, 3))
		commit(t, cl, read(t, cl, 3))
		c.Ledger().MustBeCommitted(t)
	})
	runInBubble(t, "an error response lists the requested topics", func(t *testing.T) {
		c := startCluster(t)
		cl := newClient(t, c)
		c.Fail("CreateTopics", kerr.PolicyViolation, 1)
		req := kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "a"}, {Topic: "b"}}}
		resp, err := req.RequestWith(context.Background(), cl)
		require.NoError(t, err)
		require.Equal(t, "b", resp.Topics[1].Topic)
		require.Equal(t, kerr.PolicyViolation.Code, resp.Topics[1].ErrorCode)
	})
}

func TestMisuseFailsWithClearError(t *testing.T) {
	for want, test := range map[string]func(testing.TB){
		`unknown mode "kafak"`:             func(t testing.TB) { cluster.Start(t, cluster.Mode("kafak")) },
		"bad number of nodes 0":            func(t testing.TB) { cluster.Start(t, cluster.Nodes(0)) },
		"set it in your own client":        func(t testing.TB) { cluster.Start(t, cluster.Set("acks", "1")) },
		`create topic "a b"`:               func(t testing.TB) { cluster.Start(t, cluster.Topic("a b", 1)) },
		`unknown node "n4"`:                func(t testing.TB) { startCluster(t).Kill("n4") },
		"kill: n1 is down":                 func(t testing.TB) { c := startCluster(t); c.Kill("n1"); c.Kill("n1") },
		"all nodes would be on one side":   func(t testing.TB) { startCluster(t).Split(cluster.All) },
		`topic "order" does not exist`:     func(t testing.TB) { startCluster(t).Leader("order", 0) },
		"has no partition 1 (want 0 to 0)": func(t testing.TB) { startCluster(t).Leader("orders", 1) },
		`unknown API "Send"`:               func(t testing.TB) { startCluster(t).Drop("Send", 1) },
		"response has no effect":           func(t testing.TB) { startCluster(t).Fail("Produce", nil, 1) },
		"no request triggered":             func(t testing.TB) { startCluster(t).Drop("Fetch", 1) },
		"no message to check":              func(t testing.TB) { startCluster(t).Ledger().MustBeProcessed(t) },
		"only with failover=controller": func(t testing.TB) {
			// Without synchronous replicas, the topic itself may be lost with the leader.
			c := startCluster(t, cluster.Mode("master-slave"), cluster.Set("replication", "sync"), cluster.Set("copies", "3"))
			c.Kill(c.Leader("orders", 0))
			c.Leader("orders", 0)
		},
	} {
		runInBubble(t, want, func(t *testing.T) { require.Contains(t, requireFailure(t, test), want) })
	}
}
