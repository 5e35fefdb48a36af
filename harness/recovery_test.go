package harness_test

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// A cluster that does not recover in time is a test result, not a harness error. The final reads
// still run.
func TestFailedRecoveryIsRecorded(t *testing.T) {
	for wantProblem, overrideState := range map[string]func(s harness.NodeState) harness.NodeState{
		"group 0: n2 does not respond (gone)": func(s harness.NodeState) harness.NodeState {
			if s.Node == "n2" {
				return harness.NodeState{Node: "n2", Detail: "gone"}
			}
			return s
		},
		"there is no leader":           func(s harness.NodeState) harness.NodeState { s.Role = harness.RoleFollower; return s },
		"the leader n1 is unavailable": func(s harness.NodeState) harness.NodeState { s.Serving = false; return s },
		"n3 (follower) has not caught up": func(s harness.NodeState) harness.NodeState {
			s.CaughtUp = s.Node != "n3"
			return s
		},
		"n3 is rejected: ahead": func(s harness.NodeState) harness.NodeState {
			if s.Node == "n3" {
				s.Refused = "ahead"
			}
			return s
		},
		"n2 is also leader": func(s harness.NodeState) harness.NodeState {
			if s.Node == "n2" {
				s.Role, s.Epoch = harness.RoleLeader, 0
			}
			return s
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := fakecluster.New(fakecluster.Options{Unwell: afterStart(overrideState)}, 3)
			r := run(t.Context(), t, c, "none", func(x *harness.Test) { x.Recovery = 7 * time.Second })
			require.NoError(t, r.err)
			require.False(t, r.ex.Recovered)
			require.Contains(t, r.ex.Unwell, wantProblem)
			if wantProblem == "the leader n1 is unavailable" {
				require.Equal(t, "n1", histories.EventsOf(r.h).Unwell()[0].Node())
			}
			note := findNotes(r.h, histories.NoteRecovery)
			require.Len(t, note, 1)
			require.Contains(t, note[0].Err, wantProblem)
			require.Equal(t, 2, countOps(r.h, histories.Final, histories.OK))
			require.InDelta(t, 27*time.Second, r.elapsed, float64(time.Second))
		})
	}
}

// If divergence is allowed and the leader keeps rejecting a follower, the operator performs a
// promotion. If the follower is still rejected afterwards, the group counts as recovered, even if
// that leaves the leader unable to serve.
func TestRecoveryWithDivergence(t *testing.T) {
	calls := 0
	allowDivergence := func(x *harness.Test) {
		x.Divergence = func(h histories.Reader, group int) bool {
			require.Zero(t, group)
			calls++
			require.Len(t, findNotes(slices.Collect(opValues(h)), histories.NoteGroup), 1, "the callback receives the nemesis ops")
			return true
		}
	}
	for name, c := range map[string]struct {
		serving, promotionHelps bool
		leader                  harness.NodeID // after the promotion
	}{
		"a leader that serves is kept":            {true, true, "n1"},
		"otherwise the longest rejected log wins": {false, true, "n3"},
		"permanent rejection, serving leader":     {true, false, "n1"},
		"permanent rejection, unavailable leader": {false, false, "n3"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var cluster *fakecluster.Cluster
			promoted := func() bool { return slices.ContainsFunc(cluster.Calls(), isForcedPromotion) }
			cluster = fakecluster.New(fakecluster.Options{Unsafe: true, Unwell: func(s harness.NodeState) harness.NodeState {
				if c.promotionHelps && s.Epoch > 1 {
					return s
				}
				if s.Node != "n2" && s.Role == harness.RoleFollower {
					s.Refused, s.CaughtUp = "ahead", false
				}
				s.Serving = s.Serving && c.serving
				return s
			}}, 3)
			r := run(t.Context(), t, cluster, "none", allowDivergence)
			require.NoError(t, r.err)
			require.True(t, r.ex.Recovered, name)
			require.True(t, promoted(), name)
			require.Equal(t, c.leader, cluster.Leader(0), name)
			note := findNotes(r.h, histories.NotePromote)
			require.Len(t, note, 2, "the operator intervenes once")
			require.Equal(t, histories.CauseUnsafe, note[0].Event.Cause, "the safe promotion is rejected first")
			require.True(t, note[1].Event.Promote.Forced, "the promotion is recorded as forced")
			require.Less(t, note[0].Index, findNotes(r.h, histories.NoteRecovery)[0].Index)
		})
	}
	require.Equal(t, 4, calls)
}

func isForcedPromotion(call string) bool {
	return strings.HasPrefix(call, "promote 0") && strings.HasSuffix(call, "safe=false")
}

