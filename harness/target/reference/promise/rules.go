package promise

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// conditions is the input of a rule: a configuration, and the faults and promotions (manual
// failovers) of a run. Most rules examine damage (contract.Damage, d below): a fault that affected
// one node's disk, such as a power loss, a wipe or a bit flip.
type conditions struct {
	*Config
	*contract.Facts
}

// Rule defines an exemption: it allows the anomaly classes in Permits under a condition. The
// condition is a function of the run's events, and When describes it in prose.
type Rule struct {
	Name    string // identifier in reports, such as "isr/unclean-election"
	Rows    string // row ids in the verification matrix, such as "VMS-02"
	When    string
	Reason  string
	Permits []checker.Class
	UpTo    contract.Ack // the strongest acknowledgement level covered; see contract.Permit

	mechanism   contract.Mechanism // how the allowed data loss occurs
	unspecified bool               // see contract.Definition

	// spans returns the groups and periods in which the condition held, if any.
	spans func(c *conditions) []contract.Span
	// unaffected returns the partitions that samples exclude from the span that begins at from. It may
	// be nil.
	unaffected func(c *conditions, from int64) []int32
	// affected, unless it is nil, returns the only partitions to which that span applies.
	affected func(c *conditions, from int64) []int32
}

// Rules returns the exemption rules of master-slave mode.
//
// A strongly acknowledged message, one whose send completed with ok, is on NeededCopies nodes,
// including the leader. It is lost only if the final leader never had it or has lost it: a node
// remained leader with a damaged log, a promotion was unsafe, or every disk was lost. The kill,
// restart, pause, partition, slow and loss faults neither destroy data nor change the leader, so no
// rule mentions them.
func Rules() []Rule {
	baseRules := slices.Concat(powerLossRules(), replicaLossRules(), diskAndClientRules())
	return append(baseRules, degradedLeaderRule(baseRules))
}

// degradedLeaderRule covers the messages that a degraded leader acknowledged. That leader has the
// only replica until its followers return, so the rule allows every loss that baseRules allow with
// replication=async.
func degradedLeaderRule(baseRules []Rule) Rule {
	return Rule{
		Name: "master-slave/degraded-leader", mechanism: contract.LostDisk,
		Rows: "VMS-10, VMS-12", UpTo: contract.AckAlone,
		When: "on-timeout=degrade, and a promotion that changed the leader or any fault that allows `lost-write` with " +
			"replication=async. Applies only to messages that a degraded leader acknowledged",
		Reason:  "a degraded leader acknowledges without waiting for followers, and reports this in the response",
		Permits: []checker.Class{checker.LostWrite}, spans: func(c *conditions) []contract.Span {
			if !c.mayDegrade() {
				return nil
			}
			async := *c.Config
			async.Replication = Async
			all := c.PromoteSpans(func(p *contract.Promotion) bool { return p.Moved })
			for _, r := range baseRules {
				if slices.Contains(r.Permits, checker.LostWrite) {
					all = append(all, r.spans(&conditions{&async, c.Facts})...)
				}
			}
			return all
		},
	}
}

