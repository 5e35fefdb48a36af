package recorded

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// Never is the Return time of an operation that did not complete, or whose outcome is unknown.
const Never = histories.Never

// Recovered reports whether the harness recorded that the cluster became healthy after the faults.
func (v *Run) Recovered() bool {
	n := v.Events.Recovery()
	return n != nil && n.Err == ""
}

// Unwell reports whether the harness recorded that the cluster failed to recover. If it recorded no
// outcome, both Recovered and Unwell are false.
func (v *Run) Unwell() bool { return v.Events.Recovery() != nil && !v.Recovered() }

// OrSystem returns node, or "the system" if the node is unknown. It is for explanations.
func OrSystem(node string) string { return cmp.Or(node, "the system") }

// Damaged reports whether a fault did one of the given kinds of damage, such as wiping a disk, to a
// replica of p. Faults that only fail reads do not count.
func (v *Run) Damaged(p *Part, harms ...histories.Harm) bool {
	return v.Timeline.Any(timeline.Ever(), timeline.Damaging(harms...), func(s *histories.Strike) bool { return v.Hit(p, s) })
}

// Hit reports whether a fault affected a node that may have a replica of p. It is true if the
// replicas are unknown, or if the fault names no nodes.
func (v *Run) Hit(p *Part, s *histories.Strike) bool {
	members := v.Members(p)
	return len(s.Nodes) == 0 || len(members) == 0 || timeline.On(members...)(s)
}

// Unreadable returns the leader of p if corruption in its log prevented every complete read of p,
// and otherwise "". If no leader could restart, it uses the replication group's last leader.
func (v *Run) Unreadable(p *Part) (leader string) {
	lead := p.Leader
	if lead == "" {
		lead = v.Events.LeaderAt(histories.GroupOf(p.ID, len(v.Events.Groups())), Never)
	}
	if p.FinalLog.Known || !v.Flipped(lead) {
		return ""
	}
	return lead
}

// StandIn returns the node whose log substitutes for that of an Unreadable leader: the one with the
// longest log among the replicas that were read directly (scanned) to their end. It returns "" if
// the leader is readable, or the cluster has not recovered.
func (v *Run) StandIn(p *Part) (node string) {
	if !v.Recovered() || v.Unreadable(p) == "" {
		return ""
	}
	end := int64(histories.Unset)
	for _, c := range p.Scans {
		if c.Complete && c.End > end {
			node, end = c.Node, c.End
		}
	}
	return node
}

// Flipped reports whether a node's log has unrepaired corruption (a flipped bit), so that scans of
// the node may fail.
func (v *Run) Flipped(node string) bool {
	unrepaired := func(s *histories.Strike) bool { return v.Events.BitsOf(s, node) == Never }
	return node != "" && v.Timeline.Any(timeline.Ever(), timeline.Harming(histories.HarmBits), timeline.On(node), unrepaired)
}

// Elsewhere reports whether the leader of p is Unreadable, but all known messages survive in the
// scanned replicas. A message is known if it was acknowledged ok or read by a client. A message
// that no scan returned may still be in the unreadable log.
func (v *Run) Elsewhere(p *Part) bool {
	if v.Unreadable(p) == "" {
		return false
	}
	held := make(map[int64]bool)
	for _, c := range p.Scans {
		v.Each(c, func(m histories.Message, _ *Read) { held[m.Value] = true })
	}
	return !slices.ContainsFunc(p.Sends, func(s int32) bool {
		return v.Sends[s].Type == histories.OK && !v.Sends[s].Removed && !held[v.Sends[s].Value]
	}) && !slices.ContainsFunc(p.Reads, func(i int32) bool {
		return slices.ContainsFunc(v.Reads[i].Msgs, func(m histories.Message) bool {
			s := v.SendOf(m.Value)
			isRemoved := m.Offset < p.Start || s >= 0 && v.Sends[s].Removed
			return !held[m.Value] && !isRemoved
		})
	})
}

// Members returns the nodes that have a replica of p: the recorded members of its replication
// group, and the nodes on which a scan was attempted.
func (v *Run) Members(p *Part) []string {
	groups := v.Events.Groups()
	members := slices.Clone(groups[histories.GroupOf(p.ID, len(groups))])
	for _, n := range p.Tried {
		if !slices.Contains(members, n) {
			members = append(members, n)
		}
	}
	return members
}

// WorkloadOver returns an index after which the workload's clients have stopped. It is LoadOver, unless they
// continued through a closing crash.
func (v *Run) WorkloadOver() int64 {
	if hasClosingCrash := v.FaultsOver > v.LoadOver; hasClosingCrash {
		return v.FinalPhase
	}
	return v.LoadOver
}

// IsClosing reports whether a fault is a step of the closing crash, which is the only episode after the load.
func (v *Run) IsClosing(s *histories.Strike) bool { return s.Episode != 0 && s.Inject > v.LoadOver }
