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

	"github.com/assay-project/assay/internal/simulation/vfs"
	"github.com/assay-project/assay/internal/testing/trials"
)

// startWriters starts concurrent writers that pause between writes. stop ends them and returns the
// acknowledged values.
func (g *testGroup) startWriters(writers int, pause time.Duration) (stop func() []string) {
	var stopped atomic.Bool
	var wg sync.WaitGroup
	var mu sync.Mutex
	var acked []string
	for w := range writers {
		wg.Go(func() {
			for i := 0; !stopped.Load(); i++ {
				text := fmt.Sprintf("w%d-%d", w, i)
				m := g.anyReadyLeader()
				if m == nil {
					time.Sleep(5 * time.Millisecond)
					continue
				}
				if err := m.write(text); err == nil && g.isAlive(m) {
					mu.Lock()
					acked = append(acked, text)
					mu.Unlock()
				}
				time.Sleep(pause)
			}
		})
	}
	return func() []string {
		stopped.Store(true)
		wg.Wait()
		return acked
	}
}

func (g *testGroup) anyReadyLeader() *testMember {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.members {
		if m.started.Load() && m.leadership().Ready {
			return m
		}
	}
	return nil
}

// isAlive reports whether m has not crashed. An acknowledgment from a crashed node would not reach
// a client.
func (g *testGroup) isAlive(m *testMember) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.members[m.id] == m
}

// Acknowledged writes survive a power loss on one node or on all, with random flush latencies. The
// log is flushed and replicated in parallel, so this holds only if an acknowledgment waits for both
// the follower's and the leader's flush.
func TestAcknowledgedWritesSurvivePowerLoss(t *testing.T) {
	total := 0
	for seed := range trials.Seeds(6) {
		withGroup(t, 3, uint64(seed+1), defaultOptions(), func(g *testGroup) {
			for _, id := range g.allIDs() {
				g.members[id].disk.SetLatency(vfs.Latency{SyncMin: 200 * time.Microsecond, SyncMax: 8 * time.Millisecond})
			}
			g.bootstrap()
			stop := g.startWriters(8, 100*time.Microsecond)
			for range 12 {
				time.Sleep(time.Duration(100+g.rng.IntN(900)) * time.Millisecond)
				ids := g.allIDs()
				if m := g.anyReadyLeader(); m != nil && g.rng.IntN(2) == 0 {
					ids = []int32{m.id}
				}
				g.crash(vfs.PowerLoss, ids...)
				g.start(ids...)
			}
			acked := stop()
			require.Empty(t, trials.Missing(g.awaitConvergence(), acked), "seed %d", seed)
			total += len(acked)
		})
	}
	require.Greater(t, total, 1000)
}

// With one voter, the leader's own replica is a majority. It must not acknowledge a write before
// flushing it.
func TestSingleVoterFlushesBeforeAcknowledging(t *testing.T) {
	for _, size := range []int{1, 2} {
		withGroup(t, size, 1, defaultOptions(), func(g *testGroup) {
			for _, id := range g.allIDs() {
				g.members[id].disk.SetLatency(vfs.Latency{SyncMin: 5 * time.Millisecond, SyncMax: 5 * time.Millisecond})
			}
			g.bootstrap()
			stop := g.startWriters(4, time.Millisecond)
			time.Sleep(time.Second)
			leader := g.awaitLeader()
			for _, id := range g.idsExcept(leader.id) {
				require.NoError(t, leader.s.Remove(context.Background(), g.members[id].s.ID()))
			}
			time.Sleep(777 * time.Microsecond) // crash just after the writes that committed with the removal
			g.crash(vfs.PowerLoss, g.allIDs()...)
			acked := stop()
			require.NotEmpty(t, acked)
			g.start(leader.id)
			require.Empty(t, trials.Missing(g.awaitLeader().values(), acked))
		})
	}
}

