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
	"github.com/assay-project/assay/internal/netsim"
	"github.com/assay-project/assay/internal/vfs"
)

// copied is longer than the time between two copies of offsets, and between two writes.
const copied = 6 * time.Second

// sideCluster is nodes with a topic t of 100 messages, which group g reads. Nodes count from 1.
type sideCluster struct {
	*testing.T
	nw    *netsim.Network
	cfg   Config
	nodes map[int32]*Node
	disks map[int32]*vfs.Disk
	dials atomic.Int64
	opens uint64 // gives each start of a node its own seed
}

// withSide runs f with a cluster. Its setup is a mode, and options; offsets=side is the default.
func withSide(t *testing.T, size int32, setup string, f func(c *sideCluster)) {
	t.Helper()
	t.Run(setup, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := &sideCluster{T: t, nw: netsim.New(1, netsim.Config{}), nodes: make(map[int32]*Node), disks: make(map[int32]*vfs.Disk)}
			defer c.nw.Close()
			words := strings.Fields(setup)
			c.cfg = Config{Cluster: "test", Mode: words[0], Options: map[string]string{"offsets": "side", "group.initial.rebalance.delay.ms": "0"}}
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

func (c *sideCluster) open(id int32) (*Node, error) {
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

func (c *sideCluster) start(ids ...int32) {
	for _, id := range ids {
		n, err := c.open(id)
		require.NoError(c, err)
		require.NoError(c, n.Start(c.Context()))
		c.nodes[id] = n
	}
	time.Sleep(5 * time.Second)
}

func (c *sideCluster) stop(ids ...int32) {
	for _, id := range ids {
		require.NoError(c, c.nodes[id].Stop(context.Background()))
		delete(c.nodes, id)
	}
}

// cut cuts a node off from all others.
func (c *sideCluster) cut(id int32) (heal func() netsim.Counts) {
	name := fmt.Sprint("n", id)
	return c.nw.Shape([]netsim.Rule{{From: name, Loss: 1}, {To: name, Loss: 1}})
}

// kill ends a node so that nothing of its stop reaches its disk or other nodes.
func (c *sideCluster) kill(id int32) {
	defer c.cut(id)()
	c.disks[id], _ = c.disks[id].Image(vfs.KeepCache)
	_ = c.nodes[id].Stop(context.Background()) // its disk is gone
	delete(c.nodes, id)
}

func (c *sideCluster) produce(count int) {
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

// coordinator returns the node that serves the group, as the last running node says.
func (c *sideCluster) coordinator() int32 {
	for range 100 {
		id, err := c.nodes[slices.Max(slices.Collect(maps.Keys(c.nodes)))].groups.Find(c.Context(), "g")
		if err == nil && c.nodes[id] != nil && c.fetchAt(id).ErrorCode == 0 {
			return id
		}
		time.Sleep(200 * time.Millisecond)
	}
	require.Fail(c, "no node coordinates the group")
	return 0
}

func (c *sideCluster) serve(id int32, req kmsg.Request) kmsg.Response {
	return c.nodes[id].groups.Serve(c.Context(), coordinator.Client{ID: "test"}, req)
}

func (c *sideCluster) fetchAt(id int32) *kmsg.OffsetFetchResponse {
	req := &kmsg.OffsetFetchRequest{Version: 7, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	return c.serve(id, req).(*kmsg.OffsetFetchResponse)
}

func (c *sideCluster) offset() int {
	return int(c.fetchAt(c.coordinator()).Topics[0].Partitions[0].Offset)
}

func (c *sideCluster) commitAs(member string, generation int32, offset int64) error {
	topics := []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	resp := c.serve(c.coordinator(), &kmsg.OffsetCommitRequest{Version: 9, Group: "g", MemberID: member, Generation: generation, Topics: topics})
	return kerr.ErrorForCode(resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

func (c *sideCluster) commit(offset int64) { require.NoError(c, c.commitAs("", -1, offset)) }

func (c *sideCluster) hasFile(id int32) bool {
	names, err := c.disks[id].List()
	require.NoError(c, err)
	return slices.Contains(names, coordinator.SideFile)
}

func TestSideOffsetsAfterAFailover(t *testing.T) {
	for setup, want := range map[string]int{
		"dledger": 10, "dledger reverse-sync=true": 10, "dledger offsets=log": 20,
		"master-slave failover=controller all-ack=true": 10, "master-slave follower-read=true": 10,
	} {
		withSide(t, 3, setup, func(c *sideCluster) {
			c.commit(10)
			time.Sleep(copied + time.Second)
			c.commit(20)
			first := c.coordinator()
			c.kill(first)
			require.Equal(c, want, c.offset())

			c.start(first)
			c.commit(30)
			c.stop(c.coordinator())
			require.Equal(c, 30, c.offset(), "a clean stop loses nothing")
		})
	}
}

func TestReturningLeaderSetsOffsetsBack(t *testing.T) {
	for setup, want := range map[string]int{"master-slave follower-read=true": 10, "master-slave follower-read=true reverse-sync=true": 20} {
		withSide(t, 3, setup, func(c *sideCluster) {
			c.commit(10)
			c.stop(1)
			require.EqualValues(c, 2, c.coordinator())
			require.Equal(c, kerr.NotCoordinator.Code, c.fetchAt(3).ErrorCode)
			c.commit(20)
			c.start(1)
			require.EqualValues(c, 1, c.coordinator())
			require.Equal(c, kerr.NotCoordinator.Code, c.fetchAt(2).ErrorCode)
			require.Equal(c, want, c.offset())

			time.Sleep(copied)
			c.kill(1)
			require.Equal(c, want, c.offset(), "the follower has the leader's table")
		})
	}
}

func TestFollowerActsOnlyIfItServesConsumers(t *testing.T) {
	withSide(t, 2, "master-slave replication=sync", func(c *sideCluster) {
		c.commit(10)
		c.stop(1)
		require.Equal(c, kerr.NotCoordinator.Code, c.fetchAt(2).ErrorCode)
		_, err := c.cfg.Promote(c.Context(), protocol.PromoteRequest{}, c.nw.Host("operator").Dial)
		require.NoError(c, err)
		require.Equal(c, 10, c.offset())
	})
}

func TestReverseSyncWithASilentFollower(t *testing.T) {
	withSide(t, 2, "master-slave follower-read=true reverse-sync=true", func(c *sideCluster) {
		c.commit(10)
		c.stop(1)
		c.commit(20)
		c.stop(2)
		c.start(1)
		require.Equal(c, 10, c.offset(), "the leader does not wait for ever")
		c.start(2)
		require.Equal(c, 20, c.offset(), "what comes late is taken")

		c.stop(1)
		c.commit(40)
		c.stop(2)
		c.start(1)
		c.commit(30)
		c.start(2)
		require.Equal(c, 30, c.offset(), "unless the group has committed since")
	})
}

func TestSideFileIsWrittenEveryFewSeconds(t *testing.T) {
	withSide(t, 1, "master-slave", func(c *sideCluster) {
		c.commit(10)
		time.Sleep(copied)
		c.commit(20)
		c.kill(1)
		c.start(1)
		require.Equal(c, 10, c.offset())

		c.disks[1].SetFull(true)
		c.commit(30)
		time.Sleep(copied)
		c.disks[1].SetFull(false)
		time.Sleep(copied)
		c.kill(1)
		c.start(1)
		require.Equal(c, 30, c.offset(), "a write that failed is repeated")

		c.commit(40)
		c.disks[1].SetFull(true)
		c.stop(1) // without an error
		c.disks[1].SetFull(false)
		c.start(1)
		require.Equal(c, 30, c.offset())
	})
}

func TestLostSideFile(t *testing.T) {
	flip := func(d *vfs.Disk) error { return d.FlipBit(coordinator.SideFile, 30, 1) }
	for _, harm := range []func(*vfs.Disk) error{flip, func(d *vfs.Disk) error { return d.Remove(coordinator.SideFile) }} {
		withSide(t, 2, "master-slave", func(c *sideCluster) {
			c.commit(10)
			c.stop(1)
			require.NoError(c, harm(c.disks[1]))
			c.start(1)
			require.Equal(c, 10, c.offset())

			c.stop(1, 2)
			require.NoError(c, harm(c.disks[1]))
			c.start(1)
			require.Equal(c, -1, c.offset())
			c.start(2)
			require.Equal(c, 10, c.offset(), "an empty table does not replace that of a follower that was away")
		})
	}
	withSide(t, 1, "master-slave", func(c *sideCluster) {
		c.commit(10)
		c.stop(1)
		require.NoError(c, flip(c.disks[1]))
		_, err := c.open(1)
		require.ErrorContains(c, err, "no other node has a copy: restore the file offsets")
	})
}

// New messages get the offsets of lost ones. A group whose offset stayed would skip them.
func TestSideOffsetsGoBackWithTheLog(t *testing.T) {
	withSide(t, 2, "master-slave reverse-sync=true", func(c *sideCluster) {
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
		require.Equal(c, 100, c.offset())
	})
	withSide(t, 1, "master-slave", func(c *sideCluster) {
		c.commit(120) // as if the leader had lost its last 20 messages with the power
		c.stop(1)
		c.start(1)
		c.produce(30)
		require.Equal(c, 100, c.offset())
	})
}

// The table has a static member's former process. Its present one must not be fenced for good, and
// the former one must not commit.
func TestMembersJoinAgainWhenTheTableGoesBack(t *testing.T) {
	classic := func(c *sideCluster, _ string) (string, int32) {
		at, protocols := c.coordinator(), []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		j := c.serve(at, &kmsg.JoinGroupRequest{Version: 9, Group: "g", InstanceID: new("i"), SessionTimeoutMillis: 600000, ProtocolType: "consumer", Protocols: protocols}).(*kmsg.JoinGroupResponse)
		require.Zero(c, j.ErrorCode)
		require.Zero(c, c.serve(at, &kmsg.SyncGroupRequest{Version: 3, Group: "g", MemberID: j.MemberID, Generation: j.Generation}).(*kmsg.SyncGroupResponse).ErrorCode)
		return j.MemberID, j.Generation
	}
	consumer := func(c *sideCluster, id string) (string, int32) {
		resp := c.serve(c.coordinator(), &kmsg.ConsumerGroupHeartbeatRequest{
			Version: 1, Group: "g", MemberID: id, InstanceID: new("i"), SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		}).(*kmsg.ConsumerGroupHeartbeatResponse)
		require.Zero(c, resp.ErrorCode)
		return id, resp.MemberEpoch
	}
	for _, join := range []func(*sideCluster, string) (string, int32){classic, consumer} {
		withSide(t, 1, "master-slave", func(c *sideCluster) {
			former, before := join(c, "a")
			require.NoError(c, c.commitAs(former, before, 10))
			c.stop(1)
			c.start(1)
			require.ErrorIs(c, c.commitAs(former, before, 15), kerr.UnknownMemberID)
			present, after := join(c, "b")
			require.Greater(c, after, before)
			require.Equal(c, 10, c.offset())
			require.NoError(c, c.commitAs(present, after, 20))
		})
	}
}

func TestSideCostsNothingWithoutGroups(t *testing.T) {
	withSide(t, 2, "master-slave follower-read=true", func(c *sideCluster) {
		before := c.dials.Load()
		c.serve(2, &kmsg.ListGroupsRequest{})
		time.Sleep(copied)
		require.Equal(c, before, c.dials.Load())
		c.stop(1, 2)
		require.False(c, c.hasFile(1) || c.hasFile(2))

		c.start(1, 2)
		before = c.dials.Load()
		c.commit(10)
		time.Sleep(2 * copied)
		require.Greater(c, c.dials.Load(), before)
		require.True(c, c.hasFile(1) && c.hasFile(2))
	})
}

func TestSwitchingWhereOffsetsAre(t *testing.T) {
	restart := func(c *sideCluster, offsets string) {
		c.stop(1)
		c.cfg.Options["offsets"] = offsets
		c.start(1)
	}
	for _, setup := range []string{"master-slave offsets=log", "master-slave offsets=log offsets.topic.num.partitions=1"} {
		withSide(t, 1, setup, func(c *sideCluster) {
			c.commit(10)
			restart(c, "side")
			_, err := c.nodes[1].groups.Find(c.Context(), "g")
			require.ErrorContains(c, err, "set offsets=log, or delete that topic")
			require.Equal(c, kerr.CoordinatorNotAvailable.Code, c.fetchAt(1).ErrorCode)
			restart(c, "log")
			require.Equal(c, 10, c.offset())
		})
	}
	withSide(t, 1, "master-slave offsets=log", func(c *sideCluster) {
		restart(c, "side") // it had no group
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
