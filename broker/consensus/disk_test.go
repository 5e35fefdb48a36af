package consensus

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/trials"
	"github.com/assay-project/assay/internal/vfs"
)

// load has writers say words, with a gap between, until stop is called, which returns those that
// were acknowledged.
func (g *cluster) load(writers int, gap time.Duration) (stop func() []string) {
	var over atomic.Bool
	var wg sync.WaitGroup
	var mu sync.Mutex
	var said []string
	for w := range writers {
		wg.Go(func() {
			for i := 0; !over.Load(); i++ {
				text := fmt.Sprintf("w%d-%d", w, i)
				m := g.someLeader()
				if m == nil {
					time.Sleep(5 * time.Millisecond)
					continue
				}
				if err := m.say(text); err == nil && g.alive(m) {
					mu.Lock()
					said = append(said, text)
					mu.Unlock()
				}
				time.Sleep(gap)
			}
		})
	}
	return func() []string {
		over.Store(true)
		wg.Wait()
		return said
	}
}

func (g *cluster) someLeader() *member {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.members {
		if m.up.Load() && m.leading().Ready {
			return m
		}
	}
	return nil
}

// alive says whether a member has not crashed: what it answered then reached somebody.
func (g *cluster) alive(m *member) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.members[m.id] == m
}

// TestPowerLosses: whatever was acknowledged is there after losses of power, of one node or of all
// at once, on disks of which each is now faster and now slower than the others. The log is flushed
// while it is copied, so this holds only as long as an answer waits for the disk at both ends.
func TestPowerLosses(t *testing.T) {
	total := 0
	for seed := range trials.Seeds(6) {
		inGroup(t, 3, uint64(seed+1), usual(), func(g *cluster) {
			for _, id := range g.all() {
				g.members[id].disk.SetLatency(vfs.Latency{SyncMin: 200 * time.Microsecond, SyncMax: 8 * time.Millisecond})
			}
			g.up()
			stop := g.load(8, 100*time.Microsecond)
			for range 12 {
				time.Sleep(time.Duration(100+g.rng.IntN(900)) * time.Millisecond)
				ids := g.all()
				if m := g.someLeader(); m != nil && g.rng.IntN(2) == 0 {
					ids = []int32{m.id}
				}
				g.crash(vfs.PowerLoss, ids...)
				g.start(ids...)
			}
			said := stop()
			require.Empty(t, trials.Missing(g.same(), said), "seed %d", seed)
			total += len(said)
		})
	}
	require.Greater(t, total, 1000)
}

// TestOneVoter: with one voter the leader's own copy is a majority. Nothing is acknowledged
// before it is on the disk.
func TestOneVoter(t *testing.T) {
	for _, size := range []int{1, 2} {
		inGroup(t, size, 1, usual(), func(g *cluster) {
			for _, id := range g.all() {
				g.members[id].disk.SetLatency(vfs.Latency{SyncMin: 5 * time.Millisecond, SyncMax: 5 * time.Millisecond})
			}
			g.up()
			stop := g.load(4, time.Millisecond)
			time.Sleep(time.Second)
			lead := g.leader()
			for _, id := range g.others(lead.id) {
				require.NoError(t, lead.s.Remove(context.Background(), g.members[id].s.ID()))
			}
			time.Sleep(777 * time.Microsecond) // right after what was acknowledged with that
			g.crash(vfs.PowerLoss, g.all()...)
			said := stop()
			require.NotEmpty(t, said)
			g.start(lead.id)
			require.Empty(t, trials.Missing(g.leader().said(), said))
		})
	}
}

// TestDiskFails: a disk may refuse any of its steps. The node ends its part by itself, without a
// panic of the library, and the others go on. Nothing that it said since counts.
func TestDiskFails(t *testing.T) {
	failed := 0
	for left := 0; left < 120; left += 3 * trials.Fewer() {
		inGroup(t, 3, uint64(left+1), usual(), func(g *cluster) {
			g.up()
			stop := g.load(2, 10*time.Millisecond)
			time.Sleep(300 * time.Millisecond)
			m := g.leader()
			if left%2 == 0 {
				m = g.another(m.id)
			}
			g.crash(vfs.KeepCache, m.id)
			g.members[m.id].steps = newSteps(left)
			m = g.members[m.id]
			if err := g.tryStart(m.id); err != nil {
				require.ErrorIs(t, err, errStep)
				failed++
			} else {
				time.Sleep(2 * time.Second)
				if m.s.Err() != nil {
					<-m.s.Failed()
					require.Zero(t, m.leading())
					failed++
				}
			}
			require.NoError(t, g.leader().say("on"))
			g.crash(vfs.PowerLoss, m.id)
			g.start(m.id)
			said := stop()
			require.Empty(t, trials.Missing(g.same(), said))
		})
	}
	require.Greater(t, failed, 10/trials.Fewer())
}

