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

// ISR is the mode in which each partition has a leader and a set of in-sync replicas, as in Kafka.
const ISR = "isr"

// effectiveMinISR returns the minimum number of replicas that have a message acknowledged with
// acks=all.
func (c *Config) effectiveMinISR() int { return min(c.MinISR, c.Nodes) }

// InSyncRules returns the exemption rules of isr mode. Each rule allows certain anomalies during
// the time spans in which its condition holds. The conditions examine a run's fault injections
// (Strikes) and its damage (Damages): the faults that affected a node's disk, each lasting until
// the node had caught up.
//
// A message acknowledged with acks=all is on every in-sync replica. There are at least
// min.insync.replicas of them, and only they can be elected. So the message is lost only if that
// many replicas lose their disks or unflushed data, or if the last in-sync replica loses its log
// tail and remains leader.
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
				"min.insync.replicas=2 or more, unless another node may have exited without a clean shutdown, " +
				"and restarted before the damaged node was seen to lead",
			Reason:  "the last in-sync replica loses records and becomes leader again; its followers then truncate those records",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				return c.TailSpans(func(d *contract.Damage) bool {
					return c.mayLoseTailUndetected(d) && c.mayBeLastInISR(d) && !c.hasEligibleSuccessor(d)
				})
			},
			unaffected: (*conditions).partitionsWithEligibleReplica,
		},
		{
			Name: "isr/required-replicas-lost", mechanism: contract.LostDisk,
			Rows: "VKF-04, VCT-02, VCT-03", When: "min.insync.replicas nodes, or a majority of the controllers, " +
				"lose or corrupt their disks before any of them has caught up, shortly after faults on other nodes",
			Reason:  "no other replica is known to have the message",
			Permits: loss, spans: func(c *conditions) []contract.Span { return c.DamageSpans(c.mayLoseCommitted) },
		},
		{
			Name: "isr/empty-isr",
			Rows: "VKF-05, VKF-07", When: "the last in-sync replica loses or corrupts its disk: " +
				"until the operator elects another replica",
			Reason:  "no in-sync replica is left, and an out-of-sync replica is not elected automatically",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.Stalls(c.replicasOrMetadataLost, contract.StallReason{}, c.replicasOrMetadataLost)
			},
		},
		{
			Name: "isr/unclean-election", mechanism: contract.UncleanElection,
			Rows: "VKF-10, VCT-06", When: "unclean.leader.election.enable=true, or unclean=true, and a fault: until the cluster has recovered",
			Reason:  "if no in-sync replica is available, an out-of-sync replica becomes leader",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				if !c.Unclean {
					return nil
				}
				return exempt.EndAtRecovery(c.Facts, c.StrikeSpans(), time.Duration(timeline.CatchUpGrace))
			},
		},
		{
			Name: "isr/stale-leader",
			Rows: "VKF-16", When: "a leader change: after a fault until every node knows the leader, " +
				"and when auto.leader.rebalance.enable may have moved a leader (every five minutes)",
			Reason: "a deposed leader serves reads until it learns of the new leader, and a new leader's high watermark " +
				"lags until its followers fetch",
			Permits: []checker.Class{checker.StaleRead, checker.Nonlinearizable, checker.WrongListOffset},
			spans:   func(c *conditions) []contract.Span { return c.leaderChangeSpans(c.Facts) },
		},
		{
			Name: "isr/failed-disk",
			Rows: "VKF-05, VKF-14", When: "a node that may be the last in-sync replica, or is needed for a quorum, " +
				"has a failing or full disk: until the disk is healthy again",
			Reason:  "a node with a failed or full disk cannot be a leader",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.Stalls(func(d *contract.Damage) bool {
					return d.Harm == histories.HarmWrites && c.partitionMayNeedNode(d)
				}, contract.StallReason{Cause: histories.CauseDisk}, c.partitionMayNeedNode)
			},
		},
		{
			Name: "isr/no-controller-quorum",
			Rows: "VKF-05, VKF-19", When: "faults affect a majority of the dedicated controllers at the same time",
			Reason:  "without a controller quorum, no leader is elected and the ISR cannot shrink",
			Permits: []checker.Class{checker.Stall},
			spans:   func(c *conditions) []contract.Span { return c.controllerOutageSpans() },
		},
		{
			Name: "isr/controllers-lost-topic",
			Rows: "VKF-05, VKF-19", When: "a majority of the controllers lose their disks: until the end of the run, for topics that only they knew",
			Reason:  "a remaining controller is forced to form a single-node quorum, and lacks the newest topics",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span { return c.metadataLossSpans() },
		},
		nonIdempotentRetryRule(ISR, "VKF-12, VKF-13"),
	}
}

// earliestRebalance is the earliest time in a run at which an automatic leader rebalance can occur:
// the rebalance interval, minus the longest delay between cluster startup and the workload.
const earliestRebalance = int64(4 * time.Minute)

