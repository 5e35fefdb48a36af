package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/internal/netsim"
	"github.com/assay-project/assay/internal/vfs"
)

const session = 2 * time.Second

// node is a machine with a controller and a broker that has no logs.
type node struct {
	w      *world
	id     int32
	disk   *vfs.Disk
	host   *netsim.Host
	port   *peer.Port
	c      *Controller
	link   *Link
	cancel context.CancelFunc
	ended  chan struct{}

	mu    sync.Mutex // guards what follows
	known *Cluster
	epoch int64
}

// world is a cluster of such nodes.
type world struct {
	t       *testing.T
	net     *netsim.Network
	rng     *rand.Rand
	members []Member
	nodes   []*node
	killed  []*node // they still run, against nothing
}

// inWorld runs f with n nodes that have a topic of one partition with three replicas.
func inWorld(t *testing.T, n int, f func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, net: netsim.New(1, netsim.Config{}), rng: rand.New(rand.NewPCG(1, 2))}
		defer w.net.Close()
		for i := range n {
			w.members = append(w.members, Member{Node: int32(i + 1), Addr: fmt.Sprintf("n%d:9093", i+1)})
			w.nodes = append(w.nodes, &node{w: w, id: int32(i + 1), disk: vfs.NewDisk(uint64(i), vfs.DiskOptions{})})
		}
		for _, n := range w.nodes {
			n.start()
		}
		defer func() {
			for _, n := range w.nodes {
				if n.c != nil {
					n.disk.Detach()
					n.stop()
				}
			}
			for _, n := range w.killed {
				n.stop()
			}
		}()
		w.until("all brokers are in the cluster", func() bool {
			c := w.nodes[0].cluster()
			for _, m := range w.members {
				if !c.Alive(m.Node) {
					return false
				}
			}
			return true
		})
		_, why := w.nodes[0].link.Do(context.Background(), Command{Create: &Creation{ID: topic, Name: "t", Partitions: [][]int32{{1, 2, 3}}}})
		require.Nil(t, why)
		f(w)
	})
}

