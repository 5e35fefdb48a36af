package losses

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// observed indexes the observations of one partition.
type observed struct {
	samples  []histories.Observation
	replicas []string        // every node that may have had one
	terms    map[int64]*term // by epoch
	// lastEpoch is the epoch after all faults; histories.Unset if it was not observed.
	lastEpoch int64
}

// term is what was observed of one leader epoch.
type term struct {
	leader string           // empty: unknown
	start  int64            // first offset; histories.Unset: unknown
	until  int64            // when it was last seen to be the current one
	ends   map[string]int64 // how far each replica was seen to have its leader's log
}

func observedOf(run *recorded.Run, p *recorded.Part) observed {
	o := observed{samples: run.Events.Observations[p.ID], terms: make(map[int64]*term), lastEpoch: histories.Unset}
	calm := run.LoadEnd
	for i := range run.Strikes {
		calm = max(calm, run.Strikes[i].To)
	}
	newest := int64(histories.Unset)
	for i := range o.samples {
		s := &o.samples[i]
		o.add(s)
		if s.Epoch != nil {
			newest = max(newest, *s.Epoch)
			if s.Asked >= calm && s.Leader != "" && s.Leader == p.Leader {
				o.lastEpoch = newest
			}
		}
	}
	if o.lastEpoch != newest {
		o.lastEpoch = histories.Unset
	}
	if o.replicas == nil && len(run.Events.Groups()) > 0 {
		o.replicas = run.Members(p)
	}
	return o
}

func (o *observed) add(s *histories.Observation) {
	for _, node := range s.Replicas {
		if !slices.Contains(o.replicas, node) {
			o.replicas = append(o.replicas, node)
		}
	}
	for _, t := range s.Terms {
		if known := o.term(t.Epoch, t.Leader); known.start == histories.Unset || t.Start < known.start {
			known.start = t.Start
		}
	}
	if s.Epoch == nil {
		return
	}
	t := o.term(*s.Epoch, s.Leader)
	t.until = s.Asked
	for _, l := range s.Logs {
		if l.Epoch != nil && *l.Epoch == *s.Epoch {
			t.ends[l.Node] = max(t.ends[l.Node], l.End)
		}
	}
}

// term returns the term of an epoch, and records its leader unless that is empty.
func (o *observed) term(epoch int64, leader string) *term {
	if o.terms[epoch] == nil {
		o.terms[epoch] = &term{start: histories.Unset, ends: make(map[string]int64)}
	}
	if leader != "" {
		o.terms[epoch].leader = leader
	}
	return o.terms[epoch]
}

// split returns the samples that were answered before a time, and the others.
func (o *observed) split(t int64) (before, after []histories.Observation) {
	i := sort.Search(len(o.samples), func(i int) bool { return o.samples[i].Answered >= t })
	return o.samples[:i], o.samples[i:]
}

// leaderChanged reports whether another leader, or a second epoch, was seen within a time.
func (o *observed) leaderChanged(leader string, from, to int64) bool {
	var epoch *int64
	_, after := o.split(from)
	for i := 0; i < len(after) && after[i].Answered <= to; i++ {
		s := &after[i]
		if s.Asked < from {
			continue
		}
		other := leader != "" && s.Leader != "" && s.Leader != leader
		if s.Leaderless || other || epoch != nil && s.Epoch != nil && *s.Epoch != *epoch {
			return true
		}
		epoch = s.Epoch
	}
	return false
}

// oneEpoch reports whether a node was seen to lead the same epoch before and after a period.
func (o *observed) oneEpoch(leader string, from, to int64) bool {
	before, _ := o.split(from)
	_, after := o.split(to)
	i := slices.IndexFunc(after, func(s histories.Observation) bool { return s.Asked >= to })
	if len(before) == 0 || i < 0 {
		return false
	}
	first, last := &before[len(before)-1], &after[i]
	return first.Leader == leader && last.Leader == leader && first.Epoch != nil && last.Epoch != nil && *first.Epoch == *last.Epoch
}

// epochAt returns the epoch in which m's node was seen to lead just before m was sent.
func (o *observed) epochAt(m *recorded.Send) (epoch int64, ok bool) {
	before, _ := o.split(m.Call)
	if n := len(before); n > 0 && before[n-1].Epoch != nil && before[n-1].Leader == m.Node && m.Offset != histories.Unset {
		return *before[n-1].Epoch, true
	}
	return 0, false
}