// leaderChangeSpans returns the periods in which a deposed leader, or a new leader with a stale
// high watermark, may serve reads. A period is longer if a fault left fewer than
// min.insync.replicas brokers running, because the new leader cannot advance the high watermark
// until followers have rejoined the ISR.
func (c *Config) leaderChangeSpans(f *contract.Facts) []contract.Span {
	extended := contract.Facts{Strikes: slices.Clone(f.Strikes)}
	for i, s := range f.Strikes {
		if !s.Spares && c.effectiveMinISR() > 1 && c.Nodes-len(s.Nodes) < c.effectiveMinISR() && s.Until < math.MaxInt64 {
			extended.Strikes[i].Until += checker.Fenced
		}
	}
	spans := extended.StrikeSpans()
	if c.Balance {
		spans = append(spans, contract.Span{Group: contract.AnyGroup, From: earliestRebalance, Until: math.MaxInt64})
	}
	return spans
}

// mayLoseCommitted reports whether d and concurrent damage may have destroyed all replicas of a
// message, or the ISR metadata that identifies those replicas.
func (c *conditions) mayLoseCommitted(d *contract.Damage) bool {
	return c.replicasOrMetadataLost(d) && c.mayBeLastInISR(d) || c.controllerMetadataLost(d) && c.mayHaveStaleISR(d)
}

// mayBeLastInISR reports whether a damaged node may have been the only ISR member. That is possible
// if a recent fault on the node kept its followers from fetching, or if faults affected all other
// brokers. With failover=controller, every new leader is briefly the only member.
func (c *conditions) mayBeLastInISR(d *contract.Damage) bool {
	outOfISR := c.possiblyOutOfISR(d)
	return outOfISR[d.Node] || len(outOfISR) >= c.Nodes-1 || c.Alone && len(outOfISR) > 0
}

// mayHaveStaleISR reports whether controllers that lost their latest metadata may wrongly list a
// broker in the ISR. That requires a broker that was affected by a fault but kept its disk.
func (c *conditions) mayHaveStaleISR(d *contract.Damage) bool {
	for n := range c.possiblyOutOfISR(d) {
		if !slices.ContainsFunc(c.Damages, func(o contract.Damage) bool {
			return o.Node == n && o.From <= d.Until && o.Until >= d.From
		}) {
			return true
		}
	}
	return false
}

// hasEligibleSuccessor reports whether another replica is certain to take over from one that lost
// its log tail. Replicas that leave an ISR that is too small to commit remain eligible leaders
// until they crash (KIP-966).
func (c *conditions) hasEligibleSuccessor(d *contract.Damage) bool {
	return c.keepsEligibleReplica() && d.Harm == histories.HarmUnsynced &&
		!slices.ContainsFunc(c.Strikes, func(s contract.Strike) bool {
			mayHaveCrashed := func(n string) bool { return n != d.Node && !exempt.StoppedCleanly(c.Facts, &s, n) }
			return !s.Spares && coincides(&s, d) && slices.ContainsFunc(s.Nodes, mayHaveCrashed)
		})
}

// coincides reports whether a fault may have affected the ISR while a damage mattered. After a power
// loss, that includes a crash of another node before the damaged one has caught up.
func coincides(s *contract.Strike, d *contract.Damage) bool {
	until := d.Bad()
	crashesPeer := !s.Spares && slices.ContainsFunc(s.Nodes, func(n string) bool { return n != d.Node })
	if d.Harm == histories.HarmUnsynced && crashesPeer {
		until = max(until, d.Until)
	}
	return s.From <= until && s.Until >= d.From-timeline.CatchUpGrace
}

// keepsEligibleReplica reports whether one crash always leaves another replica that must be elected.
func (c *Config) keepsEligibleReplica() bool {
	return c.Eligible && !c.Unclean && c.effectiveMinISR() > 1
}

// partitionsWithEligibleReplica returns the partitions in which the damage that began at a time cannot
// have lost a committed record. Simultaneous damages share their span, so they exclude none.
func (c *conditions) partitionsWithEligibleReplica(from int64) []int32 {
	damages := slices.DeleteFunc(slices.Clone(c.Damages), func(d contract.Damage) bool { return d.From != from })
	if !c.keepsEligibleReplica() || c.Acks != "all" || len(damages) != 1 {
		return nil
	}
	return exempt.PartitionsWithEligibleReplica(c.Facts, &damages[0], timeline.CatchUpGrace)
}

// possiblyOutOfISR returns the brokers that faults may have removed from the ISR at the time of d.
// It includes the damaged node only if another fault also affected it.
func (c *conditions) possiblyOutOfISR(d *contract.Damage) map[string]bool {
	outOfISR := make(map[string]bool)
	for i := range c.Damages {
		if o := &c.Damages[i]; o.Node != d.Node && o.From <= d.Until && exempt.DamagedUntil(o) >= d.From {
			outOfISR[o.Node] = true
		}
	}
	for _, s := range c.Strikes {
		if !coincides(&s, d) {
			continue
		}
		for _, n := range s.Nodes {
			if (n != d.Node || s.From != d.From) && !c.caughtUpBefore(n, s.From, d.From) {
				outOfISR[n] = true
			}
		}
	}
	maps.DeleteFunc(outOfISR, func(n string, _ bool) bool { return c.Controllers > 0 && c.isController(n) })
	return outOfISR
}

