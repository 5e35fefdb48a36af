package node

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/coordinator"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/internal/simulation/netsim"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

// syncWait is longer than the intervals at which the side store replicates its offsets and writes
// them to disk.
const syncWait = 6 * time.Second

// simCluster is a simulated cluster for testing the side store, which keeps consumer offsets
// outside the log (offsets=side). It has a topic t with 100 messages, which group g consumes. Node
// ids start at 1.
type simCluster struct {
	*testing.T
	nw    *netsim.Network
	cfg   Config
	nodes map[int32]*Node
	disks map[int32]*vfs.Disk
	dials atomic.Int64
	opens uint64 // gives each start of a node its own seed
}

// withSideCluster is withCluster with offsets=side. In master-slave mode, it has RocketMQ's defaults.
func withSideCluster(t *testing.T, size int32, spec string, f func(c *simCluster)) {
	t.Helper()
	mode, options, _ := strings.Cut(spec, " ")
	if mode == ModeMasterSlave {
		mode += " preset=vendor"
	}
	withCluster(t, size, mode+" offsets=side "+options, f)
}

// withCluster runs f as a subtest with a new cluster, whose topic t has 100 messages. spec is a mode
// followed by name=value options.
func withCluster(t *testing.T, size int32, spec string, f func(c *simCluster)) {
	t.Helper()
	t.Run(spec, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := &simCluster{T: t, nw: netsim.New(1, netsim.Config{}), nodes: make(map[int32]*Node), disks: make(map[int32]*vfs.Disk)}
			defer c.nw.Close()
			words := strings.Fields(spec)
			c.cfg = Config{Cluster: "test", Mode: words[0], Options: map[string]string{"group.initial.rebalance.delay.ms": "0"}}
			for _, word := range words[1:] {
				name, value, _ := strings.Cut(word, "=")
				c.cfg.Options[name] = value
			}
			for id := int32(1); id <= size; id++ {
				c.cfg.Nodes = append(c.cfg.Nodes, replication.Member{ID: id, Kafka: fmt.Sprintf("n%d:9092", id), Peer: fmt.Sprintf("n%d:9093", id)})
				c.disks[id] = vfs.NewDisk(uint64(id), vfs.DiskOptions{})
			}
			defer func() { c.stop(slices.Sorted(maps.Keys(c.nodes))...) }()
			c.start(slices.Sorted(maps.Keys(c.disks))...)
			_, _, err := c.nodes[1].broker.CreateTopic(t.Context(), replication.TopicSpec{Name: "t", Partitions: 1})
			require.NoError(t, err)
			c.produce(100)
			f(c)
		})
	})
}

func (c *simCluster) open(id int32) (*Node, error) {
	cfg, host := c.cfg, c.nw.Host(fmt.Sprint("n", id))
	cfg.ID, cfg.Listen, cfg.Peer = id, cfg.Nodes[id-1].Kafka, cfg.Nodes[id-1].Peer
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		c.dials.Add(1)
		return host.Dial(ctx, network, addr)
	}
	c.opens++
	random := rand.New(rand.NewPCG(uint64(id), c.opens))
	return New(cfg, Env{FS: c.disks[id], Listen: host.Listen, Dial: dial, Rand: random, Logger: slog.New(slog.DiscardHandler)})
}

func (c *simCluster) start(ids ...int32) {
	for _, id := range ids {
		n, err := c.open(id)
		require.NoError(c, err)
		require.NoError(c, n.Start(c.Context()))
		c.nodes[id] = n
	}
	time.Sleep(5 * time.Second)
}

func (c *simCluster) stop(ids ...int32) {
	for _, id := range ids {
		require.NoError(c, c.nodes[id].Stop(context.Background()))
		delete(c.nodes, id)
	}
}

// isolate partitions a node from all other hosts.
func (c *simCluster) isolate(id int32) (heal func() netsim.Counts) {
	name := fmt.Sprint("n", id)
	return c.nw.Shape([]netsim.Rule{{From: name, Loss: 1}, {To: name, Loss: 1}})
}

// kill simulates a process crash: the node's shutdown reaches neither its disk nor other nodes.
func (c *simCluster) kill(id int32) {
	defer c.isolate(id)()
	c.disks[id], _ = c.disks[id].Image(vfs.KeepCache)
	_ = c.nodes[id].Stop(context.Background()) // may fail, because the disk was detached
	delete(c.nodes, id)
}

