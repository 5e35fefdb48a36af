package losses

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// termGap is the longest time, in ns, that two consecutive sends may span and still be taken for
// the same term.
const termGap = int64(1e9)

// minStoredBytes is the least that a message takes in a log.
const minStoredBytes = 24

// logEvidence is what clients and observers saw of one partition. This file has the clients' part.
type logEvidence struct {
	*reach
	observed
	part  *recorded.Part
	acks  []ack                            // in order of completion
	final recorded.Grid[bool]              // the offsets that hold a message in the end
	end   int64                            // of the final log
	read  map[string]*recorded.Grid[int64] // node -> value -> when it last served that message
}

// ack is a send that was acknowledged with an offset.
type ack struct {
	*recorded.Send
	survived  bool  // at that offset
	outlived  bool  // by a later message of its term
	lowest    int64 // offset of this ack and all later ones
	bytes     int64 // least size of this message and all later ones
	lostBytes int64 // the part of bytes that was lost
	rising    int   // how many acks, from this one on, have ascending offsets
	handover  int64 // when another node next acknowledged a send
}

// absence is a response that shows a message to be gone.
type absence struct {
	at   int64
	node string
}

func newLogEvidence(r *reach, p *recorded.Part) *logEvidence {
	e := &logEvidence{reach: r, observed: observedOf(r.run, p), part: p, read: make(map[string]*recorded.Grid[int64])}
	for _, c := range p.Truth.Chains {
		r.run.Each(c, func(m histories.Message, _ *recorded.Read) {
			*e.final.At(m.Offset), e.end = true, max(e.end, m.Offset+1)
		})
	}
	for _, i := range p.Reads {
		poll := &r.run.Reads[i]
		if poll.F != histories.Poll {
			continue
		}
		if e.read[poll.Node] == nil {
			e.read[poll.Node] = new(recorded.Grid[int64])
		}
		served := e.read[poll.Node]
		for _, m := range poll.Msgs {
			*served.At(m.Value) = poll.Return
		}
	}
	for _, i := range p.Sends {
		if s := &r.run.Sends[i]; s.Type == histories.OK && s.Offset != histories.Unset {
			survived := r.run.InTruth(i) && !r.run.Moved(i)
			size := max(minStoredBytes, r.run.Op(s.Invoke).Bytes)
			e.acks = append(e.acks, ack{Send: s, survived: survived, lowest: s.Offset, rising: 1, bytes: size, handover: histories.Never})
			if r.run.Lost(i) {
				e.acks[len(e.acks)-1].lostBytes = size
			}
		}
	}
	e.linkAcks()
	return e
}

// linkAcks sets what each ack knows about the later ones.
func (e *logEvidence) linkAcks() {
	highest, latest := int64(-1), int64(-1) // offset and invocation of the survivors in the rest of the term
	for i := len(e.acks) - 2; i >= 0; i-- {
		a, next := &e.acks[i], &e.acks[i+1]
		a.handover, a.lowest = next.handover, min(a.lowest, next.lowest)
		if next.Offset > a.Offset {
			a.rising += next.rising
		}
		a.bytes += next.bytes
		a.lostBytes += next.lostBytes
		if a.Node != next.Node {
			a.handover = next.Return
		}
		if !e.sameTerm(a, next) {
			highest, latest = -1, -1
		} else if next.survived {
			highest, latest = max(highest, next.Offset), max(latest, next.Invoke)
		}
		a.outlived = highest >= a.Offset || latest > a.Done
	}
}

// sameTerm reports whether one leader gave two consecutive acks without truncating its log between
// them. Under a fault, that needs a final log in which neither offset was cut off or rewritten.
func (e *logEvidence) sameTerm(a, b *ack) bool {
	from := min(a.Call, b.Call)
	if a.Node != b.Node || b.Return-from > termGap || e.leaderChanged(a.Node, from, b.Return) {
		return false
	}
	holes := len(e.run.Txns) == 0 // otherwise an offset without a message may hold a new marker
	uncut := func(x *ack) bool { return x.survived || holes && x.Offset < e.end && !e.final.Get(x.Offset) }
	adjacent := b.Offset == a.Offset+1
	return adjacent && uncut(a) && uncut(b) || a.Node != "" && e.undisturbed(a.Node, from, b.Return)
}

