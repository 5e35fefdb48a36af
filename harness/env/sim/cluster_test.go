package sim

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/internal/simulation/netsim"
	"github.com/assay-project/assay/internal/testing/trials"
)

const topic = "t"

// testCluster is a running cluster in a synctest bubble, with a single-partition topic.
type testCluster struct {
	*testing.T
	*Cluster
}

func withCluster(t *testing.T, nodes int, options []string, f func(tc testCluster)) {
	t.Helper()
	withClusterConfig(t, referenceConfig(nodes, options...), f)
}

// referenceConfig configures a master-slave cluster of the reference broker. options alternates
// keys and values.
func referenceConfig(nodes int, options ...string) Config {
	c := target.Config{Mode: reference.MasterSlave, Nodes: nodes, Options: map[string]string{}}
	for i := 0; i < len(options); i += 2 {
		c.Options[options[i]] = options[i+1]
	}
	return Config{Target: reference.Target(), Config: c, Seed: 1}
}

// createTopic creates the test topic through the admin client.
func createTopic(ctx context.Context, c *Cluster, partitions int) error {
	maker, _ := harness.Can[harness.TopicMaker](c)
	return maker.CreateTopic(ctx, harness.Topic{Name: topic, Partitions: partitions})
}

// State returns a node's state in its replication group.
func (tc testCluster) State(ctx context.Context, n harness.NodeID) (harness.NodeState, error) {
	g, _ := harness.Can[harness.Groups](tc.Cluster)
	group := max(0, slices.IndexFunc(g.Groups(), func(members []harness.NodeID) bool { return slices.Contains(members, n) }))
	return g.State(ctx, group, n)
}

// Promote performs a manual failover through the admin client.
func (tc testCluster) Promote(ctx context.Context, group int, n harness.NodeID, force bool) (harness.Promotion, error) {
	p, _ := harness.Can[harness.Promoter](tc.Cluster)
	return p.Promote(ctx, group, n, force)
}

func withClusterConfig(t *testing.T, cfg Config, f func(tc testCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c, err := New(cfg)
		require.NoError(t, err)
		defer func() { require.NoError(t, c.Stop(t.Context())) }()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, c.Start(ctx))
		require.NoError(t, createTopic(ctx, c, 1))
		f(testCluster{t, c})
	})
}

// newKafkaClient returns a plain franz-go client on its own host, so that these tests do not depend
// on the harness's client.
func (tc testCluster) newKafkaClient(host string, opts ...kgo.Opt) (*kgo.Client, *netsim.Host) {
	tc.Helper()
	h := tc.net.Host(host)
	var seeds []string
	for _, n := range tc.Nodes() {
		seeds = append(seeds, tc.addr(n, "kafka"))
	}
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.Dialer(h.Dial), kgo.DefaultProduceTopic(topic), kgo.MetadataMinAge(100 * time.Millisecond),
		// With idempotence, kgo never times out a record that may have been sent.
		kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1),
	}, opts...)...)
	require.NoError(tc, err)
	return cl, h
}

// send writes n values and returns those that were acknowledged.
func (tc testCluster) send(cl *kgo.Client, from, n int, timeout time.Duration) (acked []string) {
	tc.Helper()
	ctx, cancel := context.WithTimeout(tc.Context(), timeout)
	defer cancel()
	for i := from; i < from+n; i++ {
		v := strconv.Itoa(i)
		if err := cl.ProduceSync(ctx, &kgo.Record{Partition: 0, Value: []byte(v)}).FirstErr(); err == nil {
			acked = append(acked, v)
		}
	}
	return acked
}

