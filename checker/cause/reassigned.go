// This file explains losses caused by a leader whose log was deleted in a reassignment. It needs no
// event logs. It uses samples (histories.Observation), which are periodic snapshots of a
// partition's replicas, leader, ISR and log end offsets.

package cause

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// replicaRemoval tracks a replica that left a partition's assignment. Each sample is nil until that
// step has been observed.
type replicaRemoval struct {
	node         string
	intact       *histories.Observation // the last sample of its log before the removal
	removed      *histories.Observation
	added        *histories.Observation
	elected      *histories.Observation
	refetchedEnd int64            // its highest log end offset as a follower since the removal
	start        *evidence.LogEnd // see termStartOf
}

func (r *replicaRemoval) endBeforeRemoval() int64 { return r.intact.Log(r.node).End }

// advance applies the next sample. A replica that has caught up again counts as never removed.
func (r *replicaRemoval) advance(o *histories.Observation) {
	log := o.Log(r.node)
	if r.removed != nil && slices.Contains(o.Replicas, r.node) {
		r.added = cmp.Or(r.added, o)
		switch {
		case o.Leader == r.node:
			r.elected = o
		case slices.Contains(o.ISR, r.node), log != nil && log.End >= r.endBeforeRemoval():
			*r = replicaRemoval{node: r.node}
		case log != nil:
			r.refetchedEnd = max(r.refetchedEnd, log.End)
		}
	}
	switch {
	case r.intact != nil && !slices.Contains(o.Replicas, r.node):
		r.removed, r.added, r.refetchedEnd = cmp.Or(r.removed, o), nil, 0
	case r.removed == nil && log != nil:
		r.intact = o
	}
}

// electionsAfterRemoval returns the replicas that were removed, added again, and then elected
// without having been seen to catch up, in the order of their elections.
func electionsAfterRemoval(samples []histories.Observation) (found []replicaRemoval) {
	var replicas []replicaRemoval
	newest := int64(-1)
	for i := range samples {
		o := &samples[i]
		if len(o.Replicas) == 0 || o.Epoch != nil && *o.Epoch < newest {
			continue
		}
		if o.Epoch != nil {
			newest = *o.Epoch
		}
		for _, node := range o.Replicas {
			if !slices.ContainsFunc(replicas, func(r replicaRemoval) bool { return r.node == node }) {
				replicas = append(replicas, replicaRemoval{node: node})
			}
		}
		for n := range replicas {
			r := &replicas[n]
			r.advance(o)
			if r.elected != nil {
				found = append(found, *r)
				*r = replicaRemoval{node: r.node}
			}
		}
	}
	return found
}

// explainRemovedReplicaElected explains a message that was lost because a removed and re-added
// replica was elected before it had caught up. It returns nil for any other message.
func (an *analyzer) explainRemovedReplicaElected(s *recorded.Send) *explanation {
	view := an.viewOf(s.Part)
	for _, r := range view.removals {
		ownTerm := s.Node == r.node && s.Return > r.added.Asked
		if s.Call > r.elected.Answered || ownTerm {
			continue
		}
		start := r.start
		if start == nil || start.Offset > s.Offset {
			continue
		}
		// A sample alone does not prove a removal: some systems omit replicas that they cannot reach.
		reassignment := an.run.Timeline.Last(timeline.Between(r.intact.Asked, r.removed.Answered),
			timeline.On(r.node), timeline.Harming(histories.HarmMembers))
		if reassignment == nil || !an.shortenedByRemoval(&r, start) || an.lossAccepted(&r, s.Part) ||
			an.lostBeforeElection(s, &r) {
			return nil
		}
		return an.removalAccount(s, &r, reassignment, start)
	}
	return nil
}

// termStartOf returns a replica's lowest known log end around the time of its election, or nil.
func (v *partitionView) termStartOf(r *replicaRemoval) (start *evidence.LogEnd) {
	around := timeline.Between(r.removed.Answered+1, r.elected.Answered+noteTolerance-1)
	for e := range v.Leader(r.node).Ends.All(around, intervals.UpTo(histories.Never)) {
		if e.From >= r.removed.Asked && (start == nil || e.Offset < start.Offset) {
			start = e
		}
	}
	return start
}

// shortenedByRemoval reports whether a leader's log had shrunk, and only its removal explains that.
func (an *analyzer) shortenedByRemoval(r *replicaRemoval, start *evidence.LogEnd) bool {
	otherDamage := func(fault *histories.Strike) bool {
		return fault.Harm != histories.HarmMembers && (mayCostCopy(fault) || fault.Has(histories.Crashes))
	}
	return r.refetchedEnd <= start.Offset && start.Offset < r.endBeforeRemoval() &&
		!an.run.Timeline.Any(timeline.Between(r.intact.Asked, start.To), timeline.On(r.node), otherDamage)
}

