package losses

// This file argues from samples: periodic snapshots of a partition's leader, leader epoch and
// replica log end offsets.

import (
	"slices"

	"github.com/assay-project/assay/checker/internal/evidence"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// epochFate summarizes what became of the log of one leader epoch.
type epochFate struct {
	// reusedOffsets means that its leader kept the epoch after it returned from a fault that can
	// destroy data, and so may have used some offsets twice.
	reusedOffsets bool
	// successors has the lowest start offset of each later leader's terms. It is nil unless every
	// later epoch was observed.
	successors map[string]int64
}

func (e *logEvidence) fateOf(epoch int64) *epochFate {
	if e.epochs[epoch] == nil {
		e.epochs[epoch] = &epochFate{reusedOffsets: e.leaderDamagedIn(epoch), successors: e.successorsOf(epoch)}
	}
	return e.epochs[epoch]
}

func (e *logEvidence) leaderDamagedIn(epoch int64) bool {
	t, began := e.Epochs[epoch], int64(0)
	if previous := e.Epochs[epoch-1]; previous != nil {
		began = previous.LastSeen
	}
	for s := range e.faultsNear(began, t.LastSeen) {
		healedInEpoch := s.To >= began && s.To <= t.LastSeen
		if healedInEpoch && slices.Contains(s.Nodes, t.Leader) && costsReplica(s, t.Leader) {
			return true
		}
	}
	return false
}

func (e *logEvidence) successorsOf(epoch int64) map[string]int64 {
	starts := make(map[string]int64)
	for epoch++; epoch <= e.LastEpoch; epoch++ {
		t := e.Epochs[epoch]
		if t == nil {
			return nil
		}
		if lowest, known := starts[t.Leader]; !known || t.Start < lowest {
			starts[t.Leader] = t.Start
		}
	}
	return starts
}

// hasMessage reports whether a node acknowledged, served or replicated m, and no fault damaged it
// since.
func (e *logEvidence) hasMessage(node string, m *recorded.Send) bool {
	if node == "" || e.damagedSince(node, m.Call) {
		return false
	}
	if node == m.Node || e.Served(node, m.Value) {
		return true
	}
	epoch, ok := e.EpochAt(m)
	return ok && e.Epochs[epoch].LastSeen >= m.Return && e.Epochs[epoch].MatchOffsets[node] > m.Offset &&
		!e.fateOf(epoch).reusedOffsets
}

// heldEverywhere reports whether every replica holds m, so that it does not matter which one leads.
func (e *logEvidence) heldEverywhere(m *recorded.Send) bool {
	return len(e.replicas) == 1 || allMatch(e.replicas, func(node string) bool { return e.hasMessage(node, m) })
}

// heldByMajority reports whether m was acknowledged before a time, and most replicas hold it.
func (e *logEvidence) heldByMajority(m *recorded.Send, before int64) bool {
	holders := 0
	for _, node := range e.replicas {
		if e.hasMessage(node, m) {
			holders++
		}
	}
	return m.Return < before && 2*holders > len(e.replicas)
}

// heldBySuccessors reports whether every leader epoch after m's was observed, and its leader had m.
// If elections are clean, an epoch that starts above m's offset counts as proof that its leader had
// m.
func (e *logEvidence) heldBySuccessors(m *recorded.Send, clean bool) bool {
	epoch, ok := e.EpochAt(m)
	if !ok || e.LastEpoch == histories.Unset || e.Epochs[e.LastEpoch].LastSeen < m.Return {
		return false
	}
	// If the leader used some offsets twice, a successor may have another message at m's offset.
	fate := e.fateOf(epoch)
	if fate.successors == nil || (fate.reusedOffsets && e.damagedSince(m.Node, m.Call)) {
		return false
	}
	sendTerm, previous := e.Epochs[epoch], e.Epochs[epoch-1]
	for leader, startOffset := range fate.successors {
		// The previous leader has its own tail at that offset, until it follows m's leader.
		_, followed := sendTerm.MatchOffsets[leader]
		divergentTail := previous != nil && previous.Leader == leader && leader != sendTerm.Leader && !followed
		startedAbove := clean && startOffset > m.Offset && !divergentTail && !fate.reusedOffsets
		if !startedAbove && !e.hasMessage(leader, m) {
			return false
		}
	}
	return true
}

// firstShortLog looks for evidence of m's loss between lastSeen and known.at. It returns the first
// sample in which the log ended before m, either on every replica, or on m's leader while no fault
// can have deposed it. If there is no such sample, it returns known.
func (e *logEvidence) firstShortLog(m *recorded.Send, lastSeen int64, known absence) absence {
	// Some systems report their log ends late, so only the samples after the last long log count.
	for s := range e.StatesWithout(m.Offset, lastSeen, known.at, lastSeen+maxSameTermGap) {
		short := func(node string) bool {
			_, exact := evidence.ExactEnd(s, node)
			return exact
		}
		if s.Leader == m.Node && short(m.Node) && e.isLeaderUndisturbed(m.Node, m.Call, s.Answered) {
			return absence{s.Answered, m.Node}
		}
		if allMatch(e.replicas, short) {
			return absence{at: s.Answered}
		}
	}
	return known
}

// wasFlushed reports whether m is certain to have survived a power loss on a node: no data of the
// partition was dropped, or the node had flushed beyond m.
func (e *logEvidence) wasFlushed(m *recorded.Send, s *histories.Strike, node string) bool {
	if files, measured := s.Dropped.Of(node, m.Part); measured && len(files) == 0 {
		return true
	}
	// After a failed fsync, a later one succeeds without writing its data. So only a flushed offset
	// from before that failure counts.
	if failure := e.writeFailures.First(timeline.Between(m.Call, s.From), timeline.On(node)); failure != nil {
		s = failure
	}
	if m.Offset == histories.Unset || m.Return > s.From {
		return false
	}
	if before := e.SamplesBefore(s.From + 1); len(before) > 0 {
		last := &before[len(before)-1]
		if l := last.Log(node); last.Asked >= m.Return && l != nil && l.Flushed != nil && *l.Flushed > m.Offset {
			return true
		}
	}
	return slices.ContainsFunc(s.Held, func(h histories.Held) bool {
		return h.Node == node && h.Part == m.Part && h.Flushed > m.Offset
	})
}