// acksFrom returns the acks that completed at or after a time.
func (e *logEvidence) acksFrom(t int64) []ack {
	return e.acks[sort.Search(len(e.acks), func(i int) bool { return e.acks[i].Return >= t }):]
}

// ackedBytesFrom returns the least size of the messages that were acknowledged at or after a time.
func (e *logEvidence) ackedBytesFrom(t int64) int64 {
	if acks := e.acksFrom(t); len(acks) > 0 {
		return acks[0].bytes
	}
	return 0
}

// lostBytesFrom returns the least size of the lost messages that were acknowledged at or after a time.
func (e *logEvidence) lostBytesFrom(t int64) int64 {
	if acks := e.acksFrom(t); len(acks) > 0 {
		return acks[0].lostBytes
	}
	return 0
}

// outlived reports whether a later message of m's term survived.
func (e *logEvidence) outlived(m *recorded.Send) bool {
	acks := e.acksFrom(m.Return)
	i := slices.IndexFunc(acks, func(a ack) bool { return a.Send == m })
	return i >= 0 && acks[i].outlived
}

// ledThroughout reports whether a node that led at both ends of a time also led in between.
func (e *logEvidence) ledThroughout(node string, from, to int64) bool {
	acks := e.acksFrom(from)
	alone := node != "" && len(acks) > 0 && acks[0].Node == node && acks[0].handover > to
	return alone && e.undisturbed(node, from, to) && !e.leaderChanged(node, from, to)
}

// finalRead returns the last response that can show a loss.
func (e *logEvidence) finalRead() absence {
	last := absence{at: histories.Never}
	for i, c := range e.part.Truth.Chains {
		if r := &e.run.Reads[c.Reads[len(c.Reads)-1]]; i == 0 || r.Return > last.at {
			last = absence{r.Return, r.Node}
		}
	}
	return last
}

// firstAbsence returns the first evidence that m was lost, after it was last read: a reused offset,
// a poll that skips it, or a log that ends below it.
func (e *logEvidence) firstAbsence(m *recorded.Send) absence {
	first, present := e.finalRead(), m.Return
	if m.Offset == histories.Unset {
		return first
	}
	for _, served := range e.read {
		present = max(present, served.Get(m.Value))
	}
	for acks := e.acksFrom(present); len(acks) > 0; acks = acks[1:] {
		a := &acks[0]
		if a.lowest > m.Offset || a.Return >= first.at {
			break
		}
		if a.Offset > m.Offset {
			acks = acks[a.rising-1:]
			continue
		}
		// A deposed leader also assigns low offsets, but its messages do not survive.
		if a.Call > present && (a.survived || a.Node == m.Node && a.Node != "") {
			first = absence{a.Return, a.Node}
			break
		}
	}
	reads := e.part.Reads
	for _, i := range reads[sort.Search(len(reads), func(i int) bool { return e.run.Reads[reads[i]].Return > present }):] {
		r := &e.run.Reads[i]
		if r.Return >= first.at || m.Offset >= e.end {
			break
		}
		if r.Call > present && e.skips(r, m) {
			first = absence{r.Return, r.Node}
		}
	}
	return e.firstShortLog(m, present, first)
}

// skips reports whether a read that lacks m passed its offset, in a log that is not a stale branch.
func (e *logEvidence) skips(r *recorded.Read, m *recorded.Send) bool {
	if max(r.From, r.Start) > m.Offset || r.Next() <= m.Offset || len(r.Msgs) == 0 || r.ReadCommitted && m.Txn != 0 {
		return false
	}
	end := r.Msgs[len(r.Msgs)-1]
	last := e.run.SendOf(end.Value)
	return last >= 0 && end.Offset >= m.Offset && e.run.InTruth(last) && !e.run.Moved(last)
}
