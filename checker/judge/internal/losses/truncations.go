package losses

// This file finds the places at which a partition lost its tail, or may have. A tail also has entries
// that no response names: transaction markers, and records that were neither acknowledged nor read.

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// logBreak lies between two consecutive survivors that may be from different terms. Everywhere else,
// one leader appended both to the same log, so no tail was lost between them.
type logBreak struct {
	before, after *recorded.Send
	first         int64 // the lowest offset of the lost tail
	shortest      int64 // the lowest log end of a node that was named as the leader
	last          int64 // the highest offset that was seen to be lost; -1 if none was
	stored        int64 // when the last entry that is known to be lost was stored, at the latest
	until         int64 // until when the old log may have been served
}

// breaksOf returns the breaks at which a record can have been lost.
func (g *partitionLog) breaksOf(w *write) (all []*logBreak) {
	seen := g.sightings[w.record]
	if seen.below {
		return nil
	}
	s := &g.whole.Sends[w.send]
	inNewLog := func(b *logBreak) bool {
		served := seen.call > g.firstAck(seen.node, b) || seen.newest > b.after.Return
		return served || s.Offset == w.offset && s.Return > g.firstAck(s.Node, b)
	}
	next := sort.Search(len(g.breaks), func(i int) bool { return g.breaks[i].before.Offset >= w.offset })
	for i := next - 1; i >= 0 && !inNewLog(&g.breaks[i]); i-- {
		// The record continued the old log, which a deposed leader may extend for any length of time.
		b := &g.breaks[i]
		if w.sent <= b.until || seen.node == b.before.Node {
			all = append(all, b)
		}
		if w.sent > b.until && len(all) > 0 {
			break
		}
	}
	for i := next; i < len(g.breaks) && g.breaks[i].before.Call <= max(seen.call, w.present); i++ {
		// A leader with a shorter log wrote it, before a replica with the longer log took over again.
		b := &g.breaks[i]
		written := w.present
		if s.Type != histories.Info {
			written = min(written, s.Return)
		}
		if written >= b.before.Return && seen.call <= b.until && !inNewLog(b) {
			all = append(all, b)
		}
	}
	return all
}

// firstAck returns when a node first acknowledged a survivor after a break, or histories.Never. From
// then on it had the new log.
func (g *partitionLog) firstAck(node string, b *logBreak) int64 {
	acks := g.ackedBy[node]
	if i := sort.Search(len(acks), func(i int) bool { return acks[i].Offset > b.before.Offset }); i < len(acks) {
		return acks[i].Return
	}
	return histories.Never
}

func (g *partitionLog) findBreaks() {
	// Two placeholders stand for the empty log and for the final read.
	first := &g.whole.Sends[g.part.Sends[0]]
	before := &recorded.Send{Offset: -1, Node: first.Node, Return: first.Call}
	end := &recorded.Send{Offset: Unbounded, Call: histories.Never, Return: histories.Never}
	for _, c := range g.part.Truth.Chains {
		r := &g.whole.Reads[c.Reads[len(c.Reads)-1]]
		end = &recorded.Send{Offset: c.End, Node: r.Node, Call: r.Call, Return: r.Return}
	}
	until := int64(0)
	g.ackedBy = make(map[string][]*recorded.Send)
	for _, after := range append(slices.Clip(g.survivors), end) {
		if g.interrupted(before, after) {
			b := logBreak{before: before, after: after, first: before.Offset + 1, shortest: Unbounded, last: -1, stored: after.Return}
			until = max(until, g.deposedBy(after.Return))
			b.until = until
			g.measure(&b)
			g.breaks = append(g.breaks, b)
		}
		before = after
		if after.Node != "" {
			g.ackedBy[after.Node] = append(g.ackedBy[after.Node], after)
		}
	}
	for i := range g.gone {
		w := &g.gone[i]
		if all := g.breaksOf(w); len(all) > 0 {
			b := all[0]
			b.first, b.last, b.stored = min(b.first, w.offset), max(b.last, w.offset), max(b.stored, min(w.present, b.until))
		}
	}
}

// interrupted reports whether the leader may have changed, or lost data, between two survivors.
func (g *partitionLog) interrupted(a, b *recorded.Send) bool {
	from, to := min(a.Call, b.Call), max(a.Return, b.Return)
	if a.Node != b.Node || g.leaderChanged(a.Node, from, to) || g.damagedBetween(a.Node, from, to) {
		return true
	}
	if g.oneEpoch(a.Node, from, to) || g.evidence(g.part.ID).ledThroughout(a.Node, from, to) {
		return false
	}
	// Unless a fault aims at it, a leader is not deposed and elected again within a moment.
	aimed := func(s *histories.Strike) bool { return affects(s, a.Node) || s.Harm == histories.HarmLeadership }
	if a.Node != "" && to-from <= termGap && !g.run.Timeline.Any(timeline.Between(from, to), aimed) {
		return false
	}
	// An unobserved failover delays a send, leaves one without a place in the log, or loses a marker.
	n, _ := slices.BinarySearch(g.unplaced, from)
	unplaced := n < len(g.unplaced) && g.unplaced[n] <= to
	return unplaced || b.Return-b.Call > termGap || to-from > termGap && len(g.run.Txns) > 0
}

