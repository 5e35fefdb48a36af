package promise

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/harness/target/internal/exempt"
	"github.com/assay-project/assay/histories"
)

// ISR is the mode in which each partition has replicas in sync.
const ISR = "isr"

// inSync is the least number of replicas that have a message acknowledged to acks=all.
func (c *Config) inSync() int { return min(c.MinISR, c.Nodes) }

// InSyncRules returns the rules of the mode isr.
//
// A message acknowledged to acks=all is on every replica in sync. There are at least
// min.insync.replicas of them, and only they are elected. So it is lost if that many lose their
// disks or unflushed bytes, or if the last one loses its tail and still leads.
func InSyncRules() []Rule {
	loss := []checker.Class{checker.LostWrite}
	return []Rule{
		{
			Name: "isr/acks-1-failover", mechanism: contract.Failover,
			Rows: "VKF-02, VKF-03, VKF-11, VCT-05", When: "acks=1 or 0, or all-ack=false, and a fault",
			Reason:  "the leader acknowledges messages before they are replicated, and a replica without them can be elected",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				if c.Acks == "all" {
					return nil
				}
				return c.StrikeSpans()
			},
		},
		{
			Name: "isr/last-replica-standing", mechanism: contract.UnflushedData,
			Rows: "VKF-06, VKF-08", When: "replicas do not flush (flush.messages), and a node loses power or has a bit " +
				"flip shortly after other faults. Does not apply with eligible.leader.replicas.enable=true and " +
				"min.insync.replicas=2 or more, unless another node may have exited without a clean shutdown",
			Reason:  "the last in-sync replica loses records and becomes leader again; its followers then truncate those records",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				return c.TailSpans(func(d *contract.Damage) bool { return c.forgets(d) && c.mayBeLast(d) && !c.replaced(d) })
			},
		},
		{
			Name: "isr/required-replicas-lost", mechanism: contract.LostDisk,
			Rows: "VKF-04, VCT-02, VCT-03", When: "min.insync.replicas nodes, or a majority of the controllers, " +
				"lose or corrupt their disks before any of them has caught up, shortly after faults on other nodes",
			Reason:  "no other replica is known to have the message",
			Permits: loss, spans: func(c *conditions) []contract.Span { return c.DamageSpans(c.nobodyHas) },
		},
		{
			Name: "isr/empty-isr",
			Rows: "VKF-05, VKF-07", When: "the last in-sync replica loses or corrupts its disk: " +
				"until the operator elects another replica",
			Reason:  "no in-sync replica is left, and an out-of-sync replica is not elected automatically",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.Stalls(c.copiesLost, contract.Excuse{}, c.copiesLost)
			},
		},
		{
			Name: "isr/unclean-election", mechanism: contract.UncleanElection,
			Rows: "VKF-10, VCT-06", When: "unclean.leader.election.enable=true, or unclean=true, and a fault",
			Reason:  "if no in-sync replica is available, an out-of-sync replica becomes leader",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				if !c.Unclean || len(c.Strikes) == 0 {
					return nil
				}
				return contract.Always()
			},
		},
		{
			Name: "isr/stale-leader",
			Rows: "VKF-16", When: "a leader change: after a fault until every node knows the leader, " +
				"and when auto.leader.rebalance.enable may have moved a leader (every five minutes)",
			Reason: "a deposed leader serves reads until it learns of the new leader, and a new leader's high watermark " +
				"lags until its followers fetch",
			Permits: []checker.Class{checker.StaleRead, checker.Nonlinearizable, checker.WrongListOffset}, spans: func(c *conditions) []contract.Span { return c.leadersChange(c.Facts) },
		},
		{
			Name: "isr/failed-disk",
			Rows: "VKF-05, VKF-14", When: "a node that may be the last in-sync replica, or is needed for a quorum, " +
				"has a failing or full disk: until the disk is healthy again",
			Reason:  "a node with a failed or full disk cannot be a leader",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.Stalls(func(d *contract.Damage) bool { return d.Harm == histories.HarmWrites && c.lastInSync(d) }, contract.Excuse{Cause: histories.CauseDisk}, c.lastInSync)
			},
		},
		{
			Name: "isr/no-controller-quorum",
			Rows: "VKF-05, VKF-19", When: "faults affect a majority of the dedicated controllers at the same time",
			Reason:  "without a controller quorum, no leader is elected and the ISR cannot shrink",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span { return c.undecided() },
		},
		{
			Name: "isr/controllers-lost-topic",
			Rows: "VKF-05, VKF-19", When: "a majority of the controllers lose their disks: until the end of the run, for topics that only they knew",
			Reason:  "a remaining controller is forced to form a single-node quorum, and lacks the newest topics",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span { return c.forgotten() },
		},
		resent(ISR, "VKF-12, VKF-13"),
	}
}

