package nemesis

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// numbered returns scenes that last for 1, 2, ... ns.
func numbered(n int) (scenes []scene) {
	for i := range n {
		scenes = append(scenes, scene{{"kill", 0, time.Duration(i + 1)}})
	}
	return scenes
}

func TestRoundOfSeedsPlaysEveryScene(t *testing.T) {
	for size := 2; size <= 75; size++ {
		played := make(map[beat]bool)
		for seed := range uint64(round) {
			k := newDeck(numbered(size), 7*round+seed, "test")
			first, second := k.next(time.Hour)[0], k.next(time.Hour)[0]
			require.NotEqual(t, first, second)
			played[first], played[second] = true, true
		}
		require.Len(t, played, size)
	}
}

func TestLastSceneEndsInTime(t *testing.T) {
	k := newDeck(append(numbered(20), nil), 1, "test")
	for range 30 {
		require.LessOrEqual(t, k.next(3)[0].lasts, time.Duration(3))
		require.NotNil(t, k.next(0), "a part of a scene is better than none")
	}
}
