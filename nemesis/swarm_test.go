package nemesis

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/nemesis/scenarios"
)

// simulatedCluster is a cluster whose hardware can be chosen.
type simulatedCluster struct{ *fakecluster.Cluster }

func (simulatedCluster) Equip(harness.Hardware) error { return nil }

func (simulatedCluster) Granularity() harness.Granularity {
	return harness.Granularity{Clients: true, Conns: true}
}

func swarmPlans(t *testing.T, n int, c harness.Cluster) []harness.Plan {
	t.Helper()
	set, err := NewSet(Builtin()...)
	require.NoError(t, err)
	plans := make([]harness.Plan, n)
	for i := range plans {
		cfg := SwarmConfig{Seed: uint64(i + 7), Cluster: c, Time: time.Minute}
		plans[i], err = set.SwarmPlan(cfg)
		require.NoError(t, err)
		require.NoError(t, set.Check(plans[i], time.Minute))
		again, err := set.SwarmPlan(cfg)
		require.NoError(t, err)
		require.Equal(t, plans[i], again)
	}
	return plans
}

func TestEvenIsStratifiedAndIndependent(t *testing.T) {
	for _, purpose := range []string{"a", "b", "c"} {
		tenths := make(map[int]int)
		for seed := uint64(123); seed < 163; seed++ {
			u := Even(seed, purpose)
			require.Equal(t, u, Even(seed, purpose))
			tenths[int(u*10)]++
		}
		require.Len(t, tenths, 10)
		for tenth, n := range tenths {
			require.InDelta(t, 4, n, 1, "%s: tenth %d", purpose, tenth)
		}
	}
	fortieths := make(map[int]bool)
	for seed := uint64(80); seed < 120; seed++ {
		fortieths[int(Even(seed, "a")*40)] = true
	}
	require.Len(t, fortieths, 40)
	both := 0
	for seed := range uint64(10_000) {
		if Even(seed, "a") < 0.1 && Even(seed, "b") < 0.1 {
			both++
		}
	}
	require.InDelta(t, 100, both, 40, "independent of each other")
}

func TestSwarmPlansDifferAndOverlap(t *testing.T) {
	seeds, overlaps, mixed := make(map[string]int), 0, 0
	for _, p := range swarmPlans(t, 40, fakecluster.New(fakecluster.Options{}, 3)) {
		require.GreaterOrEqual(t, len(p.Strikes), 3)
		require.Nil(t, p.Hardware, "only simulated hardware is randomized")
		for _, text := range FaultsOf(p) {
			seeds[text]++
		}
		names := make(map[string]bool)
		for _, text := range FaultsOf(p) {
			name, _, _ := strings.Cut(text, ":")
			name, _, _ = strings.Cut(name, "/")
			names[name] = true
		}
		for name := range names {
			seeds["any "+name]++
		}
		overlap, injections := false, p.Strikes
		for i := range injections {
			for j := range injections[:i] {
				if injections[i].At < injections[j].At+injections[j].For {
					overlap = true
				}
			}
		}
		if overlap {
			overlaps++
		}
		if len(names) > 1 {
			mixed++
		}
	}
	t.Log(seeds)
	require.Greater(t, overlaps, 25)
	require.Greater(t, mixed, 35)
	for _, name := range []string{"kill", "power", "restart", "pause", "partition", "wipe"} {
		require.Greater(t, seeds["any "+name], 10, name)
	}
	require.LessOrEqual(t, seeds["promote:follower"], 6, "forced promotions hide bugs, so they must be rare")
}

// observableCluster implements harness.Observer, so it supports triggers.
type observableCluster struct{ *fakecluster.Cluster }

// AwaitOf implements harness.Observer.
func (observableCluster) AwaitOf(ctx context.Context, _ harness.When) error {
	<-ctx.Done()
	return ctx.Err()
}

// Await implements harness.Observer.
func (observableCluster) Await(ctx context.Context, _ harness.Moment) (harness.NodeID, error) {
	<-ctx.Done()
	return "", ctx.Err()
}

func TestSwarmUsesTriggersOnlyWithNodeEvents(t *testing.T) {
	plain := fakecluster.New(fakecluster.Options{}, 3)
	for _, p := range swarmPlans(t, 40, plain) {
		require.NotContains(t, strings.Join(FaultsOf(p), " "), "@", "triggers need node events")
	}
	withTriggers, kinds := 0, make(map[string]bool)
	for _, p := range swarmPlans(t, 80, observableCluster{plain}) {
		found := false
		for _, text := range FaultsOf(p) {
			if strings.Contains(text, "@") {
				found, kinds[text] = true, true
			}
		}
		if found {
			withTriggers++
		}
	}
	require.Greater(t, withTriggers, 30)
	require.Greater(t, len(kinds), 7)
}

