package judge

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/histories"
)

// rulesOutLinearizability reports whether no linearizable history has an anomaly, whatever its model.
func (f *runFacts) rulesOutLinearizability(a *checker.Anomaly) bool {
	if a.Class == checker.WrongListOffset { // a lookup of the latest offset reads the length of the log
		return slices.ContainsFunc(a.Witnesses, func(w int64) bool {
			op := f.run.Op(w)
			return op != nil && op.F == histories.List && op.Stamp == histories.Latest
		})
	}
	return a.Class.BreaksLinearizability()
}

// stateLinearizability combines the checkers' results for the whole history with their anomalies,
// and decides whether linearizability was guaranteed.
func (j *Judgement) stateLinearizability() (l checker.Linearizability) {
	for i := range j.Report.Results {
		l.Add(j.Report.Results[i].Result.Linearizability)
	}
	if j.Exit == ExitError {
		return uncheckedAfterError()
	}
	first, isForbidden, count := j.firstNonlinearizableAnomaly(l.Result != "")
	switch {
	case first != nil:
		l.Result, l.Reason, l.Witness, l.Guaranteed = checker.NotLinearizable, "", first, isForbidden
		l.Violations = cmp.Or(l.Violations, count)
	case l.Result == "" && len(j.Report.Reasons()) > 0:
		l.Result, l.Reason = checker.Unchecked, j.Report.Reasons()[0]
	case l.Result == "":
		l.Result, l.Reason = checker.Unchecked, "this workload has no linearizability checker"
	default:
		l.Guaranteed = l.Operations > 0 && l.Exempt == 0 && !j.mayAllowNonlinearizable()
	}
	return l
}

func uncheckedAfterError() checker.Linearizability {
	return checker.Linearizability{Result: checker.Unchecked, Reason: "the harness failed"}
}

// firstNonlinearizableAnomaly returns the first anomaly that rules out linearizability, or the
// first forbidden one if there is any. count is the number of such anomalies. A lost write is one only if a
// checker has a model of the workload: a queue may deliver a message later, or never.
func (j *Judgement) firstNonlinearizableAnomaly(hasModel bool) (first *checker.Anomaly, isForbidden bool, count int64) {
	for a := range j.Report.All() {
		isOutsideModel := a.Class == checker.LostWrite && !hasModel
		if isOutsideModel || !j.facts.rulesOutLinearizability(a) {
			continue
		}
		count++
		first = cmp.Or(first, a)
		if !isForbidden && j.hasForbidden(a.Class) && j.facts.decide(a).Status == losses.Forbidden {
			first, isForbidden = a, true
		}
	}
	return first, isForbidden, count
}

func (j *Judgement) hasForbidden(class checker.Class) bool {
	return slices.ContainsFunc(j.Anomalies, func(s AnomalySummary) bool { return s.Class == class && !s.Permitted })
}

// mayAllowNonlinearizable reports whether an exemption would have covered a stale read or a loss in
// this run.
func (j *Judgement) mayAllowNonlinearizable() bool {
	allowsStaleRead := slices.ContainsFunc(j.Contract.List(), func(p contract.Permit) bool {
		beginsInTime := p.From <= j.facts.run.LoadTo
		return beginsInTime && (p.Class == checker.StaleRead || p.Class == checker.Nonlinearizable)
	})
	s := j.Strength
	allowsLoss := s.Protected+s.Removed+s.Unread < s.Acknowledged || j.facts.mayLoseRemovedWrite()
	return allowsStaleRead || allowsLoss
}
