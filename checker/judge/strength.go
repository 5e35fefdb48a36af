package judge

import (
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/judge/internal/losses"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// writeTally counts the writes of a run, and of each episode.
type writeTally struct {
	Strength
	episodeEnds []*histories.Noted
	byEpisode   map[int]EpisodeWrites
}

// computeStrength measures how much durability the run tested. It counts the acknowledged writes,
// and those that are protected, meaning that their loss would have been detected and reported as a
// violation.
func (j *Judgement) computeStrength() (Strength, map[int]EpisodeWrites) {
	s := writeTally{byEpisode: make(map[int]EpisodeWrites)}
	for i := range j.Anomalies {
		if a := &j.Anomalies[i]; a.Class == checker.LostWrite && a.Doubtful {
			s.LostInDoubt += a.Count
		}
	}
	var lost recorded.Grid[bool] // by value
	for a := range j.Report.All() {
		if a.Class == checker.LostWrite && len(a.Values) > 0 {
			*lost.At(a.Values[0]) = true
		}
	}
	f := j.facts
	for i := range f.run.Events.Notes {
		if n := &f.run.Events.Notes[i]; n.Note == histories.NoteEpisode {
			s.episodeEnds = append(s.episodeEnds, n)
		}
	}
	s.ExposedTransactions = f.countExposedTransactions()
	if len(f.run.Sends) > 0 {
		f.countSends(&s, &lost)
	} else {
		f.countWrites(&s, &lost, len(j.Report.Reasons()) == 0)
	}
	return s.Strength, s.byEpisode
}

// countWrite adds one acknowledged write, whose loss would be the anomaly a.
func (f *runFacts) countWrite(s *writeTally, readBack bool, a *checker.Anomaly, c contract.Case) {
	s.Acknowledged++
	if !readBack {
		s.Unread++
		return
	}
	var episode int // 0 after the last one
	if i := sort.Search(len(s.episodeEnds), func(i int) bool { return s.episodeEnds[i].Time >= c.Acked }); i < len(s.episodeEnds) {
		episode = s.episodeEnds[i].Episode
	}
	writes := s.byEpisode[episode]
	switch isForbidden := f.losses.Protected(f.run.SendOf(a.Values[0]), c); {
	case isForbidden && f.causedByWorkload(a) == "":
		s.Protected++
		writes.Protected++
	case !isForbidden && c.Ack == contract.AckFull:
		writes.Exempt++
	}
	s.byEpisode[episode] = writes
}

// countSends counts the messages of a log. They are read back by the final read of their partition.
func (f *runFacts) countSends(s *writeTally, lost *recorded.Grid[bool]) {
	a := checker.Anomaly{Class: checker.LostWrite, Values: []int64{0}, Offsets: []int64{0}}
	for _, part := range f.run.Parts {
		for _, i := range part.Sends {
			m := &f.run.Sends[i]
			if m.Type != histories.OK || m.Removed && m.Txn != 0 && f.guarantee.Compacts {
				continue
			}
			if m.Removed && !lost.Get(m.Value) {
				s.Acknowledged++
				s.Removed++
				continue
			}
			a.Part, a.Values[0], a.Offsets[0] = m.Part, m.Value, m.Offset
			f.countWrite(s, part.FinalLog.Known && m.Done < part.FinalLog.Began, &a, f.lossCase(m))
		}
	}
}

// lossCase describes the loss of a message that the final read would reveal.
func (f *runFacts) lossCase(m *recorded.Send) contract.Case {
	part := f.run.Part(m.Part)
	return contract.Case{
		Group: f.losses.Group(m.Part), Began: m.Call, Acked: m.Return, Ack: contract.AckOf(m.Acks), Seen: max(part.Asked.To, part.FinalLog.At),
	}
}

// mayLoseRemovedWrite reports whether an exemption would have covered the loss of a removed message.
func (f *runFacts) mayLoseRemovedWrite() bool {
	for i := range f.run.Sends {
		if m := &f.run.Sends[i]; m.Type == histories.OK && m.Removed && !f.losses.Protected(int32(i), f.lossCase(m)) {
			return true
		}
	}
	return false
}

// countWrites counts the writes to queues and registers. A write counts as read back if an
// operation returned its value, or a checker reported it lost. If any checker was inconclusive, no
// write counts as read back.
func (f *runFacts) countWrites(s *writeTally, lost *recorded.Grid[bool], decided bool) {
	type write struct{ value, call, acked int64 }
	var writes []write
	checked, end, indeterminateDequeues := make(map[int64]bool), int64(0), int64(0)
	for inv, done := range f.run.Walk() {
		if inv.F == histories.Dequeue && (done == nil || done.Type == histories.Info) {
			indeterminateDequeues++
		}
		if done == nil || done.Type != histories.OK && done.Type != histories.Weak {
			continue
		}
		end = max(end, done.Time)
		switch inv.F {
		case histories.Dequeue, histories.Get:
			checked[done.Value] = true
		case histories.CAS:
			checked[inv.From] = true
		case histories.Final: // of a compacted topic
			for _, m := range done.Msgs {
				checked[m.Value] = true
			}
		}
		if done.Type == histories.OK && losses.IsWrite(inv) {
			writes = append(writes, write{inv.Value, inv.Time, done.Time})
		}
	}
	a := checker.Anomaly{Class: checker.LostWrite, Values: []int64{0}}
	for _, w := range writes {
		a.Values[0] = w.value
		isChecked := checked[w.value] || lost.Get(w.value)
		f.countWrite(s, decided && isChecked, &a, contract.Case{
			Began: w.call, Acked: w.acked, Seen: end, Ack: contract.AckFull,
		})
	}
	// A dequeue with an unknown outcome explains one missing message, which may be a protected one.
	s.Protected = max(0, s.Protected-max(0, indeterminateDequeues-s.Unread))
}
