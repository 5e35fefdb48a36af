package recorded

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

// Never is the Return of what did not return, or returned without saying what happened.
const Never = histories.Never

// Between returns the strikes that were on at some time within [from, to], ns.
func (v *Run) Between(from, to int64) []histories.Strike {
	return slices.DeleteFunc(slices.Clone(v.Strikes), func(s histories.Strike) bool { return s.From > to || s.To < from })
}

// Recovered reports whether the harness noted last that the cluster was well again.
func (v *Run) Recovered() bool {
	n := v.Events.Recovery()
	return n != nil && n.Err == ""
}

// Unwell reports whether the harness noted last that the cluster was not well again.
func (v *Run) Unwell() bool { return v.Events.Recovery() != nil && !v.Recovered() }

// OrSystem names a node for people; where nobody knows which one it was, it is the system.
func OrSystem(node string) string { return cmp.Or(node, "the system") }

// Damaged reports whether a strike of one of the harms hit a replica of p. Failed reads damage
// nothing.
func (v *Run) Damaged(p *Part, harms ...histories.Harm) bool {
	return v.Timeline.Any(timeline.Ever(), timeline.Damaging(harms...), func(s *histories.Strike) bool { return v.Hit(p, s) })
}

// Hit reports whether a strike hit a node that may have a replica of p. Any node may where nobody
// said who has one, and a strike without nodes may have hit all.
func (v *Run) Hit(p *Part, s *histories.Strike) bool {
	members := v.Members(p)
	return len(s.Nodes) == 0 || len(members) == 0 || timeline.On(members...)(s)
}

// Unreadable returns the leader of p if a flipped bit in its log kept everybody from reading p to
// its end; otherwise "". If no leader could start again, the group's last leader counts.
func (v *Run) Unreadable(p *Part) (leader string) {
	lead := p.Leader
	if lead == "" {
		lead = v.Events.LeaderAt(histories.GroupOf(p.ID, len(v.Events.Groups())), Never)
	}
	if p.Truth.Known || !v.Flipped(lead) {
		return ""
	}
	return lead
}

// StandIn returns the node with the longest complete scan of p, if the cluster has recovered and
// the leader is Unreadable. Its log then tells what p holds. Otherwise it returns "".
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

// Flipped reports whether a bit of the log of a node flipped and is still there, so that the node
// may refuse to be scanned.
func (v *Run) Flipped(node string) bool {
	unrepaired := func(s *histories.Strike) bool { return v.Events.BitsOf(s, node) == Never }
	return node != "" && v.Timeline.Any(timeline.Ever(), timeline.Harming(histories.HarmBits), timeline.On(node), unrepaired)
}

// Elsewhere reports whether p, though it is Unreadable, has kept everything that anybody knew of:
// each message that was acknowledged ok, or read by a client, is in some replica's log. What is in
// none of them may still be in the log that cannot be read.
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
		return slices.ContainsFunc(v.Reads[i].Msgs, func(m histories.Message) bool { return !held[m.Value] })
	})
}

// Members returns the nodes that have a replica of p: those of its group, as noted, and those whose
// scan was asked for.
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
