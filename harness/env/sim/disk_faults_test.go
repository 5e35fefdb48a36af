package sim

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

func TestNodeExitsOnSyncFailure(t *testing.T) {
	withCluster(t, 2, []string{"replication", "sync", "copies", "2", "flush", "sync"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		acked := tc.send(cl, 0, 10, time.Minute)
		undo, err := tc.FailSync(tc.Context(), "n1")
		require.NoError(tc, err)
		require.Empty(tc, tc.send(cl, 10, 1, 5*time.Second))
		s := tc.awaitState("n1", "down", isDown)
		require.Contains(tc, s.Detail, "exited unexpectedly, its disk has failed: ")
		require.Contains(tc, s.Detail, "input/output error")
		require.Equal(tc, harness.RoleFailed, s.Role)
		require.Equal(tc, histories.CauseDisk, s.Cause)
		require.ErrorIs(tc, tc.Boot(tc.Context(), "n1"), harness.ErrNodeExited, "the disk is still broken")
		require.Equal(tc, histories.CauseDisk, tc.awaitState("n1", "down", isDown).Cause)
		e, err := undo(tc.Context())
		require.NoError(tc, err)
		require.Regexp(tc, `^[1-9][0-9]* syncs? of n1 failed$`, e.Text)
		tc.boot("n1")
		tc.awaitState("n1", "leader", isLeader)
		got := tc.readAll()
		require.GreaterOrEqual(tc, len(got), len(acked))
		require.Equal(tc, acked, got[:len(acked)])
	})
}

func TestFullDiskRejectsWritesUntilHealed(t *testing.T) {
	withCluster(t, 1, nil, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		acked := tc.send(cl, 0, 10, time.Minute)
		undo, err := tc.Fill(tc.Context(), "n1")
		require.NoError(tc, err)
		require.Empty(tc, tc.send(cl, 10, 1, 5*time.Second))
		e, err := undo(tc.Context())
		require.NoError(tc, err)
		require.Regexp(tc, `^[1-9][0-9]* writes? of n1 rejected$`, e.Text)
		tc.awaitState("n1", "leader", isLeader)
		acked = append(acked, tc.send(cl, 11, 1, time.Minute)...) // the node recovers without a restart
		require.Len(tc, acked, 11)
		require.Equal(tc, acked, tc.readAll())

		m := tc.machines[0]
		require.False(tc, m.faultExplainsDiskFailure(histories.CauseDisk, "append"), "a full disk does not justify an exit during an append")
		require.True(tc, m.faultExplainsDiskFailure(histories.CauseDisk, "begin anew: no space left on device"))
		m.lostLog.Store(true)
		require.True(tc, m.faultExplainsDiskFailure(histories.CauseDisk, "conflicting entry"))
		require.False(tc, m.faultExplainsDiskFailure(histories.CauseDisk, "append: no space left on device"), "nor does an earlier loss")
		require.True(tc, m.faultExplainsDiskFailure(histories.CauseDisk, "append: no space left on device\ninput/output error on sync"))
		m.lostLog.Store(false)
		tc.system.Sim.WaitsForRoom = nil
		require.True(tc, m.faultExplainsDiskFailure(histories.CauseDisk, "append"))
		require.False(tc, m.faultExplainsDiskFailure(histories.CauseCorrupt, ""), "a full disk does not explain corruption")
	})
}

// A disk hangs until it is healed, even across a restart, so the next process cannot start until
// then.
func TestHungDiskBlocksWritesAndRestart(t *testing.T) {
	withCluster(t, 1, []string{"flush", "sync"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		acked := tc.send(cl, 0, 10, time.Minute)
		undo, err := tc.HangDisk(tc.Context(), "n1")
		require.NoError(tc, err)
		require.Empty(tc, tc.send(cl, 10, 1, 20*time.Second))
		_, err = tc.Kill(tc.Context(), "n1")
		require.NoError(tc, err)
		booted := make(chan error, 1)
		go func() { booted <- tc.Boot(tc.Context(), "n1") }()
		time.Sleep(20 * time.Second) // virtual time
		require.Empty(tc, booted)
		e, err := undo(tc.Context())
		require.NoError(tc, err)
		require.Regexp(tc, `^[1-9][0-9]* syncs of n1 hung$`, e.Text)
		require.NoError(tc, <-booted)
		tc.awaitState("n1", "leader", isLeader)
		require.Equal(tc, acked, tc.readAll()[:len(acked)])
		require.Empty(tc, tc.Panics())
	})
}

