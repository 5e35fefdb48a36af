package nemesis

import (
	"fmt"
	"slices"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/internal/records/disktrace"
)

// This file has the steps of the decisive episodes. They depend on the guarantee and on what the cluster
// can do, but on no particular system.

// decisiveDefinition is a decisive episode. A final one runs after the others.
type decisiveDefinition struct {
	name, why string
	write     func(*episodeDraft)
	isFinal   bool
	// appliesTo, if set, selects the clusters for which SwarmDecisive includes it.
	appliesTo func(harness.Cluster) bool
	// needs has the states without which the episode does not test its purpose. If an optional wait for one of them
	// expires, the remaining steps may still reveal a bug, but the episode has not taken place.
	needs []harness.Moment
}

func changesRealMembers(c harness.Cluster) bool {
	return hasCapability[harness.Membership](c) && !hasCapability[harness.Simulator](c)
}

// needsState reports whether a scenario is a decisive episode that must reach a state.
func needsState(scenario string, state harness.Moment) bool {
	return slices.ContainsFunc(decisiveDefinitions(), func(d decisiveDefinition) bool {
		return d.name == scenario && slices.Contains(d.needs, state)
	})
}

// decisiveDefinitions returns the episodes, the most important first. Those of the standard test precede the others.
func decisiveDefinitions() []decisiveDefinition {
	failover, removal := []harness.Moment{harness.StateNewLeader}, []harness.Moment{harness.StateShrunkISR}
	return []decisiveDefinition{
		{
			name: "crash-all", write: (*episodeDraft).crashAll, isFinal: true,
			why: "All nodes crash at once, and clients read before any new write.",
		},
		{
			name: "deposed-leader", write: (*episodeDraft).isolateLeader, needs: failover,
			why: "Clients write through a new leader, and still reach the isolated old one.",
		},
		{
			name: "lone-follower", write: func(d *episodeDraft) { d.leaveOneCopy(RoleFollower) }, needs: removal,
			why: "One restarted follower must supply writes that the other running replicas missed.",
		},
		{
			name: "failed-sync", write: (*episodeDraft).failSyncs, isFinal: true,
			why: "Every sync fails for a moment, and all nodes lose power after the next writes.",
		},
		{
			name: "torn-write", write: (*episodeDraft).tearWrite, isFinal: true,
			why: "All nodes lose power while only the first sectors of a write are durable.",
		},
		{
			name: OfflineConsumer, write: (*episodeDraft).crashWithBacklog,
			why: "A queue's consumers disconnect, thousands of messages wait, and all nodes crash.",
		},
		{
			name: "paused-leader", write: func(d *episodeDraft) { d.deposeLeader("pause:%s", longOverlap) }, needs: failover,
			why: "The old leader resumes after writes through a new one, and does not know that yet.",
		},
		{
			name: "crash-after-recovery", write: (*episodeDraft).crashAfterRecovery,
			why: "A leader crashes again just after it has recovered its log.",
		},
		{
			name: "write-after-failed-sync", write: (*episodeDraft).writeAfterFailedSyncs, isFinal: true, appliesTo: hasCapability[pageSyncFailer],
			why: "A sync fails on each node in turn, clients write after the recovery, and all nodes lose power.",
		},
		{
			name: "removed-leader", write: (*episodeDraft).removeLeader, appliesTo: changesRealMembers,
			why: "The leader is removed from its group, misses writes, and is added back with its data.",
		},
		{
			name: "replaced-follower", write: (*episodeDraft).replaceFollower, appliesTo: changesRealMembers, isFinal: true,
			why: "A follower is removed and added back with an empty disk, and then all nodes crash.",
		},
		{
			name: "follower-first", write: (*episodeDraft).returnFollowerFirst,
			why: "All nodes crash, and a follower returns alone for long enough to take over.",
		},
		{
			name: "crash-after-truncation", write: (*episodeDraft).crashAfterTruncation,
			needs: []harness.Moment{harness.StateNewLeader, harness.StateCaughtUp},
			why:   "An old leader crashes just after it has discarded its unreplicated writes, and later serves clients.",
		},
		{
			name: "returning-leader", write: func(d *episodeDraft) { d.deposeLeader(isolation, shortOverlap) }, needs: failover,
			why: "The old leader's partition heals just after the election, while its requests are still waiting.",
		},
		{
			name: "lone-leader", write: func(d *episodeDraft) { d.leaveOneCopy(RoleLeader) }, needs: removal,
			why: "The restarted leader must supply writes that the other running replicas missed.",
		},
		{
			name: "last-replica", write: (*episodeDraft).loseLastReplica,
			needs: []harness.Moment{harness.StateShrunkISR, harness.StateSoleISR},
			why:   "The followers leave one by one, the leader crashes, and the most outdated follower returns first.",
		},
		{
			name: "forced-promotion", write: (*episodeDraft).forcePromotion,
			why: "The leader crashes, and a follower is promoted without it.",
		},
	}
}