// TestDiskHangs: a leader whose disk neither works nor fails does not keep the group from going on,
// and follows when the disk works again. Writes may hang as well, or go to the page cache as ever.
func TestDiskHangs(t *testing.T) {
	for _, writes := range []bool{true, false} {
		inGroup(t, 3, 1, usual(), func(g *cluster) {
			m := g.members[1]
			m.steps = newSteps(1 << 30)
			g.up()
			if lead := g.leader(); lead != m {
				require.NoError(t, lead.s.Transfer(context.Background(), m.s.ID()))
			}
			require.Same(t, m, g.leader())
			works := make(chan struct{})
			if writes {
				time.Sleep(time.Second) // everything is flushed: only the next write hangs
				m.disk.Freeze(true)
			}
			stop := g.load(2, 10*time.Millisecond)
			if !writes {
				m.steps.hangs.Store(&works)
			}
			g.until("another node leads, and this one knows", func() bool { return g.leader() != m && m.leading().Term == 0 })
			require.NoError(t, g.leader().say("on"))
			m.disk.Freeze(false)
			m.steps.hangs.Store(nil)
			close(works)
			said := stop()
			require.Empty(t, trials.Missing(g.same(), said))
			require.NoError(t, m.s.Err())
		})
	}
}

// TestFlushedFromNowOn: nodes that confirmed from page caches may flush from now on if they were
// stopped, and not if they were killed: nothing shows then that their logs are whole.
func TestFlushedFromNowOn(t *testing.T) {
	for _, stopped := range []bool{true, false} {
		opts := usual()
		opts.Unflushed = true
		inGroup(t, 3, 1, opts, func(g *cluster) {
			g.up()
			require.NoError(t, g.leader().say("kept"))
			if stopped {
				for _, id := range g.all() {
					require.NoError(t, g.members[id].s.Close())
				}
			}
			g.crash(vfs.PowerLoss, g.all()...)
			g.opts.Unflushed = false
			if !stopped {
				require.ErrorIs(t, g.tryStart(1), ErrDamaged)
				return
			}
			g.start(g.all()...)
			require.Equal(t, []string{"kept"}, g.leader().said())
		})
	}
}

// TestUnreadableLog: a bit flips in what a leader has to send, and has not in memory any more.
func TestUnreadableLog(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		lead := g.leader()
		late := g.another(lead.id)
		g.crash(vfs.KeepCache, late.id)
		for i := range 10 {
			require.NoError(t, lead.say(fmt.Sprint(i)))
		}
		lead.s.store.unload() // as a longer log does by itself
		for _, f := range lead.disk.Stat() {
			if strings.HasSuffix(f.Name, ".seg") {
				require.NoError(t, lead.disk.FlipBit(f.Name, f.Size/2, 1))
			}
		}
		g.start(late.id)
		<-lead.s.Failed()
		require.ErrorIs(t, lead.s.Err(), ErrFailed)
		next := g.leader()
		require.NotEqual(t, lead.id, next.id)
		require.NoError(t, next.say("on"))
		require.Len(t, next.said(), 11)
		require.ErrorIs(t, lead.say("refused"), ErrNotLeader)
	})
}

// Reads that fail are tried again for a while, but only once: else a stop would take that long for
// each entry.
func TestFailedServerWaitsForNoRead(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		m := g.leader()
		require.NoError(t, m.say("one"))
		m.disk.FailReads(1)
		start := time.Now()
		for range 3 {
			require.NoError(t, m.s.store.load(m.s.Committed(), &raft.Log{}))
		}
		require.ErrorIs(t, m.s.Err(), vfs.ErrRead)
		require.Equal(t, mostTries*retryGap, time.Since(start))
	})
}

// A server whose disk has failed cannot read its log, and answers its library with entries that say
// nothing. They go nowhere: the library would look for an earlier one for ever, in no time.
func TestNothingIsSentAfterAFailure(t *testing.T) {
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.up()
		m := g.leader()
		r, other := m.s.running(), g.another(m.id)
		req := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 1, Entries: []*raft.Log{{Index: 2, Term: 1}}}
		send := func() error {
			return r.trans.AppendEntries(raft.ServerID(other.s.ID().String()), raft.ServerAddress(g.member(other.id).Addr), req, &raft.AppendEntriesResponse{})
		}
		require.NoError(t, send(), "an entry that was removed is looked for")
		_ = m.s.fail("read the log", errDoubt)
		require.Error(t, send())
	})
}

// fillable is a file system that can report a full disk, while writes still succeed from its reserve.
type fillable struct {
	vfs.FS
	full atomic.Bool
}

func (f *fillable) Room() error {
	if f.full.Load() {
		return vfs.ErrNoSpace
	}
	return nil
}

// The successor must have the uncommitted entries too, or it can lose the election to the old leader.
func TestAFullLeaderReplicatesItsLastEntryBeforeTheHandover(t *testing.T) {
	const margin = 20 * time.Millisecond
	inGroup(t, 3, 1, usual(), func(g *cluster) {
		g.edit = func(cfg *Config) { cfg.FS, cfg.Yields = &fillable{FS: cfg.FS}, true }
		began := time.Now()
		g.up()
		old := g.leader()
		time.Sleep(hangTick - time.Since(began)%hangTick + margin)
		old.s.cfg.FS.(*fillable).full.Store(true)
		for range hangTicks { // a slow write spans each check of the disk
			require.NoError(t, old.say("fast"))
			time.Sleep(hangTick - time.Since(began)%hangTick - margin)
			old.disk.Freeze(true)
			time.AfterFunc(2*margin, func() { old.disk.Freeze(false) })
			require.NoError(t, old.say("slow"))
		}
		g.until("another node leads", func() bool { return g.leader() != old })
	})
}
