package summaries

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
)

// OfSeed summarizes one run of several.
func OfSeed(s *judge.Summary) judge.SeedSummary {
	seed := judge.SeedSummary{
		Seed: s.Seed, Run: s.Run, Verdict: s.Verdict, Exit: s.Exit, Ops: s.Ops, Why: series.Reason(s),
		Anomalies: []checker.Class{}, Covered: s.Covered, Linearizability: s.Linearizability, Messages: s.Messages,
	}
	for i := range s.Anomalies {
		if class := s.Anomalies[i].Class; !slices.Contains(seed.Anomalies, class) {
			seed.Anomalies = append(seed.Anomalies, class)
		}
	}
	return seed
}