const (
	// writeTime is how long clients write in a state that an episode has arranged.
	writeTime = 1500 * time.Millisecond
	// longOverlap and shortOverlap are how long an old leader stays away once it has a successor.
	longOverlap, shortOverlap = 3 * time.Second, 300 * time.Millisecond
	// maxDelayBeforeCrash lets a slow disk acknowledge several writes in the last second before all nodes crash.
	maxDelayBeforeCrash = 150 * time.Millisecond
	briefDowntime       = 300 * time.Millisecond
	promotionTime       = 2 * time.Second
	isolation           = "partition:%s/" + variantAlone // the verb is the role
)

// takeAway makes a node unreachable, if possible without stopping it.
func (d *episodeDraft) takeAway(role string, except []*harness.Strike) *harness.Strike {
	role = d.role(role)
	return d.inject(except, fmt.Sprintf(isolation, role), "pause:"+role, "kill:"+role)
}

// crashUnderLoad crashes the nodes with a role once a state is observed. Before a power loss, it slows their
// disks down, so that they have unsynced data.
func (d *episodeDraft) crashUnderLoad(role string, when *harness.When, except []*harness.Strike) *harness.Strike {
	if d.crash != "power" || !d.supports("slowdisk:"+role) {
		crashed := d.inject(except, d.crash+":"+role)
		crashed.When = when
		return crashed
	}
	slow := d.inject(except, "slowdisk:"+role)
	slow.When = when
	d.now += time.Second
	crashed := d.injectOn(slow, d.crash)
	slow.For = d.now + 2*minGap - slow.At
	return crashed
}

// awaitRemoval waits until the leader has acknowledged writes without the node of a step.
func (d *episodeDraft) awaitRemoval(away *harness.Strike, state harness.Moment) *harness.When {
	return d.await(harness.When{Moment: state, Of: away.ID, Later: writeTime, Optional: true}, d.Timeouts.Lag)
}

// promote attempts a safe promotion, if leaders are not elected.
func (d *episodeDraft) promote() {
	if d.hasManualFailover() {
		promotion := d.inject(nil, "promote")
		d.now += promotionTime
		d.heal(promotion)
	}
}

// healAfterFailover heals the old leader some time after it has been replaced. An operator's safe promotion may
// be impossible without that leader.
func (d *episodeDraft) healAfterFailover(old *harness.Strike, overlap time.Duration) {
	d.require(d.size > 1 && (d.hasElections() || d.hasManualFailover()), "a failover")
	w := harness.When{Moment: harness.StateNewLeader, Of: old.ID, Later: overlap}
	if d.hasManualFailover() {
		d.promote()
		w.Within, w.Optional = time.Second, true
	}
	old.HealWhen = d.await(w, d.electionTime())
	d.heal(old)
}

// healAfterElection heals steps once the running nodes have had the chance to serve clients. A correct
// system may wait for those steps instead.
func (d *episodeDraft) healAfterElection(steps ...*harness.Strike) {
	d.promote()
	d.now += d.electionTime()
	w := harness.When{Moment: harness.StateLeader, Later: writeTime, Within: d.electionTime()/2 + 2*time.Second, Optional: true}
	steps[0].HealWhen = d.await(w, w.Within/2)
	d.heal(steps...)
}

