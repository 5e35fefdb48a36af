// Package finding collects a checker's anomalies into a checker.Result.
package finding

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// Set is what a checker has found so far. The zero value is ready; it is not for concurrent use.
type Set struct {
	anomalies []checker.Anomaly
	figures   map[string]float64
	reasons   []string
}

// OfMessages returns a Set for a check that says nothing without an acknowledged message.
func OfMessages(v *recorded.Run) (s Set) {
	if !slices.ContainsFunc(v.Sends, func(s recorded.Send) bool { return s.Type == histories.OK }) {
		s.Undecided("no message was acknowledged")
	}
	return s
}

// Add lists an anomaly. There is no limit, because any one may be the only violation among allowed
// anomalies. It sorts the witnesses, and drops negative and repeated ones.
func (s *Set) Add(a checker.Anomaly) {
	s.Figure(string(a.Class), s.figures[string(a.Class)]+1)
	slices.Sort(a.Witnesses)
	a.Witnesses = slices.DeleteFunc(slices.Compact(a.Witnesses), func(op int64) bool { return op < 0 })
	s.anomalies = append(s.anomalies, a)
}

// Figure sets a measurement.
func (s *Set) Figure(name string, v float64) {
	if s.figures == nil {
		s.figures = make(map[string]float64)
	}
	s.figures[name] = v
}

// Undecided notes why something could not be judged.
func (s *Set) Undecided(reason string) { s.reasons = append(s.reasons, reason) }

// Result returns the result: Invalid if there is an anomaly, else Unknown if something is
// undecided, else Valid. Anomalies are in the order of their partition, class and first witness,
// whatever order they were found in. Call it once.
func (s *Set) Result() checker.Result {
	slices.SortStableFunc(s.anomalies, func(a, b checker.Anomaly) int {
		return cmp.Or(cmp.Compare(a.Part, b.Part), cmp.Compare(a.Class, b.Class), slices.Compare(a.Witnesses, b.Witnesses))
	})
	r := checker.Result{Verdict: checker.Valid, Anomalies: s.anomalies, Figures: s.figures, Reason: strings.Join(s.reasons, "; ")}
	switch {
	case len(s.anomalies) > 0:
		r.Verdict = checker.Invalid
	case len(s.reasons) > 0:
		r.Verdict = checker.Unknown
	}
	return r
}

// InTime goes through the steps of a check. If ctx ends first, it notes that in s and stops.
func InTime[T any](ctx context.Context, s *Set, steps []T) iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, step := range steps {
			if ctx.Err() != nil {
				s.Undecided("the check timed out")
				return
			}
			if !yield(step) {
				return
			}
		}
	}
}

// About returns an anomaly about one message, without an explanation. Its send is a witness too.
func About(class checker.Class, s *recorded.Send, witnesses ...int64) checker.Anomaly {
	a := checker.Anomaly{Class: class, Part: s.Part, Values: []int64{s.Value}, Witnesses: append(witnesses, s.Invoke, s.Done)}
	if s.Offset != histories.Unset {
		a.Offsets = []int64{s.Offset}
	}
	return a
}

// Violation completes an anomaly that has Rule, Statement, At and Detail with its class and
// explanation.
func Violation(a checker.Anomaly) checker.Anomaly {
	a.Class, a.Explanation = checker.Invariant, a.Statement+": at "+histories.Seconds(a.At)+" "+a.Detail
	return a
}

// Unknown returns the result of a checker that could judge nothing.
func Unknown(reason string) checker.Result { return checker.Result{Reason: reason} }