// powerLossRules returns the rules for a leader that loses its log tail in a power loss.
func powerLossRules() []Rule {
	return []Rule{
		{
			Name: "master-slave/leader-lost-tail", mechanism: contract.UnflushedData,
			Rows:    "VMS-02, VMS-08, VMS-09",
			When:    "a leader loses power, and a strong acknowledgement does not wait for its flush",
			Reason:  "the leader lost its unflushed records in a power loss and remained leader after the restart",
			Permits: []checker.Class{checker.LostWrite}, spans: func(c *conditions) []contract.Span {
				return c.TailSpans(func(d *contract.Damage) bool { return d.LostUnflushed() && d.Led && c.mayAckUnflushed(true) })
			},
		},
		unflushedTopicRule(MasterSlave, "VMS-02, VMS-08", (*conditions).leaderMayLoseTopic),
		missingTopicRule(MasterSlave, "VMS-02, VMS-08", (*conditions).leaderMayLoseTopic),
		{
			Name: "master-slave/follower-ahead",
			Rows: "VMS-02, VMS-08, VMS-24", When: "a leader that replicates before it flushes (flush=async or leader) " +
				"loses power, and no promotion follows",
			Reason:  "a follower may be ahead of the restarted leader, which rejects it until the next promotion",
			Permits: []checker.Class{checker.ReplicaDivergence},
			spans:   func(c *conditions) []contract.Span { return contract.Lasting(c.TailSpans(c.followerMayStayAhead)) },
		},
		{
			Name: "master-slave/too-few-followers",
			Rows: "VMS-24", When: "a leader that lost power rejects a follower that is ahead of it, and too few replicas remain",
			Reason: "a rejected follower does not replicate, so acknowledgements are weak, " +
				"and a restarted leader serves no reads until enough replicas confirm its log",
			Permits: []checker.Class{checker.Unseen}, spans: func(c *conditions) []contract.Span {
				return contract.Lasting(c.DamageSpans(func(d *contract.Damage) bool {
					return c.NeededCopies() > 1 && c.followerMayStayAhead(d)
				}))
			},
		},
		{
			Name: "master-slave/promotion-rejected",
			Rows: "VMS-24", When: "a leader that replicates before it flushes loses power, and a promotion is rejected: " +
				"until a promotion is forced",
			Reason: "two logs diverged within one epoch, so promotions are rejected and there is no leader until the " +
				"operator forces one",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.followerAheadStallSpans(c.Operated)
			},
		},
		{
			Name: "master-slave/sends-rejected",
			Rows: "VMS-24", When: "a leader that lost power rejects a follower, too few replicas remain, " +
				"and a producer retries or times out first, or on-timeout=refuse: until a promotion",
			Reason:  "sends are rejected or time out, so none is acknowledged",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.followerAheadStallSpans(c.mayMissWeakAcks() && c.NeededCopies() > 1)
			},
		},
	}
}

// mayMissWeakAcks reports whether a send can end without even a weak acknowledgement while the
// followers do not replicate. A leader that degrades stops waiting for them instead.
func (c *Config) mayMissWeakAcks() bool {
	timesOutFirst := c.SendTimeout > 0 && c.SendTimeout <= c.Timeout && c.OnTimeout == Weak
	return c.Retries > 0 || c.OnTimeout == Refuse || timesOutFirst
}

// leaderMayLoseTopic reports whether d may have made a leader lose a topic that it had not flushed.
func (c *conditions) leaderMayLoseTopic(d *contract.Damage) bool {
	return d.Harm == histories.HarmUnsynced && d.Led && c.Flush == Async
}

// followerMayStayAhead reports whether a follower may be ahead of the leader from d until the end
// of the run, because no promotion followed.
func (c *conditions) followerMayStayAhead(d *contract.Damage) bool {
	return c.followerMayBeAhead(d) && !c.PromotedSince(d.Group, d.From)
}

// followerMayBeAhead reports whether d may have made a leader lose unflushed records that it had
// already replicated. A follower is then ahead of it until the next promotion.
func (c *conditions) followerMayBeAhead(d *contract.Damage) bool {
	return c.Flush != Sync && d.LostUnflushed() && d.Led
}

// followerAheadStallSpans returns the periods in which a group may stall because its followers are
// ahead of a leader that lost power. There are none unless applies is true.
func (c *conditions) followerAheadStallSpans(applies bool) []contract.Span {
	needed := func(*contract.Damage) bool { return true }
	return c.UntilPromote(c.Stalls(func(d *contract.Damage) bool {
		return applies && c.followerMayBeAhead(d)
	}, contract.StallReason{Cause: histories.CauseLagging, Lasts: true}, needed))
}

// replicaLossRules returns the rules for messages that are lost in a failover or with all their
// replicas.
func replicaLossRules() []Rule {
	loss := []checker.Class{checker.LostWrite}
	return []Rule{
		{
			Name: "master-slave/forced-promotion", mechanism: contract.UncleanElection,
			Rows: "VMS-04, VMS-07, VMS-13", When: "a forced promotion",
			Reason:  "the operator forced the promotion of a node that may lack acknowledged messages",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				return c.PromoteSpans(func(p *contract.Promotion) bool { return p.Forced })
			},
		},
		{
			Name: "master-slave/all-disks-lost", mechanism: contract.LostDisk,
			Rows: "VMS-04, VMS-09", When: "a replication group loses all its disks before any of its nodes has caught up",
			Reason:  "every disk that held the message was lost",
			Permits: loss, spans: (*conditions).allDisksLostSpans,
		},
		{
			Name: "master-slave/last-copy-lost", mechanism: contract.LostDisk,
			Rows: "VMS-04, VMS-08", When: "the leader's disk is lost before the followers have caught up after a power " +
				"loss (flush=async or leader)",
			Reason:  "the followers lost the message in a power loss, and then the leader lost its disk",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				return c.TailSpans(func(d *contract.Damage) bool {
					return d.Harm == histories.HarmUnsynced && c.mayAckUnflushed(d.Led) && c.lastReplicaLost(d)
				})
			},
		},
		{
			Name: "master-slave/acks-1-failover", mechanism: contract.Failover,
			Rows: "VMS-13", When: "acks=1, and a promotion that changed the leader",
			Reason:  "acks=1 waits only for the leader's append, and a promotion is safe only for acks=all",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				return c.PromoteSpans(func(p *contract.Promotion) bool { return c.Acks != "all" && p.Moved })
			},
		},
		{
			Name: "master-slave/two-leaders", mechanism: contract.UncleanElection,
			Rows: "VMS-13", When: "an acknowledgement needs only one replica, and a promotion reached no node that knew of " +
				"the previous promotion",
			Reason:  "two nodes were leader at the same time, and the one with the lower epoch truncates its unreplicated records",
			Permits: loss, spans: (*conditions).splitBrainSpans,
		},
	}
}

