package nemesis_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// A corrupted node is wiped by a separate injection, which is recorded as destroying the disk.
func TestCorruptedNodeIsRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, fakecluster.Options{Copies: 2}, 3)
		h, err := runFaults(t.Context(), t, c, faultAt("corrupt:follower", time.Second, 3*time.Second), faultAt("kill", 20*time.Second, time.Second))
		require.NoError(t, err)
		injections := injectionsOf(h)
		require.Equal(t, histories.HarmBits, injections[0].Harm)
		repair := injections[1]
		require.Equal(t, "repair", repair.Fault)
		require.Equal(t, histories.HarmDisk, repair.Harm)
		require.Equal(t, injections[0].Nodes, repair.Nodes)
		require.NotEqual(t, injections[2].Number, repair.Number)
		require.Equal(t, []time.Duration{3 * time.Second, 4 * time.Second}, []time.Duration{time.Duration(repair.From), time.Duration(repair.To)})
		require.Equal(t, repair.To, histories.EventsOf(h).BitsUntil(&injections[0]))
		require.Greater(t, caughtUpAt(t, h, repair.Nodes[0]), 4*time.Second)
		require.NotContains(t, strings.Join(c.Calls(), "\n"), "promote")
	})
}

// Half of the injections corrupt the log while the node is down.
func TestCorruptionHappensBeforeOrAfterKill(t *testing.T) {
	seen := make(map[string]bool)
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, fakecluster.Options{Copies: 2}, 2)
			s := faultAt("corrupt:follower", time.Second, 3*time.Second)
			s.Pick = seed
			_, err := runFaults(t.Context(), t, c, s)
			require.NoError(t, err)
			calls := c.Calls()
			first := slices.IndexFunc(calls, func(call string) bool { return call == "corrupt n2" || call == "kill n2" })
			seen[calls[first]] = true
		})
	}
	require.Equal(t, map[string]bool{"corrupt n2": true, "kill n2": true}, seen)
}

// stateLossCluster records whether n2 was last killed or started before each LoseState call.
type stateLossCluster struct {
	*fakecluster.Cluster
	precedingCall map[uint64]string // by the seed passed to LoseState
}

func (c stateLossCluster) LoseState(_ context.Context, _ harness.NodeID, seed uint64) (harness.Effect, error) {
	calls := slices.DeleteFunc(c.Calls(), func(call string) bool { return call != "kill n2" && call != "boot n2" })
	c.precedingCall[seed] = calls[len(calls)-1]
	return harness.Effect{Count: 1}, nil
}

// A metadata file is deleted only while its node is down.
func TestStateIsLostWhileTheNodeIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := stateLossCluster{startCluster(t, fakecluster.Options{Copies: 2}, 2), make(map[uint64]string)}
		var all []harness.Strike
		for i := range time.Duration(4) {
			s := faultAt("corrupt:follower/state", (1+10*i)*time.Second, time.Second)
			s.Pick = uint64(i)
			all = append(all, s)
		}
		_, err := runFaults(t.Context(), t, c, all...)
		require.NoError(t, err)
		require.Equal(t, slices.Repeat([]string{"kill n2"}, 4), slices.Collect(maps.Values(c.precedingCall)))
	})
}

// backupCluster records the kills and starts of n2 that precede each backup and each restore.
type backupCluster struct {
	*fakecluster.Cluster
	harness.SimulatedDisks
	precedingCalls *[]string
}

func (c backupCluster) recordCalls() {
	*c.precedingCalls = append(*c.precedingCalls, fmt.Sprint(slices.DeleteFunc(c.Calls(), func(call string) bool { return call != "kill n2" && call != "boot n2" })))
}

func (c backupCluster) Backup(context.Context, harness.NodeID) (harness.Undo, error) {
	c.recordCalls()
	return func(context.Context) (harness.Effect, error) {
		c.recordCalls()
		return harness.Effect{Count: 1, Text: "restored"}, nil
	}, nil
}

// The peers of a restored node may reject it although it runs, so a skipped repair is made up for,
// unless the node has caught up.
func TestRestoredNodeIsRepairedAtEndOfPlan(t *testing.T) {
	for lag, want := range [][]string{{"corrupt", "pause"}, {"corrupt", "pause", "repair"}} {
		synctest.Test(t, func(t *testing.T) {
			c := backupCluster{Cluster: startCluster(t, fakecluster.Options{Copies: 2, Lag: lag}, 2), precedingCalls: new([]string)}
			h, err := runFaults(t.Context(), t, c,
				faultAt("corrupt:follower/backup", time.Second, 3*time.Second), faultAt("pause:leader", 2500*time.Millisecond, 20*time.Second))
			require.NoError(t, err)
			var injected []string
			for _, s := range injectionsOf(h) {
				injected = append(injected, s.Name)
			}
			require.Equal(t, want, injected)
		})
	}
}

