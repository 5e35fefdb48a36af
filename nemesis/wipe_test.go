package nemesis_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// With copies=2 of 2, the follower of a wiped leader has everything. So its promote is safe, and it
// comes before the node's return.
func TestWipedLeaderIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{Copies: 2}, 2)
		h, err := stage(t.Context(), t, c, strike("wipe:leader", time.Second, 2*time.Second), strike("kill", 30*time.Second, time.Second))
		require.NoError(t, err)
		require.Equal(t, []string{"start", "wipe n1", "promote 0 n2 safe=true", "boot n1"}, c.Calls()[:4])
		require.Equal(t, harness.NodeID("n2"), c.Leader(0))
		require.Contains(t, ops(h), "note promote n2 (epoch 2, leader n2, safe)")
		require.Contains(t, ops(h), "note caught-up n1")
		promotes := promotesOf(h)
		require.Len(t, promotes, 1)
		require.True(t, promotes[0].Promote.Safe)
		require.Less(t, caughtUpAt(t, h, "n1"), 10*time.Second)
	})
}

// The others of the group may be frozen or down when a wiped leader is due back. It waits for one
// of them, which is promoted first. If the wiped node did not lead, nobody is promoted, even while
// the leader is frozen.
func TestWipedLeaderWaitsForAnother(t *testing.T) {
	for other, calls := range map[string][]string{ // nobody leads by then: one is all that is up
		"pause": {"start", "wipe n1", "pause n2 on", "pause n2 off", "promote 0 n2 safe=true", "boot n1"},
		"kill":  {"start", "wipe n1", "kill n2", "boot n2", "promote 0 n2 safe=true", "boot n1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := started(t, fakecluster.Options{Copies: 2}, 2)
			_, err := stage(t.Context(), t, c, strike("wipe:leader", time.Second, 2*time.Second), strike(other, 1500*time.Millisecond, 7*time.Second))
			require.NoError(t, err)
			require.Equal(t, calls, c.Calls())
		})
	}
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{Copies: 2}, 3)
		_, err := stage(t.Context(), t, c, strike("wipe:follower", time.Second, 2*time.Second), strike("pause:leader", 1500*time.Millisecond, 7*time.Second))
		require.NoError(t, err)
		require.NotContains(t, strings.Join(c.Calls(), "\n"), "promote")
	})
}

// A follower that is still starting has the messages. An empty leader must not return before it.
func TestWipedLeaderWaitsForASlowStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &slow{Cluster: started(t, fakecluster.Options{Copies: 2}, 2), limit: time.Minute}
		_, err := stage(t.Context(), t, c, strike("wipe:leader", time.Second, 2*time.Second), strike("kill", 1500*time.Millisecond, time.Second))
		require.NoError(t, err)
		require.Equal(t, []string{"start", "wipe n1", "kill n2", "boot n2", "promote 0 n2 safe=true", "boot n1"}, c.Calls())
	})
}

// When all that is left of a group is empty, somebody leads all the same, and the topics are made
// again.
func TestNothingIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			s.Role = harness.RoleJoining
			return s
		}}, 3)
		h, err := stage(t.Context(), t, c, strike("wipe:majority", time.Second, time.Second))
		require.NoError(t, err)
		require.Contains(t, strikesOf(h)[0].Effect, "then promotion in group 0")
		require.Equal(t, "topic log 1", c.Calls()[len(c.Calls())-1])
	})
}

// Who has lost every disk of a group has lost its topics, and a forced promote may lose them: an
// operator makes them again.
func TestTopicsAreMadeAgain(t *testing.T) {
	for fault, sizes := range map[string][]int{"wipe:all": {3}, "wipe": {1}, "wipe:majority": {1, 1}} {
		synctest.Test(t, func(t *testing.T) {
			c := started(t, fakecluster.Options{}, sizes...)
			h, err := stage(t.Context(), t, c, strike(fault, time.Second, time.Second))
			require.NoError(t, err)
			require.Equal(t, "topic log 1", c.Calls()[len(c.Calls())-1])
			require.Contains(t, strikesOf(h)[0].Effect, "topics recreated")
		})
	}
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{}, 3)
		_, err := stage(t.Context(), t, c, strike("wipe:majority", time.Second, time.Second))
		require.NoError(t, err)
		require.Subset(t, c.Calls(), []string{"promote 0 n3 safe=false", "topic log 1"})
	})
	// Not after a safe promote, which loses nothing.
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{}, 3)
		_, err := stage(t.Context(), t, c, strike("promote", time.Second, time.Second))
		require.NoError(t, err)
		require.NotContains(t, c.Calls(), "topic log 1")
	})
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{Unsafe: true}, 3)
		h, err := stage(t.Context(), t, c, strike("promote:follower", time.Second, time.Second))
		require.NoError(t, err)
		require.Contains(t, strikesOf(h)[0].Effect, "topics recreated")
	})
	// Not while a node is missing: somebody has to start it first.
	synctest.Test(t, func(t *testing.T) {
		c := started(t, fakecluster.Options{BootErr: func(n harness.NodeID) error {
			if n == "n3" {
				return harness.ErrNodeExited
			}
			return nil
		}}, 3)
		h, err := stage(t.Context(), t, c, strike("wipe:all", time.Second, time.Second))
		require.NoError(t, err)
		require.Contains(t, strikesOf(h)[0].Effect, "n3 failed to restart")
		require.NotContains(t, c.Calls(), "topic log 1")
	})
}