func (n *node) start() {
	n.host = n.w.net.Host(fmt.Sprintf("n%d", n.id))
	logger := slog.New(slog.DiscardHandler)
	if os.Getenv("ASSAY_TEST_LOG") != "" {
		logger = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("node", n.id)
	}
	ask := func(ctx context.Context, to Member, req Request) (resp Response, err error) {
		return resp, n.port.Call(ctx, to.Node, to.Addr, req, &resp)
	}
	var err error
	n.c, err = Open(Config{
		Consensus: consensus.Options{Heartbeat: 400 * time.Millisecond, Election: 400 * time.Millisecond, Lease: 300 * time.Millisecond, Commit: 20 * time.Millisecond, SegmentBytes: 4096},
		Defaults:  Defaults{MinISR: 2}, Session: session, Balance: true, Cluster: "test", Node: n.id, Members: n.w.members, FS: n.disk,
		Dial: func(ctx context.Context, to consensus.ID, addr string) (*peer.Conn, error) {
			return n.port.DialDisk(ctx, to.Node, to.Disk, addr)
		},
		Ask: ask, Rand: rand.New(rand.NewPCG(n.w.rng.Uint64(), 1)), Logger: logger,
	})
	require.NoError(n.w.t, err)
	disk := n.c.Server().ID().Disk
	c := n.c
	n.port = peer.New(peer.Config{Cluster: "test", Node: n.id, Disk: disk, Most: 100, Dial: n.host.Dial, Logger: logger, Serve: func(conn *peer.Conn) error { return serve(c, conn) }})
	l, err := n.host.Listen("tcp", ":9093")
	require.NoError(n.w.t, err)
	require.NoError(n.w.t, n.c.Start())
	n.port.Listen(l)
	process := uuid.UUID{}
	for i := range process {
		process[i] = byte(n.w.rng.Uint32())
	}
	n.link = NewLink(LinkConfig{
		Broker: n.id, Process: process, Disk: disk, Session: session, Controllers: n.w.members, Ask: ask, Logger: logger,
		Changed: func(c *Cluster, _, epoch int64) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.known, n.epoch = c, epoch
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	n.cancel, n.ended = cancel, ended
	link := n.link
	go func() {
		defer close(ended)
		link.Run(ctx)
	}()
}

func serve(c *Controller, conn *peer.Conn) error {
	for {
		typ, body, err := conn.Read(func(typ byte) int {
			if typ == peer.Request {
				return peer.MaxJSON
			}
			return consensus.Limit(typ)
		})
		if err != nil {
			return err
		}
		if typ != peer.Request {
			return c.Server().Serve(conn, typ, body)
		}
		var req Request
		if err := peer.DecodeJSON(body, &req); err != nil {
			return err
		}
		if err := conn.SendJSON(peer.Response, c.Answer(context.Background(), req)); err != nil {
			return err
		}
	}
}

func (n *node) stop() {
	n.cancel()
	_ = n.c.Close() // of a node that was killed, the disk is gone
	n.port.Close()
	<-n.ended
}

// crash ends a node at once. With an empty disk it comes back as another one.
func (w *world) crash(id int32, emptied bool) {
	n := w.nodes[id-1]
	n.host.PowerOff()
	w.killed = append(w.killed, n)
	mode := vfs.PowerLoss
	if emptied {
		mode = vfs.Empty
	}
	disk, _ := n.disk.Image(mode)
	w.nodes[id-1] = &node{w: w, id: id, disk: disk}
}

func (n *node) cluster() *Cluster {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.known == nil {
		return New()
	}
	return n.known
}

func (n *node) partition() Partition {
	if t := n.cluster().Topics[topic]; t != nil {
		return *t.Partitions[0]
	}
	return Partition{}
}

func (w *world) until(what string, f func() bool) {
	w.t.Helper()
	for range 3000 {
		if f() {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	require.Fail(w.t, "not in 30 virtual seconds: "+what)
}

// active returns the active controller, 0 for none.
func (w *world) active() int32 {
	best, term := int32(0), uint32(0)
	for _, n := range w.nodes {
		if n.c == nil {
			continue
		}
		if l := n.c.Leadership(); l.Ready && l.Term > term {
			best, term = n.id, l.Term
		}
	}
	return best
}

// cut keeps a node from all others.
func (w *world) cut(id int32) (undo func()) {
	var rules []netsim.Rule
	for _, m := range w.members {
		a, b := fmt.Sprintf("n%d", id), fmt.Sprintf("n%d", m.Node)
		if a != b {
			rules = append(rules, netsim.Rule{From: a, To: b, Drop: true}, netsim.Rule{From: b, To: a, Drop: true})
		}
	}
	heal := w.net.Shape(rules)
	return func() { heal() }
}

// A broker that ends loses what it leads, within the session and a moment, and a new process of it
// is another one.
func TestSession(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.until("everybody knows the leader", func() bool { return w.nodes[1].partition().Leader == 1 && w.nodes[2].partition().Leader == 1 })
		before, since := w.nodes[1].partition(), time.Now()
		w.crash(1, false)
		w.until("another one leads", func() bool { return w.nodes[1].partition().Leader == 2 && w.nodes[2].partition().Leader == 2 })
		// The controllers may have to elect one of them first.
		require.Less(t, time.Since(since), 2*session+time.Second)
		p := w.nodes[1].partition()
		require.Greater(t, p.LeaderEpoch, before.LeaderEpoch)
		require.Equal(t, []int32{2, 3}, p.ISR)
		w.nodes[0].start()
		w.until("it is back", func() bool { return w.nodes[0].cluster().Alive(1) })
		require.Equal(t, []int32{2, 3}, w.nodes[0].partition().ISR, "it joins when it has copied the log")
	})
}

// The broker that ends together with the active controller is out as soon as any other: the next
// controller goes on with its session.
func TestSessionGoesOn(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.until("somebody is active", func() bool { return w.active() != 0 })
		old, since := w.active(), time.Now()
		w.crash(old, false)
		w.until("its broker is out", func() bool { return !w.nodes[old%3].cluster().Alive(old) })
		require.Less(t, time.Since(since), session+session/5)
	})
}

// A former controller that follows the new one is alive. Its broker may spend half a session on a
// silent node, and must not be fenced before that one.
func TestFormerControllerGetsItsSession(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.until("somebody is active", func() bool { return w.active() != 0 })
		old := w.nodes[w.active()-1]
		next := w.nodes[old.id%3]
		w.crash(next.id%3+1, false)
		require.NoError(t, old.c.server.Transfer(w.t.Context(), next.c.server.ID()))
		w.until("the next one is active", func() bool { return w.active() == next.id })
		now := time.Now().Add(session) // as if the election had taken long
		next.c.mu.Lock()
		defer next.c.mu.Unlock()
		next.c.before = old.id
		next.c.sessionsBegin(now)
		require.Equal(t, now, next.c.sessions[old.id])
	})
}

