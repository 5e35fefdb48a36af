package consensus

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/internal/netsim"
	"github.com/assay-project/assay/internal/trials"
	"github.com/assay-project/assay/internal/vfs"
)

// TestLateSnapshotTakesNothing: a snapshot may have been on its way for so long that the follower
// has everything since, and has removed the beginning of its own log. It must not go back to the
// snapshot: others have counted on what it has.
func TestLateSnapshotTakesNothing(t *testing.T) {
	inGroup(t, 3, 1, small(), func(g *cluster) {
		g.up()
		lead := g.leader()
		late := g.another(lead.id)           // it gets a late snapshot
		third := g.another(lead.id, late.id) // it is away meanwhile
		lead.fill(0, 3)
		g.same()
		lead.trim()
		// What the leader sends to who is behind at this moment.
		meta, content, err := snapshots{lead.s}.Open(ownSnapshot)
		require.NoError(t, err)
		data, err := io.ReadAll(content)
		require.NoError(t, err)
		term := lead.s.Term()

		heal := g.cut(third.id)
		lead.fill(10, 5)
		g.until("the follower has everything", func() bool { return late.s.store.committed() == lead.s.store.committed() })
		require.Greater(t, late.trim().Ordinal, int64(meta.Index))
		require.Equal(t, term, lead.s.Term())

		req := &raft.InstallSnapshotRequest{
			SnapshotVersion: meta.Version, Term: term, LastLogIndex: meta.Index, LastLogTerm: meta.Term, Size: meta.Size,
			Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex,
		}
		_ = lead.s.running().trans.InstallSnapshot(raft.ServerID(late.s.ID().String()), raft.ServerAddress(g.member(late.id).Addr), req,
			&raft.InstallSnapshotResponse{}, bytes.NewReader(data))
		time.Sleep(100 * time.Millisecond)
		// Of the three, the two with those messages lose a process each, and one of them comes
		// back.
		g.crash(vfs.KeepCache, lead.id, late.id)
		g.start(late.id)
		heal()
		said := g.leader().said()
		for i := range 5 {
			require.Contains(t, said, long(10+i), "it was acknowledged")
		}
	})
}

// TestLateTransferOfAnOldTerm: a request to take over may arrive when somebody else leads, who has
// asked nobody. His followers break their promise all the same.
func TestLateTransferOfAnOldTerm(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		var hold atomic.Bool
		g.wrap = func(c net.Conn) net.Conn { return held{Conn: c, hold: &hold} }
		g.up()
		first := g.leader()
		old := g.another(first.id)
		next := g.another(first.id, old.id)
		require.NoError(t, first.say("one"))
		hold.Store(true)
		require.Error(t, first.s.Transfer(context.Background(), next.s.ID()))
		g.until("the leader goes on", func() bool { return first.say("two") == nil })
		heal := g.cut(first.id)
		g.until("another one leads", func() bool { return old.leading().Ready || next.leading().Ready })
		heal()
		if next.leading().Ready { // it is to be the other one
			old.usurp()
			g.until("the other one leads", func() bool { return old.leading().Ready })
		}
		require.NoError(t, old.say("three"))
		time.Sleep(time.Second)
		require.True(t, old.s.leased())
		g.deaf(old.id, 250*time.Millisecond)
		hold.Store(false) // now the first leader's request arrives
		time.Sleep(100 * time.Millisecond)
		if next.leading().Ready {
			require.NoError(t, next.say("four"))
			require.True(t, old.leading().Ready, "it has not heard of that")
			require.Error(t, old.s.Confirm(context.Background(), time.Now(), true), "it answers readers without what was acknowledged")
		}
	})
}

// TestRemovedBeforeItIsCommitted: the leader tells a member that it is removed, and nobody else,
// and is gone. The others are a majority of those who were members, and none of them ever leads.
func TestRemovedBeforeItIsCommitted(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		lead := g.leader()
		away := g.another(lead.id)
		removed := g.another(lead.id, away.id)
		require.NoError(t, lead.say("one"))
		g.same()
		heal := g.cut(away.id)
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		defer cancel()
		require.Error(t, lead.s.Remove(ctx, removed.s.ID()), "nobody confirms it")
		g.crash(vfs.KeepCache, lead.id)
		heal()
		require.Contains(t, g.leader().said(), "one")
	})
}

