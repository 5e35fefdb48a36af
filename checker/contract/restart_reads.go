package contract

// This file has the rule for a leader that hides a write until it is replicated, but forgets that
// wait when it restarts.

import (
	"slices"

	"github.com/assay-project/assay/histories"
)

// Restart is the restart of one node. The zero value stands for none.
type Restart struct {
	Node        string
	From, Until int64 // ns: its process ended at From or later, and ran again by Until
}

// MayHaveRevealed reports whether the restart can have made a write visible. The write was sent at
// one time (ns), and first read from a node at another.
func (r Restart) MayHaveRevealed(sent int64, readFrom string, firstRead int64) bool {
	return readFrom == r.Node && sent <= r.Until && firstRead >= r.From
}

// UncommittedAfterRestart is the rule of a system whose restarted leader serves the unacknowledged
// writes in its log before any follower has them. The next failover may roll those reads back. It
// allows no loss of an acknowledged write, or of one that was already read before the restart.
func UncommittedAfterRestart(f Facts) (all []Permit) {
	for i := range f.Strikes {
		s := &f.Strikes[i]
		for _, node := range s.Nodes {
			if s.Spares || !s.Led && !f.wasSampledAsLeader(node, s.From) {
				continue
			}
			replaced := f.replacedAt(node, s.From)
			if replaced == histories.Never {
				continue
			}
			untilFailover := Span{Group: AnyGroup, From: s.From, Until: f.leadershipSettledAt(max(replaced, s.Until))}
			for _, p := range uncommittedAfterRestart.Permits([]Span{untilFailover}) {
				p.Restart = Restart{Node: node, From: s.From, Until: s.Until}
				all = append(all, p)
			}
		}
	}
	return all
}

// wasSampledAsLeader reports whether the last sample of some partition before a time names a node as its leader.
func (f *Facts) wasSampledAsLeader(node string, at int64) bool {
	for _, samples := range f.Observations {
		for _, o := range slices.Backward(samples) {
			if o.Answered > at || o.Leader == "" {
				continue
			}
			if o.Leader == node {
				return true
			}
			break
		}
	}
	return false
}

// replacedAt returns when another node than the given one was first known to lead after a time, or
// histories.Never. In a run that records no leaders, that may have been at once.
func (f *Facts) replacedAt(node string, after int64) int64 {
	if len(f.Promotions) == 0 && len(f.Observations) == 0 && !f.singleNode {
		return after
	}
	first := int64(histories.Never)
	for _, p := range f.Promotions {
		if p.Done >= after && p.Leader != node {
			first = min(first, p.Done)
		}
	}
	for _, samples := range f.Observations {
		showsSuccessor := func(o histories.Observation) bool { return o.Asked >= after && o.Leader != "" && o.Leader != node }
		if i := slices.IndexFunc(samples, showsSuccessor); i >= 0 {
			first = min(first, samples[i].Answered)
		}
	}
	return first
}
