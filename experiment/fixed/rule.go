package fixed

import (
	"fmt"
	"math"
	"sort"
)

// Rule says how many runs an answer takes. It is chosen before the first run, and the results do
// not change it.
//
// The bad side runs until it has failed Failures times, which takes M runs. If the good side fails
// as often as the bad one, the failures are spread evenly over the runs of both sides. Then the
// chance that all of them are among the first M of M+n runs is
//
//	C(M, Failures) / C(M+n, Failures)
//
// So n is the smallest number for which this chance is at most Error. The rule holds for every
// failure rate, and needs no estimate of it: see doc.go.
type Rule struct {
	Error    float64 // the chance to call a failure fixed that is still there
	Failures int     // that the bad side has to show
}

// The bounds of the confidence. A higher one takes too many runs.
const (
	LeastConfidence = 0.5
	MostConfidence  = 0.999999
)

// RuleFor returns the rule that takes the fewest runs.
func RuleFor(confidence float64) (Rule, error) {
	if !(confidence >= LeastConfidence && confidence <= MostConfidence) { // NaN is neither
		return Rule{}, fmt.Errorf("--confidence %v (want %v to %v, such as 0.99)", confidence, LeastConfidence, MostConfidence)
	}
	return ruleWith(1 - confidence), nil
}

// ruleWith returns the rule that takes the fewest runs, and errs with the chance e.
func ruleWith(e float64) Rule {
	// With r failures, both sides together take r * e^(-1/r) / rate runs, which is least at r =
	// ln(1/e).
	return Rule{Error: e, Failures: max(1, int(math.Round(math.Log(1/e))))}
}

// CleanRuns returns how many runs without a failure the good side needs, if the bad side took bad
// runs.
func (r Rule) CleanRuns(bad int) int {
	most := 1
	for r.chance(bad, most) > r.Error {
		most *= 2
	}
	return sort.Search(most, func(n int) bool { return r.chance(bad, n) <= r.Error })
}

// chance is that of all failures to be among the first of bad+good runs.
func (r Rule) chance(bad, good int) float64 {
	p := 1.0
	for i := range r.Failures {
		p *= float64(bad-i) / float64(bad+good-i)
	}
	return p
}

// BadRuns returns how many runs the bad side may take, so that enough are left for the good side.
// most is the limit of both sides together. 0: the limit is too low for any answer.
func (r Rule) BadRuns(most int) int {
	first := sort.Search(most, func(n int) bool { return n >= r.Failures && n+r.Failures+r.CleanRuns(n) > most })
	if first <= r.Failures {
		return 0
	}
	return first - 1
}

// Least returns how many runs an answer takes if every run of the bad side fails.
func (r Rule) Least() int { return 2*r.Failures + r.CleanRuns(r.Failures) }

// below returns the rate that a failure has at most which none of n runs showed; 1 without a run.
func (r Rule) below(n int) float64 {
	if n == 0 {
		return 1
	}
	return 1 - math.Pow(r.Error, 1/float64(n))
}
