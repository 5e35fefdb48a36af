package series

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseShardRejectsBadValues(t *testing.T) {
	for _, value := range []string{"", "1", "0/2", "3/2", "1/0", "1/2x"} {
		_, err := ParseShard(value)
		require.ErrorContains(t, err, "bad --shard", value)
	}
}

func TestShardsRoundTrip(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	_, err := Load[[]int]([]string{dir}, "matrix", "assay matrix")
	require.ErrorContains(t, err, "has no matrix-*.json")
	for _, value := range []string{"1/2", "2/2"} {
		s, err := ParseShard(value)
		require.NoError(t, err)
		require.NoError(t, s.Save(dir, "matrix-sim", Select(s, []int{10, 11, 12})))
	}
	got, err := Load[[]int]([]string{dir}, "matrix", "assay matrix")
	require.NoError(t, err)
	require.Equal(t, []Saved[[]int]{
		{filepath.Join(dir, "matrix-sim-1of2.json"), Shard{1, 2}, []int{10, 12}},
		{filepath.Join(dir, "matrix-sim-2of2.json"), Shard{2, 2}, []int{11}},
	}, got)
}
