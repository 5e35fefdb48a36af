package losses

// This file compares everything that clients saw of a partition with its final contents.

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// partitionLog includes the records that retention or compaction removed later.
type partitionLog struct {
	*List
	observed
	whole *recorded.Run
	part  *recorded.Part       // of whole
	start int64                // retention removed the offsets below it
	final recorded.Grid[int32] // see finalContents

	survivors []*recorded.Send            // acknowledged at an offset that they kept, in order of offset
	ackedBy   map[string][]*recorded.Send // the survivors by node, if that is known
	gone      []write                     // acknowledged or read at an offset that they did not keep
	unplaced  []int64                     // call times of the other sends that may have been stored and lost, in order
	sightings map[record]sighting         // the last one of each record that is gone
	lowest    map[int64]int64             // by value, its first offset in the final log; empty if nothing is gone
	breaks    []logBreak                  // in order of offset
}

// sighting is a response that shows a record in the log of a node.
type sighting struct {
	node string
	call int64 // of the request, ns
	// below means that the response also had a later record that this node acknowledged and never lost.
	below bool
	// newest is when the last survivor in the response was sent, ns.
	newest int64
}

func (x *List) readPartition(p *recorded.Part) *partitionLog {
	g := &partitionLog{
		List: x, whole: x.run.Whole(), part: p, start: x.run.Part(p.ID).Start, observed: observedOf(x.run, p),
		sightings: make(map[record]sighting), lowest: make(map[int64]int64),
	}
	g.final = g.finalContents()
	g.compareAcks()
	g.compareReads()
	if len(g.gone) > 0 {
		for _, offset := range slices.Backward(g.final.Keys()) {
			g.lowest[g.whole.Sends[g.final.Get(offset)-1].Value] = offset
		}
	}
	g.findBreaks()
	return g
}

// displaced reports whether the i-th send is gone from an offset that it had at the op with an index.
func (g *partitionLog) displaced(i int32, offset, index int64) bool {
	if held := g.final.Get(offset); held != 0 {
		return held != i+1
	}
	return g.part.Truth.Known && offset >= g.start && index < g.part.Truth.Began && !g.run.Sends[i].Removed
}

func (g *partitionLog) compareAcks() {
	var lowest *recorded.Send // of the later acknowledgements
	for _, i := range slices.Backward(g.part.Sends) {
		s := &g.whole.Sends[i]
		if s.Offset == histories.Unset {
			if s.Type != histories.Fail && !g.whole.InTruth(i) {
				g.unplaced = append(g.unplaced, s.Call)
			}
			continue
		}
		switch {
		case g.displaced(i, s.Offset, s.Done):
			g.unplaced = append(g.unplaced, s.Call)
			if s.Type == histories.OK || g.whole.InTruth(i) {
				g.lose(i, s.Offset, s.Return, sighting{node: s.Node, call: s.Call})
			}
		case g.whole.InTruth(i):
			g.survivors = append(g.survivors, s)
		case lowest != nil && lowest.Offset <= s.Offset && lowest.Invoke > s.Done:
			g.unplaced = append(g.unplaced, s.Call) // a marker may have taken its offset
		case g.final.Get(s.Offset) != 0: // otherwise compaction may have removed it
			g.survivors = append(g.survivors, s)
		}
		if lowest == nil || s.Offset < lowest.Offset {
			lowest = s
		}
	}
	slices.SortFunc(g.survivors, func(a, b *recorded.Send) int { return cmp.Compare(a.Offset, b.Offset) })
	slices.Sort(g.unplaced)
}

func (g *partitionLog) compareReads() {
	for _, n := range g.part.Reads {
		r := &g.whole.Reads[n]
		seen := sighting{node: r.Node, call: r.Call}
		for _, m := range slices.Backward(r.Msgs) {
			switch i := g.sendOf(m); {
			case i == noSend:
			case g.displaced(i, m.Offset, r.Done):
				if seen.newest == 0 {
					seen.newest = g.newestSurvivor(r)
				}
				g.lose(i, m.Offset, r.Return, seen)
			case !seen.below && g.whole.InTruth(i):
				s := &g.whole.Sends[i]
				seen.below = s.Offset == m.Offset && s.Node == r.Node && s.Done < r.Done
			}
		}
	}
}

// newestSurvivor returns when the last survivor in a read was sent, or -1 if it has none.
func (g *partitionLog) newestSurvivor(r *recorded.Read) int64 {
	newest := int64(-1)
	for _, m := range r.Msgs {
		if i := g.sendOf(m); i != noSend && g.whole.InTruth(i) && g.final.Get(m.Offset) == i+1 {
			newest = max(newest, g.whole.Sends[i].Call)
		}
	}
	return newest
}

// lose records that the i-th send is gone from an offset that it had at some time.
func (g *partitionLog) lose(i int32, offset, at int64, seen sighting) {
	r := record{g.part.ID, offset, g.whole.Sends[i].Value}
	earlier, known := g.sightings[r]
	if !known {
		g.gone = append(g.gone, g.writeAt(i, offset, at))
	}
	if !earlier.below && seen.call >= earlier.call {
		g.sightings[r] = seen
	}
}