// TestBeginInterrupted: the node that begins the group may crash at any step of it. It begins
// again, or goes on.
func TestBeginInterrupted(t *testing.T) {
	for left := range 24 {
		inGroup(t, 3, uint64(left+1), usual(), func(g *cluster) {
			g.start(2, 3)
			g.start(1)
			g.crash(vfs.KeepCache, 1) // it has a name
			g.members[1].steps = newSteps(1 << 20)
			g.start(1)
			g.members[1].steps.left.Store(int64(left))
			first := []Member{g.member(1), g.member(2), g.member(3)}
			one := g.members[1].s
			go func() { _ = one.Begin(first) }()
			time.Sleep(100 * time.Millisecond)
			g.crash(vfs.PowerLoss, 1)
			g.start(1)
			if !g.members[1].s.Begun() { // as dledger asks
				require.NoError(t, g.members[1].s.Begin(first))
			}
			for range 500 {
				if g.someLeader() != nil {
					return
				}
				time.Sleep(10 * time.Millisecond)
			}
			t.Errorf("after %d steps: nobody leads: begun %v, members %v, vote %+v", left, g.members[1].s.Begun(), g.members[1].s.Members(), g.members[1].s.vote.get())
		})
	}
}

// TestFirstStartInterrupted: a new node may crash at any step of its first start.
func TestFirstStartInterrupted(t *testing.T) {
	for _, mode := range []vfs.ImageMode{vfs.KeepCache, vfs.PowerLoss} {
		for left := range 40 {
			inGroup(t, 1, uint64(left+1), usual(), func(g *cluster) {
				g.members[1].steps = newSteps(left)
				_ = g.tryStart(1)
				g.crash(mode, 1)
				if err := g.tryStart(1); err != nil {
					t.Errorf("mode %d, after %d steps: %v", mode, left, err)
				}
			})
		}
	}
}

// TestHeartbeatWhileItVotes: a member is about to vote, and its disk works on that. Meanwhile it
// tells the old leader that it follows him, who relies on that for as long as a lease takes.
func TestHeartbeatWhileItVotes(t *testing.T) {
	tried := 0
	one := func(g *cluster) {
		t := g.t
		g.up()
		old := g.leader()
		require.NoError(t, old.say("one"))
		g.same()
		a := g.another(old.id)
		b := g.another(old.id, a.id)
		for _, m := range []*member{a, b} {
			m.disk.SetLatency(vfs.Latency{SyncMin: 20 * time.Millisecond, SyncMax: 20 * time.Millisecond})
		}
		// The leader hears one of them late, and the other one not at all. Then it is not heard by
		// anybody, which it learns late, too.
		for range 8 { // the delays add up
			g.net.Shape([]netsim.Rule{{From: hostOf(a.id), To: hostOf(old.id), DelayMin: 100 * time.Millisecond, DelayMax: 100 * time.Millisecond}})
			time.Sleep(500 * time.Millisecond)
		}
		heal := g.net.Shape([]netsim.Rule{{From: hostOf(b.id), To: hostOf(old.id), Drop: true}, {From: hostOf(old.id), To: hostOf(b.id), Drop: true}})
		time.Sleep(2 * time.Second)
		require.True(t, old.leading().Ready)
		g.net.Shape([]netsim.Rule{{From: hostOf(old.id), To: hostOf(a.id), Drop: true}})
		term := old.s.Term()
		next, voter := a, b
		g.until("one of them asks the other one for its vote, whose disk works on that", func() bool {
			time.Sleep(time.Millisecond)
			if b.s.Term() > term {
				next, voter = b, a
			}
			return next.s.Term() > term && voter.s.Term() == term && len(voter.s.vote.turn) == 1
		})
		if next != a || !old.leading().Ready {
			return // the old leader has noticed, or the wrong one was first
		}
		tried++
		heal() // now the old leader is heard by the one who is asked for its vote
		_ = old.s.Confirm(context.Background(), time.Now(), false)
		g.cut(old.id)
		g.until("another one leads", func() bool { return a.leading().Ready || b.leading().Ready })
		if b.leading().Ready {
			next = b
		}
		require.NoError(t, next.say("two"))
		require.Error(t, old.s.Confirm(context.Background(), time.Now(), true), "it answers readers without what was acknowledged")
	}
	for seed := range 12 {
		inGroup(t, 3, uint64(seed+1), usual(), one)
	}
	require.Positive(t, tried)
}

