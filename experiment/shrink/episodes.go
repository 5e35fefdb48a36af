// Shrinks fault plans that consist of episodes. An episode is a short series of fault injections
// (steps), followed by a recovery. Steps are timed from the start of their episode, so the
// shrinking passes that cut periods out of a run do not apply.

package shrink

import (
	"context"
	"slices"
	"time"

	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
)

// variantsAtLocation returns the variants to try first: the episode in which the failure became
// visible, then that episode with its predecessor, then with all its predecessors. Without a
// location, they start from the last episode.
func variantsAtLocation(spec experiment.Resolved, at *judge.Location) (variants []experiment.Resolved) {
	all := episodeNumbers(spec)
	upTo := all
	if at != nil {
		end, _ := slices.BinarySearch(all, at.Episode+1)
		upTo = all[:end]
	}
	for _, n := range slices.Compact([]int{min(1, len(upTo)), min(2, len(upTo)), len(upTo)}) {
		if n < len(all) {
			variants = append(variants, withOnlyEpisodes(spec, upTo[len(upTo)-n:]))
		}
	}
	return variants
}

func episodeNumbers(s experiment.Resolved) []int {
	var numbers []int
	for _, step := range s.Plan.Plan.Strikes {
		numbers = append(numbers, step.Episode)
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

func stepIDs(s experiment.Resolved) (ids []int) {
	for _, step := range s.Plan.Plan.Strikes {
		ids = append(ids, step.ID)
	}
	return ids
}

func withOnlyEpisodes(s experiment.Resolved, numbers []int) experiment.Resolved {
	var ids []int
	for _, step := range s.Plan.Plan.Strikes {
		if slices.Contains(numbers, step.Episode) {
			ids = append(ids, step.ID)
		}
	}
	return withOnlySteps(s, ids)
}

func withOnlySteps(s experiment.Resolved, ids []int) experiment.Resolved {
	const faultFreeTime = 15 * time.Second // without episodes, nothing ends the workload early
	s.Plan.Plan = new(s.Plan.Plan.Without(slices.DeleteFunc(stepIDs(s), func(id int) bool {
		return slices.Contains(ids, id)
	})...))
	if len(ids) == 0 {
		s.Time = min(s.Time, faultFreeTime)
	}
	return s
}

// dropEpisodes tries to remove whole episodes.
func (s *search) dropEpisodes(ctx context.Context) bool {
	return len(episodeNumbers(s.best.spec)) > 1 && minimizeList(ctx, s, episodeNumbers, withOnlyEpisodes)
}

// dropSteps tries to remove single fault injections. Steps that refer to a removed one are kept.
func (s *search) dropSteps(ctx context.Context) bool {
	return minimizeList(ctx, s, stepIDs, withOnlySteps)
}
