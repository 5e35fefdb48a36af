package nemesis_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/nemesis"
	"github.com/assay-project/assay/nemesis/planfile"
)

func episodePlan(t *testing.T, seed uint64, nodes int, reached map[string]int) (harness.Plan, []string) {
	plan, reachable, err := builtinSet(t).EpisodePlan(nemesis.EpisodeConfig{Reached: reached, SwarmConfig: nemesis.SwarmConfig{
		Seed: seed, Cluster: &episodeRun{Cluster: fakecluster.New(fakecluster.Options{}, nodes)}, Time: time.Minute,
		Timeouts: harness.Timeouts{Election: 3 * time.Second},
	}})
	require.NoError(t, err)
	return plan, reachable
}

func TestGeneratedEpisodesRoundTripAndShrink(t *testing.T) {
	set, firstFaults, immediate := builtinSet(t), make(map[string]bool), 0
	for seed := range uint64(30) {
		plan, _ := episodePlan(t, seed, 1+int(seed%5), nil)
		read, err := set.ReadPlan(bytes.NewReader(planfile.Marshal(plan)), time.Second)
		require.NoError(t, err, "%s", planfile.Marshal(plan))
		require.Equal(t, plan, read)
		for _, s := range plan.Strikes {
			require.NoError(t, set.Check(plan.Without(s.ID, s.ID+2), time.Second))
		}
		require.Equal(t, read, plan, "Without changes only its copy")
		firstFaults[plan.Strikes[0].Fault] = true
		if plan.Strikes[0].At == 0 {
			immediate++
		}
	}
	require.Greater(t, len(firstFaults), 12)
	require.Positive(t, immediate)
}

func TestGeneratedEpisodesAreHealedInTime(t *testing.T) {
	for seed := range uint64(10) {
		var r episodeRun
		r.plan, _ = episodePlan(t, seed, 3, nil)
		r.run(t)
		for _, s := range r.events.Struck() {
			require.Less(t, time.Duration(s.To), 70*time.Second, "seed %d", seed)
		}
	}
}

func TestEpisodesPreferUncoveredGoals(t *testing.T) {
	_, reachable := episodePlan(t, 0, 3, nil)
	counts := make(map[string]int)
	for _, name := range reachable {
		counts[name] = 30
	}
	require.Contains(t, counts, "kill during a catch-up")
	delete(counts, "kill during a catch-up")
	countEarlyAttempts := func(reached map[string]int) (plans int) {
		for seed := range uint64(20) {
			plan, _ := episodePlan(t, seed, 3, reached)
			if slices.ContainsFunc(plan.Strikes, func(s harness.Strike) bool {
				return s.Episode <= 3 && strings.HasPrefix(s.Fault, "kill") && s.When != nil && s.When.Moment == harness.StateCatchingUp
			}) {
				plans++
			}
		}
		return plans
	}
	require.Greater(t, countEarlyAttempts(counts), 15)
	require.Less(t, countEarlyAttempts(nil), 6)
}

func TestUnreachableGoalsDoNotStarveOthers(t *testing.T) {
	_, reachable := episodePlan(t, 0, 3, nil)
	counts := make(map[string]int)
	for _, name := range reachable {
		if !strings.HasSuffix(name, "during a catch-up") {
			counts[name] = 1000
		}
	}
	failovers := 0
	for seed := range uint64(10) {
		plan, _ := episodePlan(t, seed, 3, counts)
		for _, s := range plan.Strikes {
			if s.When != nil && s.When.Moment == harness.StateNewLeader && s.Fault != "restart:all" { // restart:all only sets up a catch-up
				failovers++
			}
		}
	}
	require.Greater(t, failovers, 5)
}

func TestEpisodesCoverOutagesInBothSwapReassignments(t *testing.T) {
	for seed := range uint64(200) {
		plan, _ := episodePlan(t, seed, 3, nil)
		for i, swap := range plan.Strikes[:len(plan.Strikes)-2] {
			first, second := plan.Strikes[i+1], plan.Strikes[i+2]
			middle, end := swap.At+swap.For/2, swap.At+swap.For
			if swap.SwapWhen != nil && first.At < middle && second.At > middle && strings.HasSuffix(second.Fault, ":leader") && len(first.Except) > 0 &&
				first.At+first.For > end && second.At+second.For > end {
				t.Logf("seed %d:\n%s", seed, planfile.Marshal(harness.Plan{Strikes: plan.Strikes[i : i+3]}))
				return
			}
		}
	}
	t.Fatal("no seed reverts a swap while two nodes are down")
}

func TestSwarmCutsOffASingleNode(t *testing.T) {
	faults := make(map[string]bool)
	for seed := range uint64(5) {
		plan, _ := episodePlan(t, seed, 1, nil)
		for _, s := range plan.Strikes {
			faults[strings.FieldsFunc(s.Fault, func(r rune) bool { return r == ':' || r == '/' })[0]] = true
		}
	}
	require.Subset(t, faults, map[string]bool{"partition": true, "loss": true, "slow": true})
}
