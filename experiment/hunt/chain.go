// Separates the failures of different bugs within one incident.

package hunt

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
)

// chain holds the failures of one incident that a single bug can account for, the most serious first.
type chain []*failure

// head returns the failure with which c begins: its earliest violation of an invariant, if it has one.
func (c chain) head() *failure { return slices.MinFunc(c, violationsFirst) }

// splitByIncident keeps the order of the failures.
func splitByIncident(failures []*failure) []chain {
	return splitBy(failures, func(f *failure) int { return f.incident.Number })
}

func splitBy[K comparable](failures []*failure, key func(*failure) K) (all []chain) {
	for _, f := range failures {
		if i := slices.IndexFunc(all, func(c chain) bool { return key(c[0]) == key(f) }); i >= 0 {
			all[i] = append(all[i], f)
		} else {
			all = append(all, chain{f})
		}
	}
	return all
}

// splitIntoChains divides each incident further, because an incident has everything that happened at
// about the same time. It keeps the order of the failures.
func splitIntoChains(failures []*failure) []chain {
	headOf := make(map[*failure]*failure)
	for _, incident := range splitByIncident(failures) {
		slices.SortStableFunc(incident, violationsFirst)
		for i, f := range incident {
			headOf[f] = cmp.Or(headOf[f.predecessorIn(incident[:i], headOf)], f)
		}
	}
	return splitBy(failures, func(f *failure) *failure { return headOf[f] })
}

func (f *failure) isViolation() bool { return f.Class == checker.Invariant }

// violationsFirst orders the violations of invariants by time, before all other anomalies.
func violationsFirst(a, b *failure) int {
	if a.isViolation() && b.isViolation() {
		return cmp.Compare(a.anomaly.At, b.anomaly.At)
	}
	return falseFirst(!a.isViolation(), !b.isViolation())
}

// predecessorIn returns the failure of f's incident whose chain f continues, or nil. Anomalies that no
// violation explains stay together.
func (f *failure) predecessorIn(earlier []*failure, headOf map[*failure]*failure) *failure {
	for _, e := range earlier {
		isSameEvent := f.isViolation() && e.anomaly.At == f.anomaly.At && e.anomaly.Node == f.anomaly.Node
		isCauseDetectedLate := f.isViolation() && f.canCause(e.Symptom)
		if isSameEvent || isCauseDetectedLate || e.canCause(f.Symptom) {
			return e
		}
	}
	return find(earlier, func(e *failure) bool { return !headOf[e].isViolation() })
}
