package contract

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// Durability says on how many nodes' disks a message must be. The zero value requires nothing: every
// copy may be in the memory of a process.
type Durability struct {
	Written int // nodes that have written it to a file, at least into the page cache
	Synced  int // nodes that have also synced it
	// Auxiliary means that those nodes are outside the replication group, such as a database.
	Auxiliary bool
	// OnLeader means that the node that responds is one of those that have synced it.
	OnLeader bool
	// OfVoters means that the counts are a majority of the voters. A node that has lost data need not be
	// a voter until it has caught up, and a forced promotion leaves only one.
	OfVoters bool
}

// On returns the durability of a message that the given number of nodes hold at this storage level.
func (s Storage) On(nodes int) Durability {
	if s == Flushed {
		return Durability{Written: nodes, Synced: nodes}
	}
	return Durability{Written: nodes}
}

// WhenAcked returns what an acknowledgement requires of a replication group with the given members.
// copies counts the nodes that have the message, in memory or on disk.
//
// If p.Acked is nil, it is derived from the rule OneCopy, Copies or Majority. Cached requires nothing
// of the disks, because a system that replicates into memory has no weaker level to choose.
func (p Promise) WhenAcked(members []string) (copies int, d Durability) {
	switch {
	case p.NoAcks:
		return 0, Durability{}
	case p.Acked != nil:
		d = *p.Acked
	case len(members) > 0:
		copies, d = p.statedByRules(members)
	}
	return max(1, copies, p.Copies, d.Written, d.Synced), d
}

// WithCopies returns p with Copies derived from Acked or Permitted, unless it is set. groups lists the
// members of each replication group.
func (p Promise) WithCopies(groups map[int][]string) Promise {
	if p.Copies != 0 || p.Acked != nil && p.Acked.Auxiliary {
		return p
	}
	derived := p
	for _, members := range groups {
		copies, _ := p.WhenAcked(members)
		derived.Copies = min(copies, cmp.Or(derived.Copies, copies))
	}
	return derived
}

// statedByRules evaluates the exemptions for synthetic faults. A rule that was written only for the
// facts of real runs may panic on those, and then states nothing.
func (p Promise) statedByRules(members []string) (copies int, d Durability) {
	defer func() {
		if recover() != nil {
			copies, d = 0, Durability{}
		}
	}()
	afterCrash := p.lossPermits(members, histories.HarmNone)
	copies = fewestAckCopies(p.lossPermits(members, histories.HarmDisk))
	if len(afterCrash) > 0 { // a failover may lose what only the leader has
		copies = min(copies, 1)
	}
	needsPowerLoss := func(permit Permit) bool {
		return !slices.ContainsFunc(afterCrash, func(other Permit) bool { return other.Reason == permit.Reason })
	}
	if !slices.ContainsFunc(p.lossPermits(members, histories.HarmUnsynced), needsPowerLoss) {
		d = Flushed.On(copies)
	}
	d.OfVoters = copies == len(members)/2+1
	return copies, d
}

// fewestAckCopies returns the fewest copies that a built-in rule states, or 0 if none does.
func fewestAckCopies(permits []Permit) (copies int) {
	for _, permit := range permits {
		if permit.ackCopies > 0 {
			copies = min(permit.ackCopies, cmp.Or(copies, permit.ackCopies))
		}
	}
	return copies
}

// lossPermits returns the exemptions for the loss of fully acknowledged writes after a fault on all members.
func (p Promise) lossPermits(members []string, harm histories.Harm) []Permit {
	k, _ := p.After(newScenario(members).inject(harm, 10, 12, members).Facts)
	return slices.DeleteFunc(k.permits, func(permit Permit) bool {
		onlyWeakerAcks := permit.UpTo != 0 && permit.UpTo != AckFull
		return permit.Class != checker.LostWrite || onlyWeakerAcks
	})
}