// The preferred leader of a partition gets it back after a while.
func TestBalance(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.until("everybody knows the leader", func() bool { return w.nodes[1].partition().Leader == 1 })
		_, why := w.nodes[0].link.Do(context.Background(), Command{Elect: &Election{Topic: topic, Broker: 2}})
		require.Nil(t, why)
		w.until("another one leads", func() bool { return w.nodes[1].partition().Leader == 2 })
		time.Sleep(balanceGap)
		w.until("the preferred one does", func() bool { return w.nodes[1].partition().Leader == 1 })
	})
}

// A process that takes the place of one before is not trusted with that one's epoch, however fast
// it is.
func TestFastRestart(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.until("everybody knows the leader", func() bool { return w.nodes[2].partition().Leader == 1 })
		before := w.nodes[2].partition()
		w.crash(1, false)
		w.nodes[0].start()
		w.until("it is back", func() bool { return w.nodes[0].cluster().Alive(1) })
		require.Greater(t, w.nodes[0].partition().LeaderEpoch, before.LeaderEpoch)
	})
}

// Another controller takes over, and no broker pays for it.
func TestControllerFailover(t *testing.T) {
	for _, cut := range []bool{false, true} {
		t.Run(fmt.Sprintf("cut=%t", cut), func(t *testing.T) {
			inWorld(t, 5, func(w *world) {
				w.until("somebody is active", func() bool { return w.active() != 0 })
				old := w.active()
				zombie := w.nodes[old-1]
				heal := func() {}
				if cut {
					heal = w.cut(old)
				} else {
					w.crash(old, false)
				}
				w.until("another one is", func() bool { return w.active() != old && w.active() != 0 })
				other := w.nodes[old%5]
				second := uuid.UUID{2}
				_, why := other.link.Do(context.Background(), Command{Create: &Creation{ID: second, Name: "second", Partitions: [][]int32{{other.id}}}})
				require.Nil(t, why)
				if cut { // what it decides is void
					p := Process{Broker: other.id, Epoch: zombie.c.log.start.cluster.Brokers[other.id].Epoch}
					_, why := zombie.c.Do(context.Background(), Command{Fence: &p})
					require.NotNil(t, why)
				}
				heal()
				for _, n := range w.nodes {
					if n.id != old {
						w.until("the others know the topic", func() bool { return n.cluster().Topics[second] != nil })
						require.True(t, n.cluster().Alive(other.id))
					}
				}
				if cut {
					w.until("it is back in the cluster", func() bool { return zombie.cluster().Alive(old) && zombie.cluster().Topics[second] != nil })
				}
			})
		})
	}
}

// A controller whose place was taken, and that has not heard of it, tells no broker of an older
// cluster than the broker knows: that one would follow, or be, a leader of before.
func TestOlderCluster(t *testing.T) {
	inWorld(t, 5, func(w *world) {
		w.until("somebody is active", func() bool { return w.active() != 0 })
		old := w.nodes[w.active()-1]
		defer w.cut(old.id)()
		old.c.mu.Lock()
		cluster, _ := old.c.log.committed()
		newer := old.c.log.place()
		old.c.mu.Unlock()
		newer.Term++
		asking := w.nodes[old.id%5].id
		resp := old.c.Answer(context.Background(), Request{Heartbeat: &Heartbeat{Process: Process{Broker: asking, Epoch: cluster.Brokers[asking].Epoch}, Have: newer}})
		require.NotNil(t, resp.Refused)
		require.Equal(t, kerr.NotController.Code, resp.Refused.Code)
		require.Nil(t, resp.Update)
	})
}

// A controller that has lost its disk is taken in again by itself.
func TestEmptiedController(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.crash(3, true)
		w.nodes[2].start()
		w.until("it is a member again", func() bool { return w.nodes[2].c.Server().IsMember() })
		w.until("and its broker in the cluster", func() bool { return w.nodes[2].cluster().Alive(3) })
		require.NotContains(t, w.nodes[2].partition().ISR, int32(3), "it has nothing")
		w.crash(1, false)
		w.until("it counts: the two others agree", func() bool { return !w.nodes[2].cluster().Alive(1) })
	})
}

// A refusal has Kafka's code, and comes from what is committed.
func TestRefusals(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		do := func(cmd Command) error {
			if _, why := w.nodes[1].link.Do(context.Background(), cmd); why != nil {
				return why
			}
			return nil
		}
		require.ErrorIs(t, do(Command{Create: &Creation{ID: uuid.UUID{9}, Name: "t", Partitions: [][]int32{{1}}}}), kerr.TopicAlreadyExists)
		require.ErrorIs(t, do(Command{Create: &Creation{ID: uuid.UUID{9}, Name: "u", Partitions: [][]int32{{1, 9}}}}), kerr.InvalidReplicaAssignment)
		require.ErrorIs(t, do(Command{}), kerr.InvalidRequest)
		require.ErrorIs(t, do(Command{Delete: &uuid.UUID{9}}), kerr.UnknownTopicID)
		var refusal *Refusal
		require.True(t, errors.As(do(Command{Fence: &Process{Broker: 1, Epoch: 3}}), &refusal))
		require.Equal(t, kerr.StaleBrokerEpoch.Code, refusal.Code)
	})
}