func (c *simCluster) produce(count int) {
	cl, err := kgo.NewClient(kgo.SeedBrokers("n1:9092"), kgo.Dialer(c.nw.Host("client").Dial), kgo.DisableIdempotentWrite())
	require.NoError(c, err)
	defer cl.Close()
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: "t"}
	}
	require.NoError(c, cl.ProduceSync(c.Context(), records...).FirstErr())
	time.Sleep(time.Second)
}

// awaitCoordinator waits until the group has a working coordinator, and returns its id. It queries
// the running node with the highest id.
func (c *simCluster) awaitCoordinator() int32 {
	for range 100 {
		id, err := c.nodes[slices.Max(slices.Collect(maps.Keys(c.nodes)))].groups.Find(c.Context(), "g")
		if err == nil && c.nodes[id] != nil && c.fetchOffsetFrom(id).ErrorCode == 0 {
			return id
		}
		time.Sleep(200 * time.Millisecond)
	}
	require.Fail(c, "no node coordinates the group")
	return 0
}

func (c *simCluster) serve(id int32, req kmsg.Request) kmsg.Response {
	return c.nodes[id].groups.Serve(c.Context(), coordinator.Client{ID: "test"}, req)
}

func (c *simCluster) fetchOffsetFrom(id int32) *kmsg.OffsetFetchResponse {
	req := &kmsg.OffsetFetchRequest{Version: 7, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	return c.serve(id, req).(*kmsg.OffsetFetchResponse)
}

func (c *simCluster) committedOffset() int {
	return int(c.fetchOffsetFrom(c.awaitCoordinator()).Topics[0].Partitions[0].Offset)
}

func (c *simCluster) commitAs(member string, generation int32, offset int64) error {
	topics := []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	resp := c.serve(c.awaitCoordinator(), &kmsg.OffsetCommitRequest{Version: 9, Group: "g", MemberID: member, Generation: generation, Topics: topics})
	return kerr.ErrorForCode(resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

func (c *simCluster) commit(offset int64) { require.NoError(c, c.commitAs("", -1, offset)) }

func (c *simCluster) hasOffsetsFile(id int32) bool {
	names, err := c.disks[id].List()
	require.NoError(c, err)
	return slices.Contains(names, coordinator.SideFile)
}

func TestSideOffsetsAfterAFailover(t *testing.T) {
	for spec, want := range map[string]int{
		"dledger": 10, "dledger reverse-sync=true": 10, "dledger offsets=log": 20,
		"master-slave failover=controller all-ack=true": 10, "master-slave follower-read=true": 10,
	} {
		withSideCluster(t, 3, spec, func(c *simCluster) {
			c.commit(10)
			time.Sleep(syncWait + time.Second)
			c.commit(20)
			first := c.awaitCoordinator()
			c.kill(first)
			require.Equal(c, want, c.committedOffset())

			c.start(first)
			c.commit(30)
			c.stop(c.awaitCoordinator())
			require.Equal(c, 30, c.committedOffset(), "a clean stop loses nothing")
		})
	}
}

func TestRestartedLeaderRewindsOffsetsWithoutReverseSync(t *testing.T) {
	for spec, want := range map[string]int{"master-slave follower-read=true": 10, "master-slave follower-read=true reverse-sync=true": 20} {
		withSideCluster(t, 3, spec, func(c *simCluster) {
			c.commit(10)
			c.stop(1)
			require.EqualValues(c, 2, c.awaitCoordinator())
			require.Equal(c, kerr.NotCoordinator.Code, c.fetchOffsetFrom(3).ErrorCode)
			c.commit(20)
			c.start(1)
			require.EqualValues(c, 1, c.awaitCoordinator())
			require.Equal(c, kerr.NotCoordinator.Code, c.fetchOffsetFrom(2).ErrorCode)
			require.Equal(c, want, c.committedOffset())

			time.Sleep(syncWait)
			c.kill(1)
			require.Equal(c, want, c.committedOffset(), "the follower has the leader's offsets")
		})
	}
}

func TestFollowerCoordinatesOnlyWithFollowerReads(t *testing.T) {
	withSideCluster(t, 2, "master-slave replication=sync", func(c *simCluster) {
		c.commit(10)
		c.stop(1)
		require.Equal(c, kerr.NotCoordinator.Code, c.fetchOffsetFrom(2).ErrorCode)
		_, err := c.cfg.Promote(c.Context(), protocol.PromoteRequest{}, c.nw.Host("operator").Dial)
		require.NoError(c, err)
		require.Equal(c, 10, c.committedOffset())
	})
}

func TestReverseSyncWithUnavailableFollower(t *testing.T) {
	withSideCluster(t, 2, "master-slave follower-read=true reverse-sync=true", func(c *simCluster) {
		c.commit(10)
		c.stop(1)
		c.commit(20)
		c.stop(2)
		c.start(1)
		require.Equal(c, 10, c.committedOffset(), "the leader does not wait forever")
		c.start(2)
		require.Equal(c, 20, c.committedOffset(), "a late follower's offsets are adopted")

		c.stop(1)
		c.commit(40)
		c.stop(2)
		c.start(1)
		c.commit(30)
		c.start(2)
		require.Equal(c, 30, c.committedOffset(), "a late follower's offsets do not override a newer commit")
	})
}

func TestSideFileIsWrittenEveryFewSeconds(t *testing.T) {
	withSideCluster(t, 1, "master-slave", func(c *simCluster) {
		c.commit(10)
		time.Sleep(syncWait)
		c.commit(20)
		c.kill(1)
		c.start(1)
		require.Equal(c, 10, c.committedOffset())

		c.disks[1].SetFull(true)
		c.commit(30)
		time.Sleep(syncWait)
		c.disks[1].SetFull(false)
		time.Sleep(syncWait)
		c.kill(1)
		c.start(1)
		require.Equal(c, 30, c.committedOffset(), "a failed write is retried")

		c.commit(40)
		c.disks[1].SetFull(true)
		c.stop(1) // must succeed despite the full disk
		c.disks[1].SetFull(false)
		c.start(1)
		require.Equal(c, 30, c.committedOffset())
	})
}

func TestCorruptOrMissingSideFile(t *testing.T) {
	flipBit := func(d *vfs.Disk) error { return d.FlipBit(coordinator.SideFile, 30, 1) }
	for _, damage := range []func(*vfs.Disk) error{flipBit, func(d *vfs.Disk) error { return d.Remove(coordinator.SideFile) }} {
		withSideCluster(t, 2, "master-slave", func(c *simCluster) {
			c.commit(10)
			c.stop(1)
			require.NoError(c, damage(c.disks[1]))
			c.start(1)
			require.Equal(c, 10, c.committedOffset())

			c.stop(1, 2)
			require.NoError(c, damage(c.disks[1]))
			c.start(1)
			require.Equal(c, -1, c.committedOffset())
			c.start(2)
			require.Equal(c, 10, c.committedOffset(), "an empty store does not overwrite the offsets of a follower that was down")
		})
	}
	withSideCluster(t, 1, "master-slave", func(c *simCluster) {
		c.commit(10)
		c.stop(1)
		require.NoError(c, flipBit(c.disks[1]))
		_, err := c.open(1)
		require.ErrorContains(c, err, "no other node has a copy: restore the file offsets")
	})
}

// After a truncation, new messages reuse the offsets of the lost ones. A group would skip them
// unless its committed offset is rewound.
func TestSideOffsetsRewindAfterLogTruncation(t *testing.T) {
	withSideCluster(t, 2, "master-slave reverse-sync=true", func(c *simCluster) {
		c.commit(10)
		c.stop(2)
		c.produce(20)
		c.commit(120)
		c.stop(1)
		c.start(2)
		_, err := c.cfg.Promote(c.Context(), protocol.PromoteRequest{Force: true}, c.nw.Host("operator").Dial)
		require.NoError(c, err)
		c.start(1)
		c.produce(30)
		c.stop(2)
		_, err = c.cfg.Promote(c.Context(), protocol.PromoteRequest{Force: true}, c.nw.Host("operator").Dial)
		require.NoError(c, err)
		require.Equal(c, 100, c.committedOffset())
	})
	withSideCluster(t, 1, "master-slave", func(c *simCluster) {
		c.commit(120) // as if a power failure had lost the last 20 messages
		c.stop(1)
		c.start(1)
		c.produce(30)
		require.Equal(c, 100, c.committedOffset())
	})
}

// The reloaded store may describe an old instance of a static member. The new instance must not be
// fenced permanently, and the old one must not be able to commit.
func TestMembersRejoinAfterSideStoreReload(t *testing.T) {
	joinClassicGroup := func(c *simCluster, _ string) (string, int32) {
		coordinatorID, protocols := c.awaitCoordinator(), []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		j := c.serve(coordinatorID, &kmsg.JoinGroupRequest{Version: 9, Group: "g", InstanceID: new("i"), SessionTimeoutMillis: 600000, ProtocolType: "consumer", Protocols: protocols}).(*kmsg.JoinGroupResponse)
		require.Zero(c, j.ErrorCode)
		require.Zero(c, c.serve(coordinatorID, &kmsg.SyncGroupRequest{Version: 3, Group: "g", MemberID: j.MemberID, Generation: j.Generation}).(*kmsg.SyncGroupResponse).ErrorCode)
		return j.MemberID, j.Generation
	}
	joinConsumerGroup := func(c *simCluster, id string) (string, int32) {
		resp := c.serve(c.awaitCoordinator(), &kmsg.ConsumerGroupHeartbeatRequest{
			Version: 1, Group: "g", MemberID: id, InstanceID: new("i"), SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		}).(*kmsg.ConsumerGroupHeartbeatResponse)
		require.Zero(c, resp.ErrorCode)
		return id, resp.MemberEpoch
	}
	for _, join := range []func(*simCluster, string) (string, int32){joinClassicGroup, joinConsumerGroup} {
		withSideCluster(t, 1, "master-slave", func(c *simCluster) {
			oldMember, oldGeneration := join(c, "a")
			require.NoError(c, c.commitAs(oldMember, oldGeneration, 10))
			c.stop(1)
			c.start(1)
			require.ErrorIs(c, c.commitAs(oldMember, oldGeneration, 15), kerr.UnknownMemberID)
			newMember, newGeneration := join(c, "b")
			require.Greater(c, newGeneration, oldGeneration)
			require.Equal(c, 10, c.committedOffset())
			require.NoError(c, c.commitAs(newMember, newGeneration, 20))
		})
	}
}

func TestSideStoreIsIdleWithoutGroups(t *testing.T) {
	withSideCluster(t, 2, "master-slave follower-read=true", func(c *simCluster) {
		before := c.dials.Load()
		c.serve(2, &kmsg.ListGroupsRequest{})
		time.Sleep(syncWait)
		require.Equal(c, before, c.dials.Load())
		c.stop(1, 2)
		require.False(c, c.hasOffsetsFile(1) || c.hasOffsetsFile(2))

		c.start(1, 2)
		before = c.dials.Load()
		c.commit(10)
		time.Sleep(2 * syncWait)
		require.Greater(c, c.dials.Load(), before)
		require.True(c, c.hasOffsetsFile(1) && c.hasOffsetsFile(2))
	})
}

func TestSwitchingOffsetStorage(t *testing.T) {
	restart := func(c *simCluster, offsets string) {
		c.stop(1)
		c.cfg.Options["offsets"] = offsets
		c.start(1)
	}
	for _, spec := range []string{"master-slave offsets=log", "master-slave offsets=log offsets.topic.num.partitions=1"} {
		withSideCluster(t, 1, spec, func(c *simCluster) {
			c.commit(10)
			restart(c, "side")
			_, err := c.nodes[1].groups.Find(c.Context(), "g")
			require.ErrorContains(c, err, "set offsets=log, or delete that topic")
			require.Equal(c, kerr.CoordinatorNotAvailable.Code, c.fetchOffsetFrom(1).ErrorCode)
			restart(c, "log")
			require.Equal(c, 10, c.committedOffset())
		})
	}
	withSideCluster(t, 1, "master-slave offsets=log", func(c *simCluster) {
		restart(c, "side") // allowed, because no group exists yet
		c.commit(10)
		c.stop(1)
		c.cfg.Options["offsets"] = "log"
		_, err := c.open(1)
		require.ErrorContains(c, err, "the configuration lacks offsets=side")
		require.NoError(c, c.disks[1].Remove(coordinator.SideFile))
		c.start(1)
		c.commit(20)

		c.cfg.Options["reverse-sync"] = "true"
		_, err = c.open(1)
		require.ErrorContains(c, err, "reverse-sync=true needs offsets=side")
		c.cfg.Mode, c.cfg.Options = ModeISR, map[string]string{"offsets": "side"}
		_, err = c.open(1)
		require.ErrorContains(c, err, `unknown option "offsets"`)
	})
}
