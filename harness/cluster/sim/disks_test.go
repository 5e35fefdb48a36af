package sim

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/vfs"
)

func TestFailingSyncEndsTheNode(t *testing.T) {
	inBubble(t, 2, []string{"replication", "sync", "copies", "2", "flush", "sync"}, func(w world) {
		cl, _ := w.kafka("c1")
		defer cl.Close()
		acked := w.send(cl, 0, 10, time.Minute)
		undo, err := w.FailSync(w.Context(), "n1")
		require.NoError(w, err)
		require.Empty(w, w.send(cl, 10, 1, 5*time.Second))
		s := w.await("n1", "down", down)
		require.Contains(w, s.Detail, "exited unexpectedly, its disk has failed: ")
		require.Contains(w, s.Detail, "input/output error")
		require.Equal(w, harness.RoleFailed, s.Role)
		require.Equal(w, histories.CauseDisk, s.Cause)
		require.ErrorIs(w, w.Boot(w.Context(), "n1"), harness.ErrNodeExited, "the disk is still broken")
		require.Equal(w, histories.CauseDisk, w.await("n1", "down", down).Cause)
		e, err := undo(w.Context())
		require.NoError(w, err)
		require.Regexp(w, `^[1-9][0-9]* syncs? of n1 failed$`, e.Text)
		w.boot("n1")
		w.await("n1", "leader", leads)
		got := w.readAll()
		require.GreaterOrEqual(w, len(got), len(acked))
		require.Equal(w, acked, got[:len(acked)])
	})
}

func TestFullDisk(t *testing.T) {
	inBubble(t, 1, nil, func(w world) {
		cl, _ := w.kafka("c1")
		defer cl.Close()
		acked := w.send(cl, 0, 10, time.Minute)
		undo, err := w.Fill(w.Context(), "n1")
		require.NoError(w, err)
		require.Empty(w, w.send(cl, 10, 1, 5*time.Second))
		e, err := undo(w.Context())
		require.NoError(w, err)
		require.Regexp(w, `^[1-9][0-9]* writes? of n1 rejected$`, e.Text)
		w.await("n1", "leader", leads)
		acked = append(acked, w.send(cl, 11, 1, time.Minute)...) // it goes on without a restart
		require.Len(w, acked, 11)
		require.Equal(w, acked, w.readAll())

		m := w.machines[0]
		require.False(w, m.hurt(histories.CauseDisk, "append"), "so it would have no reason to end")
		require.True(w, m.hurt(histories.CauseDisk, "begin anew: no space left on device"))
		w.system.Sim.WaitsForRoom = nil
		require.True(w, m.hurt(histories.CauseDisk, "append"))
		require.False(w, m.hurt(histories.CauseCorrupt, ""), "a full disk damages nothing")
	})
}

// A disk hangs until its heal, also under the next process, which cannot start until then.
func TestHangingDisk(t *testing.T) {
	inBubble(t, 1, []string{"flush", "sync"}, func(w world) {
		cl, _ := w.kafka("c1")
		defer cl.Close()
		acked := w.send(cl, 0, 10, time.Minute)
		undo, err := w.HangDisk(w.Context(), "n1")
		require.NoError(w, err)
		require.Empty(w, w.send(cl, 10, 1, 20*time.Second))
		_, err = w.Kill(w.Context(), "n1")
		require.NoError(w, err)
		booted := make(chan error, 1)
		go func() { booted <- w.Boot(w.Context(), "n1") }()
		time.Sleep(20 * time.Second) // virtual
		require.Empty(w, booted)
		e, err := undo(w.Context())
		require.NoError(w, err)
		require.Regexp(w, `^[1-9][0-9]* syncs of n1 hung$`, e.Text)
		require.NoError(w, <-booted)
		w.await("n1", "leader", leads)
		require.Equal(w, acked, w.readAll()[:len(acked)])
		require.Empty(w, w.Panics())
	})
}

// Reads fail until the heal, also under the next process. That is no panic, and nothing is lost.
func TestUnreadableDisk(t *testing.T) {
	inBubble(t, 1, nil, func(w world) {
		cl, _ := w.kafka("c1")
		defer cl.Close()
		acked := w.send(cl, 0, 10, time.Minute)
		undo, err := w.FailReads(w.Context(), "n1", 1)
		require.NoError(w, err)
		_, err = w.Kill(w.Context(), "n1")
		require.NoError(w, err)
		require.ErrorIs(w, w.Boot(w.Context(), "n1"), vfs.ErrRead)
		e, err := undo(w.Context())
		require.NoError(w, err)
		require.Regexp(w, `^[1-9][0-9]* reads? of n1 failed$`, e.Text)
		require.False(w, w.machines[0].hurt(histories.CauseCorrupt, ""), "it damages nothing")
		require.NoError(w, w.Boot(w.Context(), "n1"))
		w.await("n1", "leader", leads)
		require.Equal(w, acked, w.readAll())
		require.Empty(w, w.Panics())
	})
}

