package recorded

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/histories"
)

// completeSampledLeaders names the leader in the samples of a system without epochs in which two nodes
// claimed to lead. Older versions left such a sample empty. A follower may forward writes, so an
// acknowledgement counts only if it came from the node that the samples show as the next leader.
func (v indexer) completeSampledLeaders() {
	isEmpty := func(o histories.Observation) bool {
		return o.Leader == "" && !o.Leaderless && len(o.Logs) == len(o.Leaders())
	}
	for part, samples := range v.Events.Observations {
		if slices.ContainsFunc(samples, hasEpoch) || !slices.ContainsFunc(samples, isEmpty) {
			continue
		}
		acks, nextLeader := v.acknowledgedWrites(part), ""
		for i := len(samples) - 1; i > 0; i-- {
			o, previous := &samples[i], samples[i-1]
			if !isEmpty(*o) {
				nextLeader = o.Leader
				continue
			}
			last := sort.Search(len(acks), func(j int) bool { return acks[j].at > o.Answered }) - 1
			isRecent := last >= 0 && acks[last].at > previous.Answered
			if isRecent && isEmpty(previous) && acks[last].node == nextLeader {
				o.Leader = nextLeader
			}
		}
	}
}

type acknowledgement struct {
	at   int64
	node string
}

// acknowledgedWrites returns a partition's acknowledgements in order of time.
func (v indexer) acknowledgedWrites(part int32) (all []acknowledgement) {
	for op := range v.WalkOps() {
		if isWrite(op) && op.Type == histories.OK && op.Part == part {
			all = append(all, acknowledgement{op.Time, op.Node})
		}
	}
	return all
}
