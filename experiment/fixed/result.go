package fixed

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment/series"
)

// The verdicts of a test.
const (
	VerdictFixed    = "fixed"
	VerdictNotFixed = "not fixed"
	VerdictUnknown  = "unknown"
	VerdictError    = "error"
)

// Result is the result of testing whether a failure of the bad build is fixed in the good build.
// `assay fixed --json` prints it.
type Result struct {
	Verdict     string  `json:"verdict"`
	Exit        int     `json:"exit"` // judge.ExitValid, ExitInvalid, ExitUnknown or ExitError
	Error       string  `json:"error,omitempty"`
	Why         string  `json:"why"` // one-sentence explanation
	Confidence  float64 `json:"confidence"`
	Failure     string  `json:"failure"` // description of the failure under test
	Seed        uint64  `json:"seed"`
	Needed      int     `json:"needed"` // clean runs with new seeds that the good build needs; 0 if unknown
	Bad         Side    `json:"bad"`
	Good        Side    `json:"good"`
	Interrupted bool    `json:"interrupted"`
	WallMS      int64   `json:"wall_ms"`
}

// Side holds the run statistics of one build or version.
type Side struct {
	Ref    string `json:"ref"`
	Commit string `json:"commit,omitempty"`
	Runs   int    `json:"runs"`
	Silent int    `json:"silent"` // number of inconclusive runs
	Failed int    `json:"failed"`
	// Below is the upper confidence bound on the failure rate. It is 0 if any run failed.
	Below     float64   `json:"below,omitempty"`
	Failures  []Failing `json:"failures"`
	Anomalies []Shown   `json:"anomalies"`            // from all runs, including unrelated classes
	SilentWhy string    `json:"silent_why,omitempty"` // why the first inconclusive run was inconclusive
}

// Failing is a run that showed the failure.
type Failing struct {
	Seed      uint64 `json:"seed"`
	Run       string `json:"run"`
	Reproduce string `json:"reproduce"`
}

// Shown is the number of runs in which an anomaly class occurred.
type Shown struct {
	Class     checker.Class `json:"class"`
	Permitted bool          `json:"permitted"`
	Runs      int           `json:"runs"`
}

func newSide(ref string) Side { return Side{Ref: ref, Failures: []Failing{}, Anomalies: []Shown{}} }

// Conclusive returns the number of conclusive runs.
func (s *Side) Conclusive() int { return s.Runs - s.Silent }

func newResult(o *Options) *Result {
	return &Result{
		Confidence: o.Confidence,
		Failure:    o.Failure.String(),
		Seed:       o.Seed,
		Bad:        newSide(o.Bad),
		Good:       newSide(o.Good),
	}
}

// FailedResult returns the result of a test that could not be run.
func FailedResult(o *Options, message string) *Result {
	r := newResult(o)
	r.Verdict, r.Exit, r.Error = VerdictError, judge.ExitError, message
	return r
}

// add counts a run, and reports whether its directory should be kept.
func (s *Side) add(r *seedResult) bool {
	s.Runs++
	for i := range r.summary.Anomalies {
		a := &r.summary.Anomalies[i]
		same := func(b Shown) bool { return b.Class == a.Class && b.Permitted == a.Permitted }
		index := slices.IndexFunc(s.Anomalies, same)
		if index < 0 {
			index = len(s.Anomalies)
			s.Anomalies = append(s.Anomalies, Shown{Class: a.Class, Permitted: a.Permitted})
		}
		s.Anomalies[index].Runs++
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
	text := fmt.Sprintf("%s: failed in %s", name, series.Share(s.Failed, s.Conclusive()))
	if s.Silent > 0 {
		text += fmt.Sprintf("; %d more are inconclusive, for example %s", s.Silent, s.SilentWhy)
	}
	if len(s.Anomalies) > 0 {
		text += "; " + s.formatAnomalies()
	}
	return text
}

// formatAnomalies lists the anomalies with the number of runs that had them.
func (s *Side) formatAnomalies() string {
	all := make([]string, len(s.Anomalies))
	for i, a := range s.Anomalies {
		suffix := ""
		if a.Permitted {
			suffix = " (allowed)"
		}
		all[i] = fmt.Sprintf("%s%s in %d", a.Class, suffix, a.Runs)
	}
	return strings.Join(all, ", ")
}

// conclude sets the verdict and its explanation from a finished trial.
func (r *Result) conclude(t *Trial) {
	setVerdict := func(verdict string, exit int, format string, args ...any) {
		r.Verdict, r.Exit, r.Why = verdict, exit, fmt.Sprintf(format, args...)
	}
	setUnknown := func(format string, args ...any) { setVerdict(VerdictUnknown, judge.ExitUnknown, format, args...) }
	percent := func(rate float64) string { return fmt.Sprintf("%.2g %%", 100*rate) }
	switch bad, good := &t.Bad, &t.Good; {
	case len(good.Failed) > 0:
		setVerdict(VerdictNotFixed, judge.ExitInvalid, "seed %d still fails", good.Failed[0])
	case t.Fixed():
		r.Good.Below = t.rateUpperBound(t.newSeeds.conclusive())
		setVerdict(VerdictFixed, judge.ExitValid, "none of %d runs failed; any remaining failure rate is below %s",
			good.Runs-good.Silent, percent(r.Good.Below))
	case r.Interrupted:
		setUnknown("interrupted after %d runs", bad.Runs+good.Runs)
	case bad.tooManyInconclusive():
		setUnknown("%d of %d runs of the bad build are inconclusive, for example %s", bad.Silent, bad.Runs, r.Bad.SilentWhy)
	case len(bad.Failed) == 0:
		r.Bad.Below = t.rateUpperBound(bad.conclusive())
		setUnknown("the bad build never failed in %d runs, so its failure rate is below %s: "+
			"try other faults, or increase --time or --max-runs",
			bad.conclusive(), percent(r.Bad.Below))
	case t.Needed == 0:
		setUnknown("the bad build failed in %d of %d runs, but %d failures are needed: --max-runs %d is probably enough",
			len(bad.Failed), bad.conclusive(), t.Failures, t.suggestedMaxRuns())
	default:
		setUnknown("%d of %d runs of the good build are inconclusive, for example %s", good.Silent, good.Runs, r.Good.SilentWhy)
	}
}

// suggestedMaxRuns estimates the number of runs needed for a verdict when the bad build failed too
// rarely. It adds a 50% margin, and rounds up to two significant digits.
func (t *Trial) suggestedMaxRuns() int {
	bad := float64(t.Failures*t.Bad.conclusive()) / float64(len(t.Bad.Failed))
	all := 1.5 * (bad + float64(t.Failures+t.CleanRuns(int(bad))))
	unit := math.Pow(10, math.Floor(math.Log10(all))-1)
	return int(math.Ceil(all/unit) * unit)
}
