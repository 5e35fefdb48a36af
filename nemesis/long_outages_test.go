package nemesis

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
)

func TestListedFaultsOutlastAnElection(t *testing.T) {
	set, err := NewSet(Builtin()...)
	require.NoError(t, err)
	for fault, extended := range map[string]bool{"partition": true, "kill:leader": true, "kill:all": false} {
		cfg := PlanConfig{Faults: []string{fault}, Time: time.Minute, Interval: 10 * time.Second, Election: 9 * time.Second}
		cfg.Interval = cfg.ElectionInterval()
		plan, err := set.MakePlan(cfg)
		require.NoError(t, err)
		require.NoError(t, set.Check(plan, cfg.Time))
		for i, s := range plan.Strikes {
			require.Equal(t, extended && i%2 == 0, s.For == 12*time.Second, "%+v", s)
		}
	}
	short := PlanConfig{Time: 20 * time.Second, Interval: 10 * time.Second, Election: 9 * time.Second}
	require.Equal(t, short.Interval, short.ElectionInterval())
}

func TestSwarmStartsWithLongOutages(t *testing.T) {
	const election = 9 * time.Second
	set, err := NewSet(Builtin()...)
	require.NoError(t, err)
	c := fakecluster.New(fakecluster.Options{}, 3)
	for seed := range uint64(12) {
		plan, err := set.SwarmPlan(SwarmConfig{
			Seed: seed, Cluster: c, Time: time.Minute, Timeouts: harness.Timeouts{Election: election},
		})
		require.NoError(t, err)
		require.NoError(t, set.Check(plan, time.Minute))
		injections := plan.Strikes
		require.Greater(t, injections[0].For, election)
		if seed%3 != 2 {
			want := "partition:leader/alone"
			if seed%6 == 0 {
				want = "pause:leader"
			}
			require.Equal(t, want, injections[0].Fault)
			heal, kill := injections[0].At+injections[0].For, injections[1]
			if seed%3 == 1 {
				require.Equal(t, "kill:leader", kill.Fault)
				require.True(t, kill.At < heal && heal < kill.At+kill.For, "the successor is down at the heal")
			}
			injections = injections[1:]
		}
		if seed%3 != 1 {
			down, restart := injections[0], injections[1]
			require.ElementsMatch(t, c.Nodes(), slices.Concat(down.Nodes, restart.Nodes))
			require.Greater(t, restart.At, down.At+election)
			require.Less(t, restart.At+restart.For, down.At+down.For)
		}
	}
}