// Reads fail until the fault is healed, even across a restart. The failed start is not a panic, and
// no data is lost.
func TestUnreadableDiskPreventsRestartUntilHealed(t *testing.T) {
	withCluster(t, 1, nil, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		acked := tc.send(cl, 0, 10, time.Minute)
		undo, err := tc.FailReads(tc.Context(), "n1", 1)
		require.NoError(tc, err)
		_, err = tc.Kill(tc.Context(), "n1")
		require.NoError(tc, err)
		require.ErrorIs(tc, tc.Boot(tc.Context(), "n1"), vfs.ErrRead)
		e, err := undo(tc.Context())
		require.NoError(tc, err)
		require.Regexp(tc, `^[1-9][0-9]* reads? of n1 failed$`, e.Text)
		require.False(tc, tc.machines[0].faultExplainsDiskFailure(histories.CauseCorrupt, ""), "read errors do not explain corruption")
		require.NoError(tc, tc.Boot(tc.Context(), "n1"))
		tc.awaitState("n1", "leader", isLeader)
		require.Equal(tc, acked, tc.readAll())
		require.Empty(tc, tc.Panics())
	})
}

func TestOverlappingDiskFaultsLastUntilAllAreHealed(t *testing.T) {
	withCluster(t, 1, nil, func(tc testCluster) {
		healFirst, err := tc.FailSync(tc.Context(), "n1")
		require.NoError(tc, err)
		healSecond, err := tc.FailSync(tc.Context(), "n1")
		require.NoError(tc, err)
		_, err = healFirst(tc.Context())
		require.NoError(tc, err)
		require.ErrorContains(tc, tc.machines[0].currentDisk().SyncDir(), "input/output error")
		e, err := healSecond(tc.Context())
		require.NoError(tc, err)
		require.Positive(tc, e.Count)
		require.NoError(tc, tc.machines[0].currentDisk().SyncDir())
	})
}

// A slow disk delays writes that wait for a flush. If two such faults overlap, healing one leaves
// the other active.
func TestSlowDiskDelaysSyncedWrites(t *testing.T) {
	withCluster(t, 1, []string{"flush", "sync"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		timeSends := func() time.Duration {
			start := time.Now()
			require.Len(tc, tc.send(cl, 0, 10, time.Minute), 10)
			return time.Since(start)
		}
		healthy := timeSends()
		healFirst, err := tc.SlowDisk(tc.Context(), "n1", 50*time.Millisecond, 60*time.Millisecond)
		require.NoError(tc, err)
		healSecond, err := tc.SlowDisk(tc.Context(), "n1", 200*time.Millisecond, 300*time.Millisecond)
		require.NoError(tc, err)
		require.Greater(tc, timeSends(), 2*time.Second)
		e, err := healSecond(tc.Context())
		require.NoError(tc, err)
		require.GreaterOrEqual(tc, e.Count, int64(10))
		require.Regexp(tc, `^[0-9]+ disk operations of n1 delayed by [0-9.]+s in total$`, e.Text)
		slow := timeSends()
		require.Greater(tc, slow, 500*time.Millisecond)
		require.Less(tc, slow, 2*time.Second)
		_, err = healFirst(tc.Context())
		require.NoError(tc, err)
		require.InDelta(tc, healthy.Seconds(), timeSends().Seconds(), 0.1)
	})
}

func TestCorruptFlipsOneBit(t *testing.T) {
	withCluster(t, 2, []string{"flush", "sync"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		require.Len(tc, tc.send(cl, 0, 50, time.Minute), 50)
		before := tc.machines[1].currentDisk().Counters().FlippedBits
		e, err := tc.Corrupt(tc.Context(), "n2", 7)
		require.NoError(tc, err)
		require.Equal(tc, int64(1), e.Count)
		require.Regexp(tc, `^bit [0-7] of byte [0-9,]+ of \d{20}\.seg \(the tail\) of n2 flipped$`, e.Text)
		require.Equal(tc, before+1, tc.machines[1].currentDisk().Counters().FlippedBits)
	})
}

// A node that is down may lose the tail of its log, and detects the loss when it restarts.
func TestCorruptTruncatesLogTail(t *testing.T) {
	withCluster(t, 2, []string{"flush", "sync", "replication", "sync"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		for range 30 {
			require.Len(tc, tc.send(cl, 0, 1, time.Minute), 1)
			time.Sleep(20 * time.Millisecond)
		}
		_, err := tc.Kill(tc.Context(), "n2")
		require.NoError(tc, err)
		e, err := tc.Corrupt(tc.Context(), "n2", 7)
		require.NoError(tc, err)
		require.Regexp(tc, `^the last [0-9,]+ bytes of \d{20}\.seg of n2 lost$`, e.Text)
		require.NoError(tc, tc.Boot(tc.Context(), "n2"))
		s, err := tc.State(tc.Context(), "n2")
		require.NoError(tc, err)
		require.Equal(tc, harness.RoleJoining, s.Role)
	})
}