// readAll reads the partition from the start until no record has arrived for three seconds.
func (tc testCluster) readAll() (values []string) {
	tc.Helper()
	cl, _ := tc.newKafkaClient("reader", kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	defer cl.Close()
	for {
		ctx, cancel := context.WithTimeout(tc.Context(), 3*time.Second)
		fetches := cl.PollFetches(ctx)
		cancel()
		if fetches.NumRecords() == 0 {
			return values
		}
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
}

// awaitState polls a node's state until it satisfies ok.
func (tc testCluster) awaitState(n harness.NodeID, description string, ok func(harness.NodeState) bool) harness.NodeState {
	tc.Helper()
	var s harness.NodeState
	for range 600 {
		var err error
		s, err = tc.State(tc.Context(), n)
		require.NoError(tc, err)
		if ok(s) {
			return s
		}
		time.Sleep(100 * time.Millisecond)
	}
	require.Fail(tc, "timed out waiting for the node's state", "%s is not %s: %+v", n, description, s)
	return s
}

func isLeader(s harness.NodeState) bool   { return s.Serving }
func isCaughtUp(s harness.NodeState) bool { return s.CaughtUp }
func isDown(s harness.NodeState) bool     { return !s.Up }

func (tc testCluster) boot(n harness.NodeID) {
	tc.Helper()
	require.NoError(tc, tc.Boot(tc.Context(), n))
}

func TestStartsAndServes(t *testing.T) {
	withCluster(t, 3, []string{"replication", "sync", "copies", "2"}, func(tc testCluster) {
		require.Equal(tc, []harness.NodeID{"n1", "n2", "n3"}, tc.Nodes())
		require.Equal(tc, [][]harness.NodeID{{"n1", "n2", "n3"}}, harness.GroupsOf(tc.Cluster))
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		acked := tc.send(cl, 0, 100, time.Minute)
		require.Len(tc, acked, 100)
		require.Equal(tc, acked, tc.readAll())
		leader := tc.awaitState("n1", "leader", isLeader)
		require.Equal(tc, harness.RoleLeader, leader.Role)
		require.Equal(tc, harness.RoleFollower, tc.awaitState("n2", "caught up", isCaughtUp).Role)
		_, err := tc.State(tc.Context(), "n9")
		require.ErrorContains(tc, err, `unknown node "n9"`)
	})
}

func TestHarnessClientSendsAndReads(t *testing.T) {
	withCluster(t, 3, []string{"replication", "sync", "copies", "2"}, func(tc testCluster) {
		cl, err := tc.Open(tc.Context(), 4)
		require.NoError(tc, err)
		op := histories.New(histories.Invoke, 4, histories.Send)
		op.Value = 17
		op, err = cl.Invoke(tc.Context(), op)
		require.NoError(tc, err)
		require.Zero(tc, op.Offset)
		require.NoError(tc, cl.Close())
		require.NoError(tc, cl.Close())

		cl, err = tc.Open(tc.Context(), 5)
		require.NoError(tc, err)
		op = histories.New(histories.Invoke, 5, histories.Final)
		op.From = 0
		op, err = cl.Invoke(tc.Context(), op)
		require.NoError(tc, err)
		require.Equal(tc, []histories.Message{{Offset: 0, Value: 17}}, op.Msgs)
		// The client stays open, so Stop has to close it.
	})
}

func TestPollWithoutTopicFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(referenceConfig(1))
		require.NoError(t, err)
		cl, err := c.Open(t.Context(), 1)
		require.NoError(t, err)
		_, err = cl.Invoke(t.Context(), histories.New(histories.Invoke, 1, histories.Poll))
		require.ErrorIs(t, err, harness.ErrNotApplied)
		require.ErrorContains(t, err, "no topic has partition 0")
		require.NoError(t, c.Stop(t.Context()))
	})
}

// A leader's connection limit must accommodate all followers and the admin client.
func TestLargeReplicationGroupHasLeader(t *testing.T) {
	trials.Integration(t, "long simulation")
	withClusterConfig(t, referenceConfig(64), func(tc testCluster) {
		g, ok := harness.Can[harness.Groups](tc.Cluster)
		require.True(t, ok)
		st, err := harness.States(tc.Context(), g, 0, tc.Nodes())
		require.NoError(t, err)
		_, hasLeader := harness.LeaderOf(st)
		require.True(t, hasLeader)
	})
}

func TestNodesAreDividedIntoReplicationGroups(t *testing.T) {
	withCluster(t, 4, []string{"groups", "2"}, func(tc testCluster) {
		require.Equal(tc, [][]harness.NodeID{{"n1", "n2"}, {"n3", "n4"}}, harness.GroupsOf(tc.Cluster))
		require.Equal(tc, 1, tc.awaitState("n3", "leader of its group", isLeader).Group)
	})
}

