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
	"github.com/assay-project/assay/histories"
)

// ISR is the mode in which each partition has replicas in sync.
const ISR = "isr"

// inSync is how many replicas have a message that was acknowledged to acks=all, at least.
func (c *Config) inSync() int { return min(c.MinISR, c.Nodes) }

// InSyncRules returns the rules of the mode isr.
//
// The model behind them: what is acknowledged to acks=all is on every replica in sync, of which
// there are at least min.insync.replicas, and only one of them is elected. So it is lost with as
// many disks, or with what they had not flushed; or when the last replica in sync has lost its tail
// and leads on.
func InSyncRules() []Rule {
	loss := []checker.Class{checker.LostWrite}
	return []Rule{
		{
			Rows: "VKF-02, VKF-03, VKF-11, VCT-05", When: "acks=1 or 0, or all-ack=false, and a fault",
			Reason:  "only the leader has what it acknowledged, and another node is elected that never had it",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				if c.Acks == "all" {
					return nil
				}
				return c.StrikeSpans()
			},
		},
		{
			Rows: "VKF-06, VKF-08", When: "copies are not flushed (flush.messages), a node loses power, or a bit flips, and other faults struck shortly before. Not with eligible.leader.replicas.enable=true and min.insync.replicas=2 or more, if no other node's process ended",
			Reason:  "a replica that has lost what it confirmed leads as the last one in sync, and the others give up what it lacks",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				return c.TailSpans(func(d *contract.Damage) bool { return c.forgets(d) && c.mayBeLast(d) && !c.replaced(d) })
			},
		},
		{
			Rows: "VKF-04, VCT-02, VCT-03", When: "as many nodes as min.insync.replicas, or a majority of the controllers, lose their disks, or have flipped bits, before one of them has caught up, and other nodes were struck shortly before",
			Reason:  "perhaps no other replica had the message, or nobody knows which one has it",
			Permits: loss, spans: func(c *conditions) []contract.Span { return c.DamageSpans(c.nobodyHas) },
		},
		{
			Rows: "VKF-05, VKF-07", When: "the same, until an operator elects one of the others",
			Reason:  "no replica in sync is left, and no other may lead by itself",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.Stalls(c.copiesLost, contract.Excuse{}, c.copiesLost)
			},
		},
		{
			Rows: "VKF-10, VCT-06", When: "unclean.leader.election.enable=true, or unclean=true, and a fault",
			Reason:  "if no replica in sync is up, one leads that lacks messages",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				if !c.Unclean || len(c.Strikes) == 0 {
					return nil
				}
				return contract.Always()
			},
		},
		{
			Rows: "VKF-16", When: "a change of leaders: after a fault until every node knows the leader, and when auto.leader.rebalance.enable may have moved one (every five minutes)",
			Reason:  "a replaced leader answers until it hears of the new one, and a new leader learns from its followers what is committed",
			Permits: []checker.Class{checker.StaleRead, checker.Nonlinearizable, checker.WrongListOffset}, spans: func(c *conditions) []contract.Span { return c.leadersChange(c.Facts) },
		},
		{
			Rows: "VKF-05, VKF-14", When: "a failed fsync or a full disk of a node that may be the last one in sync, or without which too few are left, until its disk is good again",
			Reason:  "a node whose disk has failed or is full leads nothing",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.Stalls(func(d *contract.Damage) bool { return d.Harm == histories.HarmWrites && c.lastInSync(d) }, contract.Excuse{Cause: histories.CauseDisk}, c.lastInSync)
			},
		},
		{
			Rows: "VKF-05, VKF-19", When: "separate controllers, and faults that strike a majority of them at the same time",
			Reason:  "nobody elects a leader, and no replica leaves the ISR",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span { return c.undecided() },
		},
		{
			Rows: "VKF-05, VKF-19", When: "a majority of the controllers lose their disks: until the end of the run, for topics that only they knew",
			Reason:  "one of the others goes on alone, and does not know the latest topics",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span { return c.forgotten() },
		},
		resent("VKF-12, VKF-13"),
	}
}

// rebalance is the time between two looks for leaders that are to have their places back, less what
// a cluster may take from its start to that of the load.
const rebalance = int64(4 * time.Minute)

