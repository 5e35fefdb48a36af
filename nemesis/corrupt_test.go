package nemesis_test

import (
	"context"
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

// A node with a flipped bit is wiped by a strike of its own, which says that it destroys the disk.
func TestDamageIsRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{Copies: 2}, 3)
		h, err := stage(t.Context(), t, c, strike("corrupt:follower", time.Second, 3*time.Second), strike("kill", 20*time.Second, time.Second))
		require.NoError(t, err)
		strikes := strikesOf(h)
		require.Equal(t, histories.HarmBits, strikes[0].Harm)
		repair := strikes[1]
		require.Equal(t, "repair", repair.Fault)
		require.Equal(t, histories.HarmDisk, repair.Harm)
		require.Equal(t, strikes[0].Nodes, repair.Nodes)
		require.NotEqual(t, strikes[2].Number, repair.Number)
		require.Equal(t, []time.Duration{3 * time.Second, 4 * time.Second}, []time.Duration{time.Duration(repair.From), time.Duration(repair.To)})
		require.Equal(t, repair.To, histories.EventsOf(h).BitsUntil(&strikes[0]))
		require.Greater(t, caughtUpAt(t, h, repair.Nodes[0]), 4*time.Second)
		require.NotContains(t, strings.Join(c.Calls(), "\n"), "promote")
	})
}

// Half of the strikes damage the log while its node is down.
func TestCorruptStrikesBeforeOrAfterTheKill(t *testing.T) {
	seen := make(map[string]bool)
	for pick := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			c := started(t, fakecluster.Options{Copies: 2}, 2)
			s := strike("corrupt:follower", time.Second, 3*time.Second)
			s.Pick = pick
			_, err := stage(t.Context(), t, c, s)
			require.NoError(t, err)
			calls := c.Calls()
			first := slices.IndexFunc(calls, func(call string) bool { return call == "corrupt n2" || call == "kill n2" })
			seen[calls[first]] = true
		})
	}
	require.Equal(t, map[string]bool{"corrupt n2": true, "kill n2": true}, seen)
}

// stateless is a cluster that notes with which picks it is asked to lose files.
type stateless struct {
	*fakecluster.Cluster
	picks map[uint64]string // the call before
}

func (c stateless) LoseState(_ context.Context, _ harness.NodeID, pick uint64) (harness.Effect, error) {
	calls := slices.DeleteFunc(c.Calls(), func(call string) bool { return call != "kill n2" && call != "boot n2" })
	c.picks[pick] = calls[len(calls)-1]
	return harness.Effect{Count: 1}, nil
}

// A file is always lost while its node is down.
func TestStateIsLostWhileTheNodeIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := stateless{started(t, fakecluster.Options{Copies: 2}, 2), make(map[uint64]string)}
		var all []harness.Strike
		for i := range time.Duration(4) {
			s := strike("corrupt:follower/state", (1+10*i)*time.Second, time.Second)
			s.Pick = uint64(i)
			all = append(all, s)
		}
		_, err := stage(t.Context(), t, c, all...)
		require.NoError(t, err)
		require.Equal(t, slices.Repeat([]string{"kill n2"}, 4), slices.Collect(maps.Values(c.picks)))
	})
}

// backedUp is a cluster that notes the calls before each backup and each restore.
type backedUp struct {
	*fakecluster.Cluster
	before *[]string
}

func (c backedUp) note() {
	*c.before = append(*c.before, fmt.Sprint(slices.DeleteFunc(c.Calls(), func(call string) bool { return call != "kill n2" && call != "boot n2" })))
}

func (c backedUp) Backup(context.Context, harness.NodeID) (harness.Undo, error) {
	c.note()
	return func(context.Context) (harness.Effect, error) {
		c.note()
		return harness.Effect{Count: 1, Text: "restored"}, nil
	}, nil
}