// A controller that goes on alone does not know of the latest epochs: it gives none of them again.
func TestEpochsAfterRecover(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.until("the last one knows the leader", func() bool { return w.nodes[2].partition().Leader == 1 })
		heal := w.cut(3)
		w.until("the others agree", func() bool { return w.active() != 0 && w.active() != 3 && !w.nodes[0].cluster().Alive(3) })
		for i := range 20 {
			_, why := w.nodes[0].link.Do(context.Background(), Command{Elect: &Election{Topic: topic, Broker: int32(2 - i%2)}})
			require.Nil(t, why)
		}
		w.until("it is known", func() bool { return w.nodes[1].partition().LeaderEpoch > 20 })
		lost, had := w.nodes[1].partition(), w.nodes[2].partition()
		require.Less(t, had.LeaderEpoch, lost.LeaderEpoch)
		w.crash(1, true)
		w.crash(2, true)
		heal()
		w.until("nobody can be elected", func() bool { return w.nodes[2].c.Recover() == nil })
		w.until("it tells its broker", func() bool { return w.nodes[2].partition().Epoch != had.Epoch })
		now := w.nodes[2].partition()
		require.Greater(t, now.LeaderEpoch, lost.LeaderEpoch)
		require.Greater(t, now.Epoch, lost.Epoch)
	})
}

// Two that go on alone from the same state give different epochs.
func TestEpochsOfTwoRecoveries(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		var had Partition
		w.until("all know the same", func() bool {
			had = w.nodes[0].partition()
			return had.Leader == 1 && w.nodes[2].partition().Epoch == had.Epoch
		})
		var epochs []int32
		for _, n := range []int32{1, 2, 3} {
			w.cut(n)
		}
		for _, n := range []int{0, 2} {
			w.until("nobody can be elected", func() bool { return w.nodes[n].c.Recover() == nil })
			w.until("it tells its broker", func() bool { return w.nodes[n].partition().Epoch > had.Epoch+leapBy/2 })
			epochs = append(epochs, w.nodes[n].partition().LeaderEpoch)
		}
		require.Greater(t, max(epochs[0]-epochs[1], epochs[1]-epochs[0]), int32(1000), "%v", epochs)
	})
}

// Old commands are removed, on every controller. Who starts, or comes with an empty disk, knows the
// same without them.
func TestOldCommandsAreRemoved(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		for i := range 200 {
			_, why := w.nodes[0].link.Do(context.Background(), Command{Elect: &Election{Topic: topic, Broker: int32(2 - i%2)}})
			require.Nil(t, why)
		}
		for _, n := range w.nodes {
			w.until("its log begins later", func() bool { return n.c.Server().Log().Start().Position > 4096 })
			require.Less(t, n.c.Server().Log().End()-n.c.Server().Log().Start().Position, int64(5*4096))
		}
		want := w.nodes[0].partition()
		w.crash(2, false)
		w.nodes[1].start()
		w.crash(3, true)
		w.nodes[2].start()
		for _, n := range w.nodes {
			w.until("it knows the partition", func() bool { return n.partition().LeaderEpoch >= want.LeaderEpoch })
			require.Equal(t, want.Replicas, n.partition().Replicas)
		}
		w.until("all count again", func() bool { return w.nodes[2].c.Server().IsMember() })
	})
}

// A broker repeats an accepted heartbeat without a pause, so a node that no longer waits for
// updates must reject it.
func TestStoppingControllerRejectsHeartbeats(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		w.until("a controller is active", func() bool { return w.active() != 0 })
		c := w.nodes[w.active()-1].c
		c.mu.Lock()
		cluster, _ := c.log.committed()
		req := Request{Heartbeat: &Heartbeat{Process: Process{Broker: 1, Epoch: cluster.Brokers[1].Epoch}, Have: c.log.place()}}
		c.mu.Unlock()
		stopped, stop := context.WithCancel(context.Background())
		stop()
		require.Equal(w.t, notActive(consensus.ErrNotLeader), c.Answer(stopped, req).Refused)
		require.Nil(w.t, c.Answer(context.Background(), req).Refused)
	})
}