// diskAndClientRules returns the rules for corrupt or failed disks, and for weak read and retry
// settings.
func diskAndClientRules() []Rule {
	return []Rule{
		{
			Name: "master-slave/corrupt-tail", mechanism: contract.LostDisk,
			Rows: "VMS-02, VMS-08", When: "a bit flips in a leader's log, and no other required replica is intact, " +
				"or a strong acknowledgement does not wait for its flush",
			Reason: "a flipped bit at the end of a log looks like a torn write, so the leader truncates the tail and " +
				"remains leader",
			Permits: []checker.Class{checker.LostWrite}, spans: (*conditions).corruptTailSpans,
		},
		{
			Name: "master-slave/follower-ahead-after-corruption",
			Rows: "VMS-02, VMS-08", When: "a leader truncates its log after a bit flip",
			Reason:  "a follower may be ahead of the leader that truncated its log, and is rejected until the next promotion",
			Permits: []checker.Class{checker.ReplicaDivergence},
			spans:   func(c *conditions) []contract.Span { return contract.Lasting(c.corruptTailSpans()) },
		},
		{
			Name: "master-slave/corrupt-node",
			Rows: "VMS-02", When: "a flipped bit keeps a node from starting or replicating. " +
				"The replication group may be unavailable only if it needs that node",
			Reason:  "a node does not serve a log that is corrupt before its tail",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.Stalls(func(d *contract.Damage) bool {
					return d.Harm == histories.HarmBits
				}, contract.StallReason{Cause: histories.CauseCorrupt, Lasts: true}, c.groupMayNeedNode)
			},
		},
		{
			Name: "master-slave/unconfirmed-log",
			Rows: "VMS-02", When: "acks=1, a flipped bit keeps a node from starting or replicating, and too few replicas remain",
			Reason: "acks=1 waits only for the leader's append, and a restarted leader serves no reads until enough " +
				"replicas confirm its log",
			Permits: []checker.Class{checker.Unseen, checker.Nonlinearizable}, spans: func(c *conditions) []contract.Span {
				return contract.Lasting(c.DamageSpans(func(d *contract.Damage) bool {
					return d.Harm == histories.HarmBits && c.Acks != "all" && c.Replication == Sync &&
						c.countHealthyDisks(d) < c.Copies
				}))
			},
		},
		{
			Name: "master-slave/failed-disk",
			Rows: "VMS-23", When: "a node that the replication group needs has a failing or full disk: " +
				"until the disk is healthy again",
			Reason:  "a node cannot write to a failed or full disk",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.Stalls(func(d *contract.Damage) bool {
					return d.Harm == histories.HarmWrites && c.groupMayNeedNode(d)
				}, contract.StallReason{Cause: histories.CauseDisk}, c.groupMayNeedNode)
			},
		},
		{
			Name: "master-slave/unreplicated-read", mechanism: contract.Failover,
			Rows: "VMS-04, VMS-14", When: "visible=appended, and the leader lost its tail, or another node was promoted",
			Reason:  "visible=appended lets consumers read unreplicated messages",
			Permits: []checker.Class{checker.RolledBackRead}, spans: func(c *conditions) []contract.Span {
				if c.Visible != Appended {
					return nil
				}
				lost := c.TailSpans(func(d *contract.Damage) bool {
					return d.Led && d.Harm != histories.HarmDisk && c.mayDestroyVisible(d)
				})
				return slices.Concat(lost, c.allDisksLostSpans(), c.OvertakenSpans(),
					c.PromoteSpans(func(p *contract.Promotion) bool { return p.Moved || !p.Safe }))
			},
		},
		nonIdempotentRetryRule(MasterSlave, "VMS-01, VMS-15"),
	}
}

