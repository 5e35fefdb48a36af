package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/isr"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// replicationModes lists the specs, for withCluster, of all ways to replicate.
func replicationModes() []string {
	return []string{ModeMasterSlave, ModeMasterSlave + " failover=controller", ModeISR, ModeDLedger}
}

func (c *simCluster) newClient(opts ...kgo.Opt) *kgo.Client {
	opts = append(opts, kgo.Dialer(c.nw.Host("client").Dial), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.SeedBrokers(c.nodes[slices.Min(slices.Collect(maps.Keys(c.nodes)))].cfg.Listen))
	cl, err := kgo.NewClient(opts...)
	require.NoError(c, err)
	return cl
}

// send writes one message with acks=all, and waits for at most 20 s.
func (c *simCluster) send(topic string) error {
	cl := c.newClient(kgo.DisableIdempotentWrite())
	defer cl.Close()
	ctx, cancel := context.WithTimeout(c.Context(), 20*time.Second)
	defer cancel()
	return cl.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr()
}

// requireMessages checks that a consumer reads count messages from topic t.
func (c *simCluster) requireMessages(count int) {
	c.Helper()
	cl := c.newClient(kgo.ConsumeTopics("t"))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(c.Context(), 30*time.Second)
	defer cancel()
	read := 0
	for read < count && ctx.Err() == nil {
		read += cl.PollFetches(ctx).NumRecords()
	}
	require.Equal(c, count, read)
}

// crashAll stops all running nodes at the same instant. Their disks keep what the mode says.
func (c *simCluster) crashAll(mode vfs.ImageMode) {
	for id := range c.nodes {
		defer c.isolate(id)()
		c.disks[id], _ = c.disks[id].Image(mode)
	}
	for _, n := range c.nodes {
		_ = n.Stop(context.Background()) // may fail, because the disk was detached
	}
	clear(c.nodes)
}

func TestDefaultsAcknowledgeNothingWithoutAFollower(t *testing.T) {
	for _, mode := range replicationModes() {
		withCluster(t, 2, mode, func(c *simCluster) {
			require.NoError(c, c.send("t"))
			cl := c.newClient()
			topics, err := kadm.NewClient(cl).ListTopics(c.Context(), "t")
			cl.Close()
			require.NoError(c, err)
			follower := 3 - topics["t"].Partitions[0].Leader
			c.kill(follower)
			require.Error(c, c.send("t"))
			c.start(follower)
			require.NoError(c, c.send("t"))
		})
	}
}

func TestDefaultsFlushTheOnlyCopyOfASingleNode(t *testing.T) {
	for _, mode := range replicationModes() {
		withCluster(t, 1, mode, func(c *simCluster) {
			require.NoError(c, c.send("t"))
			c.crashAll(vfs.DurableOnly)
			c.start(1)
			c.requireMessages(101)
		})
	}
}

// The first node keeps running with its original node list.
func TestDefaultsNeedTwoCopiesAfterASingleNodeHasGrown(t *testing.T) {
	for _, mode := range []string{ModeISR, ModeMasterSlave + " failover=controller"} {
		withCluster(t, 1, mode, func(c *simCluster) {
			for id := int32(2); id <= 3; id++ {
				member := replication.Member{ID: id, Kafka: fmt.Sprintf("n%d:9092", id), Peer: fmt.Sprintf("n%d:9093", id)}
				c.cfg.Nodes = append(slices.Clip(c.cfg.Nodes), member)
				c.disks[id] = vfs.NewDisk(uint64(id), vfs.DiskOptions{})
				c.start(id)
				operator := isr.Operator{Members: c.cfg.Nodes, Dial: c.nw.Host("admin").Dial}
				ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
				require.NoError(c, operator.Add(ctx, id))
				cancel()
			}
			require.NoError(c, c.send("t"), "its only replica suffices")
			_, _, err := c.nodes[1].broker.CreateTopic(c.Context(), replication.TopicSpec{Name: "new", Partitions: 1})
			require.NoError(c, err)
			cl := c.newClient()
			defer cl.Close()
			topics, err := kadm.NewClient(cl).ListTopics(c.Context(), "new")
			require.NoError(c, err)
			require.Len(c, topics["new"].Partitions[0].Replicas, 3)

			// Nodes 1 and 3 remain a quorum of the controllers.
			_, _, err = c.nodes[1].broker.CreateTopic(c.Context(), replication.TopicSpec{Name: "pair", Partitions: 1, Replicas: [][]int32{{1, 2}}})
			require.NoError(c, err)
			require.NoError(c, c.send("pair"))
			c.kill(2)
			require.Error(c, c.send("pair"))
		})
	}
}

func TestStatedMinInSyncMustFitTheNodes(t *testing.T) {
	options := map[string]string{"failover": "controller", "min-in-sync": "2"}
	_, err := Config{ID: 1, Mode: ModeMasterSlave, Options: options, Nodes: []replication.Member{{ID: 1}}}.parseMode()
	require.ErrorContains(t, err, "min-in-sync=2 (want at most 1")
}

func TestDefaultsAcceptATopicWithOneReplica(t *testing.T) {
	withCluster(t, 3, ModeISR, func(c *simCluster) {
		spec := replication.TopicSpec{Name: "single", Partitions: 1, Replicas: [][]int32{{2}}}
		_, _, err := c.nodes[1].broker.CreateTopic(c.Context(), spec)
		require.NoError(c, err)
		require.NoError(c, c.send("single"))
	})
}

func TestDefaultsFollowTheSizeOfEachGroup(t *testing.T) {
	cfg := Config{Mode: ModeMasterSlave, Options: map[string]string{"groups": "2"}, Nodes: []replication.Member{{ID: 1}, {ID: 2}, {ID: 3, Group: 1}}}
	for id, want := range map[int32]string{1: "sync", 2: "sync", 3: "async"} {
		cfg.ID = id
		mode, err := cfg.parseMode()
		require.NoError(t, err)
		require.Equal(t, want, mode.optionValues["replication"], "node %d", id)
	}
}

// With the vendor's defaults, a killed cluster leaves unflushed records, stale high watermarks and
// followers that lag. The durable defaults serve every message, and keep it from then on.
func TestDefaultsOpenDataOfTheVendorPreset(t *testing.T) {
	for _, mode := range []string{ModeMasterSlave, ModeISR} {
		for _, down := range [][]int32{nil, {3}} {
			t.Run(fmt.Sprint("down ", down), func(t *testing.T) {
				withCluster(t, 3, mode+" preset=vendor", func(c *simCluster) {
					for _, id := range down {
						c.kill(id)
					}
					for range 10 {
						require.NoError(c, c.send("t"))
					}
					c.crashAll(vfs.KeepCache)
					delete(c.cfg.Options, "preset")
					c.start(1, 2, 3)
					c.requireMessages(110)
					c.crashAll(vfs.DurableOnly)
					c.start(1, 2, 3)
					require.NoError(c, c.send("t"))
					c.requireMessages(111)
				})
			})
		}
	}
}