// leadersChange returns when two nodes may answer readers as leaders, or one that does not know yet
// what is committed.
func (c *Config) leadersChange(f *contract.Facts) []contract.Span {
	spans := f.StrikeSpans()
	if c.Balance {
		spans = append(spans, contract.Span{Group: contract.AnyGroup, From: rebalance, Until: math.MaxInt64})
	}
	return spans
}

// nobodyHas reports whether a node was damaged while others were, so that nobody may have some
// message, or nobody may know who has it.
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

// misjudged reports whether controllers that have lost their latest word may take a broker for one
// in sync that was not: one that was hit, and has its disk.
func (c *conditions) misjudged(d *contract.Damage) bool {
	for n := range c.away(d) {
		if !slices.ContainsFunc(c.Damages, func(o contract.Damage) bool { return o.Node == n && o.From <= d.Until && o.Until >= d.From }) {
			return true
		}
	}
	return false
}

// replaced reports whether another replica surely leads in place of one that has lost its tail:
// those that have left an ISR that was too small to commit anything stay eligible until their
// process ends (KIP-966).
func (c *conditions) replaced(d *contract.Damage) bool {
	return c.Eligible && !c.Unclean && c.inSync() > 1 && d.Harm == histories.HarmUnsynced && !slices.ContainsFunc(c.Strikes, func(s contract.Strike) bool {
		return !s.Spares && s.From <= d.Bad() && s.Until >= d.From-int64(returns) && slices.ContainsFunc(s.Nodes, func(n string) bool { return n != d.Node })
	})
}

// away returns the brokers that faults may have put out of the ISR when a node was damaged; the
// damaged one only for another fault than that.
func (c *conditions) away(d *contract.Damage) map[string]bool {
	away := make(map[string]bool)
	for i := range c.Damages {
		if o := &c.Damages[i]; o.Node != d.Node && o.From <= d.Until && o.Until >= d.From {
			away[o.Node] = true
		}
	}
	for _, s := range c.Strikes {
		if s.From > d.Bad() || s.Until < d.From-int64(returns) {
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

// back reports whether a node was damaged by the strike that began at a time, and was seen to have
// caught up from it before another one.
func (c *conditions) back(node string, struck, by int64) bool {
	return slices.ContainsFunc(c.Damages, func(d contract.Damage) bool { return d.Node == node && d.From == struck && d.Until < by })
}

// forgotten is everything after a majority of the controllers have lost their disks.
func (c *conditions) forgotten() (spans []contract.Span) {
	for i := range c.Damages {
		if d := &c.Damages[i]; c.wordsLost(d) {
			spans = append(spans, contract.Span{Group: contract.AnyGroup, From: d.From, Until: math.MaxInt64})
		}
	}
	return spans
}

// deciders are how many of the brokers have to be there for an election: none where others decide.
func (c *Config) deciders() int {
	if c.Controllers > 0 {
		return 0
	}
	return c.majority()
}

// undecided is when a majority of the controllers, on nodes of their own, was struck.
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

// copiesLost reports whether a node was damaged while so many others were that a message may have
// been on those alone, or the word of who is in sync.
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

// lostWith returns how many nodes of a kind had lost what they had at the time of a damage; 0 where
// that destroyed nothing.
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

// returns is how long a follower may need to be in sync again after a fault, at most.
const returns = 10 * time.Second

// silencesInSync reports whether nothing may be acknowledged while a fault is on: without a
// majority of the controllers or enough replicas in sync, or when clients may not reach the leader.
// A leader is replaced, and a follower leaves the ISR, within the time that any system has. But
// where all others were struck shortly before, a node may be the last one in sync, and nobody else
// may lead. A new leader that is in sync alone is the last one for a moment, too (VCT-02).
func (c *Config) silencesInSync(o contract.Outage) bool {
	last := !c.Unclean && (o.Lately >= o.Members || c.Alone && o.Lately > 1)
	return last || clientsCut(o.Strike) || o.Strike.Harm == histories.HarmLeadership || o.Members-o.Struck < max(c.inSync(), c.deciders())
}
