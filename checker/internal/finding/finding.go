// Package finding collects a checker's anomalies into a checker.Result.
package finding

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Set holds a checker's findings. The zero value is ready to use. It is not safe for concurrent
// use.
type Set struct {
	anomalies []checker.Anomaly
	metrics   map[string]float64
	reasons   []string
}

// NewMessageSet returns a Set that is already inconclusive if the run has no acknowledged message.
func NewMessageSet(run *recorded.Run) (s Set) {
	if !slices.ContainsFunc(run.Sends, func(s recorded.Send) bool { return s.Type == histories.OK }) {
		s.AddInconclusive("no message was acknowledged")
	}
	return s
}

// Add records an anomaly. There is no limit on their number, because any one may be the only
// forbidden anomaly among allowed ones. It sorts the witnesses (the history indexes of the ops that
// prove the anomaly), and drops negative and repeated ones.
func (s *Set) Add(a checker.Anomaly) {
	s.SetMetric(string(a.Class), s.metrics[string(a.Class)]+1)
	slices.Sort(a.Witnesses)
	a.Witnesses = slices.DeleteFunc(slices.Compact(a.Witnesses), func(op int64) bool { return op < 0 })
	if len(s.anomalies) == cap(s.anomalies) {
		s.Grow(len(s.anomalies)) // append would grow a long list by only a quarter, and copy it far more often
	}
	s.anomalies = append(s.anomalies, a)
}

// Addf is Add for an anomaly whose explanation is given as a format.
func (s *Set) Addf(a checker.Anomaly, format string, args ...any) {
	a.Explanation = fmt.Sprintf(format, args...)
	s.Add(a)
}

// Grow makes room for n more anomalies.
func (s *Set) Grow(n int) { s.anomalies = slices.Grow(s.anomalies, n) }

// SetMetric sets an entry of Result.Figures.
func (s *Set) SetMetric(name string, v float64) {
	if s.metrics == nil {
		s.metrics = make(map[string]float64)
	}
	s.metrics[name] = v
}

// AddInconclusive records why a part of the check was inconclusive.
func (s *Set) AddInconclusive(reason string) { s.reasons = append(s.reasons, reason) }

// Result returns the result: Invalid if there is an anomaly, Unknown if a part of the check was
// inconclusive, and Valid otherwise. Anomalies are sorted by partition, class and witnesses. Call
// it only once.
func (s *Set) Result() checker.Result {
	sortAnomalies(s.anomalies)
	r := checker.Result{Verdict: checker.Valid, Anomalies: s.anomalies, Figures: s.metrics, Reason: strings.Join(s.reasons, "; ")}
	switch {
	case len(s.anomalies) > 0:
		r.Verdict = checker.Invalid
	case len(s.reasons) > 0:
		r.Verdict = checker.Unknown
	}
	return r
}

// sortAnomalies is a stable sort that moves each anomaly only once, because anomalies are large.
func sortAnomalies(all []checker.Anomaly) {
	order := make([]int, len(all))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(i, j int) int {
		a, b := &all[i], &all[j]
		if a.Part != b.Part || a.Class != b.Class {
			return cmp.Or(cmp.Compare(a.Part, b.Part), cmp.Compare(a.Class, b.Class))
		}
		return slices.Compare(a.Witnesses, b.Witnesses)
	})
	for start := range order { // follow each cycle of the permutation
		if order[start] == start {
			continue
		}
		first, i := all[start], start
		for order[i] != start {
			next := order[i]
			all[i], order[i] = all[next], i
			i = next
		}
		all[i], order[i] = first, i
	}
}

// UntilCanceled iterates over the steps of a check. If ctx ends first, it marks s as inconclusive
// and stops.
func UntilCanceled[T any](ctx context.Context, s *Set, steps []T) iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, step := range steps {
			if ctx.Err() != nil {
				s.AddInconclusive("the check timed out")
				return
			}
			if !yield(step) {
				return
			}
		}
	}
}

// AnomalyForSend returns an anomaly about one message, without an explanation. Its send is a
// witness too.
func AnomalyForSend(class checker.Class, s *recorded.Send, witnesses ...int64) checker.Anomaly {
	a := checker.Anomaly{Class: class, Part: s.Part, Values: []int64{s.Value}, Witnesses: append(witnesses, s.Invoke, s.Done)}
	if s.Offset != histories.Unset {
		a.Offsets = []int64{s.Offset}
	}
	return a
}

// DescribeLoss returns a phrase that says how the loss of a message of p is known. replacement is the
// result of recorded.Run.Replacement.
func DescribeLoss(p *recorded.Part, replacement recorded.Claim) string {
	switch {
	case replacement.Op == 0:
		return "is missing from " + p.FinalLog.Source
	case replacement.Value == histories.Unset:
		return fmt.Sprintf("is missing from a later read (op %d), made before that offset was removed", replacement.Op)
	}
	return fmt.Sprintf("was overwritten by %s (op %d)", recorded.DescribeValue("message", replacement.Value), replacement.Op)
}

// Violation completes an anomaly that has Rule, Statement, At and Detail with its class and
// explanation.
func Violation(a checker.Anomaly) checker.Anomaly {
	a.Class, a.Explanation = checker.Invariant, a.Statement+": at "+histories.Seconds(a.At)+" "+a.Detail
	return a
}

// Unknown returns an inconclusive result with the given reason.
func Unknown(reason string) checker.Result { return checker.Result{Reason: reason} }
