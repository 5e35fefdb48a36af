package register

// This file checks what compare-and-set operations say about a register. A mismatch is a read: it
// shows that the register did not have the expected value. If no linearization allows it, the value
// was lost, the node was behind, or the system compares wrongly. The first two are classified like
// a get of an older value. The third needs a proof, which then applies to the whole run.

import (
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// comparisonBugs says in which ways a system compares wrongly.
type comparisonBugs struct {
	falseMatch    bool // see provesFalseMatch
	falseMismatch bool // see provesFalseMismatch
}

// nodeHadExpected reports whether the node of a mismatch had shown the expected value before, with no
// fault that could take it away. If reads may be stale, only a get shows that: a node may
// acknowledge a write that it has only forwarded.
func (r *register) nodeHadExpected(m *access) bool {
	if m.exempt && m.done.Node == "" {
		return false
	}
	return slices.ContainsFunc(r.accesses, func(b *access) bool {
		if !b.completedAs(histories.OK) || b.done.Index > m.invoke.Index || b.done.Value != m.invoke.From {
			return false
		}
		showsNodeState := b.done.Node == m.done.Node && (b.invoke.F == histories.Get || !m.exempt)
		return showsNodeState && !r.faults.Any(timeline.Between(b.invoke.Time-checker.Fenced, m.done.Time))
	})
}

// markFreshMismatches withdraws the exemption for stale reads from each mismatch that lag cannot explain.
func (r *register) markFreshMismatches() {
	for _, m := range r.accesses {
		if m.isMismatch && m.exempt && r.nodeHadExpected(m) {
			m.mustBeCurrent, m.exempt = true, false
		}
	}
}

// markImpossibleMismatches adds the mismatches one by one to ops, which must be linearizable, and
// marks those that do not fit as anomalous.
func (r *register) markImpossibleMismatches(ctx context.Context, ops, mismatches []*access) {
	for _, m := range mismatches {
		withMismatch := append(slices.Clip(ops), m)
		if m.anomalous = len(r.search(ctx, withMismatch)) > 0; !m.anomalous {
			ops = withMismatch
		}
	}
}

// provesFalseMismatch reports whether a node denied a value that it had before, and that survived.
func (r *register) provesFalseMismatch() bool {
	return slices.ContainsFunc(r.accesses, func(m *access) bool {
		isUnexplained := m.isMismatch && m.anomalous && !r.reported[m.invoke.From]
		return isUnexplained && r.nodeHadExpected(m) && r.laterObserver(m, m.invoke.From) != nil
	})
}

// provesFalseMatch reports whether a compare-and-set replaced a value that no op wrote or read.
func (r *register) provesFalseMatch() bool {
	return slices.ContainsFunc(r.accesses, func(a *access) bool {
		if a.invoke.F != histories.CAS || !a.completedAs(histories.OK) || r.writes[a.invoke.From] != nil {
			return false
		}
		return !slices.ContainsFunc(r.accesses, func(b *access) bool {
			return b.completedAs(histories.OK) && b.done.Value == a.invoke.From
		})
	})
}

// reportMismatches reports the anomalous mismatches, except those that expected a value which is
// already reported as lost. comparesWrongly means that the run has a proven false mismatch.
func (r *register) reportMismatches(comparesWrongly bool) {
	for _, m := range r.accesses {
		if !m.isMismatch || !m.anomalous || r.reported[m.invoke.From] {
			continue
		}
		var earlier []*access
		for _, b := range r.accesses {
			if value, ok := b.valueAfter(); ok && value == m.invoke.From && b.done.Index < m.invoke.Index {
				earlier = append(earlier, b)
			}
		}
		if len(earlier) > 0 && !comparesWrongly {
			r.reportStale(m, earlier)
			continue
		}
		witnesses, text := []*access{m}, m.describe()+", though the register must have held that value"
		if len(earlier) > 0 {
			before := earlier[len(earlier)-1]
			witnesses, text = append(witnesses, before), text+": it had it at "+histories.Seconds(before.done.Time)
			if after := r.laterObserver(m, m.invoke.From); after != nil {
				witnesses, text = append(witnesses, after), text+", and still at "+histories.Seconds(after.done.Time)
			}
		}
		anomaly := r.report(checker.Nonlinearizable, histories.Unset, text, witnesses...)
		anomaly.Response = m.done.Index
		if comparesWrongly {
			anomaly.Kind = checker.FalseMismatch
		}
	}
}

// reportFalseMatch reports a compare-and-set that succeeded although newer, which may be nil, had
// replaced the expected value.
func (r *register) reportFalseMatch(a, newer *access) {
	text := fmt.Sprintf("a cas by process %d at %s succeeded in register %d of %s, though it expected %d",
		a.invoke.Process, histories.Seconds(a.done.Time), r.key, recorded.OrSystem(a.done.Node), a.invoke.From)
	var anomaly *checker.Anomaly
	if newer == nil {
		anomaly = r.report(checker.Phantom, a.invoke.From, text+", which was never written to it", a)
	} else {
		anomaly = r.report(checker.Nonlinearizable, histories.Unset,
			fmt.Sprintf("%s and the register held the newer value %d at %s", text, newer.done.Value, histories.Seconds(newer.done.Time)), a, newer)
	}
	anomaly.Kind, anomaly.Response = checker.FalseMatch, a.done.Index
}
