package invariants

import (
	"fmt"
	"iter"
	"slices"

	"github.com/assay-project/assay/histories"
)

// These rules are for logs whose leaders are elected: those of the Raft paper (Ongaro and
// Ousterhout, In Search of an Understandable Consensus Algorithm, figure 3), by what the nodes'
// disks have.

// OneElected is the rule that one node at most is elected in an epoch.
func OneElected() Rule {
	r := OneLeader(nil)
	writes := r.broken
	r.broken = func(s *state, n *node, e *histories.NodeEvent) string {
		if e.Kind == histories.NodeAppended {
			return writes(s, n, e)
		}
		if l := n.group.leaders[e.Epoch]; l != nil && l != n {
			return fmt.Sprintf("%s led epoch %d, which %s had led", n.name, e.Epoch, l.name)
		}
		return ""
	}
	return r
}

// OneVote is the rule that a node votes for one candidate in an epoch, and never takes that back.
func OneVote() Rule {
	return Rule{
		Number: numberVote, Name: "a node has one vote in an epoch",
		on: []histories.NodeEventKind{histories.NodeOpened, histories.NodeRecorded},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			before, now := n.vote, ballot{e.Vote, e.Leader}
			switch {
			case e.Kind == histories.NodeOpened && (e.Epoch == 0 && e.End == 0 || s.restored(n, e.Time) != nil):
				n.vote = ballot{} // with an empty disk it is another member, and a backup is not its fault
				return ""
			case e.Epoch < n.previous:
				return fmt.Sprintf("%s is in epoch %d, and had recorded epoch %d", n.name, e.Epoch, n.previous)
			case e.Kind == histories.NodeOpened || now == before:
				return ""
			}
			n.vote = now
			n.group.votes[now] = append(n.group.votes[now], n)
			switch {
			case now.epoch < before.epoch:
				return fmt.Sprintf("%s has forgotten that it voted for node %d in epoch %d", n.name, before.candidate, before.epoch)
			case now.epoch == before.epoch:
				return fmt.Sprintf("%s voted for node %d in epoch %d, and had voted for node %d", n.name, now.candidate, now.epoch, before.candidate)
			}
			return ""
		},
	}
}

// UpToDate is the rule that a node votes for no candidate whose log is older than its own (section
// 5.4.1 of the paper). Such a vote loses messages only if it decides an election, which is rare.
func UpToDate() Rule {
	type term struct {
		of    *node
		epoch int64
	}
	// The last entries of a node whenever it recorded an epoch: it may do so with another disk again.
	tails := make(map[term][]*entry)
	judged := make(map[term]bool)
	return Rule{
		Number: numberUpToDate, Name: "nobody votes for an older log",
		on: []histories.NodeEventKind{histories.NodeRecorded},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			own, now := last(n.log), term{n, e.Epoch}
			tails[now] = append(tails[now], own)
			if e.Vote != e.Epoch || judged[now] {
				return ""
			}
			judged[now] = true
			if own == nil || own.End == n.begun { // a snapshot was committed without it: others guard that
				return ""
			}
			suffices := func(x *entry) bool { // of an empty log, nothing is known
				return x == nil || x.Epoch > own.Epoch || x.Epoch == own.Epoch && x.End >= own.End
			}
			candidate := s.nodes[fmt.Sprintf("n%d", e.Leader)]
			all := tails[term{candidate, e.Vote}]
			if all == nil || slices.ContainsFunc(all, suffices) {
				return ""
			}
			had := last(all)
			return fmt.Sprintf("%s voted for %s in epoch %d, whose log ended in epoch %d at position %d; its own ended in epoch %d at position %d",
				n.name, candidate.name, e.Vote, had.Epoch, had.End, own.Epoch, own.End)
		},
	}
}

// Elected is the rule that whoever begins to lead has the votes of a majority of the members, on
// their disks. It needs OneVote, which counts them.
func Elected() Rule {
	return Rule{
		Number: numberElected, Name: "a leader has the votes of a majority",
		on: []histories.NodeEventKind{histories.NodeLed},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			votes, least := 0, 0
			for voters := range electorates(n.log, e.End) {
				votes, least = 0, majority(voters)
				for b, all := range n.group.votes {
					// A node that is leaving the group has no vote, not even for itself.
					if b.epoch != e.Epoch || n.vote.epoch == e.Epoch && b != n.vote {
						continue
					}
					same := 0
					for _, o := range all {
						if among(voters, o) {
							same++
						}
					}
					votes = max(votes, same)
				}
				if votes >= least {
					return ""
				}
			}
			return fmt.Sprintf("%s began to lead epoch %d with the recorded votes of %d members; %d are wanted", n.name, e.Epoch, votes, least)
		},
	}
}