// Where a safe promote might still be had, it is tried for a while. Then it is forced, and the
// history says so.
func TestForcedPromoteIsRecorded(t *testing.T) {
	forced := 0
	for pick := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			c := started(t, fakecluster.Options{Copies: 2}, 3)
			s := strike("wipe:majority", time.Second, time.Second)
			s.Pick = pick
			h, err := stage(t.Context(), t, c, s)
			require.NoError(t, err)
			if c.Leader(0) == "n1" {
				return // the leader was not among the victims
			}
			forced++
			refused := 0
			for _, call := range c.Calls() {
				if call == "promote 0 refused" {
					refused++
				}
			}
			require.Greater(t, refused, 3)
			require.Contains(t, strings.Join(ops(h), "\n"), "forced)")
			require.False(t, promotesOf(h)[0].Promote.Safe)
		})
	}
	require.Positive(t, forced)
}

// whenWiped wipes the leader of two nodes twice. n1, the first leader, has not caught up until
// then.
func whenWiped(t *testing.T, joins time.Duration, run func(context.Context, *testing.T, harness.Cluster, ...harness.Strike) (histories.History, error), second string) []histories.Strike {
	t.Helper()
	start := time.Now()
	c := started(t, fakecluster.Options{Copies: 2, Unwell: func(s harness.NodeState) harness.NodeState {
		if s.Node == "n1" && time.Since(start) < joins {
			s.Role, s.CaughtUp = harness.RoleJoining, false
		}
		return s
	}}, 3)
	h, err := run(t.Context(), t, c, victimOf(t, c, "wipe", "n1"), strike(second, 6*time.Second, time.Second), strike("kill", 40*time.Second, time.Second))
	require.NoError(t, err)
	return strikesOf(h)
}

// In a plan that is drawn from a list, no second node of a group is wiped until the first has
// caught up. When it never comes to that, the strike is recorded as missed, with the reason.
func TestWipeWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		second := whenWiped(t, 9*time.Second, waiting, "wipe:leader")[1]
		require.NotEmpty(t, second.Effect)
		require.InDelta(t, 9, time.Duration(second.From).Seconds(), 0.5)
	})
	synctest.Test(t, func(t *testing.T) {
		second := whenWiped(t, time.Hour, waiting, "wipe:leader")[1]
		require.Equal(t, "wipe", second.Name)
		require.True(t, second.Missed)
		require.Contains(t, second.Err, "n1 in the same replication group was wiped and has not caught up")
	})
	synctest.Test(t, func(t *testing.T) { // unless all are asked for
		require.Equal(t, int64(6*time.Second), whenWiped(t, time.Hour, waiting, "wipe:all")[1].From)
	})
}

// In a plan that somebody wrote, a wipe waits for nothing.
func TestWipeOfAPlanWaitsForNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		second := whenWiped(t, time.Hour, stage, "wipe:leader")[1]
		require.Equal(t, int64(6*time.Second), second.From)
		require.NotEmpty(t, second.Effect)
	})
}

// No wipe waits for a node that is frozen, cut off or down, or that has lost its power and not
// caught up.
func TestWipeWaitsForNobodyElse(t *testing.T) {
	for _, other := range []string{"pause:follower", "partition:follower", "slow:follower", "kill:follower", "power:follower"} {
		synctest.Test(t, func(t *testing.T) {
			c := started(t, fakecluster.Options{Copies: 2}, 2)
			h, err := waiting(t.Context(), t, c, strike(other, time.Second, 5*time.Second), strike("wipe:leader", 3*time.Second, time.Second))
			require.NoError(t, err)
			wiped := strikesOf(h)[1]
			require.Equal(t, []string{"n1"}, wiped.Nodes, other)
			require.Equal(t, int64(3*time.Second), wiped.From, other)
		})
	}
}

// In every second strike of a plan that somebody wrote, a wiped leader is back before anybody is
// promoted. Then the operator finds that nobody leads.
func TestWipedLeaderReturnsFirst(t *testing.T) {
	first := make(map[string]int)
	for pick := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			c := started(t, fakecluster.Options{Copies: 2}, 3)
			s := strike("wipe:leader", time.Second, time.Second)
			s.Pick = pick
			_, err := stage(t.Context(), t, c, s)
			require.NoError(t, err)
			require.Len(t, c.Calls(), 4)
			require.NotEqual(t, harness.NodeID("n1"), c.Leader(0))
			first[strings.Fields(c.Calls()[2])[0]]++
		})
	}
	require.Len(t, first, 2, "%v", first)
	require.Greater(t, min(first["boot"], first["promote"]), 4)
}

// stalled makes no topic before a time.
type stalled struct {
	*fakecluster.Cluster
	until time.Time
}

func (b stalled) CreateTopic(ctx context.Context, topic harness.Topic) error {
	if !harness.Sleep(ctx, time.Until(b.until)) {
		return ctx.Err()
	}
	return b.Cluster.CreateTopic(ctx, topic)
}

// The operator does not give the topics up with the strike, but with the plan.
func TestTopicsAreMadeWhenTheGroupServes(t *testing.T) {
	for wait, made := range map[time.Duration]int{30 * time.Second: 1, time.Hour: 0} {
		synctest.Test(t, func(t *testing.T) {
			c := stalled{started(t, fakecluster.Options{}, 3), time.Now().Add(wait)}
			h, err := stage(t.Context(), t, c, strike("wipe:all", time.Second, time.Second), strike("kill", time.Minute, time.Second))
			require.NoError(t, err)
			require.Contains(t, strikesOf(h)[0].Effect, "the topics could not be recreated")
			require.Equal(t, made, strings.Count(strings.Join(c.Calls(), ","), "topic log 1"))
		})
	}
}
