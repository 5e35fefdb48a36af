// This file defines what is expected of each mutant, and when a mutant that was not caught is
// significant evidence that detection has regressed. README.md explains the rates.

package main

import (
	"fmt"
	"math"

	"github.com/assay-project/assay/internal/trends/stats"
)

// expectation returns the status that is recorded for the mutant, or "" if there is none.
func (m *mutant) expectation() string {
	switch {
	case m.Equivalent != "":
		return equivalent
	case m.Missed != "":
		return missed
	case m.isCheckerMutant():
		return byTest
	case m.Seed != 0:
		return byStandardSeeds
	case len(m.Run) > 0:
		return byTargetedRun
	}
	return ""
}

const (
	// chanceSurvivalRate bounds the share of the mutants with a recorded seed that nothing catches
	// after a harmless change, which gives each seed a different run.
	chanceSurvivalRate = 0.05
	// minTargetedCatchRate is the share of its seeds with which a targeted run must catch its mutant.
	minTargetedCatchRate = 0.25
	// evaluationsPerNight is how often the nightly workflow may evaluate one mutant: in its shard,
	// and in the sample.
	evaluationsPerNight = 2
)

// significance is one mutant's share of the nightly false-alarm budget. A check on several mutants
// uses the sum of their shares, so the total does not depend on the number of shards.
type significance float64

// significanceAmong divides the budget among all broker mutants, whether or not they are selected.
func significanceAmong(all []*mutant) significance {
	return significance(stats.Mutants.Each(evaluationsPerNight * len(brokerMutants(all))))
}

// targetedSeeds returns the number of seeds after which a targeted run has significantly failed.
func (s significance) targetedSeeds() int {
	return int(math.Ceil(math.Log(float64(s)) / math.Log1p(-minTargetedCatchRate)))
}

// toleratedSurvivors returns how many of n mutants with a recorded seed may survive by chance.
func (s significance) toleratedSurvivors(n int) int {
	return stats.MostHits(n, chanceSurvivalRate, float64(n)*float64(s))
}

// checkSurvivors marks the survivors as unexpected if there are too many to be chance.
func (s significance) checkSurvivors(results []result) {
	var survivors []*result
	seeded := 0
	for i := range results {
		if results[i].Expectation == byStandardSeeds {
			seeded++
		}
		if results[i].Survived {
			survivors = append(survivors, &results[i])
		}
	}
	tolerated := s.toleratedSurvivors(seeded)
	if len(survivors) <= tolerated {
		return
	}
	for _, r := range survivors {
		r.Unexpected = fmt.Sprintf("detection has regressed: %d of %d mutants with a recorded seed survived, "+
			"and chance explains at most %d", len(survivors), seeded, tolerated)
	}
}
