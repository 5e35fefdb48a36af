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

// varying returns a draw that must not cut the power.
func varying(t *testing.T) *swarmDraw {
	set, err := NewSet(Stock()...)
	require.NoError(t, err)
	spares := func(harm histories.Harm, _ bool) bool { return harm == histories.HarmUnsynced }
	return &swarmDraw{
		set: set, cfg: SwarmConfig{Cluster: fakecluster.New(fakecluster.Options{}, 3), Time: time.Minute, Spares: spares},
		whim: rand.New(rand.NewPCG(1, 1)), plan: &harness.Plan{}, able: make(map[string]bool),
	}
}

func TestSceneIsRecast(t *testing.T) {
	d, sc, seen := varying(t), scene{{"slow:all", 0, time.Second}, {"kill:leader", 1, time.Second}}, make(map[string]int)
	for range 200 {
		got := d.recast(sc)
		require.Equal(t, scene{sc[0], {got[1].fault, 1, time.Second}}, got)
		seen[got[1].fault]++
	}
	require.Len(t, seen, 4)
	require.Greater(t, seen["kill:leader"], 100)
	require.NotContains(t, seen, "power:leader")
}

func TestStartedNodeIsStruckAgain(t *testing.T) {
	d, repeats := varying(t), 0
	for range 200 {
		d.plan.Strikes = []harness.Strike{{Fault: "pause:leader", For: time.Second}, {Fault: "kill:follower", At: time.Second, For: time.Second, Pick: 7}}
		d.repeat(0)
		for _, s := range d.plan.Strikes[2:] {
			repeats++
			require.Contains(t, []string{"restart:follower", "kill:follower"}, s.Fault)
			require.InDelta(t, 2500*time.Millisecond, s.At, float64(500*time.Millisecond))
			require.EqualValues(t, 7, s.Pick)
		}
	}
	require.InDelta(t, 30, repeats, 20)
}
