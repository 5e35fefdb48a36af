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

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// A cluster that is not well in time is a finding, not an error, and the final reads are tried all
// the same.
func TestRecoveryNotReached(t *testing.T) {
	for says, unwell := range map[string]func(s harness.NodeState) harness.NodeState{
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
			c := fakecluster.New(fakecluster.Options{Unwell: unwell}, 3)
			r := run(t.Context(), t, c, "none", func(x *harness.Test) { x.Recovery = 7 * time.Second })
			require.NoError(t, r.err)
			require.False(t, r.ex.Recovered)
			require.Contains(t, r.ex.Unwell, says)
			note := notes(r.h, histories.NoteRecovery)
			require.Len(t, note, 1)
			require.Contains(t, note[0].Err, says)
			require.Equal(t, 2, count(r.h, histories.Final, histories.OK))
			require.InDelta(t, 27*time.Second, r.took, float64(time.Second))
		})
	}
}

// With divergence permitted, a follower that stays refused gets an operator's promote. If it is
// refused even then, it is as well as it can be, and so is the leader that it keeps from serving.
func TestRecoveryWithDivergence(t *testing.T) {
	asked := 0
	diverge := func(x *harness.Test) {
		x.Divergence = func(h histories.Reader, group int) bool {
			require.Zero(t, group)
			asked++
			require.Len(t, notes(slices.Collect(values(h)), histories.NoteGroup), 1, "it sees what the nemesis did")
			return true
		}
	}
	for name, c := range map[string]struct {
		serving, helps bool
		leader         harness.NodeID // after the promote
	}{
		"a leader that serves is kept":                 {true, true, "n1"},
		"else the longest log that was refused":        {false, true, "n3"},
		"refused for good, beside a leader that does":  {true, false, "n1"},
		"refused for good, beside a leader that can't": {false, false, "n3"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var cluster *fakecluster.Cluster
			promoted := func() bool { return slices.ContainsFunc(cluster.Calls(), forced) }
			cluster = fakecluster.New(fakecluster.Options{Unsafe: true, Unwell: func(s harness.NodeState) harness.NodeState {
				if c.helps && s.Epoch > 1 {
					return s
				}
				if s.Node != "n2" && s.Role == harness.RoleFollower {
					s.Refused, s.CaughtUp = "ahead", false
				}
				s.Serving = s.Serving && c.serving
				return s
			}}, 3)
			r := run(t.Context(), t, cluster, "none", diverge)
			require.NoError(t, r.err)
			require.True(t, r.ex.Recovered, name)
			require.True(t, promoted(), name)
			require.Equal(t, c.leader, cluster.Leader(0), name)
			note := notes(r.h, histories.NotePromote)
			require.Len(t, note, 2, "once")
			require.Equal(t, histories.CauseUnsafe, note[0].Event.Cause, "it was refused first")
			require.True(t, note[1].Event.Promote.Forced, "and said so")
			require.Less(t, note[0].Index, notes(r.h, histories.NoteRecovery)[0].Index)
		})
	}
	require.Equal(t, 4, asked)
}

func forced(call string) bool {
	return strings.HasPrefix(call, "promote 0") && strings.HasSuffix(call, "safe=false")
}

// A group that nobody leads gets a leader from an operator, and never by force unless divergence is
// permitted or no promote may be safe any more.
func TestLeaderlessGroupIsPromoted(t *testing.T) {
	nobody := func(s harness.NodeState) harness.NodeState {
		if s.Epoch == 1 {
			s.Role, s.Serving = harness.RoleFollower, false
		}
		return s
	}
	var late atomic.Bool // the load is over
	only := func(s harness.NodeState) harness.NodeState {
		if late.Load() {
			return nobody(s)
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
			late.Store(false)
			time.AfterFunc(19*time.Second, func() { late.Store(true) })
			cluster := fakecluster.New(fakecluster.Options{Unsafe: c.unsafe, Unwell: only}, 3)
			r := run(t.Context(), t, cluster, "none", func(x *harness.Test) {
				x.Recovery = 30 * time.Second
				x.Divergence = func(histories.Reader, int) bool { return c.diverge }
				x.Unsafe = func(histories.Reader, int) bool { return c.lost }
			})
			require.NoError(t, r.err)
			require.Equal(t, c.recovered, r.ex.Recovered, name)
			note := notes(r.h, histories.NotePromote)
			require.Equal(t, c.unsafe, note[0].Err != "", "a refusal is noted, too")
			require.Equal(t, c.recovered, note[len(note)-1].Err == "", name)
		})
	}
}

func values(h histories.Reader) func(func(histories.Op) bool) {
	return func(yield func(histories.Op) bool) {
		for op := range h.Ops() {
			if !yield(*op) {
				return
			}
		}
	}
}

// A final read goes on in chunks, by one process, until the committed end, and is tried again when
// it fails.
func TestFinalReadsInChunks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tries atomic.Int64
		c := fakecluster.New(fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
			if op.F == histories.Final {
				if tries.Add(1)%3 == 0 {
					return op, errors.New("not leader yet")
				}
				op.Msgs = op.Msgs[:min(len(op.Msgs), 100)]
			}
			return op, err
		}}, 3)
		r := run(t.Context(), t, c, "none", nil)
		require.NoError(t, r.err)
		require.Greater(t, count(r.h, histories.Final, histories.OK), 8)
		require.Positive(t, count(r.h, histories.Final, histories.Fail))
		got := make(map[int32]int64)
		for op := range r.h.Ops() {
			if op.F == histories.Final && op.Type == histories.OK {
				require.Equal(t, got[op.Part], op.From)
				got[op.Part] += int64(len(op.Msgs))
			}
		}
		require.EqualValues(t, 1002, got[0]+got[1], "with a probe of each partition")
	})
}

// The notes of a failed recovery have each node's cause as a field.
func TestCausesAreNoted(t *testing.T) {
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
	for otherLags, took := range map[bool]time.Duration{false: 20 * time.Second, true: 27 * time.Second} {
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
			require.InDelta(t, took, r.took, float64(time.Second))
		})
	}
}

// The judge asks for a reason only if a promote was refused as unsafe. Words do not count.
func TestRefusalForAnotherCause(t *testing.T) {
	note := harness.RefusalNote(0, errors.New("n1 does not answer, so it is not safe to say"))
	require.Equal(t, histories.CauseOther, histories.EventsOf(histories.History{note}).Notes[0].Cause)
}
