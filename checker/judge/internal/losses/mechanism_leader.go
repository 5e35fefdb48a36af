package losses

// This file applies one rule to every mechanism: a fault cannot take a message from a leader that
// stayed up, in office and undamaged. Followers copy their leader's log, so their damage can reach
// that log only through an election.

import (
	"slices"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// leaderThroughout returns the node that led a partition for a whole period, or "" if none is known to have.
func (ma *mechanismAnalyzer) leaderThroughout(part int32, period timeline.Interval) string {
	return evidence.Of(ma.run, part).Tenures.LeaderThroughout(period)
}

// replicasOf returns every node that may have hosted a replica of a partition.
func (ma *mechanismAnalyzer) replicasOf(part int32) []string {
	sampled := evidence.Of(ma.run, part).SampledReplicas
	if p := ma.run.Part(part); sampled == nil && p != nil {
		return ma.run.Members(p)
	}
	return sampled
}

// stayedIntact reports whether a leader kept all its data since the fault behind an exemption, and
// until the end of a write's lifetime. The caller has established that it led during that lifetime.
func (ma *mechanismAnalyzer) stayedIntact(leader string, part int32, p *contract.Permit, lifetime timeline.Interval) bool {
	if !ma.isGrantedByFault(p) || p.Mechanism == contract.TopicDeletion {
		return false
	}
	period := ma.sinceFault(p, lifetime)
	// A later leader may have copied damaged data, which takes effect when it restarts.
	mayHaveCopiedDamage := ma.leaderThroughout(part, period) != leader
	for s := range ma.faultsNear(period.From, period.To) {
		if ma.inEffectUntil(s) < period.From || !affects(s, leader) {
			continue
		}
		// Otherwise a fault that only ends the leader's process needs its own exemption for any loss.
		restartMatters := s.From == p.From || (mayHaveCopiedDamage && s.To >= lifetime.From)
		if costsReplica(s, leader) || (restartMatters && mayEndProcess(s)) {
			return false
		}
	}
	return !slices.ContainsFunc(ma.damages, func(d damage) bool {
		inPeriod := d.Bad() >= period.From && d.From-ma.detectionLag <= period.To
		return inPeriod && d.mayHaveReachedMetadata(ma.replicasOf(part))
	})
}

// sinceFault extends a period back to the fault behind an exemption.
func (ma *mechanismAnalyzer) sinceFault(p *contract.Permit, period timeline.Interval) timeline.Interval {
	return timeline.Between(max(0, min(period.From, p.From-ma.detectionLag)), period.To)
}

// mayEndProcess reports whether a fault may end its nodes' processes. A node may exit when its disk
// fails.
func mayEndProcess(s *histories.Strike) bool {
	const ends = histories.Crashes | histories.Restarts | histories.StopsCleanly | histories.Unclassified
	return s.Has(ends) || s.Harm != histories.HarmNone
}

// damage is data loss on one node.
type damage struct {
	*contract.Damage
	concurrent int // how many nodes, including this one, lost data before any of them had caught up
}

func damagesOf(facts *contract.Facts) (all []damage) {
	lostData := func(d *contract.Damage) bool { return d.Harm.DestroysData() && !d.DroppedNothing() }
	for i := range facts.Damages {
		if d := &facts.Damages[i]; lostData(d) {
			all = append(all, damage{d, len(facts.Beside(d, lostData))})
		}
	}
	return all
}

// mayHaveReachedMetadata reports whether damage went beyond a minority of a partition's replicas. It
// may then have reached the controllers or an external store, and a leader deletes a topic that they
// have forgotten.
func (d damage) mayHaveReachedMetadata(replicas []string) bool {
	isMinority := d.concurrent <= 1 || 2*d.concurrent < len(replicas)
	return !isMinority || !slices.Contains(replicas, d.Node)
}

// lostUnderIntactLeader reports whether a message went missing from an intact leader. Only that
// leader's own response counts, because a damaged follower may lack what its leader has.
func (l *lossCandidate) lostUnderIntactLeader(m *recorded.Send, p *contract.Permit) bool {
	return slices.ContainsFunc([]absence{l.firstAbsent, l.log.finalRead()}, func(a absence) bool {
		lifetime := timeline.Between(m.Call, a.at)
		if a.node == "" || l.leaderThroughout(m.Part, lifetime) != a.node {
			return false
		}
		// If the leader is newer than the fault, a deposed one may have acknowledged the message.
		stored := l.wasAckedBy(a.node, m) || l.leaderThroughout(m.Part, l.sinceFault(p, lifetime)) == a.node
		return stored && l.stayedIntact(a.node, m.Part, p, lifetime)
	})
}

// wasAckedBy reports whether the node that led while a message was sent also acknowledged it. In a
// system whose replicas apply only committed entries, any node may have forwarded it.
func (ma *mechanismAnalyzer) wasAckedBy(leader string, m *recorded.Send) bool {
	committed := ma.guarantee.CommittedScans && ma.guarantee.Copies > 1
	return m.Node == leader || committed
}

// allLeadersStayedIntact reports whether partitions were observed, and each had one intact leader
// since the fault behind an exemption.
func (ma *mechanismAnalyzer) allLeadersStayedIntact(p *contract.Permit, lifetime timeline.Interval) bool {
	for part := range ma.run.Events.Observations {
		leader := ma.leaderThroughout(part, ma.sinceFault(p, lifetime))
		if leader == "" || !ma.stayedIntact(leader, part, p, lifetime) {
			return false
		}
	}
	return len(ma.run.Events.Observations) > 0
}