// rebalance is the time between two rebalancings of leaders, minus the longest time from a
// cluster's start to the start of the load.
const rebalance = int64(4 * time.Minute)

// leadersChange returns when two leaders may answer readers, or one that does not know yet what is
// committed. That takes longer if a strike has ended too many processes for min.insync.replicas:
// after the elections, the leader keeps an old high watermark until followers have joined the ISR.
func (c *Config) leadersChange(f *contract.Facts) []contract.Span {
	longer := contract.Facts{Strikes: slices.Clone(f.Strikes)}
	for i, s := range f.Strikes {
		if !s.Spares && c.inSync() > 1 && c.Nodes-len(s.Nodes) < c.inSync() && s.Until < math.MaxInt64 {
			longer.Strikes[i].Until += checker.Fenced
		}
	}
	spans := longer.StrikeSpans()
	if c.Balance {
		spans = append(spans, contract.Span{Group: contract.AnyGroup, From: rebalance, Until: math.MaxInt64})
	}
	return spans
}

// nobodyHas reports whether d and concurrent damages may have destroyed all copies of a message, or
// the record of who has it.
func (c *conditions) nobodyHas(d *contract.Damage) bool {
	return c.copiesLost(d) && c.mayBeLast(d) || c.wordsLost(d) && c.misjudged(d)
}

// mayBeLast reports whether a damaged node may have been the last one in sync: another fault had
// hit it shortly before, and may have kept the others from it, or every other one was hit. A new
// leader that is in sync alone is the last one for a moment.
func (c *conditions) mayBeLast(d *contract.Damage) bool {
	away := c.away(d)
	return away[d.Node] || len(away) >= c.Nodes-1 || c.Alone && len(away) > 0
}

// misjudged reports whether controllers that lost their latest decisions may wrongly count a broker
// as in sync. That broker was struck, and kept its disk.
func (c *conditions) misjudged(d *contract.Damage) bool {
	for n := range c.away(d) {
		if !slices.ContainsFunc(c.Damages, func(o contract.Damage) bool { return o.Node == n && o.From <= d.Until && o.Until >= d.From }) {
			return true
		}
	}
	return false
}

// replaced reports whether another replica surely takes over from one that lost its tail. Replicas
// that left an ISR too small to commit stay eligible until they crash (KIP-966).
func (c *conditions) replaced(d *contract.Damage) bool {
	return c.Eligible && !c.Unclean && c.inSync() > 1 && d.Harm == histories.HarmUnsynced && !slices.ContainsFunc(c.Strikes, func(s contract.Strike) bool {
		mayHaveCrashed := func(n string) bool { return n != d.Node && !exempt.StoppedCleanly(c.Facts, &s, n) }
		return !s.Spares && s.From <= d.Bad() && s.Until >= d.From-timeline.CatchUpGrace && slices.ContainsFunc(s.Nodes, mayHaveCrashed)
	})
}

// away returns the brokers that faults may have put out of the ISR at the time of a damage. The
// damaged node counts only for another fault.
func (c *conditions) away(d *contract.Damage) map[string]bool {
	away := make(map[string]bool)
	for i := range c.Damages {
		if o := &c.Damages[i]; o.Node != d.Node && o.From <= d.Until && o.Until >= d.From {
			away[o.Node] = true
		}
	}
	for _, s := range c.Strikes {
		if s.From > d.Bad() || s.Until < d.From-timeline.CatchUpGrace {
			continue
		}
		for _, n := range s.Nodes {
			if (n != d.Node || s.From != d.From) && !c.back(n, s.From, d.From) {
				away[n] = true
			}
		}
	}
	maps.DeleteFunc(away, func(n string, _ bool) bool { return c.Controllers > 0 && c.decides(n) })
	return away
}

