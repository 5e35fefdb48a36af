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

// simulated is a cluster whose hardware can be chosen.
type simulated struct{ *fakecluster.Cluster }

func (simulated) Equip(harness.Hardware) error { return nil }

func swarmPlans(t *testing.T, n int, c harness.Cluster) []harness.Plan {
	t.Helper()
	set, err := NewSet(Stock()...)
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

func TestEvenIsEven(t *testing.T) {
	for _, what := range []string{"a", "b", "c"} {
		tenths := make(map[int]int)
		for seed := uint64(123); seed < 163; seed++ {
			u := Even(seed, what)
			require.Equal(t, u, Even(seed, what))
			tenths[int(u*10)]++
		}
		require.Len(t, tenths, 10)
		for tenth, n := range tenths {
			require.InDelta(t, 4, n, 1, "%s: tenth %d", what, tenth)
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
	seeds, overlaps, inside := make(map[string]int), 0, 0
	for _, p := range swarmPlans(t, 40, fakecluster.New(fakecluster.Options{}, 3)) {
		require.GreaterOrEqual(t, len(p.Strikes), 3)
		require.Nil(t, p.Hardware, "this cluster has the hardware that it has")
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
		overlap, strikes := false, p.Strikes
		for i := range strikes {
			for j := range strikes[:i] {
				if strikes[i].At < strikes[j].At+strikes[j].For {
					overlap = true
				}
			}
		}
		if overlap {
			overlaps++
		}
		if len(names) > 1 {
			inside++
		}
	}
	t.Log(seeds)
	require.Greater(t, overlaps, 25)
	require.Greater(t, inside, 35)
	for _, name := range []string{"kill", "power", "restart", "pause", "partition", "wipe"} {
		require.Greater(t, seeds["any "+name], 10, name)
	}
	require.LessOrEqual(t, seeds["promote:follower"], 6, "forced promotes blunt a seed")
}

// watched is a cluster that sees what its nodes do.
type watched struct{ *fakecluster.Cluster }

// AwaitOf implements harness.Observer.
func (watched) AwaitOf(ctx context.Context, _ harness.When) error {
	<-ctx.Done()
	return ctx.Err()
}

// Await implements harness.Observer.
func (watched) Await(ctx context.Context, _ harness.Moment) (harness.NodeID, error) {
	<-ctx.Done()
	return "", ctx.Err()
}

func TestSwarmStrikesInTheMiddle(t *testing.T) {
	plain := fakecluster.New(fakecluster.Options{}, 3)
	for _, p := range swarmPlans(t, 40, plain) {
		require.NotContains(t, strings.Join(FaultsOf(p), " "), "@", "nobody could tell when")
	}
	with, kinds := 0, make(map[string]bool)
	for _, p := range swarmPlans(t, 80, watched{plain}) {
		found := false
		for _, text := range FaultsOf(p) {
			if strings.Contains(text, "@") {
				found, kinds[text] = true, true
			}
		}
		if found {
			with++
		}
	}
	require.Greater(t, with, 30)
	require.Greater(t, len(kinds), 7)
}

func TestSwarmDrawsHardwareWhereItIsSimulated(t *testing.T) {
	slowest := time.Duration(0)
	for _, p := range swarmPlans(t, 40, simulated{fakecluster.New(fakecluster.Options{}, 3)}) {
		require.NoError(t, p.Hardware.Check())
		require.Len(t, p.Hardware.Disks, 3)
		slowest = max(slowest, p.Hardware.Disks[0].SyncMax)
	}
	require.Greater(t, slowest, 10*time.Millisecond)
}

func TestSwarmDrawsDisksThatCarryTheLoad(t *testing.T) {
	sync := func(rate int) time.Duration {
		c := simulated{fakecluster.New(fakecluster.Options{}, 3)}
		set, err := NewSet(Stock()...)
		require.NoError(t, err)
		p, err := set.SwarmPlan(SwarmConfig{Seed: 1, Cluster: c, Time: time.Minute, Rate: rate})
		require.NoError(t, err)
		return p.Hardware.Disks[0].SyncMax
	}
	require.Equal(t, sync(50), sync(100))
	require.Equal(t, sync(100)/4, sync(400))
}

func TestSwarmNeedsRoomAndFaults(t *testing.T) {
	set, err := NewSet(Stock()...)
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
	spared, err := set.SwarmPlan(SwarmConfig{Cluster: c, Time: time.Minute, Spares: func(histories.Harm, bool) bool { return true }})
	require.NoError(t, err)
	require.NotEmpty(t, spared.Strikes, "better than nothing")
	none, err := NewSet()
	require.NoError(t, err)
	_, err = none.SwarmPlan(SwarmConfig{Cluster: c, Time: time.Minute})
	require.ErrorContains(t, err, "supports no fault")
}

func TestScenariosAreSpelledRight(t *testing.T) {
	set, err := NewSet(Stock()...)
	require.NoError(t, err)
	for _, f := range scenarios.All() {
		require.NoError(t, set.Check(f.Plan(harness.Timeouts{}), time.Minute), f.Name)
		for _, s := range stepsOf(f, harness.Timeouts{}) {
			_, err := set.Faults(s.fault)
			require.NoError(t, err)
		}
	}
}

// coordinated is a cluster whose consumer group n2 serves.
type coordinated struct{ *fakecluster.Cluster }

func (coordinated) Coordinator(context.Context) (harness.NodeID, error) { return "n2", nil }

func TestOnlyConsumersBringStrikesAtTheCoordinator(t *testing.T) {
	set, err := NewSet(Stock()...)
	require.NoError(t, err)
	c := coordinated{fakecluster.New(fakecluster.Options{}, 3)}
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
	victims, err := faults[0].Draw(t.Context(), c, harness.Strike{})
	require.NoError(t, err)
	require.Equal(t, []harness.NodeID{"n2"}, victims)
}