func TestDiskFaultsOfOneKindOverlap(t *testing.T) {
	inBubble(t, 1, nil, func(w world) {
		first, err := w.FailSync(w.Context(), "n1")
		require.NoError(w, err)
		second, err := w.FailSync(w.Context(), "n1")
		require.NoError(w, err)
		_, err = first(w.Context())
		require.NoError(w, err)
		require.ErrorContains(w, w.machines[0].drive().SyncDir(), "input/output error")
		e, err := second(w.Context())
		require.NoError(w, err)
		require.Positive(w, e.Count)
		require.NoError(w, w.machines[0].drive().SyncDir())
	})
}

// A slow disk delays what waits for a flush. Of two such faults one goes on when the other is
// healed.
func TestSlowDisk(t *testing.T) {
	inBubble(t, 1, []string{"flush", "sync"}, func(w world) {
		cl, _ := w.kafka("c1")
		defer cl.Close()
		took := func() time.Duration {
			start := time.Now()
			require.Len(w, w.send(cl, 0, 10, time.Minute), 10)
			return time.Since(start)
		}
		healthy := took()
		first, err := w.SlowDisk(w.Context(), "n1", 50*time.Millisecond, 60*time.Millisecond)
		require.NoError(w, err)
		second, err := w.SlowDisk(w.Context(), "n1", 200*time.Millisecond, 300*time.Millisecond)
		require.NoError(w, err)
		require.Greater(w, took(), 2*time.Second)
		e, err := second(w.Context())
		require.NoError(w, err)
		require.GreaterOrEqual(w, e.Count, int64(10))
		require.Regexp(w, `^[0-9]+ disk operations of n1 delayed by [0-9.]+s in total$`, e.Text)
		slow := took()
		require.Greater(w, slow, 500*time.Millisecond)
		require.Less(w, slow, 2*time.Second)
		_, err = first(w.Context())
		require.NoError(w, err)
		require.InDelta(w, healthy.Seconds(), took().Seconds(), 0.1)
	})
}

func TestCorruptFlipsOneBit(t *testing.T) {
	inBubble(t, 2, []string{"flush", "sync"}, func(w world) {
		cl, _ := w.kafka("c1")
		defer cl.Close()
		require.Len(w, w.send(cl, 0, 50, time.Minute), 50)
		before := w.machines[1].drive().Counters().FlippedBits
		e, err := w.Corrupt(w.Context(), "n2", 7)
		require.NoError(w, err)
		require.Equal(w, int64(1), e.Count)
		require.Regexp(w, `^bit [0-7] of byte [0-9,]+ of \d{20}\.seg \(the tail\) of n2 flipped$`, e.Text)
		require.Equal(w, before+1, w.machines[1].drive().Counters().FlippedBits)
	})
}

// A node that is down may lose the end of its log, and finds that when it is started.
func TestCorruptTakesTheEndOfALog(t *testing.T) {
	inBubble(t, 2, []string{"flush", "sync", "replication", "sync"}, func(w world) {
		cl, _ := w.kafka("c1")
		defer cl.Close()
		for range 30 {
			require.Len(w, w.send(cl, 0, 1, time.Minute), 1)
			time.Sleep(20 * time.Millisecond)
		}
		_, err := w.Kill(w.Context(), "n2")
		require.NoError(w, err)
		e, err := w.Corrupt(w.Context(), "n2", 7)
		require.NoError(w, err)
		require.Regexp(w, `^the last [0-9,]+ bytes of \d{20}\.seg of n2 lost$`, e.Text)
		require.NoError(w, w.Boot(w.Context(), "n2"))
		s, err := w.State(w.Context(), "n2")
		require.NoError(w, err)
		require.Equal(w, harness.RoleJoining, s.Role)
	})
}

