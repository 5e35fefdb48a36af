// The user's own pass conditions: --fail-on and --max-unavailable.

package experiment

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/order"
	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
	"github.com/assay-project/assay/report"
)

// Gate holds the user's additional pass conditions. It makes a run invalid for results that its
// configuration may allow, and unknown if the evidence cannot rule them out. It never improves a
// verdict. The zero value has no conditions.
type Gate struct {
	// FailOn lists kinds of anomalies: lost, duplicate, reordered or any. It may also list
	// nonlinearizable, which fails a history that is not linearizable even if it has no anomaly.
	FailOn []string
	// MaxUnavailable is the longest time for which a partition may acknowledge no write, or fail
	// every poll; 0: no limit.
	MaxUnavailable time.Duration
}

// FailOnNonlinearizable is the value of --fail-on that requires a linearizable history.
const FailOnNonlinearizable = string(checker.Nonlinearizable)

// LinearizabilityCondition is the name of its condition in a gate's result.
const LinearizabilityCondition = "fail-on " + FailOnNonlinearizable

// noteOnlyNonlinearizable is the detail of a passed --fail-on any if the history is not linearizable.
const noteOnlyNonlinearizable = "not linearizable; to fail on that, add --fail-on " + FailOnNonlinearizable

const failOnReordered = "reordered"

// anomalyKind is any other value of --fail-on.
type anomalyKind struct {
	classes []checker.Class // nil: all
	writes  []string        // the write operations that are checked for this kind; nil: all
}

func anomalyKinds() map[string]anomalyKind {
	return map[string]anomalyKind{
		"any": {},
		"lost": {classes: []checker.Class{
			checker.LostWrite, checker.SkippedMessage, checker.LostTransaction, checker.TornTransaction,
		}},
		"duplicate": {
			[]checker.Class{checker.Duplicate, checker.Reprocessed, checker.DuplicateProcessing},
			[]string{histories.Send, histories.Enqueue},
		},
		failOnReordered: {
			[]checker.Class{checker.NonmonotonicSend, checker.NonmonotonicKey, checker.NonmonotonicPoll},
			[]string{histories.Send, histories.Enqueue},
		},
	}
}

// Validate rejects unknown kinds and negative limits.
func (g Gate) Validate() error {
	known := append(slices.Sorted(maps.Keys(anomalyKinds())), FailOnNonlinearizable)
	for _, kind := range g.FailOn {
		if !slices.Contains(known, kind) {
			return fmt.Errorf("--fail-on %q (want %s)", kind, harness.OneOf(known))
		}
	}
	if g.MaxUnavailable < 0 {
		return fmt.Errorf("--max-unavailable %v (want a positive duration, such as 10s)", g.MaxUnavailable)
	}
	return nil
}

// FailsOn reports whether an anomaly of a class fails the gate. The kind nonlinearizable selects no class,
// because it concerns the whole history.
func (g Gate) FailsOn(class checker.Class) bool {
	return slices.ContainsFunc(g.FailOn, func(name string) bool {
		kind, ok := anomalyKinds()[name]
		return ok && (kind.classes == nil || slices.Contains(kind.classes, class))
	})
}

// forWorkload returns the gate without the conditions that a workload does not check.
func (g Gate) forWorkload(performs func(function string) bool) Gate {
	g.FailOn = slices.DeleteFunc(slices.Clone(g.FailOn), func(name string) bool {
		needed := anomalyKinds()[name].writes
		if name == FailOnNonlinearizable {
			needed = []string{histories.Poll, histories.Get}
		}
		return needed != nil && !slices.ContainsFunc(needed, performs)
	})
	return g
}

func (g Gate) flags() (args []string) {
	if len(g.FailOn) > 0 {
		args = append(args, "--fail-on", strings.Join(g.FailOn, ","))
	}
	if g.MaxUnavailable > 0 {
		args = append(args, "--max-unavailable", formatDuration(g.MaxUnavailable))
	}
	return args
}