func TestStopIsIdempotentAndWorksWithoutStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(referenceConfig(2))
		require.NoError(t, err)
		require.NoError(t, c.Stop(t.Context()))
		require.NoError(t, c.Stop(t.Context()))
		_, err = New(referenceConfig(2, "copies", "9"))
		require.Error(t, err)
	})
}

func TestStartFailsWhenTheClusterCannotBecomeReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(referenceConfig(2))
		require.NoError(t, err)
		undo, err := c.Shape(t.Context(), []harness.Rule{{From: harness.Endpoint{Node: "n2"}, To: harness.Endpoint{Node: "n1"}, Drop: true}})
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		err = c.Start(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "n1")
		require.NoError(t, c.Stop(t.Context()))
		_, err = undo(t.Context())
		require.NoError(t, err)
	})
}

func TestKillPreservesUnsyncedWrites(t *testing.T) {
	withCluster(t, 1, []string{"flush", "async"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		acked := tc.send(cl, 0, 50, time.Minute)
		require.Len(tc, acked, 50)
		e, err := tc.Kill(tc.Context(), "n1")
		require.NoError(tc, err)
		require.Equal(tc, harness.Effect{Count: 1, Text: "n1 killed"}, e)
		s, err := tc.State(tc.Context(), "n1")
		require.NoError(tc, err)
		require.False(tc, s.Up)
		require.Equal(tc, "killed", s.Detail)
		e, err = tc.Kill(tc.Context(), "n1")
		require.NoError(tc, err)
		require.Zero(tc, e, "a dead node cannot be killed")
		tc.boot("n1")
		require.ErrorContains(tc, tc.Boot(tc.Context(), "n1"), "is already running")
		tc.awaitState("n1", "leader", isLeader)
		require.Equal(tc, acked, tc.readAll())
	})
}

func TestShutdownAndBoot(t *testing.T) {
	withCluster(t, 2, nil, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		acked := tc.send(cl, 0, 20, time.Minute)
		e, err := tc.Shutdown(tc.Context(), "n1")
		require.NoError(tc, err)
		require.Equal(tc, harness.Effect{Count: 1, Text: "n1 shut down"}, e)
		tc.awaitState("n1", "down", isDown)
		tc.boot("n1")
		tc.awaitState("n1", "leader", isLeader)
		require.Equal(tc, acked, tc.readAll())
	})
}

// A power loss can drop acknowledged writes with flush=async, but never with flush=sync. The test
// uses several seeds, because a random amount of the unsynced tail survives.
func TestPowerLossDropsAckedWritesOnlyWithAsyncFlush(t *testing.T) {
	for flush, mayLose := range map[string]bool{"async": true, "sync": false} {
		t.Run(flush, func(t *testing.T) {
			lost := 0
			for seed := range uint64(12) {
				cfg := referenceConfig(1, "flush", flush)
				cfg.Seed = seed
				withClusterConfig(t, cfg, func(tc testCluster) {
					cl, _ := tc.newKafkaClient("c1")
					defer cl.Close()
					time.Sleep(time.Second)
					acked := tc.send(cl, 0, 40, time.Minute)
					require.Len(tc, acked, 40)
					e, err := tc.CutPower(tc.Context(), "n1")
					require.NoError(tc, err)
					require.Equal(tc, int64(1), e.Count)
					require.Contains(tc, e.Text, "n1 lost power and ")
					require.Contains(tc, e.Text, "unsynced bytes in ")
					time.Sleep(3 * time.Second)
					tc.boot("n1")
					tc.awaitState("n1", "leader", isLeader)
					got := tc.readAll()
					for i := range got {
						require.Equal(tc, acked[i], got[i], "the surviving records are a prefix")
					}
					lost += len(acked) - len(got)
				})
			}
			require.Equal(t, mayLose, lost > 0, "%d messages lost", lost)
		})
	}
}