// slowLog is a log that is busy when it is told of an end of leadership.
type slowLog struct {
	slog.Handler
	late *atomic.Bool
}

func (l slowLog) Enabled(context.Context, slog.Level) bool { return true }
func (l slowLog) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "no longer leads the group") && l.late.CompareAndSwap(true, false) {
		time.Sleep(2 * time.Second)
	}
	return nil
}

// TestLeadershipIsToldInOrder: a member that loses the leadership and gets it back may be late with
// telling its owner of the former. The owner must not be left with that.
func TestLeadershipIsToldInOrder(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		var late atomic.Bool
		g.edit = func(cfg *Config) {
			if cfg.Node == 1 {
				cfg.Logger = slog.New(slowLog{slog.DiscardHandler, &late})
			}
		}
		g.up()
		takesOver := func(m *member) { // who lacks an entry is not elected, and tries again
			g.until("it leads", func() bool {
				if !m.s.Leading() {
					m.usurp()
					time.Sleep(200 * time.Millisecond)
				}
				return m.s.Leading() && m.leading().Ready
			})
		}
		one := g.members[1]
		takesOver(one)
		late.Store(true)
		takesOver(g.members[2])
		takesOver(one)
		time.Sleep(5 * time.Second)
		require.True(t, one.s.Leading())
		require.True(t, one.leading().Ready, "it leads, and its owner does not know")
	})
}

// TestRemovedUpToTheNextOne: the leader has removed exactly the entry that a member needs next.
func TestRemovedUpToTheNextOne(t *testing.T) {
	inGroup(t, 3, 1, small(), func(g *cluster) {
		g.up()
		lead := g.leader()
		lead.fill(0, 3)
		g.same()
		late := g.another(lead.id).id
		g.crash(vfs.KeepCache, late)
		lead.fill(3, 2) // each in a segment for itself
		others := g.others(late)
		trimTo := func(ordinal int64) {
			g.until("both know that all is committed", func() bool {
				end := uint64(g.leader().s.Log().Tail().Ordinal)
				return g.members[others[0]].s.store.committed() == end && g.members[others[1]].s.store.committed() == end
			})
			for _, id := range others {
				at, err := g.members[id].s.Log().EntryAt(ordinal)
				require.NoError(t, err)
				require.NoError(t, g.members[id].trimTo(at))
			}
		}
		tail := lead.s.Log().Tail().Ordinal
		trimTo(tail - 2) // where the late one ends
		g.crash(vfs.KeepCache, others...)
		g.start(others...)
		trimTo(tail - 1)
		g.start(late)
		require.Len(t, g.same(), 5)
	})
}

// TestCloseWhileMembersChange: a server is closed right when a change of its members is committed.
func TestCloseWhileMembersChange(t *testing.T) {
	for seed := range 10 {
		inGroup(t, 1, uint64(seed+1), usual(), func(g *cluster) {
			var busy atomic.Bool
			g.edit = func(cfg *Config) { cfg.Owner = busyOwner{cfg.Owner, &busy} }
			g.up()
			m := g.members[1]
			busy.Store(true)
			go func() { _ = m.say("one") }()
			time.Sleep(time.Millisecond)
			go func() { _ = m.s.Add(context.Background(), Member{ID: ID{Node: 2, Disk: "x"}, Addr: "n2:9093"}) }()
			time.Sleep(3 * time.Millisecond)
			delete(g.members, 1)
			m.port.Close()
			closed := make(chan error)
			go func() { closed <- m.s.Close() }()
			select {
			case <-closed:
			case <-time.After(time.Minute):
				panic("it does not close") // the bubble cannot end either
			}
		})
	}
}

