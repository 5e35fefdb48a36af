package sorting

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOrderMatchesPackageSlices(t *testing.T) {
	byTens := func(a, b int) int { return a/10 - b/10 }
	input := rand.New(rand.NewPCG(1, 1)).Perm(500)
	unstable, stable := slices.Clone(input), slices.Clone(input)
	By(unstable, byTens)
	StableBy(stable, byTens)
	require.Equal(t, slices.SortedFunc(slices.Values(input), byTens), unstable)
	require.Equal(t, slices.SortedStableFunc(slices.Values(input), byTens), stable)
}
