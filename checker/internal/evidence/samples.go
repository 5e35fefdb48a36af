package evidence

import (
	"iter"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/internal/intervals"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
)

// sampleIndex holds the samples of one partition.
type sampleIndex struct {
	*epochs.History
	Tenures epochs.Tenures
	// SampledReplicas has every node that a sample listed as a replica. LastReplicas has those of the
	// last sample that listed any.
	SampledReplicas, LastReplicas []string
	// LastEpoch is the epoch after all faults; histories.Unset if it was not observed.
	LastEpoch int64

	// These are parallel to Samples.
	nextLeader []int32         // the next sample with another Leader
	nextChange []int32         // the next sample with another state; see sameState
	highestEnd intervals.Index // the highest log end offset of any replica
	leaderEnd  intervals.Index // the exact log end offset of the leader
}

// ExactEnd returns a node's log end offset in a sample, unless the sample has only a lower bound.
func ExactEnd(s *histories.Observation, node string) (end int64, ok bool) {
	if log := s.Log(node); log != nil && !log.AtLeast {
		return log.End, true
	}
	return 0, false
}

func indexSamples(run *recorded.Run, p *recorded.Part) sampleIndex {
	x := sampleIndex{History: epochs.Of(run.Events.Observations[p.ID], run.Timeline), LastEpoch: histories.Unset}
	x.Tenures = x.SampledTenures(checker.Fenced)
	faultsEnd := run.LoadEnd
	for i := range run.Strikes {
		faultsEnd = max(faultsEnd, run.Strikes[i].To)
	}
	newest := int64(histories.Unset)
	for i := range x.Samples {
		s := &x.Samples[i]
		x.addReplicas(s)
		if s.Epoch != nil {
			newest = max(newest, *s.Epoch)
			if s.Asked >= faultsEnd && s.Leader != "" && s.Leader == p.Leader {
				x.LastEpoch = newest
			}
		}
	}
	if x.LastEpoch != newest {
		x.LastEpoch = histories.Unset
	}
	x.nextLeader = x.nextUnlike(func(a, b *histories.Observation) bool { return a.Leader == b.Leader })
	x.nextChange = x.nextUnlike(sameState)
	x.highestEnd = intervals.New(len(x.Samples), func(i int) intervals.Interval {
		highest := int64(histories.Unset)
		for _, log := range x.Samples[i].Logs {
			highest = max(highest, log.End)
		}
		return intervals.At(highest)
	})
	x.leaderEnd = intervals.New(len(x.Samples), func(i int) intervals.Interval {
		if end, ok := ExactEnd(&x.Samples[i], x.Samples[i].Leader); ok {
			return intervals.At(end)
		}
		return intervals.None()
	})
	return x
}

func (x *sampleIndex) addReplicas(s *histories.Observation) {
	for _, node := range s.Replicas {
		x.LastReplicas = s.Replicas
		if !slices.Contains(x.SampledReplicas, node) {
			x.SampledReplicas = append(x.SampledReplicas, node)
		}
	}
}

// nextUnlike returns, for each sample, the position of the next one that differs from it.
func (x *sampleIndex) nextUnlike(same func(a, b *histories.Observation) bool) []int32 {
	next := make([]int32, len(x.Samples))
	for i := range slices.Backward(next) {
		next[i] = int32(i + 1)
		if i+1 < len(next) && same(&x.Samples[i], &x.Samples[i+1]) {
			next[i] = next[i+1]
		}
	}
	return next
}

// sameState reports whether two samples have the same leader and epoch, and exact log ends for the
// same nodes.
func sameState(a, b *histories.Observation) bool {
	sameEpoch := a.Epoch == b.Epoch || (a.Epoch != nil && b.Epoch != nil && *a.Epoch == *b.Epoch)
	sameLogs := slices.EqualFunc(a.Logs, b.Logs, func(a, b histories.ReplicaLog) bool {
		return a.Node == b.Node && a.AtLeast == b.AtLeast
	})
	return a.Leader == b.Leader && a.Leaderless == b.Leaderless && sameEpoch && sameLogs
}

