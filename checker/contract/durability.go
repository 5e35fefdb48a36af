package contract

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/histories"
)

// Durability says on how many nodes' disks a message must be. The zero value requires nothing: every
// copy may be in the memory of a process.
type Durability struct {
	Written int // nodes that have written it to a file, at least into the page cache
	Synced  int // nodes that have also synced it
	// Auxiliary means that nodes outside the replication group count too, such as a database.
	Auxiliary bool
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
	case len(members) > 0 && len(p.lossPermits(members, histories.HarmUnsynced)) == 0:
		for _, permit := range p.lossPermits(members, histories.HarmDisk) {
			if permit.ackCopies > 0 && (d.Synced == 0 || permit.ackCopies < d.Synced) {
				d = Flushed.On(permit.ackCopies)
			}
		}
	}
	return max(1, p.Copies, d.Written, d.Synced), d
}

// lossPermits returns the exemptions for lost writes after a fault on all members.
func (p Promise) lossPermits(members []string, harm histories.Harm) []Permit {
	k, _ := p.After(newScenario(members).inject(harm, 10, 12, members).Facts)
	return slices.DeleteFunc(k.permits, func(permit Permit) bool { return permit.Class != checker.LostWrite })
}
