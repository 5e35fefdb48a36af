// Decides which incidents of a run are consequences of another one.

package hunt

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/cause"
	"github.com/assay-project/assay/checker/judge"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/histories"
)

// unsafeStepRules returns the invariants whose violation lets a later failover lose acknowledged messages.
func unsafeStepRules() []string {
	return []string{
		"ack-after-commit", "commit-quorum", "replica-ack-truthful", "maximal-isr", "isr-consistency", "isr-expand-requested",
		"rejoin-after-catch-up", "completeness-claim", "data-loss-detected", "log-recovery", "truncate-only-divergent",
		"election-safety", "election-quorum", "election-restriction", "one-vote-per-term", "single-membership-change", "safe-promotion",
	}
}

// damageRules returns the invariants that can fail merely because replicas lack what counts as committed.
func damageRules() []string {
	return []string{
		"leader-completeness", "candidate-completeness", "committed-never-truncated", "latest-offset-complete", "degraded-mode-ends",
	}
}

// originOf returns the failure of another incident that accounts for an incident, or nil. Origins form no
// cycle: an outage leads to a failed recovery, that to a violation, and that to an unsafe step.
func (gr *grouping) originOf(res *experiment.Result, incident, all []*failure) *failure {
	if step := gr.unsafeStepBefore(incident, all); step != nil {
		return step
	}
	if firstViolation(incident) != nil {
		return nil
	}
	if violation := firstViolation(all); gr.mayFollow(&res.Summary, incident[0], violation) {
		return violation
	}
	return failedRecoveryAfter(res.Recorded().Sends, incident, all)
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
func (gr *grouping) mayFollow(s *judge.Summary, f, violation *failure) bool {
	if violation == nil || f.anomaly.Kind == checker.WithinResponse {
		return false
	}
	mayBeAffected := gr.hasEventLog || violation.anomaly.Part == f.anomaly.Part
	isLater := violation.incident.FromMS <= f.incident.FromMS
	return mayBeAffected && isLater && isConsequence(s, f.Class, checker.LostWrite)
}

// unsafeStepBefore returns the first violation of unsafeStepRules that begins an incident, if the given
// incident is only damage that followed it. Otherwise it returns nil.
func (gr *grouping) unsafeStepBefore(incident, all []*failure) *failure {
	lead := incident[0]
	isDamage := lead.Class == checker.LostWrite && lead.Cause != cause.RemovedByRetention
	damagedAt := lead.incident.ToMS * int64(time.Millisecond)
	if own := firstViolation(incident); own != nil {
		isDamage, damagedAt = slices.Contains(damageRules(), own.Detail), own.anomaly.At
	}
	if !gr.hasEventLog || !isDamage {
		return nil
	}
	var steps []*failure
	for _, other := range splitByIncident(all) {
		v := firstViolation(other)
		isUnsafeStep := v != nil && slices.Contains(unsafeStepRules(), v.Detail)
		if isUnsafeStep && v.anomaly.At <= damagedAt {
			steps = append(steps, v)
		}
	}
	return firstViolation(steps)
}