// The operator promotes a node in a leaderless group. It forces the promotion only if divergence is
// allowed or a safe promotion may no longer be possible.
func TestLeaderlessGroupIsPromoted(t *testing.T) {
	leaderless := func(s harness.NodeState) harness.NodeState {
		if s.Epoch == 1 {
			s.Role, s.Serving = harness.RoleFollower, false
		}
		return s
	}
	var loadOver atomic.Bool
	leaderlessAfterLoad := func(s harness.NodeState) harness.NodeState {
		if loadOver.Load() {
			return leaderless(s)
		}
		return s
	}
	for name, c := range map[string]struct{ unsafe, diverge, lost, recovered bool }{
		"safely":                    {false, false, false, true},
		"not by force":              {true, false, false, false},
		"by force after divergence": {true, true, false, true},
		"by force after a loss":     {true, false, true, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			loadOver.Store(false)
			time.AfterFunc(19*time.Second, func() { loadOver.Store(true) })
			cluster := fakecluster.New(fakecluster.Options{Unsafe: c.unsafe, Unwell: leaderlessAfterLoad}, 3)
			r := run(t.Context(), t, cluster, "none", func(x *harness.Test) {
				x.Recovery = 30 * time.Second
				x.Divergence = func(histories.Reader, int) bool { return c.diverge }
				x.Unsafe = func(histories.Reader, int) bool { return c.lost }
			})
			require.NoError(t, r.err)
			require.Equal(t, c.recovered, r.ex.Recovered, name)
			note := findNotes(r.h, histories.NotePromote)
			require.Equal(t, c.unsafe, note[0].Err != "", "a rejected promotion is recorded too")
			require.Equal(t, c.recovered, note[len(note)-1].Err == "", name)
		})
	}
}

func opValues(h histories.Reader) func(func(histories.Op) bool) {
	return func(yield func(histories.Op) bool) {
		for op := range h.Ops() {
			if !yield(*op) {
				return
			}
		}
	}
}

// The notes of a failed recovery have each node's cause as a field.
func TestFailedRecoveryRecordsNodeCauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakecluster.New(fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			s.Up, s.CaughtUp = s.Node == "n1" || s.Node == "n4", false
			if s.Node == "n2" {
				s.Cause = histories.CauseCorrupt
			}
			return s
		}}, 4)
		r := run(t.Context(), t, c, "none", func(x *harness.Test) { x.Recovery = 7 * time.Second })
		require.NoError(t, r.err)
		got := make(map[string]histories.Cause)
		for _, n := range histories.EventsOf(r.h).Unwell() {
			got[n.Node()] = n.Cause
		}
		require.Equal(t, map[string]histories.Cause{"n2": histories.CauseCorrupt, "n3": histories.CauseOther, "n4": histories.CauseLagging}, got)
	})
}

// The recovery fails at once for a stuck follower, but still waits for one that only lags.
func TestRecoveryDoesNotWaitForStuckFollowers(t *testing.T) {
	for otherLags, wantElapsed := range map[bool]time.Duration{false: 20 * time.Second, true: 27 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := fakecluster.New(fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
				s.Stuck = s.Node == "n3"
				s.CaughtUp = !s.Stuck && !otherLags
				return s
			}}, 3)
			r := run(t.Context(), t, c, "none", func(x *harness.Test) { x.Recovery = 7 * time.Second })
			require.NoError(t, r.err)
			require.False(t, r.ex.Recovered)
			require.Contains(t, r.ex.Unwell, "n3 (follower) has not caught up")
			require.InDelta(t, wantElapsed, r.elapsed, float64(time.Second))
		})
	}
}

// Checkers require a justification only for a promotion that was rejected as unsafe. That cause
// comes from ErrUnsafePromote, not from the error text.
func TestRejectionCauseIgnoresErrorText(t *testing.T) {
	note := harness.RefusalNote(0, errors.New("n1 does not answer, so it is not safe to say"))
	require.Equal(t, histories.CauseOther, histories.EventsOf(histories.History{note}).Notes[0].Cause)
}

type slowStarter time.Duration

func (slowStarter) Helpers() []harness.NodeID   { return nil }
func (slowStarter) NonVoters() []harness.NodeID { return nil }
func (d slowStarter) StartTime() time.Duration  { return time.Duration(d) }

func TestLeaderlessGroupIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		elected := time.Now().Add(time.Second)
		r := run(t.Context(), t, fakecluster.New(fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
			if time.Now().Before(elected) {
				s.Role = harness.RoleFollower
			}
			return s
		}}, 3), "wipe:follower", nil)
		e := histories.EventsOf(r.file)
		require.Equal(t, map[int][]string{0: {"n1", "n2", "n3"}}, e.Groups())
		require.Empty(t, e.LeaderAt(0, histories.Never))
		damage := contract.FactsOf(e).Damages[0]
		require.Zero(t, damage.Group)
		require.True(t, damage.Led, "any member may have been the leader")
	})
}

func TestTheRecoveryWaitsForSlowStarters(t *testing.T) {
	for start, recovered := range map[time.Duration]bool{0: false, 150 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			healthyAt := time.Now().Add(170 * time.Second)
			c := fakecluster.New(fakecluster.Options{Unwell: func(s harness.NodeState) harness.NodeState {
				s.CaughtUp = time.Now().After(healthyAt)
				return s
			}}, 2)
			require.Equal(t, recovered, run(t.Context(), t, withCapability{c, slowStarter(start)}, "none", nil).ex.Recovered)
		})
	}
}
