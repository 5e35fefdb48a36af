package retention

import (
	"fmt"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/finding"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// deleteRequests has the invocations of all DeleteRecords requests, by partition.
type deleteRequests map[int32][]*histories.Op

// maxOffsetBy returns the highest log start offset that was requested up to a time in ns.
func (d deleteRequests) maxOffsetBy(part int32, at int64) (start int64) {
	for _, inv := range d[part] {
		if inv.Time <= at {
			start = max(start, inv.From)
		}
	}
	return start
}

// checkDeleteRecords reports log start offsets below that of an acknowledged DeleteRecords, and
// returns all such requests. A deposed leader may report an old offset, so a node must know the new
// one only after it has acknowledged a later send that survived. Survival matters because, with
// acks=1 or asynchronous replication, a deposed leader acknowledges sends too.
func (c *retentionChecker) checkDeleteRecords(set *finding.Set) deleteRequests {
	deletes, acked := make(deleteRequests), make(map[int32]reportedStart)
	leaderAcks := make(map[int32]*histories.Op) // the first such acknowledgement of the latest leader
	survived := c.survivalPredicate()
	for inv, done := range c.run.Walk() {
		if inv.F == histories.Trim {
			inv = new(*inv)
			deletes[inv.Part] = append(deletes[inv.Part], inv)
		}
		if done == nil || done.Type != histories.OK {
			continue
		}
		if inv.F == histories.Trim && inv.From > acked[inv.Part].start {
			acked[inv.Part], leaderAcks[inv.Part] = reportedStart{inv, new(*done), inv.From}, nil
		}
		last, leaderAck := acked[inv.Part], leaderAcks[inv.Part]
		mustKnow := last.inv == inv || leaderAck != nil && leaderAck.Node == done.Node && leaderAck.Index < inv.Index
		switch {
		case last.done == nil:
		case inv.F == histories.Send && !mustKnow && inv.Index > last.done.Index && survived(done):
			if leaderAck == nil || leaderAck.Node != done.Node {
				leaderAcks[inv.Part] = new(*done)
			}
		case inv.F == histories.Trim && mustKnow && done.Start < last.start &&
			!c.run.Timeline.Any(timeline.Between(c.faultWindowStart(last.inv), done.Time), mayUndoDeletion):
			set.Add(finding.Violation(checker.Anomaly{
				Rule: "delete-records-durable", Statement: "an acknowledged DeleteRecords is never undone",
				At: done.Time, Node: done.Node, Part: inv.Part, Witnesses: slices.Compact([]int64{last.done.Index, done.Index}),
				Detail: fmt.Sprintf("%s reported that partition %d starts at offset %d, but DeleteRecords up to offset %d was acknowledged at %s",
					done.Node, inv.Part, done.Start, last.start, histories.Seconds(last.done.Time)),
			}))
		}
	}
	return deletes
}

// faultWindowStart returns the time from which a fault may undo a DeleteRecords. That can precede
// the request, because a leader that a recent fault deposed still acknowledges requests that need
// no followers.
func (c *retentionChecker) faultWindowStart(req *histories.Op) int64 {
	since := req.Time
	for k := range c.run.Timeline.All(timeline.Between(req.Time-checker.Fenced, req.Time)) {
		since = min(since, k.From)
	}
	return since
}

// survivalPredicate returns a function that reports whether the first message of a send survived.
// Either it is in the final log, or it is below the log start offset and no other message was
// acknowledged at its offset.
func (c *retentionChecker) survivalPredicate() func(send *histories.Op) bool {
	stored := make(map[int32]*recorded.Grid[int32]) // send counts by partition and offset, computed lazily
	starts := make(map[int32]int64)
	return func(send *histories.Op) bool {
		i := c.run.SendOf(send.Sent()[0])
		if i < 0 || c.run.InFinalLog(i) {
			return i >= 0
		}
		s := &c.run.Sends[i]
		if p := c.run.Part(s.Part); stored[p.ID] == nil {
			stored[p.ID], starts[p.ID] = new(recorded.Grid[int32]), c.run.StartOf(p)
			for _, k := range p.Sends {
				*stored[p.ID].At(c.run.Sends[k].Offset)++
			}
		}
		return s.Offset < starts[s.Part] && stored[s.Part].Get(s.Offset) == 1
	}
}

// mayUndoDeletion reports whether a fault can bring back an older log start offset: by losing the
// new one, by failing to save it, or by making a replica without it the leader.
func mayUndoDeletion(s *histories.Strike) bool {
	changesLeader := s.Harm == histories.HarmLeadership || s.RemovesReplica() || s.FailsReads()
	return s.Harm.DestroysData() || s.FailsWrites() || changesLeader
}
