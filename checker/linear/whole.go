package linear

// This file checks a whole history, including the operations that the configuration exempts from
// linearizability. The result is stated beside the verdict, and does not change it.

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// maxWitnessOps is the most history entries that a witness lists: the invocations and completions
// of two operations.
const maxWitnessOps = 4

// checkAllOperations checks some partitions again, with all their operations. It runs after the
// verdict is complete, so that it cannot use up the verdict's time. It reuses the memory of buf.
func (cs *checkState) checkAllOperations(ctx context.Context, parts []*recorded.Part, buf []entry) {
	for _, p := range parts {
		if ctx.Err() != nil {
			cs.whole.Add(unchecked("the check timed out"))
			return
		}
		m := cs.checker.buildAndSweep(cs.run, p, allOperations, buf)
		buf = m.entries
		if decided, agrees := cs.crossCheck(ctx, m); agrees {
			cs.addWholeResult(m, decided)
		} else {
			cs.whole.Add(unchecked(disagreement(m)))
		}
	}
}

// addWholeResult adds the result of a swept model that has all operations of its partition, of
// which Porcupine decided the given number.
func (cs *checkState) addWholeResult(m *model, decided int) {
	result := checker.Linearizability{Result: checker.Linearizable}
	proven := m.provenViolations()
	wasReadToEnd := m.part.FinalLog.Known && m.part.FinalLog.Client
	switch {
	case len(proven) > 0:
		result = checker.Linearizability{
			Result: checker.NotLinearizable, Violations: int64(len(proven)), Witness: m.witness(earliest(proven)),
		}
	case len(m.violations) > 0:
		result = unchecked(fmt.Sprintf("polls of partition %d returned nothing and no high watermark, so they were either stale or slow",
			m.part.ID))
	case !wasReadToEnd && m.hasMessages():
		result = unchecked(fmt.Sprintf("no client read partition %d to its end", m.part.ID))
	}
	result.Operations, result.Porcupine, result.Exempt = int64(len(m.entries)), int64(decided), int64(m.countExempt())
	previous := cs.whole.Witness
	cs.whole.Add(result)
	if w := result.Witness; w != nil && previous != nil && slices.Max(w.Witnesses) < slices.Max(previous.Witnesses) {
		cs.whole.Witness = w
	}
}

// hasMessages reports whether a message of the partition was read or acknowledged. Some systems
// acknowledge without an offset, and the model has such a send only if a read returned it.
func (m *model) hasMessages() bool {
	return len(m.offsets) > 0 || slices.ContainsFunc(m.part.Sends, func(s int32) bool { return m.run.Sends[s].Type == histories.OK })
}

func unchecked(reason string) checker.Linearizability {
	return checker.Linearizability{Result: checker.Unchecked, Reason: reason}
}

// countExempt returns the number of operations that the verdict omits or relaxes: reads that may be
// stale, and sends that may be acknowledged before they are visible.
func (m *model) countExempt() int {
	mayBeStale := func(i int32) bool { return !m.isGuaranteedFresh(&m.run.Reads[i]) }
	isAckedEarly := func(i int32) bool { return m.run.Sends[i].Type == histories.OK && !m.run.Sends[i].Visible() }
	return search.Count(m.part.Reads, mayBeStale) + search.Count(m.part.Sends, isAckedEarly)
}

// provenViolations returns the violations that do not rest on a poll that may have timed out.
func (m *model) provenViolations() (proven []*violation) {
	for i := range m.violations {
		if viol := &m.violations[i]; !viol.mayBeTimeout {
			proven = append(proven, viol)
		}
	}
	return proven
}

// mayHaveTimedOut reports whether a poll may be empty only because its client stopped waiting. The
// clients of systems that push messages do that, and their configurations guarantee no fresh reads.
func (m *model) mayHaveTimedOut(r *recorded.Read) bool {
	return r.F == histories.Poll && isAtLogEnd(r) && !m.isGuaranteedFresh(r)
}

// earliest returns the violation whose proof is complete first.
func earliest(all []*violation) *violation {
	return slices.MinFunc(all, func(a, b *violation) int { return cmp.Compare(slices.Max(a.ops), slices.Max(b.ops)) })
}

// witness returns a violation with only the operations that contradict each other.
func (m *model) witness(viol *violation) *checker.Anomaly {
	a := m.anomaly(viol)
	a.Witnesses = slices.Sorted(slices.Values(viol.ops[max(0, len(viol.ops)-maxWitnessOps):]))
	a.Witnesses = slices.DeleteFunc(slices.Compact(a.Witnesses), func(op int64) bool { return op < 0 })
	return &a
}