// Only a node that is down loses a file, and never a log segment. Without its stored role, the node
// has to rejoin.
func TestLoseStateDeletesOnlyStateFiles(t *testing.T) {
	withCluster(t, 2, []string{"flush", "sync", "replication", "sync"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		require.Len(tc, tc.send(cl, 0, 5, time.Minute), 5)
		deleter, ok := harness.Can[harness.StateLoser](tc.Cluster)
		require.True(tc, ok)
		deleteFile := func() harness.Effect {
			e, err := deleter.LoseState(tc.Context(), "n2", 7)
			require.NoError(tc, err)
			return e
		}
		require.Zero(tc, deleteFile().Count)
		_, err := tc.Kill(tc.Context(), "n2")
		require.NoError(tc, err)
		var lost []string
		for e := deleteFile(); e.Count > 0; e = deleteFile() {
			require.NotContains(tc, e.Text, ".seg")
			lost = append(lost, e.Text)
		}
		require.Contains(tc, lost, "the file meta of n2 lost")
		_, err = tc.Kill(tc.Context(), "n1") // otherwise n2 would catch up immediately
		require.NoError(tc, err)
		require.NoError(tc, tc.Boot(tc.Context(), "n2"))
		s, err := tc.State(tc.Context(), "n2")
		require.NoError(tc, err)
		require.Equal(tc, harness.RoleJoining, s.Role)
	})
}

// A node that cannot start because its log is damaged reports corruption as the cause.
func TestCorruptLogIsReportedAsExitCause(t *testing.T) {
	withCluster(t, 1, []string{"flush", "sync"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		for range 30 {
			require.Len(tc, tc.send(cl, 0, 1, time.Minute), 1)
		}
		_, err := tc.Corrupt(tc.Context(), "n1", 7)
		require.NoError(tc, err)
		_, err = tc.Kill(tc.Context(), "n1")
		require.NoError(tc, err)
		require.ErrorIs(tc, tc.Boot(tc.Context(), "n1"), harness.ErrNodeExited)
		require.Equal(tc, histories.CauseCorrupt, tc.awaitState("n1", "down", isDown).Cause)
	})
}

// A restore reverts the disk to its backup. It has no effect after a wipe, which replaces the disk.
func TestRestoreRevertsDiskToBackup(t *testing.T) {
	withCluster(t, 1, []string{"flush", "sync"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		logEnd := func() int64 {
			s, err := tc.State(tc.Context(), "n1")
			require.NoError(tc, err)
			return s.End
		}
		whileDown := func(action harness.Undo) harness.Effect {
			_, err := tc.Kill(tc.Context(), "n1")
			require.NoError(tc, err)
			e, err := action(tc.Context())
			require.NoError(tc, err)
			require.NoError(tc, tc.Boot(tc.Context(), "n1"))
			return e
		}
		require.Len(tc, tc.send(cl, 0, 5, time.Minute), 5)
		endAtBackup := logEnd()
		var restore harness.Undo
		whileDown(func(ctx context.Context) (_ harness.Effect, err error) {
			restore, err = tc.Backup(ctx, "n1")
			return harness.Effect{}, err
		})
		require.Len(tc, tc.send(cl, 5, 5, time.Minute), 5)
		require.Greater(tc, logEnd(), endAtBackup)
		e, err := restore(tc.Context())
		require.NoError(tc, err)
		require.Zero(tc, e.Count, "a running node is not restored")
		require.Contains(tc, whileDown(restore).Text, "of n1 restored")
		require.Equal(tc, endAtBackup, logEnd())
		whileDown(func(ctx context.Context) (harness.Effect, error) { return tc.Wipe(ctx, "n1") })
		require.Zero(tc, whileDown(restore).Count)
	})
}

// A node that has lost its log but kept its other files must not start as if it were new.
func TestCorruptDeletesWholeLog(t *testing.T) {
	withCluster(t, 1, []string{"flush", "sync"}, func(tc testCluster) {
		cl, _ := tc.newKafkaClient("c1")
		defer cl.Close()
		require.Len(tc, tc.send(cl, 0, 5, time.Minute), 5)
		_, err := tc.Kill(tc.Context(), "n1")
		require.NoError(tc, err)
		for seed, text := uint64(0), ""; text != "1 file of the log of n1 lost"; seed++ {
			require.Less(tc, seed, uint64(50))
			e, err := tc.Corrupt(tc.Context(), "n1", seed)
			require.NoError(tc, err)
			text = e.Text
		}
		require.ErrorIs(tc, tc.Boot(tc.Context(), "n1"), harness.ErrNodeExited)
	})
}

// If a system declares that it flushes on shutdown, unsynced log data counts as a panic.
func TestUnsyncedLogAfterShutdownIsReported(t *testing.T) {
	withCluster(t, 1, nil, func(tc testCluster) {
		m, err := tc.machine("n1")
		require.NoError(tc, err)
		_, err = tc.Shutdown(tc.Context(), "n1")
		require.NoError(tc, err)
		require.Empty(tc, tc.Panics())
		require.NoError(tc, tc.Boot(tc.Context(), "n1"))
		f, err := m.currentDisk().Open("stray.seg", true)
		require.NoError(tc, err)
		_, err = f.WriteAt([]byte("abc"), 0)
		require.NoError(tc, err)
		_, err = tc.Shutdown(tc.Context(), "n1")
		require.NoError(tc, err)
		require.Equal(tc, []harness.Panic{{Node: "n1", Message: "shut down, and left 3 bytes of stray.seg unsynced"}}, tc.Panics())
	})
}
