// Uses the event log of a run to find the failures that one bug caused, so that they share a report.

package hunt

import "slices"

// origins maps the first failure of a chain to that of the chain which accounts for it. It has no cycles.
type origins map[*failure]*failure

func (o origins) rootOf(lead *failure) *failure {
	for o[lead] != nil {
		lead = o[lead]
	}
	return lead
}

// originOf returns the first failure of another chain that accounts for c, or nil. It prefers the chain with
// the first violation of an invariant.
func (gr *grouping) originOf(c chain, chains []chain, known origins) (origin *failure) {
	var first *failure
	for _, other := range chains {
		for _, f := range other {
			isEarlier := first == nil || violationsFirst(f, first) < 0
			if isEarlier && known.rootOf(other[0]) != c[0] && gr.accountsFor(f, c) {
				first, origin = f, other[0]
			}
		}
	}
	return origin
}

// accountsFor reports whether f can have caused c. Two views of one defect come in any order, so the one
// that was grouped first accounts for the other, unless that one is both earlier and more serious.
func (gr *grouping) accountsFor(f *failure, c chain) bool {
	effect := c.head()
	isSameRule := f.isViolation() && f.Symptom == effect.Symptom // see grouping.repeatedBy
	if isSameRule || !f.canCause(effect.Symptom) {
		return false
	}
	earliest, _ := f.timeSpan()
	_, latest := effect.timeSpan()
	// The order of two violations says little, because some rules are checked only on a sample of events.
	isKnownBug := f.isViolation() && c[0].isViolation() && gr.withSameID(f) != nil
	mayPrecede := earliest <= latest || isKnownBug
	if !effect.canCause(f.Symptom) {
		return mayPrecede
	}
	isGrouped := slices.Contains(gr.placed, f) || gr.withSameID(f) != nil
	isAsSerious := f.Class.Weight() <= c[0].Class.Weight()
	return isGrouped && (mayPrecede || isAsSerious)
}

// timeSpan returns the period in which f occurred, in ms.
func (f *failure) timeSpan() (earliest, latest int64) {
	if at := f.anomaly.At / nsPerMS; f.isViolation() && at > 0 {
		return at, at
	}
	return f.incident.FromMS, f.incident.ToMS
}