// holds reports whether a node acknowledged, served or replicated m, and no fault damaged it since.
func (e *logEvidence) holds(node string, m *recorded.Send) bool {
	had := node == m.Node || e.read[node] != nil && e.read[node].Get(m.Value) > 0
	if !had {
		// A leader that lost its tail and kept its epoch has used some offsets twice.
		epoch, ok := e.epochAt(m)
		had = ok && e.terms[epoch].until >= m.Return && e.terms[epoch].ends[node] > m.Offset && !e.damagedIn(epoch)
	}
	return had && node != "" && !e.damagedSince(node, m.Call)
}

// damagedIn reports whether the leader of an epoch was still in it after it returned from a damage.
func (e *logEvidence) damagedIn(epoch int64) bool {
	t, began := e.terms[epoch], int64(0)
	if previous := e.terms[epoch-1]; previous != nil {
		began = previous.until
	}
	for i := range e.run.Strikes {
		if s := &e.run.Strikes[i]; s.To >= began && s.To <= t.until && damages(s) && slices.Contains(s.Nodes, t.leader) {
			return true
		}
	}
	return false
}

// heldEverywhere reports whether every replica holds m, so that it does not matter which one leads.
func (e *logEvidence) heldEverywhere(m *recorded.Send) bool {
	return len(e.replicas) == 1 || every(e.replicas, func(node string) bool { return e.holds(node, m) })
}

// heldByMajority reports whether m was acknowledged before a time, and most replicas hold it.
func (e *logEvidence) heldByMajority(m *recorded.Send, before int64) bool {
	holders := 0
	for _, node := range e.replicas {
		if e.holds(node, m) {
			holders++
		}
	}
	return m.Return < before && 2*holders > len(e.replicas)
}

// heldBySuccessors reports whether every later term was observed, and its leader had m. After a
// clean election, a term that starts above m shows that too.
func (e *logEvidence) heldBySuccessors(m *recorded.Send, clean bool) bool {
	epoch, ok := e.epochAt(m)
	if !ok || e.lastEpoch == histories.Unset || e.terms[e.lastEpoch].until < m.Return || e.damagedIn(epoch) {
		return false
	}
	own, previous := e.terms[epoch], e.terms[epoch-1]
	for epoch++; epoch <= e.lastEpoch; epoch++ {
		t := e.terms[epoch]
		if t == nil {
			return false
		}
		// The previous leader has its own tail at that offset, until it follows m's leader.
		_, followed := own.ends[t.leader]
		ownTail := previous != nil && previous.leader == t.leader && t.leader != own.leader && !followed
		if (!clean || t.start <= m.Offset || ownTail) && !e.holds(t.leader, m) {
			return false
		}
	}
	return true
}

// firstShortLog returns the first sample after a time in which the log of m's undisturbed leader, or
// of every replica, ended below m. If there is none before known, it returns known.
func (e *logEvidence) firstShortLog(m *recorded.Send, present int64, known absence) absence {
	_, after := e.split(present)
	first := known
	for i := 0; i < len(after) && after[i].Answered < known.at; i++ {
		s := &after[i]
		short := func(node string) bool { l := s.Log(node); return l != nil && !l.AtLeast && l.End <= m.Offset }
		switch {
		case slices.ContainsFunc(s.Logs, func(l histories.ReplicaLog) bool { return l.End > m.Offset }):
			first = known // a replica may have it: some systems report their log ends late
		case first != known || s.Asked < present+termGap:
		case s.Leader == m.Node && short(m.Node) && e.undisturbed(m.Node, m.Call, s.Answered):
			first = absence{s.Answered, m.Node}
		case every(e.replicas, short):
			first = absence{at: s.Answered}
		}
	}
	return first
}

// onDisk reports whether a power loss cannot have taken m from a node: it dropped nothing of the
// partition, or the node had flushed beyond m.
func (e *logEvidence) onDisk(m *recorded.Send, s *histories.Strike, node string) bool {
	if files, measured := s.Dropped.Of(node, m.Part); measured && len(files) == 0 {
		return true
	}
	if m.Offset == histories.Unset || m.Return > s.From {
		return false
	}
	if before, _ := e.split(s.From + 1); len(before) > 0 {
		last := &before[len(before)-1]
		if l := last.Log(node); last.Asked >= m.Return && l != nil && l.Flushed != nil && *l.Flushed > m.Offset {
			return true
		}
	}
	return slices.ContainsFunc(s.Held, func(h histories.Held) bool {
		return h.Node == node && h.Part == m.Part && h.Flushed > m.Offset
	})
}