// Only a node that is down loses a file, and never one of its log. Without its role it has to join.
func TestLoseState(t *testing.T) {
	inBubble(t, 2, []string{"flush", "sync", "replication", "sync"}, func(w world) {
		cl, _ := w.kafka("c1")
		defer cl.Close()
		require.Len(w, w.send(cl, 0, 5, time.Minute), 5)
		loser, ok := harness.Can[harness.StateLoser](w.Cluster)
		require.True(w, ok)
		lose := func() harness.Effect {
			e, err := loser.LoseState(w.Context(), "n2", 7)
			require.NoError(w, err)
			return e
		}
		require.Zero(w, lose().Count)
		_, err := w.Kill(w.Context(), "n2")
		require.NoError(w, err)
		var lost []string
		for e := lose(); e.Count > 0; e = lose() {
			require.NotContains(w, e.Text, ".seg")
			lost = append(lost, e.Text)
		}
		require.Contains(w, lost, "the file meta of n2 lost")
		_, err = w.Kill(w.Context(), "n1") // or n2 catches up at once
		require.NoError(w, err)
		require.NoError(w, w.Boot(w.Context(), "n2"))
		s, err := w.State(w.Context(), "n2")
		require.NoError(w, err)
		require.Equal(w, harness.RoleJoining, s.Role)
	})
}

// A node that does not start with a damaged log gives that as its cause.
func TestCorruptLogIsTheCause(t *testing.T) {
	inBubble(t, 1, []string{"flush", "sync"}, func(w world) {
		cl, _ := w.kafka("c1")
		defer cl.Close()
		for range 30 {
			require.Len(w, w.send(cl, 0, 1, time.Minute), 1)
		}
		_, err := w.Corrupt(w.Context(), "n1", 7)
		require.NoError(w, err)
		_, err = w.Kill(w.Context(), "n1")
		require.NoError(w, err)
		require.ErrorIs(w, w.Boot(w.Context(), "n1"), harness.ErrNodeExited)
		require.Equal(w, histories.CauseCorrupt, w.await("n1", "down", down).Cause)
	})
}

// A restored disk has what it had at its backup. A wipe in between makes it another disk.
func TestRestore(t *testing.T) {
	inBubble(t, 1, []string{"flush", "sync"}, func(w world) {
		cl, _ := w.kafka("c1")
		defer cl.Close()
		end := func() int64 {
			s, err := w.State(w.Context(), "n1")
			require.NoError(w, err)
			return s.End
		}
		down := func(meanwhile harness.Undo) harness.Effect {
			_, err := w.Kill(w.Context(), "n1")
			require.NoError(w, err)
			e, err := meanwhile(w.Context())
			require.NoError(w, err)
			require.NoError(w, w.Boot(w.Context(), "n1"))
			return e
		}
		require.Len(w, w.send(cl, 0, 5, time.Minute), 5)
		then := end()
		var restore harness.Undo
		down(func(ctx context.Context) (_ harness.Effect, err error) {
			restore, err = w.Backup(ctx, "n1")
			return harness.Effect{}, err
		})
		require.Len(w, w.send(cl, 5, 5, time.Minute), 5)
		require.Greater(w, end(), then)
		e, err := restore(w.Context())
		require.NoError(w, err)
		require.Zero(w, e.Count, "it runs")
		require.Contains(w, down(restore).Text, "of n1 restored")
		require.Equal(w, then, end())
		down(func(ctx context.Context) (harness.Effect, error) { return w.Wipe(ctx, "n1") })
		require.Zero(w, down(restore).Count)
	})
}

// A node whose log is gone, and nothing else, must not take itself for a new one.
func TestCorruptTakesAWholeLog(t *testing.T) {
	inBubble(t, 1, []string{"flush", "sync"}, func(w world) {
		cl, _ := w.kafka("c1")
		defer cl.Close()
		require.Len(w, w.send(cl, 0, 5, time.Minute), 5)
		_, err := w.Kill(w.Context(), "n1")
		require.NoError(w, err)
		for pick, text := uint64(0), ""; text != "1 file of the log of n1 lost"; pick++ {
			require.Less(w, pick, uint64(50))
			e, err := w.Corrupt(w.Context(), "n1", pick)
			require.NoError(w, err)
			text = e.Text
		}
		require.ErrorIs(w, w.Boot(w.Context(), "n1"), harness.ErrNodeExited)
	})
}

// A node that says that it flushes is held to that when it shuts down.
func TestShutdownLeavesNothingUnsynced(t *testing.T) {
	inBubble(t, 1, nil, func(w world) {
		m, err := w.machine("n1")
		require.NoError(w, err)
		_, err = w.Shutdown(w.Context(), "n1")
		require.NoError(w, err)
		require.Empty(w, w.Panics())
		require.NoError(w, w.Boot(w.Context(), "n1"))
		f, err := m.drive().Open("stray.seg", true)
		require.NoError(w, err)
		_, err = f.WriteAt([]byte("abc"), 0)
		require.NoError(w, err)
		_, err = w.Shutdown(w.Context(), "n1")
		require.NoError(w, err)
		require.Equal(w, []harness.Panic{{Node: "n1", Words: "shut down, and left 3 bytes of stray.seg unsynced"}}, w.Panics())
	})
}