// Any disk operation may fail. The node stops itself without a panic in hashicorp/raft, the other
// nodes continue, and no acknowledged write is lost.
func TestDiskFailureStopsOnlyThatNode(t *testing.T) {
	failed := 0
	for failAfter := 0; failAfter < 120; failAfter += 3 * trials.SizeDivisor() {
		withGroup(t, 3, uint64(failAfter+1), defaultOptions(), func(g *testGroup) {
			g.bootstrap()
			stop := g.startWriters(2, 10*time.Millisecond)
			time.Sleep(300 * time.Millisecond)
			m := g.awaitLeader()
			if failAfter%2 == 0 {
				m = g.nodeExcept(m.id)
			}
			g.crash(vfs.KeepCache, m.id)
			g.members[m.id].faults = newFailingFS(failAfter)
			m = g.members[m.id]
			if err := g.tryStart(m.id); err != nil {
				require.ErrorIs(t, err, errInjected)
				failed++
			} else {
				time.Sleep(2 * time.Second)
				if m.s.Err() != nil {
					<-m.s.Failed()
					require.Zero(t, m.leadership())
					failed++
				}
			}
			require.NoError(t, g.awaitLeader().write("on"))
			g.crash(vfs.PowerLoss, m.id)
			g.start(m.id)
			acked := stop()
			require.Empty(t, trials.Missing(g.awaitConvergence(), acked))
		})
	}
	require.Greater(t, failed, 10/trials.SizeDivisor())
}

// A leader with a stalled disk does not block the group, and catches up as a follower when the disk
// resumes. Either writes stall too, or only flushes do.
func TestLeaderWithStalledDiskStepsDown(t *testing.T) {
	for _, stallWrites := range []bool{true, false} {
		withGroup(t, 3, 1, defaultOptions(), func(g *testGroup) {
			m := g.members[1]
			m.faults = newFailingFS(1 << 30)
			g.bootstrap()
			if leader := g.awaitLeader(); leader != m {
				require.NoError(t, leader.s.Transfer(context.Background(), m.s.ID()))
			}
			require.Same(t, m, g.awaitLeader())
			resume := make(chan struct{})
			if stallWrites {
				time.Sleep(time.Second) // everything is flushed: only the next write hangs
				m.disk.Freeze(true)
			}
			stop := g.startWriters(2, 10*time.Millisecond)
			if !stallWrites {
				m.faults.blockSync.Store(&resume)
			}
			g.waitUntil("another node is leader and the old leader has stepped down", func() bool { return g.awaitLeader() != m && m.leadership().Term == 0 })
			require.NoError(t, g.awaitLeader().write("on"))
			m.disk.Freeze(false)
			m.faults.blockSync.Store(nil)
			close(resume)
			acked := stop()
			require.Empty(t, trials.Missing(g.awaitConvergence(), acked))
			require.NoError(t, m.s.Err())
		})
	}
}

// A node can switch from asynchronous to synchronous flushing after a clean shutdown. After a crash
// it cannot, because its log may lack acknowledged entries.
func TestSwitchToSyncFlushRequiresCleanShutdown(t *testing.T) {
	for _, stopped := range []bool{true, false} {
		opts := defaultOptions()
		opts.Unflushed = true
		withGroup(t, 3, 1, opts, func(g *testGroup) {
			g.bootstrap()
			require.NoError(t, g.awaitLeader().write("kept"))
			if stopped {
				for _, id := range g.allIDs() {
					require.NoError(t, g.members[id].s.Close())
				}
			}
			g.crash(vfs.PowerLoss, g.allIDs()...)
			g.opts.Unflushed = false
			if !stopped {
				require.ErrorIs(t, g.tryStart(1), ErrDamaged)
				return
			}
			g.start(g.allIDs()...)
			require.Equal(t, []string{"kept"}, g.awaitLeader().values())
		})
	}
}

// A bit flips in an entry that the leader must read from disk to send to a follower.
func TestLeaderFailsOnCorruptEntry(t *testing.T) {
	withGroup(t, 3, 1, defaultOptions(), func(g *testGroup) {
		g.bootstrap()
		leader := g.awaitLeader()
		lagging := g.nodeExcept(leader.id)
		g.crash(vfs.KeepCache, lagging.id)
		for i := range 10 {
			require.NoError(t, leader.write(fmt.Sprint(i)))
		}
		leader.s.store.clearCache() // simulate cache eviction
		for _, f := range leader.disk.Stat() {
			if strings.HasSuffix(f.Name, ".seg") {
				require.NoError(t, leader.disk.FlipBit(f.Name, f.Size/2, 1))
			}
		}
		g.start(lagging.id)
		<-leader.s.Failed()
		require.ErrorIs(t, leader.s.Err(), ErrFailed)
		next := g.awaitLeader()
		require.NotEqual(t, leader.id, next.id)
		require.NoError(t, next.write("on"))
		require.Len(t, next.values(), 11)
		require.ErrorIs(t, leader.write("refused"), ErrNotLeader)
	})
}

