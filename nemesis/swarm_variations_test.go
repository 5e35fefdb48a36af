package nemesis

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/fakecluster"
	"github.com/assay-project/assay/histories"
)

// newVariationBuilder returns a swarm builder that avoids power-loss faults.
func newVariationBuilder(t *testing.T) *swarmBuilder {
	set, err := NewSet(Builtin()...)
	require.NoError(t, err)
	avoids := func(impact histories.Harm, _ bool) bool { return impact == histories.HarmUnsynced }
	return &swarmBuilder{
		set: set, cfg: SwarmConfig{Cluster: fakecluster.New(fakecluster.Options{}, 3), Time: time.Minute, Spares: avoids},
		variation: rand.New(rand.NewPCG(1, 1)), plan: &harness.Plan{}, supported: make(map[string]bool),
	}
}

func TestOutageIsSubstituted(t *testing.T) {
	b, sc, seen := newVariationBuilder(t), []step{{"slow:all", 0, time.Second}, {"kill:leader", 1, time.Second}}, make(map[string]int)
	for range 200 {
		got := b.substituteOutage(sc)
		require.Equal(t, []step{sc[0], {got[1].fault, 1, time.Second}}, got)
		seen[got[1].fault]++
	}
	require.Len(t, seen, 4)
	require.Greater(t, seen["kill:leader"], 100)
	require.NotContains(t, seen, "power:leader")
}

func TestOnlyUnscriptedHalvesGetBridges(t *testing.T) {
	b, seen := newVariationBuilder(t), make(map[string]int)
	for pick := range uint64(100) {
		b.plan.Strikes = []harness.Strike{
			{ID: 1, Fault: "partition:leader/halves", Pick: pick},
			{ID: 2, Fault: "partition", Pick: pick, Scenario: "split"},
			{ID: 3, Fault: "partition", Pick: pick, HealWhen: &harness.When{Moment: harness.StateNewLeader, Of: 3}},
			{ID: 4, Fault: "partition/alone", Pick: pick},
		}
		b.addBridges()
		require.Equal(t, []string{"partition", "partition/alone"}, FaultsOf(*b.plan)[1:])
		seen[b.plan.Strikes[0].Fault]++
	}
	require.InDelta(t, 50, seen["partition:leader/bridge"], 15)
}

func TestRestartedNodeIsSometimesRestartedAgain(t *testing.T) {
	b, repeats := newVariationBuilder(t), 0
	for range 200 {
		b.plan.Strikes = []harness.Strike{{Fault: "pause:leader", For: time.Second}, {Fault: "kill:follower", At: time.Second, For: time.Second, Pick: 7}}
		b.addRestarts(0)
		for _, s := range b.plan.Strikes[2:] {
			repeats++
			require.Contains(t, []string{"restart:follower", "kill:follower"}, s.Fault)
			require.InDelta(t, 2500*time.Millisecond, s.At, float64(500*time.Millisecond))
			require.EqualValues(t, 7, s.Pick)
		}
	}
	require.InDelta(t, 30, repeats, 20)
}
