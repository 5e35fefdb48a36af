package losses

// This file finds the offsets at which a partition's log was, or may have been, truncated. A lost
// tail also has entries that appear in no response: transaction markers, and records that were
// neither acknowledged nor read.
//
// A survivor is an acknowledged record that still has its offset at the end of the run. A term is
// one leader's uninterrupted time in office. The old log and the new log are the partition's log
// before and after a truncation. A permit is an exemption that allows losses for a period.

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// termBoundary lies between two consecutive surviving records that may be from different terms.
// Everywhere else, one leader appended both to the same log, so no tail was lost between them.
type termBoundary struct {
	before, after *recorded.Send
	firstLost     int64 // the lowest offset of the lost tail
	minLeaderEnd  int64 // the lowest log end of a node that was named as the leader
	lastLost      int64 // the highest offset that was seen to be lost; -1 if none was
	storedBy      int64 // when the last entry that is known to be lost was stored, at the latest
	servedUntil   int64 // the last time at which the old log may have been served
}

// boundariesOf returns the term boundaries at which a record can have been lost.
func (pl *partitionLog) boundariesOf(w *lostWrite) (all []*termBoundary) {
	seen := pl.sightings.get(w.record)
	if seen.precedesSurvivor {
		return nil
	}
	s := &pl.run.Sends[w.send]
	inNewLog := func(b *termBoundary) bool {
		served := seen.call > pl.firstAckAfter(seen.node, b) || seen.newestSurvivorSent > b.after.Return
		return served || s.Offset == w.offset && s.Return > pl.firstAckAfter(s.Node, b)
	}
	next := sort.Search(len(pl.boundaries), func(i int) bool { return pl.boundaries[i].before.Offset >= w.offset })
	for i := next - 1; i >= 0 && !inNewLog(&pl.boundaries[i]); i-- {
		// The record continued the old log, which a deposed leader may extend for any length of time.
		b := &pl.boundaries[i]
		if w.sent <= b.servedUntil || seen.node == b.before.Node {
			all = append(all, b)
		}
		if w.sent > b.servedUntil && len(all) > 0 {
			break
		}
	}
	for i := next; i < len(pl.boundaries) && pl.boundaries[i].before.Call <= max(seen.call, w.presentAt); i++ {
		// A leader with a shorter log wrote the record, before a replica with the longer log took
		// over again.
		b := &pl.boundaries[i]
		written := w.presentAt
		if s.Type != histories.Info {
			written = min(written, s.Return)
		}
		if written >= b.before.Return && seen.call <= b.servedUntil && !inNewLog(b) {
			all = append(all, b)
		}
	}
	return all
}

// firstAckAfter returns when a node first acknowledged a surviving record after a boundary, or
// histories.Never. From then on, the node had the new log.
func (pl *partitionLog) firstAckAfter(node string, b *termBoundary) int64 {
	acks := pl.ackedBy[node]
	if i := sort.Search(len(acks), func(i int) bool { return acks[i].Offset > b.before.Offset }); i < len(acks) {
		return acks[i].Return
	}
	return histories.Never
}

