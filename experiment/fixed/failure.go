package fixed

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/harness"
)

// Failure says which runs count as failed.
type Failure struct {
	// Classes are the anomalies that count; none: every anomaly that the contract excludes.
	Classes   []checker.Class
	Permitted bool // anomalies of Classes count even if the contract permits them
}

// Counts reports whether anomalies are of the classes that count.
func (f *Failure) Counts(a judge.AnomalySummary) bool {
	return slices.Contains(f.Classes, a.Class) && (f.Permitted || !a.Permitted)
}

// of returns Fail if a run shows the failure, and Pass if it could have but did not.
func (f *Failure) of(s *judge.Summary) series.Outcome {
	switch {
	case s.Exit == judge.ExitError:
		return series.Inconclusive // what was found before can no longer be relied on
	case len(f.Classes) == 0 && s.Exit == judge.ExitInvalid, slices.ContainsFunc(s.Anomalies, f.Counts):
		return series.Fail
	case s.Exit == judge.ExitUnknown, s.Ops.OK == 0, slices.ContainsFunc(s.Anomalies, stalls):
		return series.Inconclusive // a cluster that does not work cannot show the failure
	}
	return series.Pass
}

func stalls(a judge.AnomalySummary) bool { return a.Class == checker.Stall && !a.Permitted }

// String returns the failure in a few words.
func (f *Failure) String() string {
	if len(f.Classes) == 0 {
		return "a violated guarantee"
	}
	names := make([]string, len(f.Classes))
	for i, c := range f.Classes {
		names[i] = string(c)
	}
	text := harness.OneOf(names)
	if f.Permitted {
		text += ", allowed or not"
	}
	return text
}
