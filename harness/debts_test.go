package harness_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// patiently runs a patient plan on a system that owes service unless it is excused.
func patiently(t *testing.T, c harness.Cluster, excused bool, strikes ...harness.Strike) result {
	t.Helper()
	for i := range strikes {
		strikes[i].ID = i + 1
	}
	n, err := stock(t).New(harness.Plan{Strikes: strikes, Patient: true})
	require.NoError(t, err)
	r := run(t.Context(), t, c, "none", func(x *harness.Test) {
		x.Nemesis, x.Recovery = n, time.Second
		x.Owed = func(_ histories.Reader, _ int32, from, until time.Duration) time.Duration {
			if excused {
				return 0
			}
			return until - from
		}
	})
	require.NoError(t, r.err)
	return r
}

// seconds describes the strikes of a run.
func seconds(h histories.History) (all []string) {
	for _, s := range histories.EventsOf(h).Struck() {
		all = append(all, fmt.Sprintf("%s %d-%d", s.Name, s.From/1e9, s.To/1e9))
	}
	return all
}

func TestPatientPlanWaitsForService(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		silentUntil time.Duration
		excused     bool
		pick        uint64
		want        []string
	}{
		"service goes on":              {0, false, 0, []string{"kill 1-3", "pause 7-8"}},
		"a failover is waited out":     {4 * s, false, 0, []string{"kill 1-4", "pause 7-8"}},
		"but only by some strikes":     {4 * s, false, 1, []string{"kill 1-3", "pause 7-8"}},
		"a stall is given its time":    {time.Hour, false, 0, []string{"kill 1-15"}},
		"no later strike excuses it":   {time.Hour, false, 1, []string{"kill 1-3"}},
		"an excused one is not waited": {time.Hour, true, 0, []string{"kill 1-3", "pause 7-8"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			cluster := fakecluster.New(fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
				if at := time.Since(start); op.F == histories.Send && at > s && at < c.silentUntil {
					err = harness.ErrNotApplied
				}
				return op, err
			}}, 3)
			r := patiently(t, cluster, c.excused,
				harness.Strike{Fault: "kill:follower", At: s, For: 2 * s, Pick: c.pick}, harness.Strike{Fault: "pause:follower", At: 7 * s, For: s})
			require.Equal(t, c.want, seconds(r.h), name)
		})
	}
}

func TestPatientPlanWaitsForTheRecovery(t *testing.T) {
	const s = time.Second
	lags := func(st *harness.NodeState) { st.CaughtUp = false }
	for name, c := range map[string]struct {
		change  func(*harness.NodeState) // of n3, until the sixth second
		excused bool
		want    []string
		well    int
	}{
		"well":                {func(*harness.NodeState) {}, false, []string{"kill 3-4", "kill 5-6", "kill 9-10"}, 1},
		"a follower lags":     {lags, false, []string{"kill 9-10"}, 1},
		"it is refused":       {func(st *harness.NodeState) { st.Refused = "diverged" }, false, []string{"kill 9-10"}, 1},
		"it is still joining": {func(st *harness.NodeState) { st.CaughtUp, st.Role = false, harness.RoleJoining }, false, []string{"kill 9-10"}, 1},
		"with an excuse":      {lags, true, []string{"kill 3-4", "kill 5-6", "kill 9-10"}, 0},
		"it trails the load":  {func(st *harness.NodeState) { st.CaughtUp, st.Trails = false, true }, false, []string{"kill 3-4", "kill 5-6", "kill 9-10"}, 1},
		"it stands still":     {func(st *harness.NodeState) { st.CaughtUp, st.Trails, st.End = false, true, 1 }, false, []string{"kill 9-10"}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			cluster := fakecluster.New(fakecluster.Options{Unwell: func(st harness.NodeState) harness.NodeState {
				if st.Node == "n3" && time.Since(start) < 6*s {
					c.change(&st)
				}
				return st
			}}, 3)
			kill := func(at time.Duration, calm bool) harness.Strike {
				return harness.Strike{Fault: "kill", Nodes: []harness.NodeID{"n2"}, At: at, For: s, Calm: calm}
			}
			r := patiently(t, cluster, c.excused, kill(3*s, true), kill(5*s, false), kill(9*s, false))
			require.Equal(t, c.want, seconds(r.h), name)
			require.Len(t, notes(r.h, histories.NoteWell), c.well, name)
		})
	}
}

// A group that only an operator can help gets that help in a calm, and not only after the load.
func TestPatientPlanHelpsALeaderlessGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := fakecluster.New(fakecluster.Options{Unwell: func(st harness.NodeState) harness.NodeState {
			if st.Epoch <= 1 {
				st.Role = harness.RoleFollower
			}
			return st
		}}, 3)
		r := patiently(t, cluster, true, harness.Strike{Fault: "kill", At: 3 * time.Second, For: time.Second, Calm: true})
		require.Equal(t, []string{"promote 3-3", "kill 3-4"}, seconds(r.h))
		require.Len(t, notes(underLoad(r.h), histories.NotePromote), 1)
		require.True(t, r.ex.Recovered)
	})
}

// A strike after a rush meets ops on their way, however thin the load is.
func TestRush(t *testing.T) {
	for rush, want := range map[time.Duration]int{0: 0, time.Millisecond: 6} {
		synctest.Test(t, func(t *testing.T) {
			n, err := stock(t).New(harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "kill", At: time.Second, For: time.Second, Rush: rush}}})
			require.NoError(t, err)
			r := run(t.Context(), t, fakecluster.New(fakecluster.Options{Latency: 5 * time.Millisecond}, 3), "none", func(x *harness.Test) {
				x.Nemesis, x.Rate, x.Clients = n, 1, 9
			})
			require.NoError(t, r.err)
			met, struck := 0, histories.EventsOf(r.h).Strikes[0].Inject
			for inv, done := range histories.Pairs(r.h) {
				if inv.Index < struck && done.Index > struck {
					met++
				}
			}
			require.Equal(t, want, met)
		})
	}
}

// Without a leader at the first look, nobody knows how far a follower has to be at the second.
func TestTrailingNeedsALeaderBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const s = time.Second
		start := time.Now()
		cluster := fakecluster.New(fakecluster.Options{Unwell: func(st harness.NodeState) harness.NodeState {
			if at := time.Since(start); at > 2*s && at < 3*s-harness.CalmLook/2 {
				st.Role = harness.RoleFollower
			} else if st.Node == "n3" && at > 2*s && at < 6*s {
				st.CaughtUp, st.Trails, st.End = false, true, 1
			}
			return st
		}}, 3)
		r := patiently(t, cluster, true, harness.Strike{Fault: "kill", At: 3 * s, For: s, Calm: true})
		require.Empty(t, notes(r.h, histories.NoteWell))
	})
}
