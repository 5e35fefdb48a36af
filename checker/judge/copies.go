package judge

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/copies"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// copiesChecker returns the checker that compares each acknowledgement with the guarantee.
func (in *Input) copiesChecker(run *recorded.Run, facts *contract.Facts) checker.Checker {
	whenAcked := func(members []string) (copies.Requirement, contract.Durability) {
		replicas, d := in.Promise.WhenAcked(members)
		return copies.Requirement{Copies: replicas, Written: d.Written, Synced: d.Synced}, d
	}
	need, acked := whenAcked(firstGroup(run))
	byGroup := make(map[int]copies.Requirement)
	for group, members := range run.Events.Groups() {
		byGroup[group], _ = whenAcked(members)
	}
	visible := in.Promise.Visible
	return copies.Checker{
		Acked:        need,
		AckedIn:      byGroup,
		OfVoters:     acked.OfVoters,
		Visible:      copies.Requirement{Copies: visible.Written, Written: visible.Written, Synced: visible.Synced},
		Auxiliary:    acked.Auxiliary,
		NoAcks:       in.Promise.NoAcks,
		Observers:    facts.Unpromoted(in.Promise.Observers),
		OnLeader:     acked.OnLeader,
		MayRedirect:  in.Promise.Acked == nil,
		Removals:     removalsFromQuorum(run.Events, facts, acked),
		IgnoreFaults: in.UnverifiedFaults || len(facts.Assumed) > 0,

		DurableDequeues: in.Promise.Queue.DurableRemovals,
	}
}

// removalsFromQuorum returns when nodes may not have counted toward the size of a quorum.
func removalsFromQuorum(events *histories.Events, facts *contract.Facts, acked contract.Durability) (all []copies.Removal) {
	for i := range facts.Damages {
		d := &facts.Damages[i]
		lostAckedData := d.Harm.DestroysFlushedData() || acked.Synced == 0 && d.LostUnflushed()
		if d.Harm == histories.HarmMembers || d.Replaced || acked.OfVoters && lostAckedData {
			all = append(all, copies.Removal{Node: d.Node, From: d.From, Until: max(d.Until, d.Bad())})
		}
	}
	for _, p := range facts.Promotions {
		if !acked.OfVoters || !p.Forced {
			continue
		}
		for _, node := range facts.Members[p.Group] {
			if node != p.Leader {
				all = append(all, copies.Removal{Node: node, From: p.From, Until: rejoinedAt(events, node, p.Done)})
			}
		}
	}
	return all
}

// rejoinedAt returns when a node was next seen to be a healthy member, or histories.Never.
func rejoinedAt(events *histories.Events, node string, after int64) int64 {
	for i := range events.Notes {
		n := &events.Notes[i]
		allHealthy := n.Note == histories.NoteWell || n.Note == histories.NoteRecovery && n.Err == ""
		caughtUp := n.Note == histories.NoteCaughtUp && n.Node() == node
		if n.Time > after && (allHealthy || caughtUp) {
			return n.Time
		}
	}
	return histories.Never
}

// firstGroup returns the members of a replication group. A system that names none has only one.
func firstGroup(run *recorded.Run) []string {
	members := run.Events.Groups()[0]
	if members == nil {
		for _, d := range disktrace.Of(run.Whole()).Disks {
			members = append(members, d.Node)
		}
	}
	return members
}

// measuredCopies returns the measurement of the checker above.
func (j *Judgement) measuredCopies() checker.Acknowledgements {
	for i := range j.Report.Results {
		if a := j.Report.Results[i].Result.Acknowledgements; a != (checker.Acknowledgements{}) {
			return a
		}
	}
	return checker.Acknowledgements{Reason: "the history was not checked"}
}
