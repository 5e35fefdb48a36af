package shrink

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness"
)

func TestShrinkStartsFromTheLocatedEpisode(t *testing.T) {
	var s experiment.Resolved
	s.Plan.Plan = &harness.Plan{}
	for i, episode := range []int{1, 2, 2, 4, 5} {
		s.Plan.Plan.Strikes = append(s.Plan.Plan.Strikes, harness.Strike{ID: i + 1, Episode: episode})
	}
	tried := func(at *judge.Location) (episodes [][]int) {
		for _, variant := range variantsAtLocation(s, at) {
			episodes = append(episodes, episodeNumbers(variant))
		}
		return episodes
	}
	require.Equal(t, [][]int{{4}, {2, 4}, {1, 2, 4}}, tried(&judge.Location{Episode: 4}))
	require.Equal(t, [][]int{{1}}, tried(&judge.Location{Episode: 1}))
	require.Equal(t, [][]int{nil}, tried(&judge.Location{}), "the failure preceded every fault")
	require.Equal(t, [][]int{{5}, {4, 5}}, tried(nil))
}