// serveFrom makes the node of a step the leader once the cluster has recovered. If that cannot be requested,
// another leader crashes, which at least gives the node the chance.
func (d *episodeDraft) serveFrom(damaged *harness.Strike) {
	var last *harness.Strike
	switch {
	case d.supports("serve"):
		last = d.injectOn(damaged, "serve")
		d.now += writeTime
		d.heal(last)
	case d.hasElections() || d.hasManualFailover():
		last = d.takeAway(RoleLeader, nil)
		d.healAfterFailover(last, writeTime)
	default:
		return
	}
	last.When = d.await(harness.When{Moment: harness.StateRecovered}, decisiveRecoveryTime)
}

func (d *episodeDraft) crashAll() {
	crashed := d.crashUnderLoad(d.widestRole(), nil, nil)
	if slow := d.steps[0]; slow != crashed {
		for maxSyncDelay(*slow) > maxDelayBeforeCrash {
			slow.Pick++
		}
	}
	if !d.HasQueue { // a dequeue is a write
		crashed.ReadsFirst = time.Second
	}
	d.now += briefDowntime
	d.heal(crashed)
	d.waits += d.electionTime() + crashed.ReadsFirst
}

// failSyncs ends with a power loss, because the page cache still has what a failed sync has dropped. It does
// not wait for a recovery first: a server may reject writes until it is restarted.
func (d *episodeDraft) failSyncs() {
	failed := d.inject(nil, "fsync:"+RoleAll)
	d.require(d.crash == "power", "a power loss that the guarantee covers")
	d.now += writeTime / 2
	d.heal(failed)
	d.now += writeTime / 3
	crashed := d.inject(nil, d.crash+":"+d.widestRole())
	d.now += briefDowntime
	d.heal(crashed)
}

// writeAfterFailedSyncs finds a server that appends after the pages of a failed sync, which only the page cache has,
// even after a restart. The nodes take turns, because a leader whose sync fails may send its followers nothing.
func (d *episodeDraft) writeAfterFailedSyncs() {
	d.require(d.crash == "power", "a power loss that the guarantee covers")
	var recovered *harness.When
	for range d.size {
		failed := d.inject(d.steps, "fsync:"+RoleOne+"/"+variantPages)
		failed.When = recovered
		d.now += writeTime
		d.heal(failed)
		d.heal(d.injectOn(failed, "kill")) // a server may reject writes until it is restarted
		recovered = d.await(harness.When{Moment: harness.StateRecovered, Later: rewriteTime}, decisiveRecoveryTime)
	}
	crashed := d.inject(nil, d.crash+":"+d.widestRole())
	crashed.When = recovered
	d.now += briefDowntime
	d.heal(crashed)
}

// tearWrite does not take place on a server that writes only through a mapping.
func (d *episodeDraft) tearWrite() {
	d.require(d.crash == "power", "a power loss that the guarantee covers")
	torn := d.inject(nil, "power:"+d.widestRole()+"@"+disktrace.Step{Op: disktrace.OpTear, Path: disktrace.AnyFile}.String())
	d.now += briefDowntime
	d.heal(torn)
}

// isolateLeader deposes the leader. If the cluster does not report it, each node is isolated in turn. If it
// has no failover, the leader only gets writes that it cannot replicate.
func (d *episodeDraft) isolateLeader() {
	switch {
	case d.size > 1 && !hasCapability[harness.Groups](d.Cluster):
		for range d.size {
			away := d.inject(d.steps, fmt.Sprintf(isolation, RoleOne))
			d.now += 2*d.electionTime() + writeTime
			d.heal(away)
			d.now += d.electionTime()
		}
	case d.size > 1 && !d.hasElections() && !d.hasManualFailover():
		away := d.inject(nil, fmt.Sprintf(isolation, RoleLeader))
		d.now += writeTime
		d.heal(away)
	default:
		d.deposeLeader(isolation, longOverlap)
	}
}

