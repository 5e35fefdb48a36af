package replicas

import (
	"fmt"
	"slices"
	"sync"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// maxDiffering is how many messages one anomaly lists, besides the first of each kind of difference.
const maxDiffering = 1000

// slot is one offset of a replica's log.
type slot struct {
	value   int64
	present bool
}

// replica is one replica's log, from its scan: a direct read of that replica after the faults.
type replica struct {
	chain        recorded.Chain
	log          recorded.Grid[slot]
	highestStart *recorded.Read // the chunk that reported the highest log start offset
	nextOffset   int64          // after the last message or transaction marker
	lags         bool           // it was reported as inconclusive
}

// checkDivergence compares every replica with a reference replica: the leader if its log is
// readable, or else the replica with the longest log. Past the end of the reference, it compares
// the other replicas with each other.
func (cs *checkState) checkDivergence(p *recorded.Part) {
	if len(p.Scans) < 2 {
		return
	}
	all := make([]*replica, len(p.Scans))
	ref := 0
	for i, c := range p.Scans {
		all[i] = cs.loadReplica(c)
		if c.End > p.Scans[ref].End {
			ref = i
		}
	}
	standIn := cs.run.StandIn(p)
	leader := slices.IndexFunc(p.Scans, func(c recorded.Chain) bool {
		return c.Complete && (c.Node == p.Leader || c.Node == standIn)
	})
	if leader >= 0 {
		ref = leader
	}
	for i, r := range all {
		if i == ref {
			continue
		}
		if r.chain.Complete && all[ref].chain.Complete && r.chain.End < all[ref].chain.End {
			cs.behind++
		}
		cs.compare(p, all[ref], r, 0, leader >= 0 && cs.run.Recovered() && all[ref].chain.Complete)
		for k, other := range all[:i] {
			if beyond := all[ref].nextOffset; k != ref && min(r.nextOffset, other.nextOffset) > beyond {
				cs.compare(p, other, r, beyond, false)
			}
		}
	}
}

// loadReplica indexes a replica's scan by offset.
func (cs *checkState) loadReplica(c recorded.Chain) *replica {
	r := &replica{chain: c, highestStart: &cs.run.Reads[c.Reads[0]]}
	cs.run.Each(c, func(m histories.Message, _ *recorded.Read) {
		*r.log.At(m.Offset) = slot{m.Value, true}
		r.nextOffset = max(r.nextOffset, m.Offset+1)
	})
	for _, i := range c.Reads {
		r.nextOffset = max(r.nextOffset, cs.run.Reads[i].Resume)
		if chunk := &cs.run.Reads[i]; chunk.Start > r.highestStart.Start {
			r.highestStart = chunk
		}
	}
	return r
}

// compare reports the offsets, starting at from, where r and ref hold different messages, or one of
// them has a hole. settled means that ref is the leader and the cluster has recovered. No
// replication is then in flight, so the logs must also have the same length.
func (cs *checkState) compare(p *recorded.Part, ref, r *replica, from int64, settled bool) {
	d := &difference{anomaly: checker.Anomaly{Class: checker.ReplicaDivergence, Part: p.ID}, isLate: cs.lateArrivalFilter(ref, r)}
	cs.run.Each(r.chain, func(m histories.Message, read *recorded.Read) {
		at := ref.log.Get(m.Offset)
		switch {
		case m.Offset < from, !at.present && cs.mayHaveRemoved(ref, m):
		case at.present && at.value != m.Value:
			d.add(&d.conflicts, m, read)
		case !at.present && ref.scannedPast(m.Offset):
			d.add(&d.holes, m, read)
		case !at.present && m.Offset >= ref.chain.End && settled && !cs.mayLagBehind(p, ref, m):
			d.add(&d.extraTail, m, read)
		}
	})
	cs.run.Each(ref.chain, func(m histories.Message, read *recorded.Read) {
		switch {
		case m.Offset < from, r.log.Get(m.Offset).present, cs.mayHaveRemoved(r, m):
		case r.scannedPast(m.Offset):
			d.add(&d.holes, m, read)
		case m.Offset >= r.chain.End && settled && r.chain.Complete && !cs.mayLagBehind(p, r, m):
			d.add(&d.missingTail, m, read)
		}
	})
	if len(d.anomaly.Values) == 0 {
		return
	}
	d.anomaly.Witnesses = append(slices.Compact(d.anomaly.Witnesses),
		cs.run.Reads[ref.chain.Reads[0]].Done, cs.run.Reads[r.chain.Reads[0]].Done)
	d.anomaly.Explanation = d.explain(p, ref, r)
	cs.findings.Add(d.anomaly)
}

// mayLagBehind reports whether a replica that ends before a message may yet apply it, and records
// that doubt.
func (cs *checkState) mayLagBehind(p *recorded.Part, r *replica, m histories.Message) bool {
	s := cs.run.SendOf(m.Value)
	isInFinalLog := s >= 0 && cs.run.InFinalLog(s) && slices.ContainsFunc(p.FinalLog.Chains, func(c recorded.Chain) bool { return m.Offset < c.End })
	if !cs.cfg.LaggingScans || !isInFinalLog {
		return false
	}
	if !r.lags {
		r.lags = true
		cs.findings.AddInconclusive(fmt.Sprintf("%s did not show the messages of partition %d from offset %d on, and may only lag",
			r.chain.Node, p.ID, r.chain.End))
	}
	return true
}

// mayHaveRemoved reports whether retention or compaction explains that a replica lacks a message.
func (cs *checkState) mayHaveRemoved(r *replica, m histories.Message) bool {
	return cs.run.MayOmit(r.highestStart, m)
}

// lateArrivalFilter returns a predicate for messages that arrived late: the send had ended as
// indeterminate before the send of a message that both replicas hold. The network may deliver such
// a send at any time, even between two scans. A tail that a replica failed to truncate is
// different, because no newer message precedes it.
func (cs *checkState) lateArrivalFilter(a, b *replica) func(histories.Message) bool {
	newest := sync.OnceValue(func() (invoke int64) {
		cs.run.Each(a.chain, func(m histories.Message, _ *recorded.Read) {
			if s := cs.run.SendOf(m.Value); s >= 0 && b.log.Get(m.Offset) == (slot{m.Value, true}) {
				invoke = max(invoke, cs.run.Sends[s].Invoke)
			}
		})
		return invoke
	})
	return func(m histories.Message) bool {
		s := cs.run.SendOf(m.Value)
		return s >= 0 && cs.run.Sends[s].Type == histories.Info && cs.run.Sends[s].Done >= 0 && cs.run.Sends[s].Done < newest()
	}
}

// scannedPast reports whether the scan went past an offset, so that a missing message there is a
// hole.
func (r *replica) scannedPast(offset int64) bool { return offset < r.nextOffset }

// difference collects the mismatches between two replicas of a partition.
type difference struct {
	anomaly                                  checker.Anomaly
	conflicts, holes, extraTail, missingTail mismatches
	isLate                                   func(histories.Message) bool
}

// mismatches counts the mismatches of one kind, and keeps the one with the lowest offset.
type mismatches struct {
	count int
	first histories.Message
}

func (d *difference) add(k *mismatches, m histories.Message, read *recorded.Read) {
	if (k == &d.extraTail || k == &d.missingTail) && d.isLate(m) {
		return
	}
	if k.count++; k.count == 1 || m.Offset < k.first.Offset {
		k.first = m
	}
	if len(d.anomaly.Values) < maxDiffering || k.first == m {
		d.anomaly.Values, d.anomaly.Offsets = append(d.anomaly.Values, m.Value), append(d.anomaly.Offsets, m.Offset)
		d.anomaly.Witnesses = append(d.anomaly.Witnesses, read.Done)
	}
}

// explain describes the most severe kind of mismatch. The order is conflicts, holes, an extra tail,
// and a missing tail.
func (d *difference) explain(p *recorded.Part, ref, r *replica) string {
	switch {
	case d.conflicts.count > 0:
		m := d.conflicts.first
		return fmt.Sprintf("replicas %s and %s of partition %d hold different messages at %d %s: at offset %d, %s has %s and %s has %s",
			ref.chain.Node, r.chain.Node, p.ID, d.conflicts.count, text.Plural(d.conflicts.count, "offset", "offsets"), m.Offset,
			ref.chain.Node, recorded.DescribeValue("message", ref.log.Get(m.Offset).value),
			r.chain.Node, recorded.DescribeValue("message", m.Value))
	case d.holes.count > 0:
		m, has, lacks := d.holes.first, ref.chain.Node, r.chain.Node
		if !ref.log.Get(m.Offset).present {
			has, lacks = lacks, has
		}
		return fmt.Sprintf("the log of %s for partition %d has a gap: it lacks %s, at offset %d of %s, but has later ones (messages that only one of the two has: %d)",
			lacks, p.ID, recorded.DescribeValue("message", m.Value), m.Offset, has, d.holes.count)
	case d.extraTail.count == 0:
		return fmt.Sprintf("the log of %s for partition %d ends at %d, although the cluster had recovered: the log of %s continues with %d messages, the first %d at offset %d",
			r.chain.Node, p.ID, r.chain.End, describeReference(p, ref),
			d.missingTail.count, d.missingTail.first.Value, d.missingTail.first.Offset)
	}
	return fmt.Sprintf("the log of %s for partition %d continues past the end offset %d of %s, after recovery, with %d messages, the first %d at offset %d",
		r.chain.Node, p.ID, ref.chain.End, describeReference(p, ref),
		d.extraTail.count, d.extraTail.first.Value, d.extraTail.first.Offset)
}

// describeReference names the reference replica in an explanation.
func describeReference(p *recorded.Part, r *replica) string {
	if r.chain.Node == p.Leader {
		return "its leader " + r.chain.Node
	}
	return r.chain.Node
}
