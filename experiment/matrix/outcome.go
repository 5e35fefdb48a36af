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

// evaluate compares a run with the expectations of its case, which is one experiment in a row of
// matrix.yaml. It returns the outcome and a short reason.
func (c *Case) evaluate(r *experiment.Result) (series.Outcome, string) {
	s := &r.Summary
	switch {
	case s.Exit == judge.ExitError:
		return series.Error, s.Error
	case s.Interrupted && !c.isViolatedBy(s):
		return series.Aborted, "interrupted"
	}
	if outcome, why := c.checkForbiddenAnomalies(s); outcome != series.Pass {
		return outcome, why
	}
	if s.Exit == judge.ExitUnknown && !c.Unknown {
		why := strings.Join(s.Unknown, "; ")
		if s.Ops.OK > 0 && slices.ContainsFunc(r.Checkers, func(n report.CheckerNote) bool {
			return n.Verdict == checker.Unknown
		}) {
			return series.Aborted, why // a checker gave up on a nonempty history
		}
		return series.Inconclusive, why
	}
	if c.Unknown && s.Exit != judge.ExitUnknown {
		return series.Fail, "the verdict is " + s.Verdict
	}
	if why := c.describeIneffectiveFault(r); why != "" {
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
		if outcome, why := c.Needs[i].evaluate(r); outcome != series.Pass {
			return series.Inconclusive, why
		}
	}
	for i := range c.Availability {
		switch outcome, why := c.Availability[i].evaluate(r); {
		case outcome == series.Fail && c.expectsAnomaly():
			return series.Inconclusive, why
		case outcome != series.Pass:
			return outcome, why
		}
	}
	return series.Pass, ""
}

// isViolatedBy reports whether a run has an anomaly that the case forbids. In an incomplete run,
// only a violation of the guarantees counts.
func (c *Case) isViolatedBy(s *judge.Summary) bool {
	outcome, _ := c.checkForbiddenAnomalies(s)
	isComplete := !s.Interrupted && s.Exit != judge.ExitError
	breaksGuarantee := slices.ContainsFunc(s.Anomalies, func(a judge.AnomalySummary) bool { return !a.Permitted })
	return outcome == series.Fail && (isComplete || breaksGuarantee)
}

// describeIneffectiveFault describes a planned fault that had no effect, which makes a clean run
// inconclusive. It returns "" if there is none, or if the case searches for an anomaly.
func (c *Case) describeIneffectiveFault(r *experiment.Result) string {
	if c.Plan == "" || c.expectsAnomaly() {
		return ""
	}
	injections := r.Recorded().Events.Strikes
	for i := range injections {
		if s := &injections[i]; s.Missed || !s.Felt() {
			return fmt.Sprintf("fault %d of the plan, %s, had no effect: %s", i+1, s.Fault, s.Effect+s.Err)
		}
	}
	return ""
}

// checkForbiddenAnomalies returns Fail if a run has an anomaly that the case forbids. A case that
// runs a mutant (a broker with a deliberate bug) allows all anomalies.
func (c *Case) checkForbiddenAnomalies(s *judge.Summary) (series.Outcome, string) {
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

// occasionalLossEffects are the classes that a loss causes only in some runs: a lost message is
// retried, or is missing from a topic that is deleted before the final reads. Outside the linux
// environment, a row must list them.
var occasionalLossEffects = [...]checker.Class{checker.Duplicate, checker.NonmonotonicSend, checker.StaleRead}

// allows reports whether the case tolerates an anomaly that the guarantees permit. The case must
// list its class, or the more severe class from which it follows. Listing lost-write also allows
// the classes that the checkers treat as consequences of a loss.
func (c *Case) allows(s *judge.Summary, a *judge.AnomalySummary) bool {
	allowed := slices.Concat(c.Must, c.May)
	if slices.Contains(allowed, checker.LostWrite) {
		if s.Env == experiment.EnvLinux && slices.Contains(occasionalLossEffects[:], a.Class) {
			return true
		}
		for i := range s.Anomalies {
			if b := &s.Anomalies[i]; b.FollowsLoss && !slices.Contains(occasionalLossEffects[:], b.Class) {
				allowed = append(allowed, b.Class)
			}
		}
	}
	return slices.Contains(allowed, a.Class) || slices.Contains(allowed, a.Follows)
}
