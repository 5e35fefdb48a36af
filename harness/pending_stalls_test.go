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

// runPatientPlan runs injections with Plan.Patient set, which keeps faults from masking a stall. If
// exempt is true, all outages are allowed. Otherwise none is.
func runPatientPlan(t *testing.T, c harness.Cluster, exempt bool, injections ...harness.Strike) runResult {
	t.Helper()
	for i := range injections {
		injections[i].ID = i + 1
	}
	n, err := builtinFaults(t).New(harness.Plan{Strikes: injections, Patient: true})
	require.NoError(t, err)
	r := run(t.Context(), t, c, "none", func(x *harness.Test) {
		x.Nemesis, x.Recovery = n, time.Second
		x.Owed = func(_ histories.Reader, _ int32, from, until time.Duration) time.Duration {
			if exempt {
				return 0
			}
			return until - from
		}
	})
	require.NoError(t, r.err)
	return r
}

// faultTimeline returns the name of each injected fault, with its start and end in seconds.
func faultTimeline(h histories.History) (all []string) {
	for _, s := range histories.EventsOf(h).Struck() {
		all = append(all, fmt.Sprintf("%s %d-%d", s.Name, s.From/1e9, s.To/1e9))
	}
	return all
}

func TestPatientPlanWaitsForAvailability(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		outageEnd time.Duration
		exempt    bool
		pick      uint64
		want      []string
	}{
		"no outage":                        {0, false, 0, []string{"kill 1-3", "pause 7-8"}},
		"the heal waits for a failover":    {4 * s, false, 0, []string{"kill 1-4", "pause 7-8"}},
		"only some heals wait":             {4 * s, false, 1, []string{"kill 1-3", "pause 7-8"}},
		"the heal waits to expose a stall": {time.Hour, false, 0, []string{"kill 1-15"}},
		"a stall skips later injections":   {time.Hour, false, 1, []string{"kill 1-3"}},
		"an exempt outage delays nothing":  {time.Hour, true, 0, []string{"kill 1-3", "pause 7-8"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			cluster := fakecluster.New(fakecluster.Options{Mangle: func(op histories.Op, err error) (histories.Op, error) {
				if at := time.Since(start); op.F == histories.Send && at > s && at < c.outageEnd {
					err = harness.ErrNotApplied
				}
				return op, err
			}}, 3)
			r := runPatientPlan(t, cluster, c.exempt,
				harness.Strike{Fault: "kill:follower", At: s, For: 2 * s, Pick: c.pick}, harness.Strike{Fault: "pause:follower", At: 7 * s, For: s})
			require.Equal(t, c.want, faultTimeline(r.h), name)
		})
	}
}

func TestPatientPlanWaitsForTheRecovery(t *testing.T) {
	const s = time.Second
	lags := func(st *harness.NodeState) { st.CaughtUp = false }
	for name, c := range map[string]struct {
		change       func(*harness.NodeState) // applied to n3 for the first 6 s
		exempt       bool
		want         []string
		healthyNotes int
	}{
		"healthy":                {func(*harness.NodeState) {}, false, []string{"kill 3-4", "kill 5-6", "kill 9-10"}, 1},
		"a follower lags":        {lags, false, []string{"kill 9-10"}, 1},
		"a follower is rejected": {func(st *harness.NodeState) { st.Refused = "diverged" }, false, []string{"kill 9-10"}, 1},
		"a follower is joining":  {func(st *harness.NodeState) { st.CaughtUp, st.Role = false, harness.RoleJoining }, false, []string{"kill 9-10"}, 1},
		"the lag is exempt":      {lags, true, []string{"kill 3-4", "kill 5-6", "kill 9-10"}, 0},
		"normal lag under load":  {func(st *harness.NodeState) { st.CaughtUp, st.Trails = false, true }, false, []string{"kill 3-4", "kill 5-6", "kill 9-10"}, 1},
		"replication is stuck":   {func(st *harness.NodeState) { st.CaughtUp, st.Trails, st.End = false, true, 1 }, false, []string{"kill 9-10"}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			cluster := fakecluster.New(fakecluster.Options{Unwell: func(st harness.NodeState) harness.NodeState {
				if st.Node == "n3" && time.Since(start) < 6*s {
					c.change(&st)
				}
				return st
			}}, 3)
			kill := func(at time.Duration, afterQuietPeriod bool) harness.Strike {
				return harness.Strike{Fault: "kill", Nodes: []harness.NodeID{"n2"}, At: at, For: s, Calm: afterQuietPeriod}
			}
			r := runPatientPlan(t, cluster, c.exempt, kill(3*s, true), kill(5*s, false), kill(9*s, false))
			require.Equal(t, c.want, faultTimeline(r.h), name)
			require.Len(t, findNotes(r.h, histories.NoteWell), c.healthyNotes, name)
		})
	}
}

// The operator repairs a leaderless group during a quiet period, without waiting for the load to
// end.
func TestPatientPlanRepairsLeaderlessGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := fakecluster.New(fakecluster.Options{Unwell: func(st harness.NodeState) harness.NodeState {
			if st.Epoch <= 1 {
				st.Role = harness.RoleFollower
			}
			return st
		}}, 3)
		r := runPatientPlan(t, cluster, true, harness.Strike{Fault: "kill", At: 3 * time.Second, For: time.Second, Calm: true})
		require.Equal(t, []string{"promote 3-3", "kill 3-4"}, faultTimeline(r.h))
		require.Len(t, findNotes(loadPhaseOps(r.h), histories.NotePromote), 1)
		require.True(t, r.ex.Recovered)
	})
}

// A fault that follows a request burst hits ops in flight, even at a very low rate.
func TestBurstIsInFlightDuringInjection(t *testing.T) {
	for burstLead, want := range map[time.Duration]int{0: 0, time.Millisecond: 6} {
		synctest.Test(t, func(t *testing.T) {
			n, err := builtinFaults(t).New(harness.Plan{Strikes: []harness.Strike{{ID: 1, Fault: "kill", At: time.Second, For: time.Second, Burst: burstLead}}})
			require.NoError(t, err)
			r := run(t.Context(), t, fakecluster.New(fakecluster.Options{Latency: 5 * time.Millisecond}, 3), "none", func(x *harness.Test) {
				x.Nemesis, x.Rate, x.Clients = n, 1, 9
			})
			require.NoError(t, r.err)
			inFlight, injectIndex := 0, histories.EventsOf(r.h).Strikes[0].Inject
			for inv, done := range histories.Pairs(r.h) {
				if inv.Index < injectIndex && done.Index > injectIndex {
					inFlight++
				}
			}
			require.Equal(t, want, inFlight)
		})
	}
}

// If the first health poll finds no leader, the second has no log end to compare a trailing
// follower with.
func TestTrailingFollowerIsUnhealthyWithoutEarlierLeader(t *testing.T) {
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
		r := runPatientPlan(t, cluster, true, harness.Strike{Fault: "kill", At: 3 * s, For: s, Calm: true})
		require.Empty(t, findNotes(r.h, histories.NoteWell))
	})
}
