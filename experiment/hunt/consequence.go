// Guesses which open failures of a run have one bug in common, so that they share a report.

package hunt

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
)

// origins maps the first failure of a chain to that of the chain which accounts for it. It has no cycles.
type origins map[*failure]*failure

func (o origins) rootOf(lead *failure) *failure {
	for o[lead] != nil {
		lead = o[lead]
	}
	return lead
}

// originOf returns the first failure of another chain that accounts for c, or nil.
func (gr *grouping) originOf(res *experiment.Result, c chain, chains []chain, known origins) *failure {
	others := slices.DeleteFunc(slices.Clone(chains), func(other chain) bool { return known.rootOf(other[0]) == c[0] })
	origin := gr.causeAmong(res, c, slices.Concat(others...))
	for _, other := range others {
		if slices.Contains(other, origin) {
			return other[0]
		}
	}
	return nil
}

func (gr *grouping) causeAmong(res *experiment.Result, c chain, others []*failure) *failure {
	if gr.hasEventLog {
		return gr.causeInEventLog(c, others)
	}
	if ack := earlyAckBefore(c[0], others); ack != nil {
		return ack
	}
	if firstViolation(c) != nil {
		return nil
	}
	if violation := firstViolation(others); mayFollow(&res.Summary, c[0], violation) {
		return violation
	}
	return failedRecoveryAfter(res.Recorded().Sends, c, others)
}

// causeInEventLog returns a failure that can have led to effect, or nil. It prefers the first violation of an invariant.
func (gr *grouping) causeInEventLog(effect chain, others []*failure) *failure {
	causes := slices.DeleteFunc(slices.Clone(others), func(f *failure) bool { return !gr.accountsFor(f, effect) })
	if len(causes) == 0 {
		return nil
	}
	return slices.MinFunc(causes, violationsFirst)
}

// accountsFor reports whether f can have caused c. Two views of one defect come in any order, so the one
// that was grouped first accounts for the other, unless that one is both earlier and more serious.
func (gr *grouping) accountsFor(f *failure, c chain) bool {
	effect := c.head()
	isSameRule := f.isViolation() && f.Symptom == effect.Symptom // see grouping.explaining
	if isSameRule || !f.canCause(effect.Symptom) {
		return false
	}
	earliest, _ := f.timeSpan()
	_, latest := effect.timeSpan()
	// The order of two violations says little, because some rules are checked only on a sample of events.
	isKnownBug := f.isViolation() && c[0].isViolation() && gr.withSameID(f) != nil
	mayPrecede := earliest <= latest || isKnownBug
	if !effect.canCause(f.Symptom) {
		return mayPrecede
	}
	isGrouped := slices.Contains(gr.placed, f) || gr.withSameID(f) != nil
	isAsSerious := f.Class.Weight() <= c[0].Class.Weight()
	return isGrouped && (mayPrecede || isAsSerious)
}

// timeSpan returns the period in which f occurred, in ms.
func (f *failure) timeSpan() (earliest, latest int64) {
	if at := time.Duration(f.anomaly.At).Milliseconds(); f.isViolation() && at > 0 {
		return at, at
	}
	return f.incident.FromMS, f.incident.ToMS
}

// failedRecoveryAfter returns the run's failure to recover if an incident is an outage that never ended, or nil.
func failedRecoveryAfter(sends []recorded.Send, incident, all []*failure) *failure {
	isFailedRecovery := func(f *failure) bool { return f.Detail == detailNoRecovery }
	outage, i := incident[0], slices.IndexFunc(all, isFailedRecovery)
	isOutageAlone := outage.Detail == detailUnavailable && !slices.ContainsFunc(incident, isFailedRecovery)
	if !isOutageAlone || i < 0 || len(sends) == 0 {
		return nil
	}
	for j := range sends {
		s := &sends[j]
		isLater := time.Duration(s.Return).Milliseconds() >= outage.incident.ToMS
		if isLater && s.Part == outage.anomaly.Part && s.Type == histories.OK {
			return nil
		}
	}
	return all[i]
}

// mayFollow reports whether an earlier violation of an invariant, which may be nil, accounts for f. Broken
// replication shows in the same anomalies as a loss, such as stale reads.
func mayFollow(s *judge.Summary, f, violation *failure) bool {
	if violation == nil {
		return false
	}
	mayBeAffected := violation.anomaly.Part == f.anomaly.Part
	isLater := violation.incident.FromMS <= f.incident.FromMS
	return mayBeAffected && isLater && f.canFollowLoss(s)
}

// canFollowLoss reports whether a checker declares that a loss can cause failures like f.
func (f *failure) canFollowLoss(s *judge.Summary) bool {
	isDeclared := func(a judge.AnomalySummary) bool { return a.Class == f.Class && a.FollowsLoss }
	return f.anomaly.Kind != checker.WithinResponse && slices.ContainsFunc(s.Anomalies, isDeclared)
}