// The node runs between its backup and the restore, is down at both, and is repaired afterwards.
func TestNodeRunsBetweenBackupAndRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := backupCluster{Cluster: startCluster(t, fakecluster.Options{Copies: 2}, 2), precedingCalls: new([]string)}
		h, err := runFaults(t.Context(), t, c, faultAt("corrupt:follower/backup", time.Second, 3*time.Second))
		require.NoError(t, err)
		require.Equal(t, []string{"[kill n2]", "[kill n2 boot n2 kill n2]"}, *c.precedingCalls)
		all := injectionsOf(h)
		require.Equal(t, []string{"restored", "repair"}, []string{all[0].Effect, all[1].Name})
	})
}

// Nodes of one group are repaired one at a time: the second only after the first has caught up.
func TestRepairsWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, fakecluster.Options{Copies: 2}, 3)
		h, err := runFaults(t.Context(), t, c, faultAt("corrupt:majority", time.Second, 3*time.Second), faultAt("kill", 30*time.Second, time.Second))
		require.NoError(t, err)
		injections := slices.DeleteFunc(injectionsOf(h), func(s histories.Strike) bool { return s.Fault != "repair" })
		require.Len(t, injections, 2)
		require.Greater(t, injections[1].From, int64(caughtUpAt(t, h, injections[0].Nodes[0])))
	})
}

// A replica that may be the only usable one is not wiped, and no repair is recorded.
func TestRepairNeverWipesLastReplica(t *testing.T) {
	for fault, size := range map[string]int{"corrupt": 1, "corrupt:all": 3} {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, fakecluster.Options{}, size)
			h, err := runFaults(t.Context(), t, c, faultAt(fault, time.Second, 3*time.Second), faultAt("kill", 30*time.Second, time.Second))
			require.NoError(t, err)
			require.Len(t, injectionsOf(h), 2)
			require.NotContains(t, strings.Join(c.Calls(), "\n"), "wipe")
		})
	}
}

// A repair that was impossible earlier runs when the plan ends.
func TestPendingRepairRunsAtEndOfPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		boots := 0
		c := startCluster(t, fakecluster.Options{Copies: 2, BootErr: func(harness.NodeID) error {
			if boots++; boots == 1 {
				return harness.ErrNodeExited
			}
			return nil
		}}, 2)
		h, err := runFaults(t.Context(), t, c, faultAt("corrupt:leader", time.Second, 3*time.Second), faultAt("pause:follower", 2500*time.Millisecond, 20*time.Second))
		require.NoError(t, err)
		injections := injectionsOf(h)
		require.Len(t, injections, 3)
		require.Equal(t, "repair", injections[2].Fault)
		require.Equal(t, []string{"n1"}, injections[2].Nodes)
		require.Greater(t, injections[2].From, injections[1].To, "no intact replica was available earlier")
		require.Equal(t, harness.NodeID("n2"), c.Leader(0))
	})
}

// A running leader is not wiped until leadership can be transferred without data loss.
func TestDamagedLeaderIsReplacedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, fakecluster.Options{Unsafe: true}, 2)
		h, err := runFaults(t.Context(), t, c, faultAt("corrupt:leader", time.Second, 3*time.Second), faultAt("kill:follower", 30*time.Second, time.Second))
		require.NoError(t, err)
		require.Contains(t, injectionsOf(h)[0].Effect, "could not be transferred to n2")
		require.NotContains(t, c.Calls(), "wipe n1")
	})
	// A leader that fails to restart is replaced, as after a wipe.
	synctest.Test(t, func(t *testing.T) {
		boots := 0
		c := startCluster(t, fakecluster.Options{Copies: 2, BootErr: func(harness.NodeID) error {
			if boots++; boots == 1 {
				return harness.ErrNodeExited
			}
			return nil
		}}, 2)
		h, err := runFaults(t.Context(), t, c, faultAt("corrupt:leader", time.Second, 3*time.Second), faultAt("kill:follower", 30*time.Second, time.Second))
		require.NoError(t, err)
		require.Contains(t, injectionsOf(h)[0].Effect, "n1 failed to restart")
		require.Contains(t, c.Calls(), "wipe n1")
		require.True(t, promotionsOf(h)[0].Promote.Safe)
		require.Equal(t, harness.NodeID("n2"), c.Leader(0))
	})
}

// killTimeoutCluster kills a node, but reports a timeout.
type killTimeoutCluster struct{ *fakecluster.Cluster }

func (c killTimeoutCluster) Kill(ctx context.Context, n harness.NodeID) (harness.Effect, error) {
	effect, err := c.Cluster.Kill(ctx, n)
	return effect, errors.Join(err, context.DeadlineExceeded)
}

func TestCorruptionRestartsNodesAfterFailedKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := killTimeoutCluster{startCluster(t, fakecluster.Options{Copies: 2}, 2)}
		_, err := runFaults(t.Context(), t, c, faultAt("corrupt:follower", time.Second, 3*time.Second))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Contains(t, strings.Join(c.Calls(), ", "), "kill n2, boot n2")
	})
}