// back reports whether a node damaged by the strike at one time was seen to catch up before another
// time.
func (c *conditions) back(node string, struck, by int64) bool {
	return slices.ContainsFunc(c.Damages, func(d contract.Damage) bool { return d.Node == node && d.From == struck && d.Until < by })
}

// forgotten is the time after a majority of the controllers have lost their disks.
func (c *conditions) forgotten() (spans []contract.Span) {
	for i := range c.Damages {
		if d := &c.Damages[i]; c.wordsLost(d) {
			spans = append(spans, contract.Span{Group: contract.AnyGroup, From: d.From, Until: math.MaxInt64})
		}
	}
	return spans
}

// deciders is how many brokers an election needs; 0 with dedicated controllers.
func (c *Config) deciders() int {
	if c.Controllers > 0 {
		return 0
	}
	return c.majority()
}

// undecided returns when a majority of the dedicated controllers was struck.
func (c *conditions) undecided() (spans []contract.Span) {
	if c.Controllers == 0 {
		return nil
	}
	for i, span := range c.StrikeSpans() {
		struck := make(map[string]bool)
		for _, s := range c.Strikes {
			for _, n := range s.Nodes {
				if c.decides(n) && s.From <= c.Strikes[i].Until && s.Until >= c.Strikes[i].From {
					struck[n] = true
				}
			}
		}
		if len(struck) > c.Controllers/2 {
			spans = append(spans, span)
		}
	}
	return spans
}

// copiesLost reports whether d and concurrent damages may have hit all copies of a message, or of
// the ISR's record.
func (c *conditions) copiesLost(d *contract.Damage) bool {
	return c.lostWith(d, func(node string) bool { return c.Controllers == 0 || !c.decides(node) }) >= c.inSync() || c.wordsLost(d)
}

// wordsLost reports whether a node was damaged while a majority of the controllers were.
func (c *conditions) wordsLost(d *contract.Damage) bool {
	deciding := c.Controllers
	if deciding == 0 {
		deciding = c.Nodes
	}
	return c.lostWith(d, c.decides) > deciding/2
}

// lostWith counts the matching nodes that had lost data at the time of a damage; 0 if that damage
// destroyed nothing.
func (c *conditions) lostWith(d *contract.Damage, kind func(node string) bool) int {
	destroys := contract.Flushed.Destroys
	if !destroys(d) {
		return 0
	}
	lost := make(map[string]bool)
	for i := range c.Damages {
		if o := &c.Damages[i]; destroys(o) && o.From <= d.Until && o.Until >= d.From && kind(o.Node) {
			lost[o.Node] = true
		}
	}
	return len(lost)
}

// decides reports whether a node has a controller.
func (c *Config) decides(node string) bool {
	id, err := strconv.Atoi(strings.TrimPrefix(node, "n"))
	return err == nil && (c.Controllers == 0 || id > c.Nodes)
}

// lastInSync reports whether a partition may need a damaged node: too few others have sound disks,
// or another fault may have put them out of the ISR.
func (c *conditions) lastInSync(d *contract.Damage) bool {
	return c.mayBeLast(d) || c.sound(d) < max(c.inSync(), c.deciders())
}

// silencesInSync reports whether a fault may stop all acknowledgements: too few controllers or
// replicas in sync are left, or clients may not reach the leader. A failover, or shrinking the ISR,
// must fit into the usual time limit. But nobody can replace the last replica in sync. A node may
// be the last if all others were struck shortly before, if it could not hear them, or as a new
// leader that is in sync alone (VCT-02).
func (c *Config) silencesInSync(o contract.Outage) bool {
	last := !c.Unclean && (o.Lately >= o.Members || o.Again || c.Alone && (o.Lately > 1 || o.Handed))
	// As in Kafka, a leader that waits for its disk keeps its place. Any node may lead a partition,
	// whatever o.Led says of the group.
	waits := o.Strike.Has(histories.HangsDisk) || o.Strike.Has(histories.DelaysDisk) && c.Flush == Sync
	return last || waits || o.Strike.CutsClients() || o.Strike.Harm == histories.HarmLeadership || o.Members-o.Struck < max(c.inSync(), c.deciders())
}
