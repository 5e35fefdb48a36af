package promise

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// DLedger is the mode in which Raft replicates the log and elects the leader.
const DLedger = "dledger"

// Values of Config.Read. Before it serves a read, a leader confirms its leadership with a majority
// (Quorum), relies on a leader lease (Lease), or checks nothing (Local).
const (
	Quorum = "quorum"
	Lease  = "lease"
	Local  = "local"
)

// majority returns the size of a majority quorum in one replication group.
func (c *Config) majority() int { return c.Nodes/2 + 1 }

// ElectedRules returns the exemption rules of dledger mode. Each rule allows certain anomalies
// during the time spans in which its condition holds.
//
// Each acknowledged message is on a majority of the nodes, and is flushed unless flush=async. An
// elected leader has every message that a majority has. So a message is lost only if nodes that had
// it lose their disks or unflushed data. The kill, restart, pause, partition, slow and loss faults,
// leadership transfers and membership changes destroy no data, so no rule mentions them.
func ElectedRules() []Rule {
	loss := []checker.Class{checker.LostWrite}
	return []Rule{
		{
			Name: "dledger/voter-lost-tail", mechanism: contract.UnflushedData,
			Rows: "VRF-03, VRF-04", When: "flush=async, and a node loses power, or a bit flips in its log",
			Reason: "a node that lost acknowledged messages can form a majority with nodes that never had them, " +
				"and elect a leader without those messages",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				return c.TailSpans(c.mayLoseTailUndetected)
			},
		},
		unflushedTopicRule(DLedger, "VRF-03, VRF-04", (*conditions).mayLoseTailUndetected),
		missingTopicRule(DLedger, "VRF-03, VRF-04", (*conditions).mayLoseTailUndetected),
		{
			Name: "dledger/majority-lost-disks", mechanism: contract.LostDisk,
			Rows: "VRF-10, VRF-18", When: "a majority of the nodes lose or corrupt their disks before any of them has caught up",
			Reason:  "every replica of the message may be gone, and the operator forces the remaining nodes to continue without it",
			Permits: loss, spans: func(c *conditions) []contract.Span { return c.DamageSpans(c.majorityLost) },
		},
		{
			Name: "dledger/no-quorum",
			Rows: "VRF-14, VRF-18", When: "a majority of the nodes lose or corrupt their disks: " +
				"until the affected node is a member again",
			Reason:  "too few nodes still have the log, so no leader is elected until the operator forces a single-node quorum",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.Stalls(c.majorityLost, contract.StallReason{}, c.majorityLost)
			},
		},
		{
			Name: "dledger/failed-disk",
			Rows: "VRF-14", When: "a node that is needed for a majority has a failing or full disk: " +
				"until the disk is healthy again",
			Reason:  "a node with a failed or full disk cannot be a leader",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				needed := func(d *contract.Damage) bool { return c.countHealthyDisks(d) < c.majority() }
				return c.Stalls(func(d *contract.Damage) bool {
					return d.Harm == histories.HarmWrites && needed(d)
				}, contract.StallReason{Cause: histories.CauseDisk}, needed)
			},
		},
		{
			Name: "dledger/local-read",
			Rows: "VRF-06", When: "read=local, after a fault until every node knows the leader",
			Reason:  "a deposed leader serves stale reads until it learns of the new leader",
			Permits: []checker.Class{checker.StaleRead, checker.Nonlinearizable, checker.WrongListOffset},
			spans: func(c *conditions) []contract.Span {
				if c.Read != Local {
					return nil
				}
				return c.StrikeSpans()
			},
		},
		nonIdempotentRetryRule(DLedger, "VRF-01"),
	}
}

// majorityLost reports whether d and concurrent damage may have destroyed all replicas of a
// message. Damage is a fault that affects one node's disk or removes the node from its Raft group.
// Each node that may have been removed shrinks the group, and therefore its majority.
func (c *conditions) majorityLost(d *contract.Damage) bool {
	removed := c.Beside(d, func(o *contract.Damage) bool { return o.Harm == histories.HarmMembers })
	return c.destroysReplica(d) && len(c.Beside(d, c.destroysReplica)) >= (c.Nodes-len(removed))/2+1
}

// mayLoseTailUndetected reports whether a node may have restarted without records that it had
// acknowledged, and be unaware of the loss. A bit flip in unflushed data looks like a torn write.
func (c *conditions) mayLoseTailUndetected(d *contract.Damage) bool {
	return c.Flush != Sync && (d.Harm == histories.HarmUnsynced || d.Harm == histories.HarmBits)
}

// destroysReplica reports whether d may have destroyed acknowledged, flushed data. The replica on a
// node that was removed from its group does not count.
func (c *conditions) destroysReplica(d *contract.Damage) bool {
	return d.Harm.DestroysFlushedData() &&
		!slices.ContainsFunc(c.Damages, func(o contract.Damage) bool {
			return o.Harm == histories.HarmMembers && !o.Unclear && o.Node == d.Node && d.SameGroup(&o) && o.From <= d.From &&
				d.From <= o.Over && !c.wasForcedToLead(&o, d.From)
		})
}

// wasForcedToLead reports whether the operator forced a removed node to form a single-node quorum
// between its removal and the time until.
func (c *conditions) wasForcedToLead(removal *contract.Damage, until int64) bool {
	return slices.ContainsFunc(c.Promotions, func(p contract.Promotion) bool {
		return p.Forced && p.Leader == removal.Node && (p.Group == removal.Group || removal.Group == contract.AnyGroup) &&
			p.Done >= removal.From && p.Done <= until
	})
}

// allowsOutageDLedger reports whether a group may be unavailable for writes during a fault: it has
// no majority, the fault changes leadership, or clients may not reach the leader. An ordinary
// failover must finish within the usual time limit.
func (c *Config) allowsOutageDLedger(o contract.Outage) bool {
	return o.Strike.CutsClients() || o.Strike.Harm == histories.HarmLeadership || o.Members-o.Struck < c.majority()
}
