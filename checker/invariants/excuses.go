package invariants

import (
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/histories"
)

// This file has the ways in which each mode may give up a copy that a disk still has. See Kept.

// Chooser returns the choice by which a node begins to lead; nil: it leads by the normal rules.
type Chooser func(s *state, n *node, e *histories.NodeEvent) *choice

// choice is a decision to go on with a log that may lack committed entries.
type choice struct {
	at  int64 // ns
	why string
	// offered returns the last entry of a node's log, if the node answered. It is nil unless the
	// system had to pick the best log. took is the last entry of the one that it picked.
	offered func(o *node) *entry
	took    *entry
	by      any // the note or the entry that made it, which counts only once
}

// known reports whether an earlier leader of the group began with the same choice.
func (g *group) known(by any) bool {
	return slices.ContainsFunc(g.chosen, func(t *term) bool { return t.choice.by == by })
}

// ForcedPromote recognizes a promote that an operator forced.
func ForcedPromote() Chooser {
	return func(s *state, n *node, e *histories.NodeEvent) *choice {
		p := s.promoted(n.group.id, e.Epoch, e.Time)
		if p == nil || !p.Promote.Forced || n.group.known(p) {
			return nil
		}
		c := &choice{at: e.Time, by: p, why: chose("an operator forced a promote", n, e.Time)}
		if own := n.stated[e.Epoch]; !p.Promote.Named && own != nil && n.opened <= own.at {
			c.took, c.offered = n.before(e.Epoch), func(o *node) *entry {
				if q := o.answer(p); q != nil && (!q.joining || q.idle) {
					return last(q.log)
				}
				return nil
			}
		}
		return c
	}
}

// GoesOnAlone recognizes a member of a Raft group that an operator lets go on without the others.
// It begins an epoch with an entry that names nobody else.
func GoesOnAlone() Chooser {
	return func(s *state, n *node, e *histories.NodeEvent) *choice {
		x := last(n.log).electorate()
		if x == nil || !slices.Equal(x.voters, []string{n.name}) || n.group.known(x) {
			return nil
		}
		before := n.at(x.From)
		if before == nil || before.Epoch == x.Epoch {
			return nil // the others were removed one by one
		}
		members := before.electorate()
		return &choice{
			at: e.Time, by: x, took: before, why: chose("an operator let a node go on alone", n, x.Time),
			offered: func(o *node) *entry {
				if members == nil || !slices.Contains(members.voters, o.name) {
					return nil
				}
				return s.intact(o, e.Time)
			},
		}
	}
}

// OutOfSync recognizes a leader of a partition that was elected although it may not be in sync:
// uncleanly, if that is allowed, or after an operator's recovery. Controllers that were recovered
// may be wrong about who is in sync, until all replicas are in sync again.
func OutOfSync(unclean bool) Chooser {
	return func(s *state, n *node, e *histories.NodeEvent) *choice {
		a, g := n.assigned, n.group
		if a == nil {
			return nil
		}
		if unclean && a.unclean > 0 && !g.known(a.unclean) {
			return &choice{at: e.Time, by: a.unclean, why: chose("a replica that was not in sync was elected", n, e.Time)}
		}
		p := s.forced(g.inSync, e.Time)
		if p == nil && a.unclean > 0 { // an operator notes his elections after the last partition's
			p = s.forced(g.inSync, e.Time+returns)
		}
		if p == nil {
			return nil
		}
		c := &choice{at: e.Time, why: chose("a replica was elected after an operator's recovery", n, e.Time)}
		if a.unclean == e.Epoch && p.Promote.Epoch == e.Epoch && p.Node() == n.name && max(e.Time-p.Time, p.Time-e.Time) < noted {
			c.took, c.offered = last(n.log), func(o *node) *entry { return s.intact(o, e.Time) }
		}
		return c
	}
}

// noted is how long after it took effect an operator may note what he did.
const noted = int64(time.Second)

// effective returns the earliest time at which what an operator has noted took effect. A fault may
// have held the answer back.
func (s *state) effective(p *histories.Noted) int64 {
	at := p.Time - noted
	for i := range s.strikes {
		if k := &s.strikes[i]; k.Name == "hold" && k.Shape == "rare" && !k.Missed && (!k.Healed() || k.To >= p.Time-noted) {
			at = min(at, k.From)
		}
	}
	return at
}

// forced returns the last time within a span that an operator forced something; nil for never.
func (s *state) forced(from, to int64) *histories.Noted {
	for i := range slices.Backward(s.promotes) {
		if p := &s.promotes[i]; p.Promote.Forced && p.Time >= from && s.effective(p) <= to {
			return p
		}
	}
	return nil
}

// recovered reports whether a partition may be under controllers that an operator has recovered,
// and that know an older decision. That holds from the recovery until Kept has seen all replicas in
// sync again, and for whatever is compared with a time before. A leader may commit for a while
// before it hears of these controllers.
func (s *state) recovered(g *group, compared, now int64) bool {
	return s.forced(min(compared, g.inSync)-returns, now) != nil
}

// intact returns the last entry of a node's log, if no fault has touched its disk since it started.
func (s *state) intact(n *node, now int64) *entry {
	if n.failed || n.hollow() || s.moved(n, now) || s.struck([]string{n.name}, n.opened+1, now, destructive()...) {
		return nil
	}
	return last(n.log)
}

