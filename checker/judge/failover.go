package judge

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker/internal/epochs"
	logs "github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// failoverLag is how long after a heal a new leader is still attributed to the fault, in ns.
const failoverLag = int64(10 * time.Second)

// removesLeader reports whether a fault was meant to make a leader unavailable. A partial network
// partition need not.
func removesLeader(s *histories.Strike) bool {
	const unavailable = histories.Crashes | histories.Restarts | histories.Freezes | histories.CutsNetwork
	return !s.Missed && s.Links == nil && s.Traits.Has(histories.TargetsLeader) && s.Traits.Has(unavailable)
}

// failoverOf reports whether another node took over from the leader that the i-th fault injection
// made unavailable. It uses the sampled terms of each partition, and without epochs the acknowledgements.
// It returns nil if the fault did not target a leader, was not healed, or affected no observed leader.
func failoverOf(run *recorded.Run, i int) (failover *bool) {
	s := &run.Events.Strikes[i]
	if !removesLeader(s) || !s.Healed() {
		return nil
	}
	until := s.To + failoverLag
	for _, next := range run.Events.Strikes[i+1:] {
		if s.To <= next.From && next.From < until && !next.Missed {
			until = next.From
		}
	}
	if tookOverWithoutTerm(run, s, until) {
		return new(true)
	}
	hasOtherLeader := func(t *epochs.Term) bool { return !slices.Contains(s.Nodes, t.Leader) }
	for part := range run.Events.Observations {
		led := logs.Of(run, part)
		before := led.TermsSeenBy(s.From)
		if before == 0 || hasOtherLeader(led.Terms[before-1]) {
			continue
		}
		if slices.ContainsFunc(led.Terms[before:led.TermsSeenBy(until)], hasOtherLeader) {
			return new(true)
		}
		failover = new(false)
	}
	return failover
}

// tookOverWithoutTerm reports whether a node that a fault spared began to act as a
// leader before a time, in a run without terms.
func tookOverWithoutTerm(run *recorded.Run, s *histories.Strike, until int64) bool {
	if run.HasTerms() {
		return false
	}
	for part := range run.Topics {
		periods := run.ActingLeaders(part).Periods
		for i := 1; i < len(periods); i++ {
			replacesAffected := slices.Contains(s.Nodes, periods[i-1].Node) && !slices.Contains(s.Nodes, periods[i].Node)
			if replacesAffected && s.From <= periods[i].From && periods[i].From <= until {
				return true
			}
		}
	}
	return false
}

// untestedFailover returns a caveat if there were leader faults, but none caused a failover.
func untestedFailover(faults []FaultRecord) []string {
	count := 0
	for i := range faults {
		switch failover := faults[i].Failover; {
		case failover == nil:
		case *failover:
			return nil
		default:
			count++
		}
	}
	if count == 0 {
		return nil
	}
	return []string{text.Count(count, "leader fault") + " caused no failover, so a change of leader was not tested"}
}
