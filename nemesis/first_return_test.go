package nemesis_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis"
)

// slowStarter is a cluster that reports no leader, and whose nodes take a while to start.
type slowStarter struct {
	harness.Cluster
	harness.Killer
	plainDeployment
	takes time.Duration
}

func (slowStarter) StartTime() time.Duration { return time.Minute }

func (c slowStarter) Boot(ctx context.Context, n harness.NodeID) error {
	harness.Sleep(ctx, c.takes)
	return c.Killer.Boot(ctx, n)
}

// runFollowerFirst returns the faults of the decisive episode, with an election timeout of 5 s.
func runFollowerFirst(t *testing.T, c harness.Cluster) []histories.Strike {
	t.Helper()
	set := builtinSet(t)
	plan, _, err := set.DecisivePlan(nemesis.DecisiveConfig{
		SwarmConfig: nemesis.SwarmConfig{Seed: 1, Cluster: c, Timeouts: harness.Timeouts{Election: 5 * time.Second}},
		Selected:    []string{"swarm/follower-first"},
		Covers:      func([]harness.Strike, bool) bool { return true },
	})
	require.NoError(t, err)
	h, err := runNumberedPlan(t.Context(), t, set, c, plan)
	require.NoError(t, err)
	require.Empty(t, notesOf(h, histories.NoteEpisode)[0].Err)
	return injectionsOf(h)
}

func TestFollowerReturnsFirstAndStaysAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		crashes := runFollowerFirst(t, startCluster(t, fakecluster.Options{}, 3))
		require.Len(t, crashes, 3)
		leader, first, rest := crashes[0], crashes[1], crashes[2]
		require.Equal(t, []string{"n1"}, leader.Nodes)
		require.ElementsMatch(t, []string{"n2", "n3"}, slices.Concat(first.Nodes, rest.Nodes))
		require.Less(t, rest.From, first.To, "all nodes were down at once")
		require.Greater(t, time.Duration(min(leader.To, rest.To)-first.To), 7*time.Second)
	})
}

func TestEachNodeReturnsFirstIfTheLeaderIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const startTime = 15 * time.Second
		c := startCluster(t, fakecluster.Options{}, 2)
		crashes := runFollowerFirst(t, slowStarter{Cluster: c, Killer: c, takes: startTime})
		var returnedFirst []string
		for pair := range slices.Chunk(crashes, 2) {
			returnedFirst = append(returnedFirst, pair[0].Nodes...)
			alone := time.Duration(pair[1].To-pair[0].To) - startTime
			require.Greater(t, alone, 7*time.Second, "the time alone counts from the end of the start")
		}
		require.ElementsMatch(t, []string{"n1", "n2"}, returnedFirst)
	})
}

func TestSwarmVariesTheNodeThatReturnsFirst(t *testing.T) {
	returnedFirst := make(map[string]bool)
	for seed := range uint64(40) {
		plan, _ := episodePlan(t, seed, 3, nil)
		i := slices.IndexFunc(plan.Strikes, func(s harness.Strike) bool {
			return s.HealWhen != nil && s.HealWhen.Moment == harness.StateRestarted
		})
		if i < 0 {
			continue
		}
		r := episodeRun{plan: harness.Plan{Strikes: plan.Strikes[i-1 : i+1]}}
		r.plan.Strikes[0].When = nil
		r.run(t)
		first, rest := r.events.Strikes[0], r.events.Strikes[1]
		require.Len(t, rest.Nodes, 2, "seed %d", seed)
		require.Greater(t, time.Duration(rest.To-first.To), 5*time.Second, "seed %d", seed)
		returnedFirst[first.Nodes[0]] = true
	}
	require.Len(t, returnedFirst, 3)
}