// The node runs between its backup and the restore, is down at both, and is repaired afterwards.
func TestBackupIsRestoredAfterAnotherRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := backedUp{started(t, fakecluster.Options{Copies: 2}, 2), new([]string)}
		h, err := stage(t.Context(), t, c, strike("corrupt:follower/backup", time.Second, 3*time.Second))
		require.NoError(t, err)
		require.Equal(t, []string{"[kill n2]", "[kill n2 boot n2 kill n2]"}, *c.before)
		all := strikesOf(h)
		require.Equal(t, []string{"restored", "repair"}, []string{all[0].Effect, all[1].Name})
	})
}

// Nodes of one group are repaired one after the other: the second when the first has copied the
// log.
func TestRepairsWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{Copies: 2}, 3)
		h, err := stage(t.Context(), t, c, strike("corrupt:majority", time.Second, 3*time.Second), strike("kill", 30*time.Second, time.Second))
		require.NoError(t, err)
		strikes := slices.DeleteFunc(strikesOf(h), func(s histories.Strike) bool { return s.Fault != "repair" })
		require.Len(t, strikes, 2)
		require.Greater(t, strikes[1].From, int64(caughtUpAt(t, h, strikes[0].Nodes[0])))
	})
}

// What may be the only sound copy is left alone, and nobody claims that it was repaired.
func TestOnlyCopyIsNotWiped(t *testing.T) {
	for fault, size := range map[string]int{"corrupt": 1, "corrupt:all": 3} {
		synctest.Test(t, func(t *testing.T) {
			c := started(t, fakecluster.Options{}, size)
			h, err := stage(t.Context(), t, c, strike(fault, time.Second, 3*time.Second), strike("kill", 30*time.Second, time.Second))
			require.NoError(t, err)
			require.Len(t, strikesOf(h), 2)
			require.NotContains(t, strings.Join(c.Calls(), "\n"), "wipe")
		})
	}
}

// What could not be repaired before is repaired when the plan is over.
func TestLastRepairs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		boots := 0
		c := started(t, fakecluster.Options{Copies: 2, BootErr: func(harness.NodeID) error {
			if boots++; boots == 1 {
				return harness.ErrNodeExited
			}
			return nil
		}}, 2)
		h, err := stage(t.Context(), t, c, strike("corrupt:leader", time.Second, 3*time.Second), strike("pause:follower", 2500*time.Millisecond, 20*time.Second))
		require.NoError(t, err)
		strikes := strikesOf(h)
		require.Len(t, strikes, 3)
		require.Equal(t, "repair", strikes[2].Fault)
		require.Equal(t, []string{"n1"}, strikes[2].Nodes)
		require.Greater(t, strikes[2].From, strikes[1].To, "nobody had a sound log before")
		require.Equal(t, harness.NodeID("n2"), c.Leader(0))
	})
}

// A leader that still runs is not wiped as long as nobody can replace it without a loss.
func TestDamagedLeaderIsReplacedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{Unsafe: true}, 2)
		h, err := stage(t.Context(), t, c, strike("corrupt:leader", time.Second, 3*time.Second), strike("kill:follower", 30*time.Second, time.Second))
		require.NoError(t, err)
		require.Contains(t, strikesOf(h)[0].Effect, "could not be transferred to n2")
		require.NotContains(t, c.Calls(), "wipe n1")
	})
	// One that does not come back is replaced as after a wipe.
	synctest.Test(t, func(t *testing.T) {
		boots := 0
		c := started(t, fakecluster.Options{Copies: 2, BootErr: func(harness.NodeID) error {
			if boots++; boots == 1 {
				return harness.ErrNodeExited
			}
			return nil
		}}, 2)
		h, err := stage(t.Context(), t, c, strike("corrupt:leader", time.Second, 3*time.Second), strike("kill:follower", 30*time.Second, time.Second))
		require.NoError(t, err)
		require.Contains(t, strikesOf(h)[0].Effect, "n1 failed to restart")
		require.Contains(t, c.Calls(), "wipe n1")
		require.True(t, promotesOf(h)[0].Promote.Safe)
		require.Equal(t, harness.NodeID("n2"), c.Leader(0))
	})
}
