package nemesis

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
)

// The fake cluster cannot transfer leadership, like NATS and RocketMQ. Only its timeout says that
// it elects leaders.
func TestSwarmWaitsForSlowElections(t *testing.T) {
	set, err := NewSet(Builtin()...)
	require.NoError(t, err)
	outages := func(election time.Duration) (all []time.Duration) {
		for seed := range uint64(2 * seedBlockSize) {
			plan, err := set.SwarmPlan(SwarmConfig{
				Seed: seed, Cluster: fakecluster.New(fakecluster.Options{}, 3), Time: time.Minute,
				Interval: time.Second, Timeouts: harness.Timeouts{Election: election},
			})
			require.NoError(t, err)
			require.NoError(t, set.Check(plan, time.Minute))
			require.GreaterOrEqual(t, len(plan.Strikes), 5)
			for _, s := range plan.Strikes {
				if s.Scenario == "leader-paused-for-an-election" || s.Scenario == "leader-isolated-for-an-election" {
					all = append(all, s.For)
				}
			}
		}
		return all
	}
	require.Empty(t, outages(0))
	require.Equal(t, []time.Duration{7800 * time.Millisecond}, slices.Compact(outages(6*time.Second)))
	require.Less(t, slices.Max(outages(time.Hour)), 2*time.Second, "default times if the run cannot wait")
}