// busyOwner takes some milliseconds for a commit.
type busyOwner struct {
	Owner
	busy *atomic.Bool
}

func (o busyOwner) Commit(position int64, term uint32) {
	if o.busy.CompareAndSwap(true, false) {
		time.Sleep(10 * time.Millisecond)
	}
	o.Owner.Commit(position, term)
}

// TestReadersAndASilentMember: readers ask all members again and again, also one that does not
// answer.
func TestReadersAndASilentMember(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		var open, most atomic.Int64
		g.edit = func(cfg *Config) {
			dial := cfg.Dial
			cfg.Dial = func(ctx context.Context, to ID, addr string) (*peer.Conn, error) {
				n := open.Add(1)
				defer open.Add(-1)
				if n > most.Load() {
					most.Store(n)
				}
				return dial(ctx, to, addr)
			}
		}
		g.up()
		lead := g.leader()
		g.cut(g.another(lead.id).id)
		for start := time.Now(); time.Since(start) < time.Second; {
			require.NoError(t, lead.s.Confirm(context.Background(), time.Now(), false))
		}
		require.Less(t, most.Load(), int64(50), "connections that are being opened at the same time")
	})
}

// TestLateFirstEntries: a new member got its log by a snapshot. Then the first entries arrive that
// the leader had sent it before.
func TestLateFirstEntries(t *testing.T) {
	inGroup(t, 4, 1, small(), func(g *cluster) {
		g.upWith(1, 2, 3)
		lead := g.leader()
		lead.fill(0, 3)
		late := raft.AppendEntriesRequest{Term: lead.s.Term()}
		for i := range 3 {
			e := new(raft.Log)
			require.NoError(t, lead.s.store.GetLog(uint64(i+1), e))
			late.Entries = append(late.Entries, e)
		}
		lead.trim()
		go func() { _ = lead.s.Add(context.Background(), g.member(4)) }()
		g.soon(func() bool { return g.members[4].s.Log().Start().Ordinal > 0 })
		_ = lead.s.running().trans.AppendEntries(raft.ServerID(g.members[4].s.ID().String()), raft.ServerAddress(g.member(4).Addr), &late, &raft.AppendEntriesResponse{})
		time.Sleep(100 * time.Millisecond)
		require.NoError(t, g.members[4].s.Err())
	})
}

// slowReads is a disk on which the next read of the log takes long.
type slowReads struct {
	vfs.FS
	next *atomic.Bool
}

func (s slowReads) Open(name string, create bool) (vfs.File, error) {
	f, err := s.FS.Open(name, create)
	if err != nil || !strings.HasSuffix(name, ".seg") {
		return f, err
	}
	return slowFile{f, s.next}, nil
}

type slowFile struct {
	vfs.File
	next *atomic.Bool
}

func (f slowFile) ReadAt(b []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(b, off)
	if f.next.CompareAndSwap(true, false) {
		time.Sleep(10 * time.Second)
	}
	return n, err
}