// deposeLeader replaces a leader that an outage keeps from noticing. A safe promotion may be impossible
// meanwhile, so with a manual failover, another follows the heal.
func (d *episodeDraft) deposeLeader(outage string, overlap time.Duration) {
	old := d.inject(nil, fmt.Sprintf(outage, RoleLeader))
	d.now += writeTime / 3
	d.healAfterFailover(old, overlap)
	if d.hasManualFailover() && overlap == shortOverlap {
		transfer := d.inject(nil, "transfer")
		transfer.When = d.await(harness.When{Moment: harness.StateRecovered}, decisiveRecoveryTime)
		d.now += promotionTime
		d.heal(transfer)
	}
}

// leaveOneCopy takes away the replicas that an acknowledgement does not need. It then stops those that have the
// latest writes, and brings back only the one with the role, together with those that missed the writes.
func (d *episodeDraft) leaveOneCopy(role string) {
	copies := max(d.Copies, 1)
	d.require(d.size > 1, "a second replica")
	d.require(copies > 1 || role == RoleLeader, "acknowledgements that wait for a follower")
	var away []*harness.Strike
	var written *harness.When
	for range d.size - copies {
		away = append(away, d.takeAway(RoleFollower, away))
	}
	if len(away) > 0 {
		written = d.awaitRemoval(away[0], harness.StateShrunkISR)
	}
	survivor := d.crashUnderLoad(d.role(role), written, away)
	returning := append(slices.Clip(away), survivor)
	var others *harness.Strike
	if copies > 1 {
		others = d.inject(returning, "kill:"+RoleAll)
	}
	d.now += briefDowntime
	d.heal(returning...)
	if others != nil {
		d.healAfterElection(others)
	}
	if role == RoleFollower && d.hasManualFailover() {
		d.serveFrom(survivor)
	}
}

func (d *episodeDraft) loseLastReplica() {
	d.require(d.size > 2 && d.hasElections(), "elections among three replicas")
	var away []*harness.Strike
	var written *harness.When
	for i := range d.size - 1 {
		follower := d.takeAway(RoleFollower, away)
		follower.When, away = written, append(away, follower)
		if isLast := i == d.size-2; !isLast {
			written = d.awaitRemoval(follower, harness.StateShrunkISR)
		}
	}
	if len(away) < 2 {
		return
	}
	var alone *harness.When
	if hasISR := d.Timeouts.Lag > 0; hasISR {
		alone = d.awaitRemoval(away[len(away)-1], harness.StateSoleISR)
	} else {
		d.now += writeTime
	}
	// Without a quorum, no node may report a leader, so the step selects the only node that is left.
	leader := d.inject(away, d.crash+":"+RoleAll)
	leader.When = alone
	d.heal(away[0])
	d.now += d.electionTime() + electionMargin
	d.heal(away[1:]...)
	d.healAfterElection(leader)
}

// crashAfterTruncation leaves the new leader little time, so that its writes cover only part of the
// discarded ones.
func (d *episodeDraft) crashAfterTruncation() {
	old := d.takeAway(RoleLeader, nil)
	d.now += writeTime / 3
	d.healAfterFailover(old, shortOverlap)
	truncated := d.await(harness.When{Moment: harness.StateCaughtUp, Of: old.ID, Optional: true}, decisiveRecoveryTime)
	crashed := d.injectOn(old, d.crash)
	crashed.When = truncated
	d.now += briefDowntime
	d.heal(crashed)
	d.serveFrom(crashed)
}

func (d *episodeDraft) crashAfterRecovery() {
	first := d.crashUnderLoad(d.role(RoleLeader), nil, nil)
	d.now += briefDowntime
	d.heal(first)
	d.now += harness.LogUniform(d.rng, minGap, time.Second).Round(minGap) // counts from the node's restart
	second := d.injectOn(first, d.crash)
	d.now += briefDowntime
	d.heal(second)
	if !d.hasManualFailover() {
		d.serveFrom(second)
	}
}

func (d *episodeDraft) forcePromotion() {
	d.require(d.hasManualFailover(), "a manual failover")
	old := d.inject(nil, d.crash+":"+RoleLeader)
	promotion := d.inject([]*harness.Strike{old}, "promote:"+RoleFollower)
	d.now += promotionTime
	d.heal(promotion)
	old.HealWhen = d.await(harness.When{Moment: harness.StateNewLeader, Of: old.ID, Later: writeTime}, 0)
	d.heal(old)
}
