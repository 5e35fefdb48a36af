package fixed

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
)

// The verdicts of a test.
const (
	VerdictFixed    = "fixed"
	VerdictNotFixed = "not fixed"
	VerdictUnknown  = "unknown"
	VerdictError    = "error"
)

// Result is the result of a test. `assay fixed --json` prints it.
type Result struct {
	Verdict     string  `json:"verdict"`
	Exit        int     `json:"exit"` // judge.ExitValid, ExitInvalid, ExitUnknown or ExitError
	Error       string  `json:"error,omitempty"`
	Why         string  `json:"why"` // in a sentence
	Confidence  float64 `json:"confidence"`
	Failure     string  `json:"failure"` // what was looked for
	Seed        uint64  `json:"seed"`
	Needed      int     `json:"needed"` // clean runs with new seeds that the good side needs; 0: unknown
	Bad         Side    `json:"bad"`
	Good        Side    `json:"good"`
	Interrupted bool    `json:"interrupted"`
	WallMS      int64   `json:"wall_ms"`
}

// Side sums up the runs of one program.
type Side struct {
	Ref    string `json:"ref"`
	Commit string `json:"commit,omitempty"`
	Runs   int    `json:"runs"`
	Silent int    `json:"silent"` // runs that prove nothing, such as unknown ones
	Failed int    `json:"failed"`
	// Below is the upper bound of the failure rate, with the confidence of the test; 0: it did
	// fail.
	Below     float64   `json:"below,omitempty"`
	Failures  []Failing `json:"failures"`
	Anomalies []Shown   `json:"anomalies"`            // of all runs, the failure and others
	SilentWhy string    `json:"silent_why,omitempty"` // of the first silent run
}

// Failing is a run that showed the failure.
type Failing struct {
	Seed      uint64 `json:"seed"`
	Run       string `json:"run"`
	Reproduce string `json:"reproduce"`
}

// Shown counts the runs that had anomalies of a class.
type Shown struct {
	Class     checker.Class `json:"class"`
	Permitted bool          `json:"permitted"`
	Runs      int           `json:"runs"`
}

func newSide(ref string) Side { return Side{Ref: ref, Failures: []Failing{}, Anomalies: []Shown{}} }

// Conclusive returns the number of conclusive runs.
func (s *Side) Conclusive() int { return s.Runs - s.Silent }

func newResult(o *Options) *Result {
	return &Result{Confidence: o.Confidence, Failure: o.Failure.String(), Seed: o.Seed, Bad: newSide(o.Bad), Good: newSide(o.Good)}
}

// FailedResult returns the result of a test that could not be made.
func FailedResult(o *Options, message string) *Result {
	r := newResult(o)
	r.Verdict, r.Exit, r.Error = VerdictError, judge.ExitError, message
	return r
}

// add takes the next run, and reports whether it is worth keeping.
func (s *Side) add(r *seedResult) bool {
	s.Runs++
	for i := range r.summary.Anomalies {
		a := &r.summary.Anomalies[i]
		same := func(b Shown) bool { return b.Class == a.Class && b.Permitted == a.Permitted }
		at := slices.IndexFunc(s.Anomalies, same)
		if at < 0 {
			at = len(s.Anomalies)
			s.Anomalies = append(s.Anomalies, Shown{Class: a.Class, Permitted: a.Permitted})
		}
		s.Anomalies[at].Runs++
	}
	switch r.outcome {
	case series.Fail:
		s.Failed++
		s.Failures = append(s.Failures, Failing{Seed: r.summary.Seed, Run: r.summary.Run, Reproduce: r.summary.Reproduce})
	case series.Inconclusive:
		s.Silent++
		if s.SilentWhy == "" {
			why := strings.TrimPrefix(strings.Join(append([]string{r.summary.Error}, r.summary.Unknown...), "; "), "; ")
			s.SilentWhy = fmt.Sprintf("seed %d: %s", r.summary.Seed, cmp.Or(why, "the cluster was not operational"))
		}
	default:
	}
	return r.outcome == series.Fail || r.summary.Exit == judge.ExitInvalid
}

// String returns in one line how often the program failed, and which anomalies it had.
func (s *Side) String() string {
	name := s.Ref
	if s.Commit != "" && s.Commit != s.Ref {
		name += " (" + s.Commit + ")"
	}
	text := fmt.Sprintf("%s: failed in %s", name, experiment.Share(s.Failed, s.Conclusive()))
	if s.Silent > 0 {
		text += fmt.Sprintf("; %d more are inconclusive, for example %s", s.Silent, s.SilentWhy)
	}
	if len(s.Anomalies) > 0 {
		text += "; " + s.shown()
	}
	return text
}

// shown lists the anomalies with the number of runs that had them.
func (s *Side) shown() string {
	all := make([]string, len(s.Anomalies))
	for i, a := range s.Anomalies {
		word := ""
		if a.Permitted {
			word = " (allowed)"
		}
		all[i] = fmt.Sprintf("%s%s in %d", a.Class, word, a.Runs)
	}
	return strings.Join(all, ", ")
}

// conclude says what all runs together mean.
func (r *Result) conclude(t *Trial) {
	say := func(verdict string, exit int, format string, args ...any) {
		r.Verdict, r.Exit, r.Why = verdict, exit, fmt.Sprintf(format, args...)
	}
	cannot := func(format string, args ...any) { say(VerdictUnknown, judge.ExitUnknown, format, args...) }
	percent := func(rate float64) string { return fmt.Sprintf("%.2g %%", 100*rate) }
	switch bad, good := &t.Bad, &t.Good; {
	case len(good.Failed) > 0:
		say(VerdictNotFixed, judge.ExitInvalid, "seed %d still fails", good.Failed[0])
	case t.Fixed():
		r.Good.Below = t.below(t.fresh.conclusive())
		say(VerdictFixed, judge.ExitValid, "none of %d runs failed; any remaining failure rate is below %s",
			good.Runs-good.Silent, percent(r.Good.Below))
	case r.Interrupted:
		cannot("interrupted after %d runs", bad.Runs+good.Runs)
	case bad.silent():
		cannot("%d of %d runs of the bad build are inconclusive, for example %s", bad.Silent, bad.Runs, r.Bad.SilentWhy)
	case len(bad.Failed) == 0:
		r.Bad.Below = t.below(bad.conclusive())
		cannot("the bad build never failed in %d runs, so its failure rate is below %s: "+
			"try other faults, or increase --time or --max-runs",
			bad.conclusive(), percent(r.Bad.Below))
	case t.Needed == 0:
		cannot("the bad build failed in %d of %d runs, but %d failures are needed: --max-runs %d is probably enough",
			len(bad.Failed), bad.conclusive(), t.Failures, t.enough())
	default:
		cannot("%d of %d runs of the good build are inconclusive, for example %s", good.Silent, good.Runs, r.Good.SilentWhy)
	}
}

// enough estimates how many runs an answer takes where the bad side failed too rarely, and half as
// many again.
func (t *Trial) enough() int {
	bad := float64(t.Failures*t.Bad.conclusive()) / float64(len(t.Bad.Failed))
	all := 1.5 * (bad + float64(t.Failures+t.CleanRuns(int(bad))))
	round := math.Pow(10, math.Floor(math.Log10(all))-1)
	return int(math.Ceil(all/round) * round)
}