// position returns how many samples were received before a time.
func (x *sampleIndex) position(t int64) int { return len(x.SamplesBefore(t)) }

// states yields the samples at the positions [from, to) that were requested at or after a time. It
// skips those that have the state of the previous one.
func (x *sampleIndex) states(from, to int, askedFrom int64) iter.Seq[*histories.Observation] {
	return func(yield func(*histories.Observation) bool) {
		for i := from; i < to; {
			switch s := &x.Samples[i]; {
			case s.Asked < askedFrom:
				i++
			case yield(s):
				i = int(x.nextChange[i])
			default:
				return
			}
		}
	}
}

// LeaderChanged reports whether another leader, no leader or a second epoch was observed between
// two times.
func (x *sampleIndex) LeaderChanged(leader string, from, to int64) bool {
	var epoch *int64
	for s := range x.states(x.position(from), len(x.Samples), from) {
		if s.Answered > to {
			break
		}
		otherLeader := leader != "" && s.Leader != "" && s.Leader != leader
		otherEpoch := epoch != nil && s.Epoch != nil && *s.Epoch != *epoch
		if s.Leaderless || otherLeader || otherEpoch {
			return true
		}
		epoch = s.Epoch
	}
	return false
}

// SamplesAround returns the last sample that was received before a period, and the first that was requested
// after it. An empty sample at the start or the end of time stands for a missing one.
func (x *sampleIndex) SamplesAround(from, to int64) (before, after histories.Observation) {
	after = histories.Observation{Asked: histories.Never, Answered: histories.Never}
	if n := x.position(from); n > 0 {
		before = x.Samples[n-1]
	}
	later := x.SamplesFrom(to)
	if i := slices.IndexFunc(later, func(s histories.Observation) bool { return s.Asked >= to }); i >= 0 {
		after = later[i]
	}
	return before, after
}

// KeptSameEpoch reports whether a node was seen to lead the same epoch before and after a period.
func (x *sampleIndex) KeptSameEpoch(leader string, from, to int64) bool {
	first, last := x.SamplesAround(from, to)
	return first.Leader == leader && last.Leader == leader && first.Epoch != nil && last.Epoch != nil &&
		*first.Epoch == *last.Epoch
}

// EpochAt returns the epoch in which m's node was seen to lead just before m was sent.
func (x *sampleIndex) EpochAt(m *recorded.Send) (epoch int64, ok bool) {
	before := x.SamplesBefore(m.Call)
	if n := len(before); n > 0 && before[n-1].Epoch != nil && before[n-1].Leader == m.Node && m.Offset != histories.Unset {
		return *before[n-1].Epoch, true
	}
	return 0, false
}

// StatesWithout yields the samples that were received in [from, to), after the last one in which a
// replica had reached an offset. It skips those requested before askedFrom, and those that differ
// from the previous one only in their offsets.
func (x *sampleIndex) StatesWithout(offset, from, to, askedFrom int64) iter.Seq[*histories.Observation] {
	first, end := x.position(from), x.position(to)
	reached := x.highestEnd.Last(first, end, intervals.From(offset+1))
	return x.states(max(first, reached+1), end, askedFrom)
}

// LeaderSampledWithout returns the first sample in which the node that acknowledged m lacked it,
// although every sample since named that node as the leader. It returns nil if there is none.
func (x *sampleIndex) LeaderSampledWithout(m *recorded.Send) *histories.Observation {
	from := x.position(m.Return)
	if from == len(x.Samples) || x.Samples[from].Leader != m.Node {
		return nil
	}
	for i := range x.leaderEnd.All(from, int(x.nextLeader[from]), intervals.UpTo(m.Offset)) {
		if x.Samples[i].Asked > m.Return {
			return &x.Samples[i]
		}
	}
	return nil
}