// caughtUpBefore reports whether a node that was damaged at injectedAt was seen to catch up before
// the given time.
func (c *conditions) caughtUpBefore(node string, injectedAt, before int64) bool {
	return slices.ContainsFunc(c.Damages, func(d contract.Damage) bool {
		return d.Node == node && d.From == injectedAt && d.Until < before
	})
}

// metadataLossSpans returns the periods from the loss of a majority of the controllers' disks to
// the end of the run.
func (c *conditions) metadataLossSpans() (spans []contract.Span) {
	for i := range c.Damages {
		if d := &c.Damages[i]; c.controllerMetadataLost(d) {
			spans = append(spans, contract.Span{Group: contract.AnyGroup, From: d.From, Until: math.MaxInt64})
		}
	}
	return spans
}

// brokersNeededForQuorum returns how many brokers the controller quorum needs. It is 0 with
// dedicated controllers.
func (c *Config) brokersNeededForQuorum() int {
	if c.Controllers > 0 {
		return 0
	}
	return c.majority()
}

// controllerOutageSpans returns the periods in which faults affected a majority of the dedicated
// controllers.
func (c *conditions) controllerOutageSpans() (spans []contract.Span) {
	if c.Controllers == 0 {
		return nil
	}
	for i, span := range c.StrikeSpans() {
		affected := make(map[string]bool)
		for _, s := range c.Strikes {
			for _, n := range s.Nodes {
				if c.isController(n) && s.From <= c.Strikes[i].Until && s.Until >= c.Strikes[i].From {
					affected[n] = true
				}
			}
		}
		if len(affected) > c.Controllers/2 {
			spans = append(spans, span)
		}
	}
	return spans
}

// replicasOrMetadataLost reports whether d and concurrent damage destroyed data on
// min.insync.replicas brokers, or on a majority of the controllers.
func (c *conditions) replicasOrMetadataLost(d *contract.Damage) bool {
	return c.countConcurrentLosses(d, func(node string) bool {
		return c.Controllers == 0 || !c.isController(node)
	}) >= c.effectiveMinISR() || c.controllerMetadataLost(d)
}

// controllerMetadataLost reports whether d destroyed data while a majority of the controllers had
// lost theirs.
func (c *conditions) controllerMetadataLost(d *contract.Damage) bool {
	controllers := c.Controllers
	if controllers == 0 {
		controllers = c.Nodes
	}
	return c.countConcurrentLosses(d, c.isController) > controllers/2
}

// countConcurrentLosses counts the matching nodes whose data loss overlaps d in time. It returns 0
// if d destroyed no flushed data.
func (c *conditions) countConcurrentLosses(d *contract.Damage, matches func(node string) bool) int {
	destroys := contract.Flushed.Destroys
	if !destroys(d) {
		return 0
	}
	lost := make(map[string]bool)
	for i := range c.Damages {
		if o := &c.Damages[i]; destroys(o) && o.From <= d.Until && o.Until >= d.From && matches(o.Node) {
			lost[o.Node] = true
		}
	}
	return len(lost)
}

// isController reports whether a node runs a controller.
func (c *Config) isController(node string) bool {
	id, err := strconv.Atoi(strings.TrimPrefix(node, "n"))
	return err == nil && (c.Controllers == 0 || id > c.Nodes)
}

// partitionMayNeedNode reports whether a partition may be unavailable without the damaged node: too
// few other nodes have healthy disks, or another fault may have removed them from the ISR.
func (c *conditions) partitionMayNeedNode(d *contract.Damage) bool {
	return c.mayBeLastInISR(d) || c.countHealthyDisks(d) < max(c.effectiveMinISR(), c.brokersNeededForQuorum())
}

// allowsOutageISR reports whether a fault may stop all acknowledgements: too few controllers or
// in-sync replicas remain, or clients may not reach the leader. A failover or an ISR shrink must
// finish within the usual time limit, but the last in-sync replica cannot be replaced. A node may
// be the last one if recent faults affected all other nodes, if it could not receive their fetches,
// or if it is a new leader with failover=controller (VCT-02).
func (c *Config) allowsOutageISR(o contract.Outage) bool {
	lastInISR := !c.Unclean && (o.Lately >= o.Members || o.Again || c.Alone && (o.Lately > 1 || o.Handed))
	// As in Kafka, a leader that is blocked on its disk remains leader. Any node may lead a
	// partition, so o.Led, which refers to the group's leader, is ignored.
	blockedOnDisk := o.Strike.Has(histories.HangsDisk) || o.Strike.Has(histories.DelaysDisk) && c.Flush == Sync
	return lastInISR || blockedOnDisk || o.Strike.CutsClients() || o.Strike.Harm == histories.HarmLeadership ||
		o.Members-o.Struck < max(c.effectiveMinISR(), c.brokersNeededForQuorum())
}