// lossAccepted reports whether a setting or an operator allowed an out-of-sync replica to lead.
func (an *analyzer) lossAccepted(r *replicaRemoval, part int32) bool {
	at := r.elected.Answered
	forced := func(n histories.Noted) bool {
		return n.Promote != nil && n.Promote.Forced && n.Time >= r.removed.Asked && n.Time <= at+noteTolerance
	}
	return an.uncleanSettingAt(part, at) != "" || slices.ContainsFunc(an.run.Events.Notes, forced)
}

// lostBeforeElection reports whether a message may have been lost before a replica's election: a
// leader was seen without it, or acknowledged another message at its offset.
func (an *analyzer) lostBeforeElection(s *recorded.Send, r *replicaRemoval) bool {
	for _, o := range an.viewOf(s.Part).SamplesFrom(s.Return) {
		if o.Answered >= r.elected.Answered {
			break
		}
		log := o.Log(o.Leader)
		short := log != nil && !log.AtLeast && log.End <= s.Offset
		beganBelow := func(t histories.TermStart) bool { return t.Leader != "" && t.Leader != s.Node && t.Start <= s.Offset }
		if o.Asked > s.Return && (short || slices.ContainsFunc(o.Terms, beganBelow)) {
			return true
		}
	}
	return slices.ContainsFunc(an.acksAtOffset(s.Part, s.Offset), func(a *recorded.Send) bool {
		// A deposed leader can acknowledge an offset after its successor has, unless it waits for followers.
		supersedes := a.Return > s.Return || a.Node != s.Node && !s.Full()
		return a.Return <= r.added.Asked && a.Value != s.Value && supersedes
	})
}

// acksAtOffset returns all messages that were acknowledged at an offset, in any order.
func (an *analyzer) acksAtOffset(part int32, offset int64) []*recorded.Send {
	v := an.viewOf(part)
	if v.acksAt == nil {
		v.acksAt = make(map[int64][]*recorded.Send)
		for _, leader := range v.Leaders() {
			for _, a := range leader.Acks {
				v.acksAt[a.Offset] = append(v.acksAt[a.Offset], a.Send)
			}
		}
		for _, w := range an.compactedWrites() {
			if w.Part == part {
				v.acksAt[w.Offset] = append(v.acksAt[w.Offset], w)
			}
		}
	}
	return v.acksAt[offset]
}

// removalAccount builds the explanation. It omits the acknowledging node, so that all losses from
// one election have the same account.
func (an *analyzer) removalAccount(s *recorded.Send, r *replicaRemoval, reassignment *histories.Strike, start *evidence.LogEnd) *explanation {
	ex, node := lossOf(RemovedReplicaElected, fact.Fact{Kind: fact.AcknowledgedByAll}, s.Return), fact.On(r.node)
	ex.addNodes(r.node)
	ex.Events = []fact.Fact{
		{Kind: fact.ReplicaRemoved, At: r.removed.Answered, Sampled: true, Nodes: node, Offset: r.endBeforeRemoval()},
		{Kind: fact.ReplicaAdded, At: r.added.Answered, Sampled: true, Nodes: node},
		{Kind: fact.ElectedWhileBehind, At: r.elected.Answered, Sampled: true, Nodes: node},
	}
	ex.Outcome, ex.event.rollback = []fact.Fact{{Kind: fact.ContinuedFrom, Offset: start.Offset}}, start
	ex.logSpan = LogSpan{Node: r.node, Part: s.Part, From: r.removed.Asked, To: r.elected.Answered}
	an.cite(ex, fact.Injected, reassignment) // ReplicaRemoved tells of it

	previous := cmp.Or(r.added.Leader, r.removed.Leader)
	if previous == r.node {
		previous = r.removed.Leader
	}
	deposes := timeline.With(histories.Crashes | histories.Restarts | histories.StopsCleanly | histories.Freezes | histories.CutsNetwork)
	if fault := an.run.Timeline.Last(timeline.Between(r.added.Asked, r.elected.Asked), timeline.On(previous), deposes); fault != nil {
		deposed := an.cite(ex, fact.Injected, fault)
		deposed.Nodes = fact.On(previous)
		ex.Events = append(ex.Events, deposed)
	}
	return ex
}
