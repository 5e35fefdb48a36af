package contract

import (
	"slices"

	"github.com/assay-project/assay/checker"
)

// This file has the built-in rules for common replication schemes. A rule grants exemptions
// (permits), each of which allows a class of anomalies for a period. A node counts as damaged from
// a fault that may destroy its data, such as a disk wipe, until it has caught up.

// Rule returns a configuration's exemptions, given the facts of a run.
type Rule func(Facts) []Permit

// All returns the union of the rules.
func All(rules ...Rule) Rule {
	return func(f Facts) (all []Permit) {
		for _, r := range rules {
			all = append(all, r(f)...)
		}
		return all
	}
}

// Storage says where a replica holds a message when it counts toward an acknowledgement.
type Storage uint8

// Storage levels.
const (
	Flushed Storage = iota // on the disk: a wipe or a flipped bit can destroy it
	Cached                 // in the page cache: a power loss can destroy it too
)

// Destroys reports whether d can destroy a message at this storage level.
func (s Storage) Destroys(d *Damage) bool {
	if s == Cached {
		return d.Harm.DestroysData()
	}
	return d.Harm.DestroysFlushedData()
}

// OneCopy is the rule of a system that stores a message on one node of its group. It may be lost
// when a node of the group is damaged.
func OneCopy(s Storage) Rule {
	return lossOfAllCopies(s, func(int) int { return 1 }, onlyReplicaDamaged)
}

// Copies is the rule of a system that acknowledges a message when k nodes of its group have it. It
// may be lost when k nodes are damaged before one of them has caught up.
func Copies(k int, s Storage) Rule {
	return lossOfAllCopies(s, func(int) int { return k }, requiredReplicasDamaged)
}

// Majority is like Copies for a majority of the group, as in Raft. It assumes that a damaged node
// does not vote before it has caught up. Otherwise, add WipedVoters.
func Majority(s Storage) Rule {
	return lossOfAllCopies(s, func(members int) int { return members/2 + 1 }, majorityDamaged)
}

// WipedVoters is the rule of a system with elections in which a damaged node votes again at once.
// One such node and a node that lags can elect a leader that lacks an acknowledged message.
func WipedVoters(s Storage) Rule {
	return lossWhenDamaged(s, func(int) int { return 1 }, wipedVoter)
}

// OnFailover is the rule of a system that acknowledges before a follower has a message, as with
// acks=1. Messages with the acknowledgement upTo or a weaker one may be lost whenever the leader
// changes. Any fault can cause a leader change. So can a slow machine, so a loss without a fault is
// unspecified.
func OnFailover(upTo Ack) Rule {
	return func(f Facts) []Permit {
		all := append(failover.Permits(f.StrikeSpans()), failoverWithoutFault.Permits(Always())...)
		return edited(all, func(p *Permit) { p.UpTo, p.Mechanism = upTo, Failover })
	}
}

// Anytime always allows the given anomaly classes, such as duplicates with at-least-once delivery.
// Its permits have no name.
func Anytime(reason string, classes ...checker.Class) Rule {
	unnamed := Definition{Classes: classes, Reason: reason}
	return func(Facts) []Permit { return unnamed.Permits(Always()) }
}

// lossOfAllCopies is lossWhenDamaged for as many nodes as an acknowledgement requires. Its permits
// record that number for Promise.WhenAcked.
func lossOfAllCopies(s Storage, copies func(members int) int, exemption Definition) Rule {
	rule := lossWhenDamaged(s, copies, exemption)
	return func(f Facts) []Permit {
		return edited(rule(f), func(p *Permit) { p.ackCopies = copies(len(f.Members[p.Group])) })
	}
}

// lossWhenDamaged allows lost-write while at least minDamaged members of a group are damaged. It
// covers only the messages that such damage can destroy.
func lossWhenDamaged(s Storage, minDamaged func(members int) int, exemption Definition) Rule {
	return Rule(func(f Facts) []Permit {
		return exemption.Permits(f.DamageSpans(func(d *Damage) bool {
			return s.Destroys(d) && len(f.Beside(d, s.Destroys)) >= minDamaged(len(f.Members[d.Group]))
		}))
	}).ThroughDamage()
}

// Beside returns the concurrently damaged nodes: the members of d's group with matching damage that
// overlaps d in time. Damage lasts until its node has caught up. d's own node counts if d matches.
func (f *Facts) Beside(d *Damage, match func(*Damage) bool) (nodes []string) {
	for i := range f.Damages {
		other := &f.Damages[i]
		if d.SameGroup(other) && other.From <= d.Until && other.Until >= d.From && match(other) &&
			!slices.Contains(nodes, other.Node) {
			nodes = append(nodes, other.Node)
		}
	}
	return nodes
}

// SameGroup reports whether d and other may affect the same replication group.
func (d *Damage) SameGroup(other *Damage) bool {
	return d.Group == other.Group || d.Group == AnyGroup || other.Group == AnyGroup
}