// A server that cannot start must not look healthy, or nothing would restart it.
func TestReadErrorDuringStartFailsTheServer(t *testing.T) {
	withGroup(t, 1, 1, defaultOptions(), func(g *testGroup) {
		g.bootstrap()
		m := g.awaitLeader()
		for _, value := range []string{"one", "two"} { // the second entry records that the first is committed
			require.NoError(t, m.write(value))
		}
		g.crash(vfs.KeepCache, m.id)
		m = g.members[m.id]
		require.NoError(t, m.open())
		m.disk.FailReads(1)
		require.ErrorIs(t, m.s.Start(), vfs.ErrRead)
		require.ErrorIs(t, m.s.Err(), ErrFailed)
		<-m.s.Failed()
	})
}

// Only the first failing read is retried. Otherwise shutdown would wait through the retries for
// every entry.
func TestFailedServerDoesNotRetryReads(t *testing.T) {
	withGroup(t, 3, 1, defaultOptions(), func(g *testGroup) {
		g.bootstrap()
		m := g.awaitLeader()
		require.NoError(t, m.write("one"))
		m.disk.FailReads(1)
		start := time.Now()
		for range 3 {
			require.NoError(t, m.s.store.readFromDisk(m.s.Committed(), &raft.Log{}))
		}
		require.ErrorIs(t, m.s.Err(), vfs.ErrRead)
		require.Equal(t, maxReadRetries*readRetryInterval, time.Since(start))
	})
}

// After a disk failure, the log store returns placeholder entries. Sending them must return an
// error. A simulated log mismatch would make hashicorp/raft search for an earlier entry in a busy
// loop.
func TestNothingIsSentAfterAFailure(t *testing.T) {
	withGroup(t, 3, 1, defaultOptions(), func(g *testGroup) {
		g.bootstrap()
		m := g.awaitLeader()
		r, other := m.s.runningInstance(), g.nodeExcept(m.id)
		req := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 1, Entries: []*raft.Log{{Index: 2, Term: 1}}}
		send := func() error {
			return r.trans.AppendEntries(raft.ServerID(other.s.ID().String()), raft.ServerAddress(g.member(other.id).Addr), req, &raft.AppendEntriesResponse{})
		}
		require.NoError(t, send(), "a healthy server reports a deleted entry as a log mismatch")
		_ = m.s.fail("read the log", errIndeterminate)
		require.Error(t, send())
	})
}

// fillableFS is a file system that can report a full disk, while writes still succeed from its
// reserve.
type fillableFS struct {
	vfs.FS
	full atomic.Bool
}

func (f *fillableFS) Room() error {
	if f.full.Load() {
		return vfs.ErrNoSpace
	}
	return nil
}

// The successor must have the uncommitted entries too, or it can lose the election to the old leader.
func TestLeaderWithFullDiskReplicatesLastEntryBeforeTransfer(t *testing.T) {
	const margin = 20 * time.Millisecond
	withGroup(t, 3, 1, defaultOptions(), func(g *testGroup) {
		g.editConfig = func(cfg *Config) { cfg.FS, cfg.Yields = &fillableFS{FS: cfg.FS}, true }
		start := time.Now()
		g.bootstrap()
		old := g.awaitLeader()
		time.Sleep(diskCheckInterval - time.Since(start)%diskCheckInterval + margin)
		old.s.cfg.FS.(*fillableFS).full.Store(true)
		for range failedCheckLimit { // a slow write spans each check of the disk
			require.NoError(t, old.write("fast"))
			time.Sleep(diskCheckInterval - time.Since(start)%diskCheckInterval - margin)
			old.disk.Freeze(true)
			time.AfterFunc(2*margin, func() { old.disk.Freeze(false) })
			require.NoError(t, old.write("slow"))
		}
		g.waitUntil("another node leads", func() bool { return g.awaitLeader() != old })
	})
}
