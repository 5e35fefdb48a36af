// Reports anomalies that are no violations: those that fail --fail-on, and those of runs without a verdict.
// Their groups are kept apart from the grouping of violations, so they can neither hide nor accept one. They
// are not rerun, shrunk or added to the failure history.

package hunt

import (
	"cmp"
	"context"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/report"
)

// maxInconclusiveGroups bounds the disk use. Further runs are still counted as problems.
const maxInconclusiveGroups = 20

// reported returns all groups that have a report.
func (r *Result) reported() []*Group { return slices.Concat(r.Groups, r.Inconclusive) }

// violationGroups returns the groups of forbidden incidents.
func (r *Result) violationGroups() []*Group {
	return slices.DeleteFunc(slices.Clone(r.Groups), func(g *Group) bool { return !g.isViolation() })
}

// addGateFailures adds the anomalies that only --fail-on forbids to their groups.
func (h *hunter) addGateFailures(run *completedRun) (err error) {
	if run.Summary.Gate == nil {
		return nil
	}
	for _, kind := range h.Spec.Gate.FailOn {
		for _, f := range gateFailures(run.Result, kind) {
			a := h.assignWithPrefix("gate", &f)
			g := a.group
			if slices.Contains(run.groupIDs(), g.ID) { // two kinds cover it
				continue
			}
			run.assignments = append(run.assignments, a)
			g.FailOn = cmp.Or(g.FailOn, kind)
			if !g.Accepted {
				run.openFailures++
				h.result.openFailures++
			}
			err = cmp.Or(err, h.addToGroups(run, nil, a))
		}
	}
	return err
}

// gateFailures returns the failures of a run under one value of --fail-on, except its violations.
func gateFailures(res *experiment.Result, kind string) []failure {
	if kind != string(checker.Nonlinearizable) {
		return nonViolations(res, experiment.Gate{FailOn: []string{kind}}.FailsOn)
	}
	l := &res.Summary.Linearizability
	if l.Result != checker.NotLinearizable || l.Guaranteed {
		return nil
	}
	// No finding or incident need correspond to it.
	witness := cmp.Or(l.Witness, &checker.Anomaly{Part: -1, Explanation: l.String()})
	f := failure{
		Symptom: Symptom{Class: checker.Nonlinearizable}, anomaly: report.Finding{Anomaly: *witness, Permitted: true},
		incident: &judge.Incident{Cause: judge.Cause{Class: checker.Nonlinearizable, Text: witness.Explanation}},
	}
	f = f.explainedBy(res, nil)
	f.size = l.Violations
	return []failure{f}
}

// addInconclusive reports the anomalies of a run without a verdict.
func (h *hunter) addInconclusive(ctx context.Context, run *completedRun) (err error) {
	s := &run.Summary
	// On an idle machine, such an outage would be a violation. The server's own threads may also be the load.
	isDuringOverload := func(a judge.ExemptionUse) bool { return a.Name == judge.OverloadExemption }
	if slices.ContainsFunc(s.Exemptions, isDuringOverload) && !run.repeatsAGroup() {
		h.result.undecidedOutage = cmp.Or(h.result.undecidedOutage, run.name())
	}
	if s.Exit != judge.ExitUnknown && !run.isUndecided() || run.repeatsAGroup() || wasCanceled(ctx, s) {
		return nil
	}
	for _, f := range nonViolations(run.Result, func(checker.Class) bool { return true }) {
		a := h.assignWithPrefix(string(f.ruling()), &f)
		if isUndecidedLoss := f.anomaly.Doubtful && f.Class.IsLoss(); isUndecidedLoss && !a.group.Accepted {
			h.result.undecidedLoss = cmp.Or(h.result.undecidedLoss, a.group.ID)
		}
		if a.opens && len(h.result.Inconclusive) >= maxInconclusiveGroups {
			continue
		}
		a.group.NoVerdict = cmp.Or(a.group.NoVerdict, slices.Concat(s.Unknown, s.Incomplete, []string{"a check was undecided"})[0])
		err = cmp.Or(err, h.addToGroups(run, nil, a))
	}
	return err
}

// isUndecided reports whether a run has only accepted failures, and is inconclusive without them.
func (r *completedRun) isUndecided() bool {
	return r.Summary.Exit == judge.ExitInvalid && r.openFailures == 0 && mayHideViolations(r.Result)
}

func (f *failure) ruling() judge.Ruling {
	return judge.RulingOf(f.anomaly.Permitted, f.anomaly.Doubtful)
}

// nonViolations returns a failure for each symptom among the allowed and unspecified anomalies of the
// selected classes. An incident is represented by its most serious one.
func nonViolations(res *experiment.Result, selects func(checker.Class) bool) (all []failure) {
	res = res.ByEvent()
	isRepresented := make(map[int]bool)
	for i := range res.Findings { // the most serious first
		a := &res.Findings[i]
		if !a.Permitted || !selects(a.Class) || isRepresented[a.Incident] {
			continue
		}
		isRepresented[a.Incident] = true
		f := newFailure(res, a)
		f = f.withOwnCause(res)
		f.identifyStop(res)
		f.size = f.incidentSize()
		if first := findValue(all, func(old *failure) bool { return old.Symptom == f.Symptom }); first != nil {
			first.size += f.size
		} else {
			all = append(all, f)
		}
	}
	return all
}

// assignWithPrefix assigns a failure to the group of its symptom. The prefix distinguishes its ID from that of
// a violation with the same symptom.
func (h *hunter) assignWithPrefix(prefix string, f *failure) *assignment {
	own := &Group{Symptom: f.Symptom, Seeds: []uint64{}}
	own.ID, own.Accepted = h.known.idOf(f, prefix+"-", "")
	existing := find(h.result.reported(), func(g *Group) bool { return g.ID == own.ID })
	return &assignment{group: cmp.Or(existing, own), opens: existing == nil, failures: []*failure{f}, members: chain{f}}
}
