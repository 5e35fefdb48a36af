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

// Limit is how many anomalies of one class a result lists of each partition. The true number is the
// figure of the class's name.
//
// The contract is asked about each that is listed, so the limit bounds memory (a listed anomaly
// takes about half a kilobyte) and no more: with a low one, the losses that one event excuses would
// hide one that nothing does.
const Limit = 20_000

// Set is what a checker has found so far. The zero value is ready; it is not for concurrent use.
type Set struct {
	anomalies []checker.Anomaly
	counts    map[place]int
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

// place is what Limit is about.
type place struct {
	class checker.Class
	part  int32
}

// Add counts an anomaly, and lists it unless the Limit is reached.
func (s *Set) Add(a checker.Anomaly) {
	if s.Count(a.Class, a.Part) {
		s.List(a)
	}
}

// Count is the first half of Add, for anomalies that are expensive to explain. It reports whether
// the caller has to List this one.
func (s *Set) Count(c checker.Class, part int32) bool {
	if s.counts == nil {
		s.counts = make(map[place]int)
	}
	at := place{c, part}
	s.counts[at]++
	return s.counts[at] <= Limit
}

// List lists an anomaly that was counted. It sorts the witnesses, and drops negative and repeated
// ones.
func (s *Set) List(a checker.Anomaly) {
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
	for at, n := range s.counts {
		s.Figure(string(at.class), s.figures[string(at.class)]+float64(n))
	}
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
