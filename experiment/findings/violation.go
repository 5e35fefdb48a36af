package findings

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/fixed"
)

// Violation is a run with a forbidden anomaly that its finding does not explain. A single one fails
// the finding, unless other findings explain it.
type Violation struct {
	Side  string        `json:"side"`  // SideBad or SideFixed
	Class checker.Class `json:"class"` // of the first such anomaly
	Seed  uint64        `json:"seed"`
	Run   string        `json:"run"` // the run's directory
	// Resembles names the findings whose signatures together match every failure of the run.
	Resembles []string `json:"resembles,omitempty"`
}

// String describes the violation in a sentence.
func (v Violation) String() string {
	return fmt.Sprintf("the %s side unexpectedly violated its guarantee (%s), in %s", v.Side, v.Class, v.Run)
}

func (r *Result) addViolation(v Violation) {
	contradictsFix := v.Side == SideFixed && slices.Contains(v.Resembles, r.Name)
	if len(v.Resembles) == 0 || contradictsFix {
		r.Violations = append(r.Violations, v)
	} else {
		r.KnownViolations = append(r.KnownViolations, v)
	}
}

// violations returns the runs that have a forbidden anomaly of an unexpected class.
func violations(side string, expected []checker.Class, invalid []*judge.Summary) (found []Violation) {
	for _, run := range invalid {
		for i := range run.Anomalies {
			if a := &run.Anomalies[i]; !a.Permitted && !slices.Contains(expected, a.Class) {
				found = append(found, Violation{Side: side, Class: a.Class, Seed: run.Seed, Run: run.Run})
				break
			}
		}
	}
	return found
}

// expectedClasses returns the anomaly classes with which a side may violate a guarantee. Only the bad
// side of a bug has any: those of the runs that reproduce it. A lost write, for example, often makes
// consumers skip offsets too. If the signatures cannot be matched in full, their classes count as well.
func (f *Finding) expectedClasses(side string, o *Options, failure *fixed.Failure, runs []*judge.Summary) (classes []checker.Class) {
	if side != SideBad || f.Kind != KindBug {
		return nil
	}
	if canMatchSignatures := o.Recognize != nil && f.isBuiltIn(); !canMatchSignatures {
		for i := range f.Signatures {
			classes = append(classes, f.Signatures[i].Class)
		}
	}
	for _, run := range runs {
		if slices.ContainsFunc(run.Anomalies, failure.Counts) {
			for i := range run.Anomalies {
				classes = append(classes, run.Anomalies[i].Class)
			}
		}
	}
	return classes
}

func (f *Finding) isBuiltIn() bool {
	all, _ := All() // a test parses these files
	return slices.ContainsFunc(all, func(known Finding) bool { return known.Name == f.Name })
}
