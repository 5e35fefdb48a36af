package promise

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// DLedger is the mode whose leaders are elected.
const DLedger = "dledger"

// Values of Config.Read.
const (
	Quorum = "quorum"
	Lease  = "lease"
	Local  = "local"
)

// majority is how many nodes have a message when mode dledger acknowledges it.
func (c *Config) majority() int { return c.Nodes/2 + 1 }

// ElectedRules returns the rules of the mode dledger.
//
// A majority has each acknowledged message, on disk unless flush=async. An elected leader has all
// that a majority has. So a message is lost only if all nodes that had it lose their disks or
// unflushed bytes. Kill, restart, pause, partition, slow, loss and changes of leaders and members
// destroy nothing, so no rule names them.
func ElectedRules() []Rule {
	loss := []checker.Class{checker.LostWrite}
	return []Rule{
		{
			Name: "dledger/voter-lost-tail", mechanism: contract.UnflushedData,
			Rows: "VRF-03, VRF-04", When: "flush=async, and a node loses power, or a bit flips in its log",
			Reason: "a node that lost acknowledged messages can form a majority with nodes that never had them, " +
				"and elect a leader without those messages",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				return c.TailSpans(c.forgets)
			},
		},
		unborn(DLedger, "VRF-03, VRF-04", func(c *conditions, d *contract.Damage) bool { return c.forgets(d) }),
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
				return c.Stalls(c.majorityLost, contract.Excuse{}, c.majorityLost)
			},
		},
		{
			Name: "dledger/failed-disk",
			Rows: "VRF-14", When: "a node that is needed for a majority has a failing or full disk: " +
				"until the disk is healthy again",
			Reason:  "a node with a failed or full disk cannot be a leader",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				needed := func(d *contract.Damage) bool { return c.sound(d) < c.majority() }
				return c.Stalls(func(d *contract.Damage) bool { return d.Harm == histories.HarmWrites && needed(d) }, contract.Excuse{Cause: histories.CauseDisk}, needed)
			},
		},
		{
			Name: "dledger/local-read",
			Rows: "VRF-06", When: "read=local, after a fault until every node knows the leader",
			Reason:  "a deposed leader serves stale reads until it learns of the new leader",
			Permits: []checker.Class{checker.StaleRead, checker.Nonlinearizable, checker.WrongListOffset}, spans: func(c *conditions) []contract.Span {
				if c.Read != Local {
					return nil
				}
				return c.StrikeSpans()
			},
		},
		resent(DLedger, "VRF-01"),
	}
}

// majorityLost reports whether d and concurrent damages may have hit all copies of a message. A
// node that may have been removed makes the group, and so its majority, smaller.
func (c *conditions) majorityLost(d *contract.Damage) bool {
	out := c.Beside(d, func(o *contract.Damage) bool { return o.Harm == histories.HarmMembers })
	return c.destroysCopy(d) && len(c.Beside(d, c.destroysCopy)) >= (c.Nodes-len(out))/2+1
}

// forgets reports whether a node may have come back without what it had confirmed, and not know it.
// A flipped bit in what was not flushed looks like a torn write.
func (c *conditions) forgets(d *contract.Damage) bool {
	return c.Flush != Sync && (d.Harm == histories.HarmUnsynced || d.Harm == histories.HarmBits)
}

// destroysCopy reports whether a damage may have taken confirmed, flushed data. The copy of a
// removed node does not count.
func (c *conditions) destroysCopy(d *contract.Damage) bool {
	return (d.Harm == histories.HarmDisk || d.Harm == histories.HarmBits) && !slices.ContainsFunc(c.Damages, func(o contract.Damage) bool {
		return o.Harm == histories.HarmMembers && !o.Unclear && o.Node == d.Node && d.SameGroup(&o) && o.From <= d.From && d.From <= o.Over && !c.wentOn(&o, d.From)
	})
}

// wentOn reports whether an operator had a node go on alone after it was taken out of its group,
// and before a time.
func (c *conditions) wentOn(out *contract.Damage, by int64) bool {
	return slices.ContainsFunc(c.Promotions, func(p contract.Promotion) bool {
		return p.Forced && p.Leader == out.Node && (p.Group == out.Group || out.Group == contract.AnyGroup) && p.Done >= out.From && p.Done <= by
	})
}

// silencesElected reports whether a group may acknowledge nothing during a fault: it has no
// majority, or clients may not reach the leader. A failover must fit into the usual time limit.
func (c *Config) silencesElected(o contract.Outage) bool {
	return o.Strike.CutsClients() || o.Strike.Harm == histories.HarmLeadership || o.Members-o.Struck < c.majority()
}