func TestWipeAndPromote(t *testing.T) {
	withCluster(t, 3, []string{"replication", "sync", "copies", "2"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		acked := tc.send(cl, 0, 50, time.Minute)
		e, err := tc.Wipe(tc.Context(), "n1")
		require.NoError(tc, err)
		require.Regexp(tc, `^n1 killed, its disk with [1-9][0-9,]* bytes in [1-9] files deleted$`, e.Text)
		p, err := tc.Promote(tc.Context(), 0, "", false)
		for range 20 { // right after startup, the followers may not yet be known to be complete
			if err == nil {
				break
			}
			time.Sleep(100 * time.Millisecond)
			p, err = tc.Promote(tc.Context(), 0, "", false)
		}
		require.NoError(tc, err)
		require.True(tc, p.Safe)
		require.False(tc, p.Forced)
		require.NotEqual(tc, harness.NodeID("n1"), p.Leader)
		tc.boot("n1")
		tc.awaitState(p.Leader, "leader", isLeader)
		tc.awaitState("n1", "caught up", isCaughtUp)
		require.Equal(tc, acked, tc.readAll())
		require.Len(tc, tc.send(cl, 50, 10, time.Minute), 10)
	})
}

// A wipe also deletes the disk of a node that is down. Otherwise a node that exited unexpectedly
// would come back with data that all other nodes have lost.
func TestWipeDeletesDiskOfStoppedNode(t *testing.T) {
	withCluster(t, 2, []string{"replication", "sync", "copies", "2"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		tc.send(cl, 0, 50, time.Minute)
		_, err := tc.Kill(tc.Context(), "n2")
		require.NoError(tc, err)
		e, err := tc.Wipe(tc.Context(), "n2")
		require.NoError(tc, err)
		require.Regexp(tc, `^n2 was down, its disk with [1-9][0-9,]* bytes in [1-9] files deleted$`, e.Text)
		e, err = tc.Wipe(tc.Context(), "n2")
		require.NoError(tc, err)
		require.Zero(tc, e, "the disk was already empty")
		tc.boot("n2")
		tc.awaitState("n2", "caught up", isCaughtUp)
	})
}

func TestPromotionWithAsyncReplicationIsNeverSafe(t *testing.T) {
	withCluster(t, 2, []string{"replication", "async"}, func(tc testCluster) {
		_, err := tc.Wipe(tc.Context(), "n1")
		require.NoError(tc, err)
		_, err = tc.Promote(tc.Context(), 0, "", false)
		require.ErrorIs(tc, err, harness.ErrUnsafePromote)
		require.ErrorIs(tc, err, harness.ErrNeverSafe)
		p, err := tc.Promote(tc.Context(), 0, "n2", true)
		require.NoError(tc, err)
		require.Equal(tc, harness.NodeID("n2"), p.Leader)
		require.True(tc, p.Forced)
		require.False(tc, p.Safe)
		tc.boot("n1")
		tc.awaitState("n2", "leader", isLeader)
		tc.awaitState("n1", "caught up", isCaughtUp)
	})
}

func TestUnsafePromotionWithSyncReplicationMayBecomeSafe(t *testing.T) {
	withCluster(t, 3, []string{"replication", "sync", "copies", "2"}, func(tc testCluster) {
		for _, n := range []harness.NodeID{"n1", "n2"} {
			_, err := tc.Kill(tc.Context(), n)
			require.NoError(tc, err)
		}
		_, err := tc.Promote(tc.Context(), 0, "", false)
		require.ErrorIs(tc, err, harness.ErrUnsafePromote)
		require.NotErrorIs(tc, err, harness.ErrNeverSafe)
	})
}

func TestPauseBlocksNetworkAndDisk(t *testing.T) {
	withCluster(t, 2, []string{"replication", "sync", "copies", "2"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		undo, err := tc.Pause(tc.Context(), "n2")
		require.NoError(tc, err)
		done := make(chan []string, 1)
		go func() { done <- tc.send(cl, 0, 1, time.Minute) }()
		time.Sleep(2 * time.Second)
		require.Empty(tc, done, "the write waits for the paused follower")
		s, err := tc.State(tc.Context(), "n2")
		require.NoError(tc, err)
		require.False(tc, s.Up, "a paused node does not respond")
		e, err := undo(tc.Context())
		require.NoError(tc, err)
		require.Positive(tc, e.Count)
		require.Regexp(tc, `^n2 paused: [1-9][0-9]* segments? and [0-9]+ disk operations? held back$`, e.Text)
		require.Len(tc, <-done, 1)
		tc.awaitState("n2", "caught up", isCaughtUp)
	})
}

