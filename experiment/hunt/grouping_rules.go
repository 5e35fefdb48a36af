// Uses the violated invariants of a run to tell one bug's consequences from a second bug.

package hunt

import (
	"slices"

	"github.com/assay-project/assay/checker"
)

// firstViolation returns the earliest violation of an invariant, or nil.
func firstViolation(failures []*failure) (first *failure) {
	for _, f := range failures {
		if f.Class == checker.Invariant && (first == nil || f.anomaly.At < first.anomaly.At) {
			first = f
		}
	}
	return first
}

// violationTimes returns the time at which each invariant was first violated.
func violationTimes(failures []*failure) map[Symptom]int64 {
	times := make(map[Symptom]int64)
	for _, f := range failures {
		at, seen := times[f.Symptom]
		isFirst := !seen || f.anomaly.At < at
		if f.Class == checker.Invariant && isFirst {
			times[f.Symptom] = f.anomaly.At
		}
	}
	return times
}

// narrowRules updates g.rules with the symptoms of an incident that has g's ID. An incident that violates
// none of the rules leaves them unchanged, because the violation can be in an earlier incident.
func (g *Group) narrowRules(symptoms []Symptom) {
	var common []Symptom
	for _, s := range symptoms {
		isCandidate := g.rules == nil || slices.Contains(g.rules, s)
		if s.Class == checker.Invariant && isCandidate {
			common = append(common, s)
		}
	}
	if common != nil {
		g.rules = common
	}
}

// isIndependent reports whether a violation, which may be nil, is neither a cause nor an effect of g's
// failure: that failure occurs without it, and none of g's rules was violated before it. Two bugs can meet
// in one incident, so sharing an incident does not link them.
func (gr *grouping) isIndependent(violation *failure, g *Group) bool {
	if !gr.hasEventLog || violation == nil || g.rules == nil {
		return false
	}
	return !slices.ContainsFunc(g.rules, func(rule Symptom) bool {
		at, violated := gr.violatedAt[rule]
		return violated && at <= gr.violatedAt[violation.Symptom]
	})
}

// differsOnlyInForm reports whether f has the class and the proven cause of g's failure, in a run that
// violates one of g's rules.
func (gr *grouping) differsOnlyInForm(f *failure, g *Group) bool {
	sameCause := f.Class == g.Symptom.Class && f.Cause != "" && f.Cause == g.Symptom.Cause
	return gr.hasEventLog && sameCause && slices.ContainsFunc(g.rules, func(rule Symptom) bool {
		_, violated := gr.violatedAt[rule]
		return violated
	})
}
