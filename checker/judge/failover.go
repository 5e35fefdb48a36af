package judge

import (
	"cmp"
	"slices"
	"time"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
)

// failoverLag is how long after a heal a new leader is still attributed to the fault, in ns.
const failoverLag = int64(10 * time.Second)

// removesLeader reports whether a fault was meant to make a leader unavailable. A partial network
// partition need not.
func removesLeader(s *histories.Strike) bool {
	const unavailable = histories.Crashes | histories.Restarts | histories.Freezes | histories.CutsNetwork
	return !s.Missed && s.Links == nil && s.Traits.Has(histories.TargetsLeader) && s.Traits.Has(unavailable)
}

// failoverOf reports whether another node took over from the leader that the i-th fault injection
// made unavailable. It uses the periodic observations of each partition's leader. It returns nil if
// the fault did not target a leader, was not healed, or affected no observed leader.
func failoverOf(events *histories.Events, i int) (failover *bool) {
	s := &events.Strikes[i]
	if !removesLeader(s) || !s.Healed() {
		return nil
	}
	until := s.To + failoverLag
	for j := i + 1; j < len(events.Strikes) && events.Strikes[j].From < until; j++ {
		if next := &events.Strikes[j]; next.From >= s.To && !next.Missed {
			until = next.From
		}
	}
	for _, samples := range events.Observations {
		leader, replaced := "", false
		for k := range samples {
			switch o := &samples[k]; {
			case o.Asked <= s.From:
				leader = cmp.Or(o.Leader, leader)
			case o.Asked <= until && o.Leader != "" && !slices.Contains(s.Nodes, o.Leader):
				replaced = true
			}
		}
		if !slices.Contains(s.Nodes, leader) {
			continue
		}
		if replaced {
			return new(true)
		}
		failover = new(false)
	}
	return failover
}

// untestedFailover returns a caveat if there were leader faults, but none caused a failover.
func untestedFailover(faults []FaultRecord) []string {
	count := 0
	for i := range faults {
		switch failover := faults[i].Failover; {
		case failover == nil:
		case *failover:
			return nil
		default:
			count++
		}
	}
	if count == 0 {
		return nil
	}
	return []string{text.Count(count, "leader fault") + " caused no failover, so a change of leader was not tested"}
}