// applyGate evaluates a gate, and worsens the verdict accordingly.
func (r *Result) applyGate(g Gate) {
	s := &r.Summary
	gate := &judge.GateResult{Status: judge.GatePassed, Verdict: s.Verdict}
	for _, kind := range g.FailOn {
		if kind == FailOnNonlinearizable {
			addCondition(gate, r.checkLinearizable())
			continue
		}
		c := r.checkFailOn(kind)
		missesViolation := kind == "any" && c.Status == judge.GatePassed && s.Linearizability.Result == checker.NotLinearizable
		if missesViolation && !slices.Contains(g.FailOn, FailOnNonlinearizable) {
			c.Detail = noteOnlyNonlinearizable
		}
		addCondition(gate, c)
	}
	if g.MaxUnavailable > 0 {
		addCondition(gate, r.checkMaxUnavailable(g.MaxUnavailable))
	}
	if len(gate.Conditions) == 0 {
		return
	}
	s.Gate = gate
	exit := gateExit(gate.Status)
	if judge.WorseExit(s.Exit, exit) == s.Exit {
		return
	}
	if exit != judge.ExitUnknown {
		worsenVerdict(s, exit, nil)
		return
	}
	for _, c := range gate.Conditions {
		if c.Status == judge.GateUnknown {
			worsenVerdict(s, exit, []judge.Reason{judge.ReasonMissingEvidence}, "--"+c.Name+": "+c.Detail)
		}
	}
}

func gateExit(status judge.GateStatus) int {
	switch status {
	case judge.GatePassed:
		return judge.ExitValid
	case judge.GateFailed:
		return judge.ExitInvalid
	default:
		return judge.ExitUnknown
	}
}

// addCondition adds an outcome to a gate. Of two outcomes of one condition, it keeps the worse.
func addCondition(gate *judge.GateResult, c judge.GateCondition) {
	if gateExit(c.Status) > gateExit(gate.Status) {
		gate.Status = c.Status
	}
	i := slices.IndexFunc(gate.Conditions, func(o judge.GateCondition) bool { return o.Name == c.Name })
	if i < 0 {
		gate.Conditions = append(gate.Conditions, c)
		return
	}
	old := &gate.Conditions[i]
	saysMore := c.Value > old.Value || c.Detail == noteOnlyNonlinearizable
	if gateExit(c.Status) > gateExit(old.Status) || c.Status == old.Status && saysMore {
		*old = c
	}
}

// checkFailOn counts the anomalies of a kind, whether or not they are allowed.
func (r *Result) checkFailOn(name string) judge.GateCondition {
	kind, s := anomalyKinds()[name], &r.Summary
	c := judge.GateCondition{Name: "fail-on " + name, Status: judge.GateFailed}
	counts := make(map[checker.Class]int64)
	for i := range s.Anomalies {
		counts[s.Anomalies[i].Class] += s.Anomalies[i].Count
	}
	for class, n := range r.announced {
		counts[class] = max(counts[class], n)
	}
	// A queue that guarantees no order has no such anomalies, but its checker still counts them.
	ordered, isQueue := r.figure(order.FigureOrdered)
	if late, _ := r.figure(order.FigureLate); name == failOnReordered {
		counts[checker.NonmonotonicSend] = max(counts[checker.NonmonotonicSend], late)
	}
	var found []string
	for _, class := range slices.Sorted(maps.Keys(counts)) {
		if n := counts[class]; n > 0 && (Gate{FailOn: []string{name}}).FailsOn(class) {
			c.Value += n
			found = append(found, text.Thousands(n)+" "+string(class))
		}
	}
	if c.Value > 0 {
		c.Detail = strings.Join(found, ", ")
		return c
	}
	checked := func(f report.FunctionStats) bool { return slices.Contains(kind.writes, f.F) }
	switch {
	case s.Strength.Acknowledged == s.Strength.Unread:
		c.Status, c.Detail = judge.GateUnknown, "no acknowledged message was read back"
	case counts[checker.Unseen] > 0:
		c.Status, c.Detail = judge.GateUnknown, "some acknowledged messages could not be read back"
	case name == failOnReordered && isQueue && ordered == 0:
		c.Status, c.Detail = judge.GateUnknown, "no delivery is known to be a message's first"
	case kind.writes != nil && !slices.ContainsFunc(r.Stats.Functions, checked):
		c.Status, c.Detail = judge.GateUnknown, "this workload does not check that"
	default:
		detail := "none found"
		if weakLoss := report.WeakLoss(&s.Messages); weakLoss != "" && (Gate{FailOn: []string{name}}).FailsOn(checker.LostWrite) {
			detail = "none found among acknowledged messages; " + weakLoss
		}
		c.Status, c.Detail = r.passIfConclusive(detail)
	}
	return c
}