// Excuse returns why a node may lead without an entry that t committed, "" if it may not.
type Excuse func(s *state, t *term, n *node, x *entry, now int64) string

// LeadsOn excuses a leader that returns without its unflushed tail and leads on, if lossy says that
// a commit does not wait for its flush. It also excuses a flipped bit that looks like a torn write,
// if as many nodes were damaged as the entry had copies.
func LeadsOn(copies Copies, lossy bool) Excuse {
	return func(s *state, t *term, n *node, x *entry, now int64) string {
		k := s.hurt(n, x, now, destructive()...)
		if lossy && n == t.node && n.epoch == t.epoch && n.reopened.lost == 0 && k != nil && k.Harm != histories.HarmDisk {
			return fmt.Sprintf("the leader returned from %s without its unflushed tail, and led on [%s]", mishap(k), k)
		}
		if s.countHurt(n.group.nodes, x, now, histories.HarmBits) > 0 && s.countHurt(n.group.nodes, x, now, taking(lossy)...) >= copies.Nodes {
			return "a flipped bit looked like a torn write, and no other required copy was sound"
		}
		return ""
	}
}

// mishap names the kind of a destructive strike in a sentence.
func mishap(k *histories.Strike) string {
	if losesFile(k) {
		return "the loss of a file"
	}
	return map[histories.Harm]string{
		histories.HarmDisk: "a wipe", histories.HarmBits: "a flipped bit", histories.HarmUnsynced: "a power loss", histories.HarmWrites: "a disk failure",
	}[k.Harm]
}

// chose returns the reason of a choice, with the node and the time as its details.
func chose(what string, n *node, at int64) string {
	return fmt.Sprintf("%s [%s at %s]", what, n.name, histories.Seconds(at))
}

// taking returns the harms that can take a copy that was confirmed. lossy: it was not flushed.
func taking(lossy bool) []histories.Harm {
	if lossy {
		return []histories.Harm{histories.HarmDisk, histories.HarmBits, histories.HarmUnsynced}
	}
	return []histories.Harm{histories.HarmDisk, histories.HarmBits}
}

// countHurt returns how many of the nodes had an entry, and were struck with one of some harms.
func (s *state) countHurt(nodes []*node, x *entry, now int64, harms ...histories.Harm) (count int) {
	for _, n := range nodes {
		if s.hurt(n, x, now, harms...) != nil {
			count++
		}
	}
	return count
}

// ForgetfulVoter excuses a Raft leader whose voters have lost what they had confirmed: one by a
// power loss, if lossy says that copies are not flushed, or a majority with their disks. The excuse
// ends when a majority has the entry again.
func ForgetfulVoter(lossy bool) Excuse {
	return func(s *state, t *term, n *node, x *entry, now int64) (why string) {
		for voters := range electorates(t.committed, x.End) {
			members := slices.DeleteFunc(slices.Clone(n.group.nodes), func(o *node) bool { return !among(voters, o) })
			have := slices.DeleteFunc(slices.Clone(members), func(o *node) bool { return !o.had(x) || s.since(o, now, taking(lossy)...) })
			switch {
			case len(have) >= majority(voters):
				return ""
			case s.countHurt(members, x, now, taking(false)...) >= majority(voters):
				why = "a majority of the members lost their disks"
			case lossy && s.countHurt(members, x, now, histories.HarmUnsynced, histories.HarmBits) > 0:
				why = "a member lost the unflushed copy that it had confirmed, and voted for a leader without it"
			}
		}
		return why
	}
}

// returns is how long a follower may need to be in sync again after a fault.
const returns = int64(10 * time.Second)

// LastInSync excuses the last replica in sync, which leads on without what a flipped bit took from
// it, or a power loss if lossy says that copies are not flushed. eligible is how many replicas stay
// in sync or eligible as leaders (KIP-966), 0 without that feature. A power loss is an excuse only
// if so many of those that may be among them were restarted.
func LastInSync(lossy bool, eligible int) Excuse {
	return func(s *state, t *term, n *node, x *entry, now int64) string {
		g := n.group
		k := s.damage(n.name, max(x.Time, g.inSync), now, destructive()...)
		if k == nil || k.Harm == histories.HarmDisk || k.Harm != histories.HarmBits && !lossy || n.assigned == nil {
			return ""
		}
		alone := !slices.ContainsFunc(s.strikes, func(o histories.Strike) bool {
			return o.Inject != k.Inject && o.From <= now && (!o.Healed() || o.To >= min(t.last, k.From)-returns)
		})
		restarted := 1
		for _, o := range g.nodes {
			if o == n {
				continue
			}
			undisturbed := alone && slices.Contains(t.counted, o.name) && !slices.Contains(k.Nodes, o.name)
			if has(o.log, x) && (undisturbed || slices.Contains(n.assigned.isr, o.name)) {
				return "" // it was not the last one
			}
			// A leader counts a replica until it hears of its restart, and asks for it only after that.
			since := o.opened > x.Time || !o.reopened.first && o.wanted < o.opened
			if (slices.Contains(t.counted, o.name) || o.wanted >= x.Time) && (since || s.ruined(o, now)) {
				restarted++
			}
		}
		if k.Harm == histories.HarmUnsynced && restarted < eligible {
			return ""
		}
		return fmt.Sprintf("the last replica in sync returned from %s without its tail, and led on [%s]", mishap(k), k)
	}
}
