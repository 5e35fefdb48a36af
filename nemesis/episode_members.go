package nemesis

import (
	"github.com/assay-project/assay/harness"
)

// This file has the decisive episodes that change the membership of a replication group.

// removeLeader removes the leader from its group and adds it back with its data. If leaders are not
// elected, it removes a follower.
func (d *episodeDraft) removeLeader() {
	d.require(d.size > 2, "three members")
	var removed *harness.Strike
	if d.hasElections() {
		removed = d.inject(nil, "remove:"+RoleLeader)
		d.healAfterFailover(removed, writeTime)
	} else {
		removed = d.inject(nil, "remove:"+RoleFollower)
		d.now += writeTime
		d.heal(removed)
	}
	d.serveFrom(removed)
}

// replaceFollower ends with a crash of all nodes, which must then remember the new membership.
func (d *episodeDraft) replaceFollower() {
	d.require(d.size > 2, "three members")
	replaced := d.inject(nil, "add:"+RoleFollower)
	d.now += writeTime
	d.heal(replaced)
	crashed := d.inject(nil, d.crash+":"+d.widestRole())
	crashed.When = d.await(harness.When{Moment: harness.StateCaughtUp, Of: replaced.ID, Later: writeTime}, decisiveRecoveryTime)
	d.now += briefDowntime
	d.heal(crashed)
}