// measure looks for a log end below an earlier high watermark.
func (g *partitionLog) measure(b *logBreak) {
	shortened := func(end, at int64) {
		if high := g.highWatermark(b.before.Call, at); end < high {
			b.first, b.last = min(b.first, end), max(b.last, high-1)
		}
	}
	shortened(b.after.Offset, b.after.Call)
	_, samples := g.split(b.before.Return)
	asked := b.before.Return // of the previous sample
	for i := range samples {
		s := &samples[i]
		// Metadata may still name a leader that restarted with a short log, and never served it.
		if l := s.Log(s.Leader); l != nil && !l.AtLeast {
			b.shortest = min(b.shortest, l.End)
			if s.Leader == b.after.Node && l.End > b.before.Offset {
				shortened(l.End, s.Asked)
			}
		}
		for _, t := range s.Terms {
			if s.Epoch != nil && t.Epoch == *s.Epoch && t.Start > b.before.Offset {
				shortened(t.Start, asked)
			}
		}
		asked = s.Asked
		if s.Asked > b.after.Return {
			break
		}
	}
}

// highWatermark returns the highest one that a read reported between two times.
func (g *partitionLog) highWatermark(from, to int64) (high int64) {
	reads := g.part.Reads
	for _, i := range reads[sort.Search(len(reads), func(i int) bool { return g.whole.Reads[reads[i]].Return >= from }):] {
		if g.whole.Reads[i].Return >= to {
			break
		}
		high = max(high, g.whole.Reads[i].HW)
	}
	return high
}

// allows reports whether a permit is for the time of a break, and can reach the partition.
func (g *partitionLog) allows(p *contract.Permit, b *logBreak) bool {
	return p.Covers(new(g.caseOf(b))) && g.reachesPartition(p, g.part.ID, b.before.Call)
}

func (g *partitionLog) caseOf(b *logBreak) contract.Case {
	return contract.Case{Group: g.Group(g.part.ID), Began: b.before.Call, Seen: Later(b.after.Return, g.lag)}
}

// addTruncations lists each break that an exemption covers: the part that is proven to be lost, and
// the rest as a possible loss.
func (x *List) addTruncations(g *partitionLog) {
	inPartition := Loss{Log: Partition, Group: x.Group(g.part.ID), Parts: []int32{g.part.ID}, Last: Unbounded, Evidence: Possible}
	for i := range g.breaks {
		b, l := &g.breaks[i], inPartition
		l.First, l.From, l.At = b.first, b.before.Call, histories.Never
		for p, r := range x.lossPermits(&x.Messages) {
			if g.allows(p, b) {
				l.Ruling = Any(l.Ruling, r)
				l.At, l.By = min(l.At, max(l.From, p.From-x.lag)), max(l.By, min(b.until, p.Until))
			}
		}
		if l.Ruling.Status == Forbidden {
			continue
		}
		l.Until = l.By
		marker := g.caseOf(b)
		marker.Ack = contract.AckAlone
		l.Markers = x.allAcks.Decide(checker.LostWrite, marker, func(p *contract.Permit) bool { return x.counts(p) && g.allows(p, b) })
		if b.last >= 0 {
			proven := l
			proven.Last, proven.Until, proven.Evidence = b.last, min(l.Until, b.stored), Truncated
			proven.By = min(l.By, Later(b.stored, checker.Fenced))
			x.add(proven)
		}
		l.First = min(l.First, b.shortest)
		if !g.part.Truth.Known { // no record is known to have survived
			l.First = 0
		}
		x.add(l)
	}
	for p, r := range x.lossPermits(&x.Messages) {
		c := contract.Case{Group: inPartition.Group, Seen: histories.Never}
		if leavesHoles(p) && p.Covers(&c) && x.reachesPartition(p, g.part.ID, 0) {
			l := inPartition
			l.Until, l.At, l.By, l.Holes, l.Ruling, l.Markers = p.Until, p.From-x.lag, p.Until, true, r, r
			x.add(l)
		}
	}
}

// damagedBetween reports whether a node, or any node if it is unknown, may have lost data in a period.
// A flipped bit takes effect at a later restart.
func (r *reach) damagedBetween(node string, from, to int64) bool {
	flipped := false
	for i := range r.run.Strikes {
		s := &r.run.Strikes[i]
		began := s.From
		if s.Has(histories.Unclassified) && s.Harm == histories.HarmDisk { // an outage that was only detected
			began -= r.lag
		}
		if began > to || !affects(s, node) {
			continue
		}
		flipped = flipped || s.Harm == histories.HarmBits
		if (s.From >= from || from <= s.To && s.To <= to) && (damages(s) || flipped) {
			return true
		}
	}
	return false
}

func affects(s *histories.Strike, node string) bool {
	return node == "" || len(s.Nodes) == 0 || slices.Contains(s.Nodes, node)
}

// deposedBy returns the time by which a leader that was replaced at a given time knows of it.
func (r *reach) deposedBy(replaced int64) int64 {
	healed := replaced
	for s := range r.run.Timeline.All(timeline.Since(replaced)) {
		if s.From <= healed {
			healed = max(healed, s.To)
		}
	}
	return Later(healed, checker.Fenced)
}
