package nemesis

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// numbered returns scenarios that last for 1, 2, ... ns.
func numbered(n int) (scenarios []*scenario) {
	for i := range n {
		scenarios = append(scenarios, &scenario{steps: []step{{"kill", 0, time.Duration(i + 1)}}})
	}
	return scenarios
}

func TestBlockOfSeedsPlaysEveryScenario(t *testing.T) {
	for size := 2; size <= 75; size++ {
		played := make(map[step]bool)
		for seed := range uint64(seedBlock) {
			k := newRotation(numbered(size), 7*seedBlock+seed, "test")
			first, second := k.next(time.Hour).steps[0], k.next(time.Hour).steps[0]
			require.NotEqual(t, first, second)
			played[first], played[second] = true, true
		}
		require.Len(t, played, size)
	}
}

func TestLastScenarioEndsInTime(t *testing.T) {
	k := newRotation(append(numbered(20), nil), 1, "test")
	for range 30 {
		require.LessOrEqual(t, k.next(3).steps[0].lasts, time.Duration(3))
		require.NotNil(t, k.next(0), "a part of a scenario is better than none")
	}
}