// figure returns a metric of the first checker that has it.
func (r *Result) figure(name string) (value int64, ok bool) {
	for _, note := range r.Checkers {
		if v, ok := note.Figures[name]; ok {
			return int64(v), true
		}
	}
	return 0, false
}

// checkLinearizable requires a linearizable history, whether or not that is guaranteed.
func (r *Result) checkLinearizable() judge.GateCondition {
	l := r.Summary.Linearizability
	c := judge.GateCondition{Name: LinearizabilityCondition, Value: l.Violations}
	switch l.Result {
	case checker.NotLinearizable:
		c.Status, c.Detail = judge.GateFailed, l.String()
	case checker.Linearizable:
		c.Status, c.Detail = r.passIfConclusive(l.String())
	default:
		c.Status, c.Detail = judge.GateUnknown, l.Reason
	}
	return c
}

// checkMaxUnavailable compares the longest outage with a limit.
func (r *Result) checkMaxUnavailable(limit time.Duration) judge.GateCondition {
	a := r.Availability
	if a == nil {
		a = live.MeasureAvailability(r.Recorded())
	}
	c := judge.GateCondition{Name: "max-unavailable " + formatDuration(limit), Status: judge.GateUnknown}
	describe := func(format string, g report.PartGap) string {
		return fmt.Sprintf(format, live.PartitionName(g.Part), text.Seconds(g.Gap.Length(), 2))
	}
	if a.Partial {
		c.Detail = "the history is only one window of a canary"
		return c
	}
	if !a.Responded {
		c.Detail = "no write was acknowledged or rejected"
		return c
	}
	longest := max(a.Outage.Gap.Length(), a.Unreadable.Gap.Length())
	c.Value = longest.Milliseconds()
	switch {
	case a.Outage.Gap.Length() > limit:
		c.Status, c.Detail = judge.GateFailed, describe("%s was unavailable for %s", a.Outage)
	case a.Unreadable.Gap.Length() > limit:
		c.Status, c.Detail = judge.GateFailed, describe("%s was unreadable for %s", a.Unreadable)
	case len(a.Unrecovered) > 0:
		c.Detail = fmt.Sprintf("partition %d was still unavailable at the end", a.Unrecovered[0])
	case a.Unobserved.Gap.Length() > limit:
		c.Detail = describe("too few writes to %s to rule out an outage of %s; raise --rate or --time", a.Unobserved)
	default:
		c.Status, c.Detail = r.passIfConclusive("the longest outage lasted " + text.Seconds(longest, 2))
	}
	return c
}

// passIfConclusive returns the outcome of a condition that was not violated. It is unknown if
// evidence is missing. Uncertainty about whether an anomaly is allowed does not matter to a gate.
func (r *Result) passIfConclusive(detail string) (judge.GateStatus, string) {
	if r.Summary.Exit == judge.ExitError {
		return judge.GateUnknown, "the harness failed"
	}
	for _, reason := range r.Gaps {
		if reason != judge.ReasonUnspecified {
			return judge.GateUnknown, fmt.Sprintf("%s, but the run is inconclusive (%s)", detail, reason)
		}
	}
	return judge.GatePassed, detail
}

// mergeGates returns the worst outcome of each condition among the seeds, or nil without a gate.
func mergeGates(all []judge.Summary, planned int) *judge.GateResult {
	sum, exit := &judge.GateResult{Status: judge.GatePassed}, judge.ExitValid
	for i := range all {
		s := &all[i]
		if s.Gate == nil {
			exit = judge.WorseExit(exit, s.Exit)
			continue
		}
		planned--
		for code := range judge.ExitPermitted + 1 {
			if judge.VerdictName(code) == s.Gate.Verdict {
				exit = judge.WorseExit(exit, code)
			}
		}
		for _, c := range s.Gate.Conditions {
			if c.Status != judge.GatePassed {
				c.Detail = fmt.Sprintf("seed %d: %s", s.Seed, c.Detail)
			}
			addCondition(sum, c)
		}
	}
	if len(sum.Conditions) == 0 {
		return nil
	}
	if planned > 0 {
		exit = judge.WorseExit(exit, judge.ExitUnknown)
		for _, c := range sum.Conditions {
			addCondition(sum, judge.GateCondition{Name: c.Name, Status: judge.GateUnknown, Detail: "some seeds have no result"})
		}
	}
	sum.Verdict = judge.VerdictName(exit)
	return sum
}
