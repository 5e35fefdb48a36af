package external

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestValueSetMergesRanges(t *testing.T) {
	var s valueSet
	added := make(map[int64]bool)
	for _, v := range rand.New(rand.NewPCG(1, 1)).Perm(50) {
		s.add(int64(v))
		s.add(int64(v))
		added[int64(v)] = true
		for v := int64(-1); v <= 50; v++ {
			require.Equal(t, added[v], s.has(v), v)
		}
	}
	require.Equal(t, valueSet{{0, 49}}, s)
}