// findBoundaries fills pl.boundaries and pl.ackedBy, and attributes lost writes to the boundaries.
func (pl *partitionLog) findBoundaries() {
	// Two placeholders stand for the empty log and for the final read.
	first := &pl.run.Sends[pl.part.Sends[0]]
	before := &recorded.Send{Offset: -1, Node: first.Node, Return: first.Call}
	end := &recorded.Send{Offset: Unbounded, Call: histories.Never, Return: histories.Never}
	for _, c := range pl.part.FinalLog.Chains {
		r := &pl.run.Reads[c.Reads[len(c.Reads)-1]]
		end = &recorded.Send{Offset: c.End, Node: r.Node, Call: r.Call, Return: r.Return}
	}
	until := int64(0)
	pl.ackedBy = make(map[string][]*recorded.Send)
	for _, after := range append(slices.Clip(pl.survivors), end) {
		if pl.mayHaveBoundary(before, after) {
			b := termBoundary{
				before:       before,
				after:        after,
				firstLost:    before.Offset + 1,
				minLeaderEnd: Unbounded,
				lastLost:     -1,
				storedBy:     after.Return,
			}
			until = max(until, pl.fencedBy(after.Return))
			b.servedUntil = until
			pl.detectTruncation(&b)
			pl.boundaries = append(pl.boundaries, b)
		}
		before = after
		if after.Node != "" {
			pl.ackedBy[after.Node] = append(pl.ackedBy[after.Node], after)
		}
	}
	for _, r := range pl.lostRecords {
		w := pl.writeAt(r)
		if all := pl.boundariesOf(&w); len(all) > 0 {
			b := all[0]
			b.firstLost, b.lastLost, b.storedBy =
				min(b.firstLost, w.offset), max(b.lastLost, w.offset), max(b.storedBy, min(w.presentAt, b.servedUntil))
		}
	}
}

// mayHaveBoundary reports whether the leader may have changed, or lost data, between two survivors.
func (pl *partitionLog) mayHaveBoundary(a, b *recorded.Send) bool {
	from, to := min(a.Call, b.Call), max(a.Return, b.Return)
	if pl.areInOneEpoch(a, b) {
		return false
	}
	if a.Node != b.Node || pl.LeaderChanged(a.Node, from, to) || pl.DamagedBetween(a.Node, from, to) {
		return true
	}
	if pl.KeptSameEpoch(a.Node, from, to) || pl.evidenceFor(pl.part.ID).wasLeaderThroughout(a.Node, from, to) {
		return false
	}
	// Unless a fault targets it, a leader is not deposed and re-elected within maxSameTermGap.
	targetsLeader := func(s *histories.Strike) bool { return affects(s, a.Node) || s.Harm == histories.HarmLeadership }
	if a.Node != "" && to-from <= maxSameTermGap && !pl.run.Timeline.Any(timeline.Between(from, to), targetsLeader) {
		return false
	}
	// An unobserved failover delays a send, leaves a send out of the log, or loses a marker.
	n, _ := slices.BinarySearch(pl.unlocatedSendTimes, from)
	hasUnlocatedSend := n < len(pl.unlocatedSendTimes) && pl.unlocatedSendTimes[n] <= to
	return hasUnlocatedSend || b.Return-b.Call > maxSameTermGap || to-from > maxSameTermGap && len(pl.run.Txns) > 0
}

// areInOneEpoch reports whether the first sample after two survivors shows that their node appended both
// in its current epoch. The times of their sends cannot show that if one began before the election.
func (pl *partitionLog) areInOneEpoch(a, b *recorded.Send) bool {
	from := min(a.Call, b.Call)
	_, next := pl.SamplesAround(from, max(a.Return, b.Return))
	ackedByLeader := next.Leader != "" && a.Node == next.Leader && b.Node == next.Leader
	if !ackedByLeader || next.Epoch == nil {
		return false
	}
	for _, s := range pl.SamplesFrom(from) {
		if s.Answered > next.Answered {
			break
		}
		if s.Epoch != nil && *s.Epoch > *next.Epoch { // the sample shows a deposed leader, beside its rival
			return false
		}
	}
	return pl.Epochs[*next.Epoch].StartsBy(a.Offset) && !pl.DamagedBetween(a.Node, from, next.Answered)
}

