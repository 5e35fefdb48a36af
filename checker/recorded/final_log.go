package recorded

import (
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/histories"
)

func (v indexer) initParts() {
	slices.SortFunc(v.Parts, func(a, b *Part) int { return int(a.ID) - int(b.ID) })
	for _, p := range v.Parts {
		p.Leader = v.Events.Leader(p.ID)
		if l := v.incarnations[p.ID]; l != nil {
			p.Over, p.Brief = l.deleted, true
		}
	}
	v.presence = make([]presence, len(v.Sends))
}

// buildChains assembles the reads that follow the faults: a client's read of the whole partition (a
// final read), and the direct read of each replica (a scan). Each takes several requests, called
// chunks. A Chain is the sequence of chunks of one such read.
func (v indexer) buildChains(p *Part) {
	p.Finals = v.assembleChains(p, histories.Final, false)
	if all := completeChains(v.assembleChains(p, histories.Final, true)); len(all) > 0 {
		p.Committed = all[len(all)-1]
	}
	best := make(map[string]Chain)
	for _, c := range v.assembleChains(p, histories.Scan, false) {
		if old, ok := best[c.Node]; !ok || c.Complete || !old.Complete {
			best[c.Node] = c
		}
	}
	p.Scans = slices.SortedFunc(maps.Values(best), func(a, b Chain) int { return strings.Compare(a.Node, b.Node) })
}

// assembleChains returns the chains of one op type f (Final or Scan) and isolation level. A chunk
// from offset 0 begins a new chain, and a chunk that leaves a gap ends its chain.
func (v indexer) assembleChains(p *Part, f string, readCommitted bool) (all []Chain) {
	type owner struct {
		proc int
		node string // only for scans; a final read may continue at another node
	}
	last := make(map[owner]int) // the chain that an owner's next chunk may continue
	for _, i := range p.fullReads {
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
		case !ok || r.From > all[at].nextOffset:
			delete(last, o)
			continue
		}
		all[last[o]].add(i, r)
	}
	return all
}

// add appends r, the i-th Read.
func (c *Chain) add(i int32, r *Read) {
	c.Reads, c.nextOffset = append(c.Reads, i), max(c.nextOffset, r.Next(), r.Start)
	c.End, c.Complete = r.End(), r.End() >= 0 && c.nextOffset >= r.End()
}

// presence says whether and where the final log contains a message. For a duplicated message, the
// greatest value applies.
type presence uint8

const (
	absent presence = iota
	atOtherOffset
	atAckedOffset
)

// findFinalLog sets p.FinalLog, the final contents of p: the union of the complete final reads, or
// else the complete scan of the leader. For a deleted topic, it uses the read just before the
// deletion.
//
// If the cluster failed to recover, final reads that end before the leader's log are ignored. A new
// leader needs its followers to advance the high watermark. With too few of them it keeps an older
// one (KIP-966), and a fetch response cannot indicate that: only offset lookups are rejected
// (KIP-207).
func (v indexer) findFinalLog(p *Part) {
	t := &p.FinalLog
	t.Chains = completeChains(p.Finals)
	t.Source, t.Client = "the final read", true
	if len(t.Chains) > 0 && t.Chains[0].End == 0 && v.Events.TopicGone(p.ID) {
		t.Source, t.Gone = "the cluster, which no longer has the topic", true
	}
	scan, _ := p.LeaderScan()
	behind := v.Unwell() && !slices.ContainsFunc(t.Chains, func(c Chain) bool { return c.End >= scan.End })
	if p.Over.Is() {
		t.Chains, t.Source = completeChains([]Chain{v.lastReadBack(p)}), "the read before its topic was deleted"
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
				v.presence[s] = max(v.presence[s], atOtherOffset)
				if m.Offset == v.Sends[s].Offset {
					v.presence[s] = atAckedOffset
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

// Claim says that an offset holds a message, according to the op with index Op. The zero value
// means no claim, because op 0 is never a completion.
type Claim struct{ Value, Op int64 }

// Claims returns the first claim to each offset of p, by acknowledgements and then by clients'
// reads. It ignores weak (under-replicated or unflushed) acknowledgements, which guarantee no
// offset. It calls conflict for each later claim of another message to the same offset.
func (v *Run) Claims(p *Part, conflict func(first Claim, m histories.Message, op int64)) (claims Grid[Claim]) {
	put := func(m histories.Message, op int64) {
		if first := claims.At(m.Offset); first.Op == 0 {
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
	return claims
}

// CompleteScans returns how many replicas were scanned to their end.
func (p *Part) CompleteScans() int { return len(completeChains(p.Scans)) }

func completeChains(all []Chain) []Chain {
	return slices.DeleteFunc(slices.Clone(all), func(c Chain) bool { return !c.Complete })
}