// TestReadWhileItIsCut: entries are read for a follower while the log is cut. They must not be
// remembered as what the log has.
func TestReadWhileItIsCut(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		var slow atomic.Bool
		g.edit = func(cfg *Config) { cfg.FS = slowReads{cfg.FS, &slow} }
		g.up()
		old := g.leader()
		require.NoError(t, old.say("one"))
		g.same()
		heal := g.cut(old.id)
		go func() { _ = old.say("lost") }()
		time.Sleep(2 * time.Second) // the others have elected somebody else
		lead := g.leader()
		require.NotEqual(t, old.id, lead.id)
		require.NoError(t, lead.say("two"))
		at := uint64(old.s.Log().Tail().Ordinal)
		old.s.store.unload() // as after a restart
		slow.Store(true)
		var e raft.Log
		read := make(chan error)
		go func() { read <- old.s.store.GetLog(at, &e) }() // as its replication does
		time.Sleep(time.Millisecond)
		heal()
		require.NoError(t, <-read)
		g.same()
		for i := range 60 { // which drive the entry out of memory
			require.NoError(t, lead.say(fmt.Sprint(i, strings.Repeat("-", 100<<10))))
		}
		g.same()
		var has, should raft.Log
		require.NoError(t, old.s.store.GetLog(at, &has))
		lead.s.store.unload()
		require.NoError(t, lead.s.store.GetLog(at, &should))
		require.Equal(t, should.Term, has.Term, "it would give others an entry that was taken away")
	})
}

// TestLeaderGoneAmidASnapshot: the leader loses its power while it sends a snapshot. Who gets that
// is needed for an election.
func TestLeaderGoneAmidASnapshot(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		lead := g.leader()
		require.NoError(t, lead.say("one"))
		g.same()
		to := g.another(lead.id)
		r := peer.Remote{Addr: g.member(to.id).Addr, Dial: lead.host.Dial, Hello: peer.Hello{
			Cluster: "test", From: lead.id, FromDisk: lead.s.ID().Disk, To: to.id, ToDisk: to.s.ID().Disk,
		}}
		c, err := r.Open(context.Background())
		require.NoError(t, err)
		members := lead.s.store.latest()
		require.NoError(t, c.Send(MsgSnapshot, encodeSnapshot(&raft.InstallSnapshotRequest{
			Term: lead.s.Term(), LastLogIndex: 100, LastLogTerm: lead.s.Term(), ConfigurationIndex: 1, Size: 1 << 20, Configuration: members.servers,
		})...))
		time.Sleep(10 * time.Millisecond)
		start := time.Now()
		g.crash(vfs.PowerLoss, lead.id)
		g.leader()
		require.Less(t, time.Since(start), 5*time.Second)
	})
}

// TestRemoveWhileAnotherIsDown: one of three is down, and the leader is asked to remove another
// one. Then it would depend on the one that is down, and the two that are there, which were a
// majority, could do nothing any more.
func TestRemoveWhileAnotherIsDown(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		lead := g.leader()
		down := g.another(lead.id)
		other := g.another(lead.id, down.id)
		g.crash(vfs.KeepCache, down.id)
		time.Sleep(time.Second)
		require.NoError(t, lead.say("one"))
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		require.Error(t, lead.s.Remove(ctx, other.s.ID()))
		require.NoError(t, g.leader().say("two"))
	})
}

// TestServeWhileItCloses: a connection comes in right when the server has ended.
func TestServeWhileItCloses(t *testing.T) {
	inGroup(t, 1, 1, usual(), func(g *cluster) {
		g.up()
		m := g.members[1]
		at, to := g.net.Host("elsewhere"), g.net.Host("there")
		l, err := to.Listen("tcp", ":1")
		require.NoError(t, err)
		served := make(chan error, 1)
		p := peer.New(peer.Config{Cluster: "test", Node: 1, Disk: m.s.ID().Disk, Most: 4, Dial: to.Dial, Logger: g.logger(1), Serve: func(c *peer.Conn) error {
			typ, body, err := c.Read(Limit)
			if err != nil {
				return err
			}
			m.s.mu.Lock()
			m.s.closed = true // as Close does, while this goroutine is on its way
			m.s.mu.Unlock()
			err = m.s.Serve(c, typ, body)
			served <- err
			return err
		}})
		p.Listen(l)
		c, err := peer.Remote{Addr: "there:1", Dial: at.Dial, Hello: peer.Hello{Cluster: "test", From: 2, FromDisk: "x", To: 1}}.Open(context.Background())
		require.NoError(t, err)
		require.NoError(t, c.Send(MsgVote, ballot{term: 1}.encode()))
		time.Sleep(time.Second)
		m.s.running().trans.close()
		select {
		case <-served:
			p.Close()
		case <-time.After(time.Minute):
			panic("it does not end") // the bubble cannot end either
		}
	})
}