// Whole is the rule that a member whose log has lost what was durable takes no part any more:
// others count on what it has confirmed. With an empty disk it is another member.
func Whole() Rule {
	r := Lost()
	plain := r.broken
	r.Name = "a member that has lost a part of its log takes no part"
	r.broken = func(s *state, n *node, e *histories.NodeEvent) string {
		n.unsure = n.unsure && !n.newborn
		return plain(s, n, e)
	}
	return r
}

// electorates goes through the members by whose majority the leader may commit what its log has up
// to a position. Those are the ones that the log named last before that, or those that it names
// behind it: a leader goes by the latest ones, and tells only later what it has committed. An entry
// that changes the members may be committed by those before it: with one change at a time, every
// majority of the one has a node of every majority of the other. Where nothing is known, it is nil,
// once.
func electorates(log []*entry, end int64) iter.Seq[[]string] {
	return func(yield func(voters []string) bool) {
		x := last(log).electorate()
		if x == nil {
			yield(nil)
		}
		for x != nil && yield(x.voters) && x.End >= end {
			x = x.members
		}
	}
}

// majority is how many of them are enough.
func majority(voters []string) int { return len(voters)/2 + 1 }

// disagrees returns why an entry of the leader's log is not on a majority of the members, as a log
// names them; "": it is.
func (n *node) disagrees(log []*entry, x *entry, durable bool) (why string) {
	for voters := range electorates(log, x.End) {
		// A node may have voted in the next epoch by the time that its disk has what it got in this
		// one.
		if why = (Copies{Nodes: majority(voters), Of: voters, Durable: durable}).lacks(n, x, anyEpoch); why == "" {
			break
		}
	}
	return why
}

// Agreed is the rule that a leader commits what a majority of the members has, with an entry of its
// own epoch. durable: they have to have it on their disks.
func Agreed(durable bool) Rule {
	r := Committed(Copies{})
	plain := r.broken
	r.broken = func(s *state, n *node, e *histories.NodeEvent) string {
		if why := plain(s, n, e); why != "" {
			return why
		}
		if why := n.disagrees(n.log, n.at(e.End), durable); why != "" {
			return fmt.Sprintf("%s committed position %d in epoch %d, %s", n.name, e.End, e.Epoch, why)
		}
		return ""
	}
	return r
}

// OneChange is the rule that a leader changes the members only when the change before and an entry
// of its own epoch are on a majority: otherwise two majorities without a common node can come to be
// (Ongaro, bug in single-server membership changes, raft-dev, 2015). A node that goes on alone
// begins an epoch with the change.
func OneChange(durable bool) Rule {
	return Rule{
		Number: numberChange, Name: "members change one at a time",
		on: []histories.NodeEventKind{histories.NodeAppended},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			before := len(n.log) - 1
			if e.Voters == "" || before < 1 || n.log[before-1].Epoch != e.Epoch || !n.wrote(e) {
				return ""
			}
			log := n.log[:before]
			i := len(log) - 1
			for i > 0 && log[i].voters == nil && log[i-1].Epoch == e.Epoch {
				i--
			}
			if why := n.disagrees(log, log[i], durable); why != "" {
				return fmt.Sprintf("%s changed the members at position %d after the entry at position %d, %s", n.name, e.From, log[i].From, why)
			}
			return ""
		},
	}
}

// Stays is the rule that nobody cuts off a committed entry, unless Kept allows that it is gone.
func Stays(l Losses) Rule {
	return Rule{
		Number: numberStays, Name: "what is committed stays",
		on: []histories.NodeEventKind{histories.NodeCut},
		broken: func(s *state, n *node, e *histories.NodeEvent) string {
			i := slices.IndexFunc(n.removed, func(x *entry) bool { return x.copied && x.lostFrom == nil })
			if i < 0 {
				return ""
			}
			x, g := n.removed[i], n.group
			if slices.ContainsFunc(g.open, func(t *term) bool { return has(t.committed, x) && l.excuse(s, t, g.latest, x, e.Time) != "" }) {
				return ""
			}
			return fmt.Sprintf("%s cut off the entry at position %d, which was committed", n.name, x.From)
		},
	}
}
