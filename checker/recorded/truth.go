package recorded

import (
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/histories"
)

func (v *Run) sortParts() {
	slices.SortFunc(v.Parts, func(a, b *Part) int { return int(a.ID) - int(b.ID) })
	for _, p := range v.Parts {
		p.Leader = v.Events.Leader(p.ID)
		if l := v.lives[p.ID]; l != nil {
			p.Over, p.Brief = l.over, true
		}
	}
	v.inTruth = make([]truth, len(v.Sends))
}

// chains puts the chunks of finals and scans together.
func (v *Run) chains(p *Part) {
	p.Finals = v.chained(p, histories.Final, false)
	if all := complete(v.chained(p, histories.Final, true)); len(all) > 0 {
		p.Committed = all[len(all)-1]
	}
	best := make(map[string]Chain)
	for _, c := range v.chained(p, histories.Scan, false) {
		if old, ok := best[c.Node]; !ok || c.Complete || !old.Complete {
			best[c.Node] = c
		}
	}
	p.Scans = slices.SortedFunc(maps.Values(best), func(a, b Chain) int { return strings.Compare(a.Node, b.Node) })
}

// chained returns the chains of one function and isolation level. A chunk from offset 0 begins a new
// chain, and a chunk beyond what its chain has reached breaks that chain.
func (v *Run) chained(p *Part, f string, readCommitted bool) (all []Chain) {
	type owner struct {
		proc int
		node string // of a scan; a final read may go on at another node
	}
	last := make(map[owner]int) // the chain that an owner's next chunk may continue
	for _, i := range p.full {
		r := &v.Reads[i]
		o := owner{proc: r.Proc}
		if f == histories.Scan {
			o.node = r.Node
		}
		switch at, ok := last[o]; {
		case r.F != f, r.ReadCommitted != readCommitted:
			continue
		case r.From == 0:
			last[o], all = len(all), append(all, Chain{Node: r.Node, Proc: r.Proc})
		case !ok || r.From > all[at].next:
			delete(last, o)
			continue
		}
		all[last[o]].add(i, r)
	}
	return all
}

// add appends r, the i-th Read.
func (c *Chain) add(i int32, r *Read) {
	c.Reads, c.next = append(c.Reads, i), max(c.next, r.Next(), r.Start)
	c.End, c.Complete = r.End(), r.End() >= 0 && c.next >= r.End()
}

// truth is whether the final truth holds a message, and where. The greater one counts if it is
// there more than once.
type truth uint8

const (
	absent truth = iota
	elsewhere
	inPlace // at the offset at which it was acknowledged
)

// findTruth decides what p holds in the end: the union of the complete final reads, or else the
// complete scan of its leader. A deleted topic has only its read-back.
//
// In a cluster that is not well again, final reads that end before the leader's log do not count.
// A new leader learns from its followers what is committed. With too few of them it keeps an older
// high watermark (KIP-966), and a fetch cannot say so: only look-ups are refused (KIP-207).
func (v *Run) findTruth(p *Part) {
	t := &p.Truth
	t.Chains = complete(p.Finals)
	t.Source, t.Client = "the final read", true
	if len(t.Chains) > 0 && t.Chains[0].End == 0 && v.Events.TopicGone(p.ID) {
		t.Source, t.Gone = "the cluster, which no longer has the topic", true
	}
	scan, _ := p.LeaderScan()
	behind := v.Unwell() && !slices.ContainsFunc(t.Chains, func(c Chain) bool { return c.End >= scan.End })
	if p.Over.Is() {
		t.Chains, t.Source = complete([]Chain{v.lastReadBack(p)}), "the read before its topic was deleted"
	} else if scan.Complete && (len(t.Chains) == 0 || behind) {
		t.Chains = []Chain{scan}
		t.Source, t.Client = "the final scan of the leader "+scan.Node, false
	}
	if t.Known = len(t.Chains) > 0; !t.Known {
		return
	}
	t.At = Never
	for _, c := range t.Chains {
		t.At = min(t.At, v.Reads[c.Reads[0]].Call)
		t.Began = max(t.Began, v.Reads[c.Reads[0]].Invoke)
		t.Done = max(t.Done, v.Reads[c.Reads[len(c.Reads)-1]].Done)
		v.Each(c, func(m histories.Message, _ *Read) {
			if s := v.SendOf(m.Value); s >= 0 && v.Sends[s].Part == p.ID {
				v.inTruth[s] = max(v.inTruth[s], elsewhere)
				if m.Offset == v.Sends[s].Offset {
					v.inTruth[s] = inPlace
				}
			}
		})
	}
}

// LeaderScan returns the scan of the partition's leader, and whether there is one.
func (p *Part) LeaderScan() (Chain, bool) { return p.ScanOf(p.Leader) }

// ScanOf returns the scan of a node, and whether there is one.
func (p *Part) ScanOf(node string) (Chain, bool) {
	for _, c := range p.Scans {
		if c.Node == node && node != "" {
			return c, true
		}
	}
	return Chain{}, false
}

// Each calls do for every message of a chain. Where chunks overlap, a message comes once per chunk.
func (v *Run) Each(c Chain, do func(m histories.Message, r *Read)) {
	for _, i := range c.Reads {
		r := &v.Reads[i]
		for _, m := range r.Msgs {
			do(m, r)
		}
	}
}

// Claim says that an offset holds a message, according to the op with index Op. The zero Claim is
// none: the first op of a history is no completion.
type Claim struct{ Value, Op int64 }

// Claims returns the first claim to each offset of p, by acknowledgements and then by clients'
// reads. A weak acknowledgement promises no offset. conflict gets each later claim of another
// message to the same offset.
func (v *Run) Claims(p *Part, conflict func(first Claim, m histories.Message, op int64)) (held Grid[Claim]) {
	put := func(m histories.Message, op int64) {
		if first := held.At(m.Offset); first.Op == 0 {
			*first = Claim{m.Value, op}
		} else if first.Value != m.Value {
			conflict(*first, m, op)
		}
	}
	for _, i := range p.Sends {
		if s := &v.Sends[i]; s.Type == histories.OK && s.Offset != histories.Unset {
			put(histories.Message{Offset: s.Offset, Value: s.Value}, s.Done)
		}
	}
	for _, i := range p.Reads {
		for _, m := range v.Reads[i].Msgs {
			put(m, v.Reads[i].Done)
		}
	}
	return held
}

// CompleteScans returns how many replicas were scanned to their end.
func (p *Part) CompleteScans() int { return len(complete(p.Scans)) }

func complete(all []Chain) []Chain {
	return slices.DeleteFunc(slices.Clone(all), func(c Chain) bool { return !c.Complete })
}
