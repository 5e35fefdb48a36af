package judge

// This file finds the periods that contract.Promise.StableLeaderReads covers.
//
// Samples show that a node stayed in one leader epoch, but not that its reads were fresh: a new
// leader's high watermark may lag, and a deposed leader keeps its epoch. Two acknowledgements rule
// out both. The one before a read shows that the high watermark had reached the leader's own epoch,
// and the one after it shows that the ISR still followed that leader.

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/epochs"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// stableLeaders has the tenures of each partition's stable leaders.
type stableLeaders map[int32]epochs.Tenures

func findStableLeaders(run *recorded.Run, exemptions contract.Contract) stableLeaders {
	stable := make(stableLeaders)
	permits := exemptions.List()
	for _, p := range run.Parts {
		if !mayLoseMessages(permits, p.ID) {
			led := epochs.Of(run.Events.Observations[p.ID], run.Timeline)
			stable[p.ID] = narrowToAcks(run, p, led.ConfirmedTenures(reopensLog))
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
	return node != "" && s[part].LeaderThroughout(timeline.Between(call, done)) == node
}

// reopensLog selects the faults after which a leader may have loaded an older high watermark.
func reopensLog(s *histories.Strike) bool {
	affectsDisk := s.Harm != histories.HarmNone && s.Harm != histories.HarmLeadership
	return affectsDisk || s.Has(histories.Crashes|histories.Restarts|histories.StopsCleanly|histories.Unclassified)
}

// narrowToAcks limits each tenure to the time between the sends that its leader received and fully
// acknowledged within it, and drops the tenures that become empty. Equal times prove no order, so
// all bounds are exclusive.
func narrowToAcks(run *recorded.Run, p *recorded.Part, tenures epochs.Tenures) epochs.Tenures {
	narrowed := slices.Clone(tenures)
	for i := range narrowed {
		narrowed[i].Interval = timeline.Between(histories.Never, 0)
	}
	for _, index := range p.Sends {
		s := &run.Sends[index]
		if !s.Full() {
			continue
		}
		if i := tenures.Enclosing(timeline.Between(s.Call-1, s.Return+1)); i >= 0 && tenures[i].Leader == s.Node {
			narrowed[i].From = min(narrowed[i].From, s.Return+1)
			narrowed[i].To = max(narrowed[i].To, s.Call-1)
		}
	}
	return slices.DeleteFunc(narrowed, func(t epochs.Tenure) bool { return t.From > t.To })
}