func TestSwarmRandomizesSimulatedHardware(t *testing.T) {
	slowest := time.Duration(0)
	for _, p := range swarmPlans(t, 40, simulatedCluster{fakecluster.New(fakecluster.Options{}, 3)}) {
		require.NoError(t, p.Hardware.Check())
		require.Len(t, p.Hardware.Disks, 3)
		slowest = max(slowest, p.Hardware.Disks[0].SyncMax)
	}
	require.Greater(t, slowest, 10*time.Millisecond)
}

func TestSwarmScalesDiskSpeedToLoad(t *testing.T) {
	maxSyncTime := func(rate int) time.Duration {
		c := simulatedCluster{fakecluster.New(fakecluster.Options{}, 3)}
		set, err := NewSet(Builtin()...)
		require.NoError(t, err)
		p, err := set.SwarmPlan(SwarmConfig{Seed: 1, Cluster: c, Time: time.Minute, Rate: rate})
		require.NoError(t, err)
		return p.Hardware.Disks[0].SyncMax
	}
	require.Equal(t, maxSyncTime(50), maxSyncTime(100))
	require.Equal(t, maxSyncTime(100)/4, maxSyncTime(400))
}

func TestSwarmNeedsEnoughTimeAndFaults(t *testing.T) {
	set, err := NewSet(Builtin()...)
	require.NoError(t, err)
	c := fakecluster.New(fakecluster.Options{}, 3)
	_, err = set.SwarmPlan(SwarmConfig{Cluster: c, Time: time.Second})
	require.ErrorContains(t, err, "--time 1s is too short")
	for seed := range uint64(50) {
		p, err := set.SwarmPlan(SwarmConfig{Seed: seed, Cluster: c, Time: minSwarmTime})
		require.NoError(t, err)
		require.NotEmpty(t, p.Strikes)
		require.NoError(t, set.Check(p, minSwarmTime))
	}
	allAvoided, err := set.SwarmPlan(SwarmConfig{Cluster: c, Time: time.Minute, Spares: func(histories.Harm, bool) bool { return true }})
	require.NoError(t, err)
	require.NotEmpty(t, allAvoided.Strikes, "faults are used anyway if all would be avoided")
	none, err := NewSet()
	require.NoError(t, err)
	_, err = none.SwarmPlan(SwarmConfig{Cluster: c, Time: time.Minute})
	require.ErrorContains(t, err, "supports no fault")
}

func TestBuiltInScenariosAreValid(t *testing.T) {
	set, err := NewSet(Builtin()...)
	require.NoError(t, err)
	for _, f := range scenarios.All() {
		require.NoError(t, set.Check(f.Plan(harness.Timeouts{}), time.Minute), f.Name)
		for _, s := range stepsOf(f, harness.Timeouts{}) {
			_, err := set.Faults(s.fault)
			require.NoError(t, err)
		}
	}
}

// coordinatorCluster is a cluster whose consumer group coordinator is n2.
type coordinatorCluster struct{ *fakecluster.Cluster }

func (coordinatorCluster) Coordinator(context.Context) (harness.NodeID, error) { return "n2", nil }

func TestSwarmTargetsCoordinatorOnlyWithConsumers(t *testing.T) {
	set, err := NewSet(Builtin()...)
	require.NoError(t, err)
	c := coordinatorCluster{fakecluster.New(fakecluster.Options{}, 3)}
	seeds := make(map[bool]int)
	for seed := range uint64(10) {
		for _, consumers := range []bool{false, true} {
			p, err := set.SwarmPlan(SwarmConfig{Seed: seed, Cluster: c, Time: time.Minute, Consumers: consumers})
			require.NoError(t, err)
			if strings.Contains(strings.Join(FaultsOf(p), " "), RoleCoordinator) {
				seeds[consumers]++
			}
		}
	}
	require.Equal(t, map[bool]int{true: 6}, seeds)

	faults, err := set.Faults("kill:coordinator")
	require.NoError(t, err)
	require.ErrorIs(t, faults[0].Supports(c.Cluster), harness.ErrUnsupported)
	nodes, err := faults[0].Draw(t.Context(), c, harness.Strike{})
	require.NoError(t, err)
	require.Equal(t, []harness.NodeID{"n2"}, nodes)
}