// sendOf returns the index of the send of a message, or -1 unless it was sent to this partition.
func (g *partitionLog) sendOf(m histories.Message) int32 {
	if i := g.whole.SendOf(m.Value); i >= 0 && g.whole.Sends[i].Part == g.part.ID {
		return i
	}
	return noSend
}

// finalContents returns the send at each offset, as its index plus one. Where no final read covers an
// offset, the last response about it decides.
func (g *partitionLog) finalContents() (final recorded.Grid[int32]) {
	truth, start := &g.part.Truth, g.start
	var latest recorded.Grid[int64]
	claim := func(i int32, offset, op int64) {
		if i >= 0 && offset != histories.Unset && (!truth.Known || offset < start) && op > latest.Get(offset) {
			*final.At(offset), *latest.At(offset) = i+1, op
		}
	}
	if !truth.Known || start > 0 {
		for _, i := range g.part.Sends {
			claim(i, g.whole.Sends[i].Offset, g.whole.Sends[i].Done)
		}
		for _, n := range g.part.Reads {
			for _, m := range g.whole.Reads[n].Msgs {
				claim(g.sendOf(m), m.Offset, g.whole.Reads[n].Done)
			}
		}
	}
	for _, c := range truth.Chains {
		g.whole.Each(c, func(m histories.Message, _ *recorded.Read) { *final.At(m.Offset) = g.sendOf(m) + 1 })
	}
	return final
}

// writeAt describes the i-th send, which was at an offset at some time.
func (g *partitionLog) writeAt(i int32, offset, at int64) write {
	s := &g.whole.Sends[i]
	w := write{record: record{s.Part, offset, s.Value}, send: i, sent: s.Call, present: at}
	w.Case = contract.Case{Group: g.Group(s.Part), Began: s.Call, Seen: histories.Never}
	if s.Type == histories.OK && s.Offset == offset {
		w.acknowledge(s)
	}
	return w
}

// reaches reports whether a permit's mechanism can have removed a record that no checker reports as a
// lost write.
func (g *partitionLog) reaches(p *contract.Permit, w *write) bool {
	s := &g.whole.Sends[w.send]
	kept, moved := g.lowest[w.value]
	switch {
	case moved && !g.Resends(s.Value), !g.reachesPartition(p, w.part, s.Call):
		return false
	case p.Mechanism == "" && w.reported:
		return true
	case g.goneBy(w) < p.From-g.lag:
		return false
	case leavesHoles(p) && (w.reported || g.promise.Holes):
		return true
	case !g.inLostTail(p, w):
		seen := g.sightings[w.record]
		if w.reported && !seen.below && !g.evidence(w.part).ledThroughout(seen.node, s.Call, g.goneBy(w)) {
			w.mechanism.doubt(p, noBreak)
		}
		return false
	}
	// A producer stops retrying once it has a response, so a later copy needs a delayed request.
	previous := g.final.Get(kept - 1)
	afterResponse := s.Offset == w.offset && kept > w.offset || previous != 0 && g.whole.Sends[previous-1].Invoke > s.Done
	if moved && s.Type != histories.Info && afterResponse {
		w.mechanism.doubt(p, storedLate)
		return false
	}
	return !moved || kept < w.offset || s.Type == histories.Info || s.Return >= p.From-g.lag
}

// goneBy returns when a survivor was acknowledged at or below the offset of a record, after that record
// was last seen. It returns histories.Never if none was.
func (g *partitionLog) goneBy(w *write) int64 {
	seen := max(w.present, g.sightings[w.record].call)
	i := sort.Search(len(g.survivors), func(i int) bool { return g.survivors[i].Call > seen })
	if i < len(g.survivors) && g.survivors[i].Offset <= w.offset {
		return g.survivors[i].Return
	}
	return histories.Never
}

// inLostTail reports whether a record was lost at a break that a permit covers.
func (g *partitionLog) inLostTail(p *contract.Permit, w *write) bool {
	return slices.ContainsFunc(g.breaksOf(w), func(b *logBreak) bool { return g.allows(p, b) })
}

// Resends reports whether the producer of a value may have sent it again. Transactional producers
// always may. A promise with the older type of permissions cannot say that they do not.
func (x *List) Resends(value int64) bool {
	if i := x.run.SendOf(value); i >= 0 && x.run.Sends[i].Txn != 0 {
		return true
	}
	return x.promise.Resends || x.promise.Permits != nil //nolint:staticcheck // such promises keep working
}

// FinalSend returns the index of the send that has an offset in the end, or -1.
func (x *List) FinalSend(part int32, offset int64) int32 {
	if g := x.parts[part]; g != nil && g.part.Truth.Known {
		return g.final.Get(offset) - 1
	}
	return noSend
}

// StoredBy returns a time by which the final log of a partition reached an offset, or histories.Never.
func (x *List) StoredBy(part int32, offset int64) int64 {
	if g := x.parts[part]; g != nil {
		if i := sort.Search(len(g.survivors), func(i int) bool { return g.survivors[i].Offset >= offset }); i < len(g.survivors) {
			return Later(g.survivors[i].Return, x.lag)
		}
	}
	return histories.Never
}