// detectTruncation looks for a log end below an earlier high watermark.
func (pl *partitionLog) detectTruncation(b *termBoundary) {
	checkLogEnd := func(end, at int64) {
		if high := pl.MaxHighWatermark(b.before.Call, at); end < high {
			b.firstLost, b.lastLost = min(b.firstLost, end), max(b.lastLost, high-1)
		}
	}
	checkLogEnd(b.after.Offset, b.after.Call)
	samples := pl.SamplesFrom(b.before.Return)
	sampledAt := b.before.Return // of the previous sample
	for i := range samples {
		s := &samples[i]
		// Metadata may still name a leader that restarted with a short log, and never served it.
		if end, ok := evidence.ExactEnd(s, s.Leader); ok {
			b.minLeaderEnd = min(b.minLeaderEnd, end)
			if s.Leader == b.after.Node && end > b.before.Offset {
				checkLogEnd(end, s.Asked)
			}
		}
		for _, t := range s.Terms {
			if s.Epoch != nil && t.Epoch == *s.Epoch && t.Start > b.before.Offset {
				checkLogEnd(t.Start, sampledAt)
			}
		}
		sampledAt = s.Asked
		if s.Asked > b.after.Return {
			break
		}
	}
}

// coversBoundary reports whether a permit applies at the time of a boundary, and can affect the
// partition.
func (pl *partitionLog) coversBoundary(p *contract.Permit, b *termBoundary) bool {
	return p.Covers(new(pl.caseOf(b))) && pl.canAffectPartition(p, pl.part.ID)
}

func (pl *partitionLog) caseOf(b *termBoundary) contract.Case {
	return contract.Case{Group: pl.Group(pl.part.ID), Began: b.before.Call, Seen: SaturatingAdd(b.after.Return, pl.detectionLag)}
}

// addTruncations lists the losses at each term boundary that an exemption covers: the part that is
// proven to be lost, and the rest as a possible loss.
func (ls *List) addTruncations(pl *partitionLog) {
	inPartition := Loss{
		Log:      Partition,
		Group:    ls.Group(pl.part.ID),
		Parts:    []int32{pl.part.ID},
		Last:     Unbounded,
		Evidence: Possible,
	}
	for i := range pl.boundaries {
		b, l := &pl.boundaries[i], inPartition
		l.First, l.StoredFrom, l.Earliest = b.firstLost, b.before.Call, histories.Never
		for p, r := range ls.lossPermitsFor(&ls.Messages, new(pl.caseOf(b)), nil) {
			if pl.coversBoundary(p, b) && (!p.NeedsRead() || b.lastLost >= 0) {
				l.Ruling = MostLenient(l.Ruling, r)
				l.Earliest, l.Latest =
					min(l.Earliest, max(l.StoredFrom, p.From-ls.detectionLag)), max(l.Latest, min(b.servedUntil, p.Until))
			}
		}
		if l.Ruling.Status == Forbidden {
			continue
		}
		l.StoredUntil = l.Latest
		marker := pl.caseOf(b)
		marker.Ack = contract.AckAlone
		l.Markers = ls.allAcks.Decide(checker.LostWrite, marker, func(p *contract.Permit) bool {
			return ls.isEffective(p) && pl.coversBoundary(p, b)
		})
		if b.lastLost >= 0 {
			proven := l
			proven.Last, proven.StoredUntil, proven.Evidence = b.lastLost, min(l.StoredUntil, b.storedBy), Truncated
			proven.Latest = min(l.Latest, SaturatingAdd(b.storedBy, checker.Fenced))
			ls.add(proven)
		}
		l.First = min(l.First, b.minLeaderEnd)
		if !pl.part.FinalLog.Known { // no record is known to have survived
			l.First = 0
		}
		ls.add(l)
	}
	for p, r := range ls.lossPermits(&ls.Messages) {
		c := contract.Case{Group: inPartition.Group, Seen: histories.Never}
		if leavesHoles(p) && p.Covers(&c) && ls.canAffectPartition(p, pl.part.ID) {
			l := inPartition
			l.StoredUntil, l.Earliest, l.Latest, l.Holes, l.Ruling, l.Markers = p.Until, p.From-ls.detectionLag, p.Until, true, r, r
			ls.add(l)
		}
	}
}
