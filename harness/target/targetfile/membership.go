package targetfile

// This file lets a guarantee follow the membership: a group needs fewer copies while a member is removed.

import (
	"slices"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// removedBeside counts the members that may have been removed while a node was damaged. It leaves
// out those that have matching damage too.
func removedBeside(f *contract.Facts, d *contract.Damage, matches func(*contract.Damage) bool) int {
	damaged := f.Beside(d, matches)
	return len(f.Beside(d, func(other *contract.Damage) bool {
		return other.Harm == histories.HarmMembers && !slices.Contains(damaged, other.Node)
	}))
}

// smallerGroupRule is contract.Copies for the acknowledgements of a group that has lost members.
func (q quorum) smallerGroupRule(ackLevel string, s contract.Storage) contract.Rule {
	return contract.Rule(func(f contract.Facts) []contract.Permit {
		return replicasDamaged.Permits(f.DamageSpans(func(d *contract.Damage) bool {
			copies := q.replicas - removedBeside(&f, d, s.Destroys)
			if ackLevel == ackMajority {
				copies = copies/2 + 1
			}
			return s.Destroys(d) && copies < q.copies && len(f.Beside(d, s.Destroys)) >= copies
		}))
	}).ThroughDamage()
}
