package matrix

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/experiment/series"
	"github.com/assay-project/assay/report"
)

// read compares a run with what the case expects. The text says why, in a few words.
func (c *Case) read(r *experiment.Result) (series.Outcome, string) {
	s := &r.Summary
	switch {
	case s.Exit == judge.ExitError:
		return series.Error, s.Error
	case s.Interrupted:
		return series.Aborted, "interrupted"
	}
	if a, why := c.unexpected(s); a != series.Pass {
		return a, why
	}
	if s.Exit == judge.ExitUnknown && !c.Unknown {
		why := strings.Join(s.Unknown, "; ")
		if s.Ops.OK > 0 && slices.ContainsFunc(r.Checkers, func(n report.CheckerNote) bool { return n.Verdict == checker.Unknown }) {
			return series.Aborted, why // there was something to judge
		}
		return series.Inconclusive, why
	}
	if c.Unknown && s.Exit != judge.ExitUnknown {
		return series.Fail, "the verdict is " + s.Verdict
	}
	if why := c.missed(r); why != "" {
		return series.Inconclusive, why
	}
	if c.Mutant != "" && s.Exit != judge.ExitInvalid {
		return series.Inconclusive, "the verdict is " + s.Verdict
	}
	for _, class := range c.Must {
		if !slices.ContainsFunc(s.Anomalies, func(a judge.AnomalySummary) bool { return a.Class == class }) {
			return series.Inconclusive, "no " + string(class)
		}
	}
	for i := range c.Needs {
		if a, why := c.Needs[i].holds(r); a != series.Pass {
			return series.Inconclusive, why
		}
	}
	for i := range c.Availability {
		switch a, why := c.Availability[i].holds(r); {
		case a == series.Fail && c.finds():
			return series.Inconclusive, why
		case a != series.Pass:
			return a, why
		}
	}
	return series.Pass, ""
}

// missed describes a planned fault that had no effect, which makes a clean run inconclusive. It
// returns "" if there is none, or if the case searches for an anomaly.
func (c *Case) missed(r *experiment.Result) string {
	if c.Plan == "" || c.finds() {
		return ""
	}
	strikes := r.Recorded().Events.Strikes
	for i := range strikes {
		if s := &strikes[i]; s.Missed || !s.Felt() {
			return fmt.Sprintf("fault %d of the plan, %s, had no effect: %s", i+1, s.Fault, s.Effect+s.Err)
		}
	}
	return ""
}

// unexpected looks for anomalies that the case forbids. With a mutant, all are allowed.
func (c *Case) unexpected(s *judge.Summary) (series.Outcome, string) {
	if c.Mutant != "" {
		return series.Pass, ""
	}
	for i := range s.Anomalies {
		a := &s.Anomalies[i]
		if !a.Permitted {
			return series.Fail, fmt.Sprintf("%d %s, which the guarantees forbid", a.Count, a.Class)
		}
		if slices.Contains(c.MustNot, a.Class) || !c.allows(s, a) {
			return series.Fail, fmt.Sprintf("%d %s", a.Count, a.Class)
		}
	}
	return series.Pass, ""
}

// occasional are the classes that a loss causes only in some runs: a lost message is retried, or is
// missing from a topic that is deleted before the final reads. Outside the linux environment, a row
// must list them.
var occasional = [...]checker.Class{checker.Duplicate, checker.NonmonotonicSend, checker.StaleRead}

// allows reports whether the case tolerates a permitted anomaly of a run. It must list the class,
// or the more serious class that the anomaly repeats. Listing lost-write also allows the classes
// that the judge treats as consequences of a loss.
func (c *Case) allows(s *judge.Summary, a *judge.AnomalySummary) bool {
	allowed := slices.Concat(c.Must, c.May)
	if slices.Contains(allowed, checker.LostWrite) {
		if s.Env == experiment.EnvLinux && slices.Contains(occasional[:], a.Class) {
			return true
		}
		for i := range s.Anomalies {
			if b := &s.Anomalies[i]; b.FollowsLoss && !slices.Contains(occasional[:], b.Class) {
				allowed = append(allowed, b.Class)
			}
		}
	}
	return slices.Contains(allowed, a.Class) || slices.Contains(allowed, a.Follows)
}
