package invariants

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/histories"
)

// These rules are for partitions with replicas in sync, and a controller that names the leader:
// those that Kafka's replication is meant to keep (KIP-101, KIP-279, KIP-497, KIP-841, KIP-966).

// assignment is who leads a partition and who is in sync, as the controllers decided it.
type assignment struct {
	version int64
	epoch   int64
	leader  int64 // number of the node; -1: nobody
	isr     []string
	unclean int64 // the latest epoch whose leader may have lacked what was committed; 0: none
}

func (a *assignment) equal(b *assignment) bool {
	return a.epoch == b.epoch && a.leader == b.leader && a.unclean == b.unclean && slices.Equal(a.isr, b.isr)
}

// voters are the nodes that an event names.
func voters(e *histories.NodeEvent) []string {
	if e.Voters == "" {
		return nil
	}
	return strings.Split(e.Voters, ",")
}

// assign notes what a node has heard of the controllers.
func (n *node) assign(e *histories.NodeEvent) {
	a := &assignment{version: e.Version, epoch: e.Epoch, leader: e.Leader, isr: voters(e), unclean: e.Unclean}
	if e.Epoch != n.epoch {
		n.remember()
		n.epoch, n.since = e.Epoch, e.Time
	}
	n.assigned, n.asked = a, nil
	if old := n.group.synced[e.Epoch]; old == nil || a.version > old.version {
		n.group.synced[e.Epoch] = a
	}
}

// Decided is the rule that the controllers decide one thing at a time: of one version there is one
// decision, and a leader's epoch never comes back.
func Decided() Rule {
	type word struct {
		group   *group
		version int64
	}
	said := make(map[word]*assignment)
	return Rule{
		Number: numberInSync, Name: "the controllers decide once who is in sync",
		on: []histories.NodeEventKind{histories.NodeAssigned, histories.NodeLed},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			a := n.assigned
			if e.Kind == histories.NodeLed {
				if a == nil || slices.Contains(a.isr, n.name) {
					return ""
				}
				return fmt.Sprintf("%s began to lead epoch %d, and is not in sync: %s are", n.name, e.Epoch, strings.Join(a.isr, ", "))
			}
			at := word{n.group, e.Version}
			known := said[at]
			if known == nil {
				said[at] = a
				return ""
			}
			if a.equal(known) {
				return ""
			}
			return fmt.Sprintf("%s heard as version %d that epoch %d has %s in sync; another node had heard that epoch %d has %s",
				n.name, e.Version, a.epoch, strings.Join(a.isr, ", "), known.epoch, strings.Join(known.isr, ", "))
		},
	}
}

// AllInSync is the rule that a leader commits what every replica in sync has, and only while there
// are enough of them. Those in sync are those that the controllers have decided on: a leader that
// does not know yet of one that it has asked for has to count it all the same (KIP-497).
func AllInSync(least int, durable bool) Rule {
	return Rule{
		Number: numberCopies, Name: "what is committed has its copies",
		on: []histories.NodeEventKind{histories.NodeCommitted},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			x, said := n.at(e.End), n.group.synced[e.Epoch]
			switch {
			case n.advanced < 0:
				return fmt.Sprintf("%s committed position %d in epoch %d, after position %d", n.name, e.End, e.Epoch, e.End-n.advanced)
			case n.assigned == nil || said == nil || e.End <= n.start:
				return ""
			case x == nil:
				return fmt.Sprintf("%s committed position %d in epoch %d, and its log has no entry that ends there", n.name, e.End, e.Epoch)
			case n.assigned.epoch == e.Epoch && len(n.assigned.isr) < least:
				return fmt.Sprintf("%s committed position %d in epoch %d with %s in sync; %d replicas are wanted", n.name, e.End, e.Epoch, strings.Join(n.assigned.isr, ", "), least)
			}
			for _, o := range n.group.nodes {
				if slices.Contains(said.isr, o.name) && !o.held(anyEpoch, x, durable) && x.End > o.start {
					return fmt.Sprintf("%s committed position %d in epoch %d, and %s, which is in sync, does not have it", n.name, e.End, e.Epoch, o.name)
				}
			}
			return ""
		},
	}
}

// Counted is the rule that a leader counts every replica that may be in sync by the word of the
// controllers: those that it has heard of, and those that it has asked for (KIP-497).
func Counted() Rule {
	return Rule{
		Number: numberCounted, Name: "a leader counts whoever may be in sync",
		on: []histories.NodeEventKind{histories.NodeCommitted},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			if n.assigned == nil || n.assigned.epoch != e.Epoch {
				return ""
			}
			counted := voters(e)
			for _, m := range slices.Concat(n.assigned.isr, n.asked) {
				if !slices.Contains(counted, m) {
					return fmt.Sprintf("%s committed position %d in epoch %d without counting %s, which may be in sync", n.name, e.End, e.Epoch, m)
				}
			}
			return ""
		},
	}
}

// CatchesUp is the rule that a leader has a follower join those in sync only when that has
// everything that the leader had when it began to lead: some of it may have been committed
// (KAFKA-7128).
func CatchesUp() Rule {
	return Rule{
		Number: numberInSync, Name: "who joins the replicas in sync has everything that may be committed",
		on: []histories.NodeEventKind{histories.NodeAsked},
		broken: func(_ *state, n *node, e *histories.NodeEvent) string {
			x := n.at(max(n.began, n.committed))
			if x == nil || n.assigned == nil || n.assigned.epoch != e.Epoch {
				return ""
			}
			for _, o := range n.group.nodes {
				if slices.Contains(n.asked, o.name) && !slices.Contains(n.assigned.isr, o.name) && !o.held(anyEpoch, x, false) && x.End > o.start {
					return fmt.Sprintf("%s asked in epoch %d to have %s in sync, which does not have the entry at position %d", n.name, e.Epoch, o.name, x.From)
				}
			}
			return ""
		},
	}
}