func TestPausesOverlap(t *testing.T) {
	withCluster(t, 2, nil, func(tc testCluster) {
		first, err := tc.Pause(tc.Context(), "n2")
		require.NoError(tc, err)
		second, err := tc.Pause(tc.Context(), "n2")
		require.NoError(tc, err)
		time.Sleep(time.Second)
		for _, undo := range []harness.Undo{first, second} {
			s, err := tc.State(tc.Context(), "n2")
			require.NoError(tc, err)
			require.False(tc, s.Up, "at least one pause is still active")
			e, err := undo(tc.Context())
			require.NoError(tc, err)
			require.Positive(tc, e.Count)
		}
		tc.awaitState("n2", "caught up", isCaughtUp)
	})
}

func TestPausedNodeCanBeKilledAndStopped(t *testing.T) {
	withCluster(t, 3, nil, func(tc testCluster) {
		undo, err := tc.Pause(tc.Context(), "n2")
		require.NoError(tc, err)
		_, err = tc.Kill(tc.Context(), "n2")
		require.NoError(tc, err)
		tc.boot("n2")
		tc.awaitState("n2", "caught up", isCaughtUp)
		_, err = undo(tc.Context())
		require.NoError(tc, err)
		_, err = tc.Pause(tc.Context(), "n3") // never healed
		require.NoError(tc, err)
		_, err = tc.Kill(tc.Context(), "n1")
		require.NoError(tc, err)
		undo, err = tc.Pause(tc.Context(), "n1")
		require.NoError(tc, err)
		e, err := undo(tc.Context())
		require.NoError(tc, err)
		require.Zero(tc, e, "a dead node cannot be paused")
	})
}

func partitionRules(a, b harness.NodeID) []harness.Rule {
	from, to := harness.Endpoint{Node: a}, harness.Endpoint{Node: b}
	return []harness.Rule{{From: from, To: to, Drop: true}, {From: to, To: from, Drop: true}}
}

func TestPartitionedFollowerLagsAndCatchesUp(t *testing.T) {
	withCluster(t, 3, []string{"replication", "sync", "copies", "2"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		undo, err := tc.Shape(tc.Context(), append(partitionRules("n1", "n3"), partitionRules("n2", "n3")...))
		require.NoError(tc, err)
		require.Len(tc, tc.send(cl, 0, 100, time.Minute), 100)
		leader := tc.awaitState("n1", "leader", isLeader)
		lagging, err := tc.State(tc.Context(), "n3")
		require.NoError(tc, err)
		require.True(tc, lagging.Up, "the admin client still reaches the node")
		require.Less(tc, lagging.End, leader.End)
		require.False(tc, lagging.CaughtUp, lagging.Detail)
		e, err := undo(tc.Context())
		require.NoError(tc, err)
		require.Positive(tc, e.Count)
		require.Regexp(tc, `^[1-9][0-9]* segments? dropped$`, e.Text)
		require.Equal(tc, leader.End, tc.awaitState("n3", "caught up", isCaughtUp).End)
	})
}

func TestClientsCanBePartitionedFromNodes(t *testing.T) {
	withCluster(t, 1, nil, func(tc testCluster) {
		require.True(tc, tc.Granularity().Clients)
		partitioned, _ := tc.newKafkaClient("c7")
		defer partitioned.Close()
		connected, _ := tc.newKafkaClient("c8")
		defer connected.Close()
		from, to := harness.Endpoint{Process: 7}, harness.Endpoint{Node: "n1"}
		undo, err := tc.Shape(tc.Context(), []harness.Rule{{From: from, To: to, Drop: true}, {From: to, To: from, Drop: true}})
		require.NoError(tc, err)
		require.Empty(tc, tc.send(partitioned, 0, 1, 3*time.Second))
		require.Len(tc, tc.send(connected, 1, 1, 3*time.Second), 1)
		_, err = undo(tc.Context())
		require.NoError(tc, err)
		require.Len(tc, tc.send(partitioned, 2, 1, 10*time.Second), 1)
		_, err = tc.Shape(tc.Context(), []harness.Rule{{From: harness.Endpoint{Node: "n5"}}})
		require.Error(tc, err)
	})
}

