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

// varying returns a builder that must not cut the power.
func varying(t *testing.T) *swarmBuilder {
	set, err := NewSet(Stock()...)
	require.NoError(t, err)
	spares := func(harm histories.Harm, _ bool) bool { return harm == histories.HarmUnsynced }
	return &swarmBuilder{
		set: set, cfg: SwarmConfig{Cluster: fakecluster.New(fakecluster.Options{}, 3), Time: time.Minute, Spares: spares},
		variation: rand.New(rand.NewPCG(1, 1)), plan: &harness.Plan{}, supported: make(map[string]bool),
	}
}

func TestOutageIsSubstituted(t *testing.T) {
	b, sc, seen := varying(t), []step{{"slow:all", 0, time.Second}, {"kill:leader", 1, time.Second}}, make(map[string]int)
	for range 200 {
		got := b.substituteOutage(sc)
		require.Equal(t, []step{sc[0], {got[1].fault, 1, time.Second}}, got)
		seen[got[1].fault]++
	}
	require.Len(t, seen, 4)
	require.Greater(t, seen["kill:leader"], 100)
	require.NotContains(t, seen, "power:leader")
}

func TestStartedNodeIsStruckAgain(t *testing.T) {
	b, repeats := varying(t), 0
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