// TestMembersComeAndGo: whatever happens to the nodes, what was acknowledged is there once, no disk
// is blamed, and in the end all of them are members again.
func TestMembersComeAndGo(t *testing.T) {
	trials.Integration(t, "long sweep")
	total := 0
	for seed := range trials.Seeds(12) {
		n := 3 + 2*(seed%2)
		inGroup(t, n, uint64(seed+1000), small(), func(g *cluster) {
			var did []string
			g.up()
			stop := g.load(3, 5*time.Millisecond)
			healthy := func(when string) {
				for _, id := range g.all() {
					if m := g.members[id]; m.s != nil && m.s.Err() != nil {
						t.Fatalf("seed %d, %s: node %d: %v\n%v", seed, when, id, m.s.Err(), did)
					}
				}
			}
			var heals []func()
			for range 40 {
				time.Sleep(time.Duration(g.rng.IntN(400)) * time.Millisecond)
				id := g.all()[g.rng.IntN(n)]
				m := g.members[id]
				what := g.rng.IntN(9)
				did = append(did, fmt.Sprint(what, "@", id))
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				switch what {
				case 0:
					heals = append(heals, g.cut(id))
				case 1, 2:
					for _, h := range heals {
						h()
					}
					heals = nil
				case 3:
					g.crash(vfs.KeepCache, id)
					time.Sleep(time.Duration(g.rng.IntN(2000)) * time.Millisecond)
					g.start(id)
				case 4:
					g.crash(vfs.PowerLoss, id)
					g.start(id)
				case 5:
					if l := g.someLeader(); l != nil {
						_ = l.s.Transfer(ctx, m.s.ID())
					}
				case 6, 7:
					_, _ = m.tryTrim()
				case 8:
					if l := g.someLeader(); l != nil {
						_ = l.s.Remove(ctx, m.s.ID())
						if l := g.someLeader(); l != nil {
							_ = l.s.Add(ctx, g.member(id))
						}
					}
				}
				cancel()
				healthy("amid")
			}
			for _, h := range heals {
				h()
			}
			said := stop()
			for _, id := range g.all() {
				g.until(fmt.Sprint("seed ", seed, " all are members: ", did), func() bool {
					ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
					defer cancel()
					healthy("end")
					l := g.someLeader()
					return l != nil && l.s.Add(ctx, g.member(id)) == nil
				})
			}
			has := map[string]int{}
			for _, x := range g.same() {
				has[x]++
			}
			for _, x := range said {
				if has[x] != 1 {
					t.Fatalf("seed %d: %q is there %d times: %v", seed, x, has[x], did)
				}
			}
			total += len(said)
		})
		if t.Failed() {
			return
		}
	}
	require.Positive(t, total)
}

// The library reads the entries of a request one by one, and this node's log may become the next
// leader's meanwhile. A follower that has not heard of that leader would take a mixture of the two.
func TestRequestOfTwoLogs(t *testing.T) {
	entries := func(terms ...uint64) (all []*raft.Log) {
		for _, term := range terms {
			all = append(all, &raft.Log{Term: term, Data: []byte("x")})
		}
		return all
	}
	for _, c := range []struct {
		what   string
		before uint64
		terms  []uint64
		want   error
	}{
		{"its own log", 2, []uint64{2, 3, 4, 4}, nil},
		{"the next leader's entry behind its own", 4, []uint64{5}, errReplaced},
		{"what that leader had of before", 4, []uint64{3}, errReplaced},
		{"the log changed between two entries", 2, []uint64{4, 3}, errReplaced},
	} {
		err := (&transport{}).trim("n2", &raft.AppendEntriesRequest{Term: 4, PrevLogTerm: c.before, Entries: entries(c.terms...)})
		require.ErrorIs(t, err, c.want, c.what)
	}
}
