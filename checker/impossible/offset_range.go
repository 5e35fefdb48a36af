// A consumer that is told that its offset is out of range resets its position, and so skips or
// repeats messages. The rules here are about the range of offsets that a node claims to have.

package impossible

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// checkOffsetOutOfRange checks a poll that a node rejected as past the end of the partition. Only a
// leader may respond that way, and a leader has every acknowledged message that was not lost. A
// deposed leader may lack some, so a message counts only if the epochs show that the node still
// led, or if it was sent at least one fencing grace period (checker.Fenced) after the last fault.
func (cs *checkState) checkOffsetOutOfRange(inv, done *histories.Op) {
	if cs.isAfterTopicDeletion(done) {
		return
	}
	if cs.wasFollower(inv, done) {
		cs.report(violation{endOffsetFromLeader, inv.Part, done.Node, done.Time}, []int64{inv.Index, done.Index},
			"%s, which was not the leader, rejected offset %d of partition %d as out of range",
			done.Node, inv.From, inv.Part)
		return
	}
	if cs.logReached(inv, done) {
		cs.report(violation{offsetInRange, inv.Part, done.Node, done.Time}, []int64{inv.Index, done.Index},
			"%s rejected offset %d of partition %d as out of range, although its own log reached that far",
			done.Node, inv.From, inv.Part)
		return
	}
	p, quietSince := cs.run.Part(inv.Part), int64(0)
	for fault := range cs.run.Timeline.All(timeline.Until(done.Time)) {
		quietSince = max(quietSince, min(fault.To, done.Time)+checker.Fenced)
	}
	if evidence.Of(cs.run, p.ID).MayBeUnfenced(done.Node, inv.Time) { // rejoining can take longer than the grace period
		quietSince = histories.Never
	}
	first, _ := slices.BinarySearch(cs.maxAckedOffsets(p), inv.From-1)
	mayStillLead := evidence.Of(cs.run, p.ID).WasElected(done.Node, inv.Time) // polls also go to followers
	for _, i := range p.Sends[first:] {
		s := &cs.run.Sends[i]
		if s.Done >= inv.Index {
			return
		}
		if s.Offset < inv.From-1 || !cs.survivedFullAck(i) {
			continue
		}
		mayStillLead = mayStillLead && !cs.mayBeLostUnnoticed(done.Node, s, done.Time) &&
			cs.ledUntilLaterAck(done.Node, s, timeline.Between(inv.Time, done.Time))
		if !mayStillLead && s.Call < quietSince {
			continue
		}
		cs.report(violation{offsetInRange, p.ID, done.Node, done.Time}, []int64{s.Invoke, s.Done, inv.Index, done.Index},
			"%s rejected offset %d of partition %d as out of range, although message %d had been acknowledged at offset %d",
			done.Node, inv.From, p.ID, s.Value, s.Offset)
		return
	}
}

// checkEndOffsetFromLeader checks that only a leader serves a lookup of the latest offset. A
// consumer that got the offset from a follower would rewind to messages that it has already read.
func (cs *checkState) checkEndOffsetFromLeader(inv, done *histories.Op) {
	if inv.F == histories.List && inv.Stamp == histories.Latest && done.Node != "" && cs.wasFollower(inv, done) {
		cs.report(violation{endOffsetFromLeader, inv.Part, done.Node, done.Time}, []int64{inv.Index, done.Index},
			"%s, which was not the leader, reported %d as the end offset of partition %d",
			done.Node, done.Offset, inv.Part)
	}
}

// maxAckedOffsets returns for each send of a partition the highest offset that was acknowledged
// until then.
func (cs *checkState) maxAckedOffsets(p *recorded.Part) []int64 {
	if cs.maxAcked[p] == nil {
		high := int64(histories.Unset)
		cs.maxAcked[p] = make([]int64, 0, len(p.Sends))
		for _, i := range p.Sends {
			high = max(high, cs.run.Sends[i].Offset)
			cs.maxAcked[p] = append(cs.maxAcked[p], high)
		}
	}
	return cs.maxAcked[p]
}

// replica identifies one node's replica of a partition.
type replica struct {
	node string
	part int32
}

// reportedStart is a response that included a replica's log start offset.
type reportedStart struct{ index, time, offset int64 }

// checkLogStartMonotonic checks a response against the log start offsets that its node reported
// before the request: removed messages must not reappear. It needs event logs, which show when a
// log was reset.
func (cs *checkState) checkLogStartMonotonic(inv, done *histories.Op) {
	offset, reported := done.Start, done.Start > 0
	switch {
	case inv.F == histories.List && inv.Stamp == histories.Earliest:
		offset, reported = done.Offset, true
	case !reported && (inv.F == histories.Send || len(done.Msgs) == 0):
		return
	case !reported:
		offset = done.Msgs[0].Offset
	}
	key := replica{done.Node, inv.Part}
	all := cs.logStarts[key] // sorted by both index and offset
	i := sort.Search(len(all), func(i int) bool { return all[i].index > inv.Index }) - 1
	if i >= 0 && offset < all[i].offset && !cs.isAfterTopicDeletion(done) {
		if prev := all[i]; !cs.mayHaveLostLogStart(done.Node, prev.time, done.Time) {
			cs.report(violation{logStartMonotonic, inv.Part, done.Node, done.Time}, []int64{prev.index, inv.Index, done.Index},
				"%s had offset %d of partition %d, although it had reported log start offset %d at %s",
				done.Node, offset, inv.Part, prev.offset, histories.Seconds(prev.time))
		}
		all = nil
	}
	if reported && (len(all) == 0 || offset > all[len(all)-1].offset) {
		all = append(all, reportedStart{done.Index, done.Time, offset})
	}
	cs.logStarts[key] = all
}

// mayHaveLostLogStart reports whether a node may have lost its log start offset between reportedAt
// and now. That happens if its log was reset, or was reopened after a fault that destroyed data or
// occurred before the offset was persisted.
func (cs *checkState) mayHaveLostLogStart(node string, reportedAt, now int64) bool {
	lossyFault := cs.run.Timeline.Any(timeline.Until(now), func(fault *histories.Strike) bool {
		onNode := slices.Contains(fault.Nodes, node)
		switch {
		case fault.Harm.DestroysFlushedData(), fault.RemovesReplica():
			return true
		case fault.Harm.DestroysData():
			return onNode && fault.To >= reportedAt
		case fault.Harm == histories.HarmWrites: // the node may have failed to save the offset, or to load it
			return onNode
		}
		return onNode && fault.From <= reportedAt+checker.Fenced && fault.To >= reportedAt-checker.Fenced
	})
	for _, e := range cs.run.CompleteNodeLog().All(histories.NodeBegun, histories.NodeOpened, histories.NodeCut) {
		// A log that partitions share stores the log start offset as an entry, so a truncation or a
		// replay may undo it.
		shared := e.Topic == 0
		lost := e.Kind == histories.NodeBegun || e.Kind == histories.NodeOpened && (lossyFault || shared) ||
			e.Kind == histories.NodeCut && shared
		if lost && e.Node == node && e.Time >= reportedAt-checker.Fenced && e.Time <= now {
			return true
		}
	}
	return cs.run.CompleteNodeLog() == nil
}

// isAfterTopicDeletion reports whether the deletion of an op's topic was requested before the op.
// The response may then be about the recreated topic.
func (cs *checkState) isAfterTopicDeletion(op *histories.Op) bool {
	p := cs.run.Part(op.Part)
	return p == nil || p.Over.Is() && p.Over.Index < op.Index
}
