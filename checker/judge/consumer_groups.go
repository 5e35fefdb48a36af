package judge

// This file decides whether consumer group anomalies, such as a committed offset that goes back,
// are allowed. That depends on whether offsets are stored in an internal topic (Offsets.InLog) or
// outside the log (Offsets.Beside). See contract.Offsets.

import (
	"fmt"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/internal/txnlife"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// decideConsumerGroup applies the exemptions that do not depend on a loss.
func (a anomaly) decideConsumerGroup(c contract.Case) ruling {
	class, policy := a.Class, &a.losses.Messages
	r := policy.Decide(class, c, nil)
	// The consumer group's state need not be in the partition's replication group.
	inAnyGroup := contract.Case{Group: contract.AnyGroup, Began: a.startTime, Seen: a.endTime}
	switch class {
	case checker.StuckGroup:
		for _, p := range []*losses.Policy{policy, &a.losses.OffsetsTopic} {
			r = losses.MostLenient(r, p.Decide(checker.Stall, inAnyGroup, nil), p.Decide(checker.Unseen, inAnyGroup, nil))
		}
		return r
	case checker.Reprocessed:
		class, c.Began = checker.OffsetRegress, a.startTime
		r = losses.MostLenient(r, policy.Decide(class, c, nil))
	}
	if a.guarantee.Offsets.Beside {
		r = losses.MostLenient(r, a.decideExternalOffsets(class, inAnyGroup))
	}
	return r
}

// decideExternalOffsets rules on consumer offsets that are stored outside the log.
func (f *runFacts) decideExternalOffsets(class checker.Class, c contract.Case) ruling {
	r := f.losses.Messages.Decide(class, c, nil)
	if r.Status == losses.Allowed || !f.guarantee.Offsets.Moves {
		return r
	}
	moves := f.coordinatorMoves()
	i := sort.Search(len(moves), func(i int) bool { return moves[i].after >= c.Began })
	if i < len(moves) && moves[i].by <= c.Seen {
		scope := fmt.Sprintf("%s took the group over from %s", moves[i].to, moves[i].from)
		return ruling{Status: losses.Allowed, Exemption: coordinatorChange.Exemption(scope)}
	}
	return r
}

// coordinatorMove is a pair of consecutive responses to a consumer group from different nodes.
type coordinatorMove struct {
	from, to  string
	after, by int64 // the times of the responses, ns
}

// findCoordinatorMoves returns the moves of a run in order of time.
func findCoordinatorMoves(run *recorded.Run) (moves []coordinatorMove) {
	groupRequests := []string{histories.Join, histories.Heartbeat, histories.Commit, histories.Committed}
	var last coordinatorMove
	for _, done := range run.Walk() {
		if done == nil || done.Type != histories.OK || !slices.Contains(groupRequests, done.F) {
			continue
		}
		last = coordinatorMove{from: last.to, to: done.Node, after: last.by, by: done.Time}
		if last.from != "" && last.to != last.from {
			moves = append(moves, last)
		}
	}
	return moves
}

// rulingFromLostGroupState looks for a loss of the offsets or members that the anomaly is about.
func (a anomaly) rulingFromLostGroupState() ruling {
	if !a.guarantee.Offsets.InLog || a.guarantee.Offsets.Beside {
		return ruling{}
	}
	ever := txnlife.Lifetime{Began: -histories.Never, Settled: histories.Never}
	r := a.losses.ExplainStored(losses.Offsets, losses.AnyPartition, ever, func(l *losses.Loss) bool {
		// A group without members and offsets is removed, and its generations start again.
		removed := a.Class == checker.TwoOwners && l.FullyAcked && l.First == 0 && !a.committedBetween(l.Earliest, a.startTime)
		wasStoredDuring := a.startTime <= l.StoredUntil
		return l.Earliest <= a.endTime && (wasStoredDuring || removed || a.citesLostGeneration(l))
	})
	if a.Class != checker.OffsetRegress || !slices.Contains(a.Offsets, 0) {
		return r
	}
	// A partition that lost its whole log may have been recreated, without a committed offset.
	return losses.MostLenient(r, a.losses.ExplainAt(a.Part, intervals.UpTo(0), func(l *losses.Loss) bool {
		return l.Evidence == losses.Logged && l.Parts != nil && l.First == 0 && l.Earliest <= a.endTime
	}))
}

// citesLostGeneration reports whether a witness is a member's late join of a generation that a loss
// destroyed. A deposed coordinator responds to it from memory, after its last append.
func (a anomaly) citesLostGeneration(l *losses.Loss) bool {
	if a.Class != checker.TwoOwners && a.Class != checker.StaleCommit {
		return false
	}
	isLateWitness := func(j join) bool { return slices.Contains(a.Witnesses, j.index) && j.call <= l.Latest }
	overlapsLostEntries := func(j join) bool { return j.call <= l.StoredUntil && l.StoredFrom <= j.ret }
	return slices.ContainsFunc(a.Witnesses, func(index int64) bool {
		op := a.run.Op(index)
		if op == nil || op.Member == nil {
			return false
		}
		joins := a.classicJoins()[nodeGeneration{op.Node, op.Member.Generation}]
		return slices.ContainsFunc(joins, isLateWitness) && slices.ContainsFunc(joins, overlapsLostEntries)
	})
}

// nodeGeneration is a generation of the classic protocol, as one coordinator counted it.
type nodeGeneration struct {
	node       string
	generation int64
}

// join is a successful join of a consumer group.
type join struct {
	index     int64 // of its completion
	call, ret int64 // ns
}

func findClassicJoins(run *recorded.Run) map[nodeGeneration][]join {
	joins := make(map[nodeGeneration][]join)
	for inv, done := range run.Walk() {
		isJoined := done != nil && done.F == histories.Join && done.Type == histories.OK && done.Member != nil
		if isJoined && done.Member.Protocol != histories.ProtocolConsumer && done.Member.Generation > 0 {
			key := nodeGeneration{done.Node, done.Member.Generation}
			joins[key] = append(joins[key], join{done.Index, inv.Time, done.Time})
		}
	}
	return joins
}

func (f *runFacts) committedBetween(from, to int64) bool {
	return slices.ContainsFunc(f.run.GroupOffsets, func(o recorded.GroupOffset) bool {
		return o.F == histories.Commit && o.Type == histories.OK && from <= o.Return && o.Return <= to
	})
}