// corruptTailSpans returns the periods in which a bit flip may destroy the tail of a leader's log.
func (c *conditions) corruptTailSpans() []contract.Span {
	return c.TailSpans(func(d *contract.Damage) bool {
		return d.Harm == histories.HarmBits && (c.allReplicasDamaged(d) || d.Led && c.mayAckUnflushed(true))
	})
}

// nonIdempotentRetryRule returns the rule for retries that the broker cannot deduplicate. rows are
// ids in the verification matrix.
func nonIdempotentRetryRule(mode, rows string) Rule {
	return Rule{
		Name: mode + "/retry-without-idempotence",
		Rows: rows, When: "the producer retries without idempotence",
		Reason:  "a retry after a lost response is stored again, possibly after later messages",
		Permits: []checker.Class{checker.Duplicate, checker.NonmonotonicSend}, spans: func(c *conditions) []contract.Span {
			if c.Retries == 0 && !c.Blind || c.Idempotence {
				return nil
			}
			return contract.Always()
		},
	}
}

// groupMayNeedNode reports whether a group may be unable to acknowledge without the damaged node:
// the node was the leader then or later, or too few other nodes have healthy disks.
func (c *conditions) groupMayNeedNode(d *contract.Damage) bool {
	return d.Led || c.LedLater(d) || c.countHealthyDisks(d) < c.NeededCopies()
}

// countHealthyDisks returns how many nodes in the damaged node's group had no damage that overlaps
// d.
func (c *conditions) countHealthyDisks(d *contract.Damage) int {
	broken := map[string]bool{d.Node: true}
	for i := range c.Damages {
		o := &c.Damages[i]
		if d.SameGroup(o) && o.From <= d.Bad() && o.Bad() >= d.From {
			broken[o.Node] = true
		}
	}
	return c.Nodes - len(broken)
}

// mayDestroyAcked reports whether d may have destroyed data that counted toward a strong
// acknowledgement.
func (c *Config) mayDestroyAcked(d *contract.Damage) bool {
	return d.Harm.DestroysFlushedData() || (d.Harm.DestroysData() && c.mayAckUnflushed(d.Led))
}

// mayDestroyVisible reports whether d may have destroyed records that consumers could read with
// visible=appended. They can read the leader's flushed records with flush=sync or flush=leader, and
// its whole log otherwise.
func (c *conditions) mayDestroyVisible(d *contract.Damage) bool {
	return d.Harm.DestroysFlushedData() || (d.LostUnflushed() && c.Flush == Async)
}

// allReplicasDamaged reports whether leaderDamage affected a leader while at least NeededCopies-1
// other nodes of its group were damaged. A node counts as damaged from the injection until it has
// caught up.
func (c *conditions) allReplicasDamaged(leaderDamage *contract.Damage) bool {
	return leaderDamage.Led && c.mayDestroyAcked(leaderDamage) &&
		len(c.Beside(leaderDamage, c.mayDestroyAcked)) >= c.NeededCopies()
}

// allDisksLostSpans returns the periods in which a group lost every disk. If the history does not
// record the group's members, the loss of all required replicas counts as such.
func (c *conditions) allDisksLostSpans() []contract.Span {
	return append(c.EmptySpans(), c.DamageSpans(func(d *contract.Damage) bool {
		return d.Harm == histories.HarmDisk && len(c.Members[d.Group]) == 0 && c.allReplicasDamaged(d)
	})...)
}

// splitBrainSpans returns the periods in which a leader could acknowledge without followers while
// another leader had a higher epoch.
func (c *conditions) splitBrainSpans() []contract.Span {
	if c.NeededCopies() > 1 {
		return nil
	}
	return c.OvertakenSpans()
}

// lastReplicaLost reports whether a leader lost its disk before d's node had caught up, while all
// required replicas were damaged.
func (c *conditions) lastReplicaLost(d *contract.Damage) bool {
	return slices.ContainsFunc(c.Damages, func(leaderDamage contract.Damage) bool {
		return leaderDamage.Harm == histories.HarmDisk && leaderDamage.Node != d.Node && d.SameGroup(&leaderDamage) &&
			leaderDamage.From <= d.Until && leaderDamage.Until >= d.From && c.allReplicasDamaged(&leaderDamage)
	})
}
