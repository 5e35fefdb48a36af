package judge

// This file finds the periods that contract.Promise.StableLeaderReads covers.
//
// Samples show that a node stayed in one leader epoch, but not that its reads were fresh: a new
// leader's high watermark may lag, and a deposed leader keeps its epoch. Two acknowledgements rule
// out both. The one before a read shows that the high watermark had reached the leader's own epoch,
// and the one after it shows that the ISR still followed that leader.

import (
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// leaderPeriod is a period in which a node led a partition. Times are in ns.
type leaderPeriod struct {
	node        string
	from, until int64
}

// stableLeaders has the disjoint periods of each partition's stable leaders, in order of time.
type stableLeaders map[int32][]leaderPeriod

func findStableLeaders(run *recorded.Run, exemptions contract.Contract) stableLeaders {
	stable := make(stableLeaders)
	permits := exemptions.List()
	for _, p := range run.Parts {
		if !mayLoseMessages(permits, p.ID) {
			stable[p.ID] = narrowToAcks(run, p, sampledEpochs(run, p.ID))
		}
	}
	return stable
}

// mayLoseMessages reports whether an exemption covers a loss in a partition at any time.
func mayLoseMessages(permits []contract.Permit, part int32) bool {
	return slices.ContainsFunc(permits, func(p contract.Permit) bool { return p.Class == checker.LostWrite && !p.Spares(part) })
}

// covers implements contract.Terms.StableLeader.
func (s stableLeaders) covers(part int32, node string, call, done int64) bool {
	_, found := enclosingPeriod(s[part], node, call, done)
	return found
}

// enclosingPeriod finds the period of a node that contains a whole request.
func enclosingPeriod(periods []leaderPeriod, node string, call, done int64) (index int, found bool) {
	i := sort.Search(len(periods), func(i int) bool { return periods[i].until > done })
	return i, i < len(periods) && periods[i].node == node && periods[i].from < call
}

// sampledEpochs returns the periods between samples in which a leader itself confirmed one epoch.
// A period ends if the leader may have reopened its log, and so loaded an older high watermark.
func sampledEpochs(run *recorded.Run, part int32) (periods []leaderPeriod) {
	reopensLog := func(s *histories.Strike) bool {
		affectsDisk := s.Harm != histories.HarmNone && s.Harm != histories.HarmLeadership
		return affectsDisk || s.Has(histories.Crashes|histories.Restarts|histories.StopsCleanly|histories.Unclassified)
	}
	var last *histories.Observation
	samples := run.Events.Observations[part]
	for i := range samples {
		o := &samples[i]
		if o.Epoch == nil || o.Log(o.Leader) == nil {
			continue
		}
		sameEpoch := last != nil && last.Leader == o.Leader && *last.Epoch == *o.Epoch
		if !sameEpoch || run.Timeline.Any(timeline.Between(last.Asked, o.Answered), timeline.On(o.Leader), reopensLog) {
			periods = append(periods, leaderPeriod{node: o.Leader, from: o.Answered})
		}
		periods[len(periods)-1].until = o.Asked
		last = o
	}
	return periods
}

// narrowToAcks limits each period to the time between the sends that its leader received and fully
// acknowledged within it, and drops the periods that become empty.
func narrowToAcks(run *recorded.Run, p *recorded.Part, periods []leaderPeriod) []leaderPeriod {
	narrowed := make([]leaderPeriod, len(periods))
	for i := range periods {
		narrowed[i] = leaderPeriod{node: periods[i].node, from: histories.Never}
	}
	for _, index := range p.Sends {
		s := &run.Sends[index]
		if i, found := enclosingPeriod(periods, s.Node, s.Call, s.Return); found && s.Full() {
			narrowed[i].from = min(narrowed[i].from, s.Return)
			narrowed[i].until = max(narrowed[i].until, s.Call)
		}
	}
	return slices.DeleteFunc(narrowed, func(period leaderPeriod) bool { return period.from >= period.until })
}