func TestRuleForEveryClientSparesTheAdminClient(t *testing.T) {
	withCluster(t, 1, nil, func(tc testCluster) {
		rule := harness.Rule{From: harness.Endpoint{Process: harness.EveryClient}, To: harness.Endpoint{Node: "n1"}, Drop: true}
		_, err := tc.Shape(tc.Context(), []harness.Rule{rule})
		require.NoError(tc, err)
		cl, _ := tc.newKafkaClient("c70")
		defer cl.Close()
		require.Empty(tc, tc.send(cl, 0, 1, 3*time.Second))
		tc.awaitState("n1", "leader", isLeader)
	})
}

func TestSlowLinkDelaysReplication(t *testing.T) {
	withCluster(t, 2, []string{"replication", "sync", "copies", "2"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		require.Len(tc, tc.send(cl, 0, 1, time.Minute), 1)
		start := time.Now()
		require.Len(tc, tc.send(cl, 1, 1, time.Minute), 1)
		baseline := time.Since(start)
		from, to := harness.Endpoint{Node: "n1"}, harness.Endpoint{Node: "n2"}
		undo, err := tc.Shape(tc.Context(), []harness.Rule{{From: from, To: to, DelayMin: 50 * time.Millisecond, DelayMax: 50 * time.Millisecond}})
		require.NoError(tc, err)
		start = time.Now()
		require.Len(tc, tc.send(cl, 2, 1, time.Minute), 1)
		require.Greater(tc, time.Since(start), baseline+45*time.Millisecond)
		e, err := undo(tc.Context())
		require.NoError(tc, err)
		require.Regexp(tc, `^[1-9][0-9]* segments? delayed$`, e.Text)
	})
}

func TestContextDeadlineBoundsWaitForMachineLock(t *testing.T) {
	withCluster(t, 1, nil, func(tc testCluster) {
		m := tc.machines[0]
		m.lifecycleLock <- struct{}{}
		ctx, cancel := context.WithTimeout(tc.Context(), time.Second)
		defer cancel()
		_, err := tc.Kill(ctx, "n1")
		require.ErrorIs(tc, err, context.DeadlineExceeded)
		require.ErrorIs(tc, tc.Boot(ctx, "n1"), context.DeadlineExceeded)
		m.unlock()
	})
}

// If a crashed process leaked a goroutine, the synctest bubble would not finish.
func TestRepeatedCrashesLoseNoDataAndLeakNoGoroutines(t *testing.T) {
	withCluster(t, 3, []string{"replication", "sync", "copies", "2", "flush", "sync"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		var acked []string
		for i := range 30 {
			n := tc.Nodes()[i%3]
			var err error
			switch i % 2 {
			case 0:
				_, err = tc.Kill(tc.Context(), n)
			default:
				_, err = tc.CutPower(tc.Context(), n)
			}
			require.NoError(tc, err)
			time.Sleep(time.Second)
			tc.boot(n)
			tc.awaitState("n1", "leader", isLeader)
			acked = append(acked, tc.send(cl, 10*i, 10, 10*time.Second)...)
		}
		require.Greater(tc, len(acked), 200)
		got := make(map[string]bool)
		for _, v := range tc.readAll() {
			got[v] = true
		}
		for _, v := range acked {
			require.True(tc, got[v], "%s is lost", v)
		}
	})
}

func TestNumberFormatting(t *testing.T) {
	for n, want := range map[int64]string{0: "0", 7: "7", 999: "999", 1000: "1,000", 18432: "18,432", 1234567: "1,234,567"} {
		require.Equal(t, want, text.Thousands(n))
	}
	require.Equal(t, "1 file", text.Count(1, "file"))
	require.Equal(t, "0 files", text.Count(0, "file"))
}
