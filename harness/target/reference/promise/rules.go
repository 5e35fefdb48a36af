package promise

import (
	"slices"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// conditions are a configuration and what happened to it.
type conditions struct {
	*Config
	*contract.Facts
}

// Rule permits some classes of anomalies under some conditions. The conditions are code, so they
// can look at events. When describes them in words.
type Rule struct {
	Name    string // see contract.Definition
	Rows    string // rows of the verification matrix
	When    string
	Reason  string
	Permits []checker.Class
	UpTo    contract.Ack // see contract.Permit

	mechanism contract.Mechanism // of a permitted loss

	// spans are where and when the conditions held; none: they did not.
	spans func(c *conditions) []contract.Span
}

// Rules returns the rules of the mode master-slave.
//
// A strongly acknowledged message is on NeededCopies nodes, including the leader. It is lost only
// if the final leader never had it or has lost it: a leader went on with a damaged log, a promote
// was unsafe, or no disk is left. Kill, restart, pause, partition, slow and loss destroy nothing
// and promote nobody, so no rule names them.
func Rules() []Rule {
	events := slices.Concat(powerRules(), copyRules(), otherRules())
	return append(events, aloneRule(events))
}

// aloneRule covers what a degraded leader acknowledged. That leader has the only copy until its
// followers are back, so the losses of replication=async apply. events are the other rules.
func aloneRule(events []Rule) Rule {
	return Rule{
		Name: "master-slave/degraded-leader", mechanism: contract.LostDisk,
		Rows: "VMS-10, VMS-12", UpTo: contract.AckAlone,
		When: "on-timeout=degrade, and a promotion that changed the leader or any fault that allows `lost-write` with " +
			"replication=async. Applies only to messages that a degraded leader acknowledged",
		Reason:  "a degraded leader acknowledges without waiting for followers, and reports this in the response",
		Permits: []checker.Class{checker.LostWrite}, spans: func(c *conditions) []contract.Span {
			if !c.degrades() {
				return nil
			}
			async := *c.Config
			async.Replication = Async
			all := c.PromoteSpans(func(p *contract.Promotion) bool { return p.Moved })
			for _, r := range events {
				if slices.Contains(r.Permits, checker.LostWrite) {
					all = append(all, r.spans(&conditions{&async, c.Facts})...)
				}
			}
			return all
		},
	}
}

// powerRules are about a leader that returns from a power loss with less than it had.
func powerRules() []Rule {
	return []Rule{
		{
			Name: "master-slave/leader-lost-tail", mechanism: contract.UnflushedData,
			Rows: "VMS-02, VMS-08, VMS-09", When: "a leader loses power, and a strong acknowledgement does not wait for its flush",
			Reason:  "the leader lost its unflushed records in a power loss and remained leader after the restart",
			Permits: []checker.Class{checker.LostWrite}, spans: func(c *conditions) []contract.Span {
				return c.TailSpans(func(d *contract.Damage) bool { return d.LostUnflushed() && d.Led && c.tears(true) })
			},
		},
		unborn(MasterSlave, "VMS-02, VMS-08", func(c *conditions, d *contract.Damage) bool {
			return d.Harm == histories.HarmUnsynced && d.Led && c.Flush == Async
		}),
		{
			Name: "master-slave/follower-ahead",
			Rows: "VMS-02, VMS-08, VMS-24", When: "a leader that replicates before it flushes (flush=async or leader) " +
				"loses power, and no promotion follows",
			Reason:  "a follower may be ahead of the restarted leader, which rejects it until the next promotion",
			Permits: []checker.Class{checker.ReplicaDivergence}, spans: func(c *conditions) []contract.Span { return contract.Lasting(c.TailSpans(c.outrun)) },
		},
		{
			Name: "master-slave/too-few-followers",
			Rows: "VMS-24", When: "a leader that lost power rejects a follower that is ahead of it, and too few replicas remain",
			Reason: "a rejected follower does not replicate, so acknowledgements are weak, " +
				"and a restarted leader serves no reads until enough replicas confirm its log",
			Permits: []checker.Class{checker.Unseen}, spans: func(c *conditions) []contract.Span {
				return contract.Lasting(c.DamageSpans(func(d *contract.Damage) bool { return c.NeededCopies() > 1 && c.outrun(d) }))
			},
		},
		{
			Name: "master-slave/promotion-rejected",
			Rows: "VMS-24", When: "a leader that replicates before it flushes loses power, and a promotion is rejected: " +
				"until a promotion is forced",
			Reason: "two logs diverged within one epoch, so promotions are rejected and there is no leader until the " +
				"operator forces one",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.stalled(c.Operated)
			},
		},
		{
			Name: "master-slave/sends-rejected",
			Rows: "VMS-24", When: "a leader that lost power rejects a follower, too few replicas remain, " +
				"and the producer retries or on-timeout=refuse: until a promotion",
			Reason:  "sends are rejected, or retried until they time out, so none is acknowledged",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.stalled((c.Retries > 0 || c.OnTimeout == Refuse) && c.NeededCopies() > 1)
			},
		},
	}
}

// unborn is the rule for topics created just before a matching damage. rows are ids in the
// verification matrix.
func unborn(mode, rows string, is func(c *conditions, d *contract.Damage) bool) Rule {
	return Rule{
		Name: mode + "/unflushed-topic",
		Rows: rows, When: "flush=async, and unflushed data is lost before a partition's first flush: until the end of the run",
		Reason:  "the topic itself is lost and is not recreated",
		Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
			return c.UnbornSpans(func(d *contract.Damage) bool { return is(c, d) && !d.DroppedNothing() })
		},
	}
}

// outrun reports whether a follower may have more than the leader that returned from d, to the end
// of the run.
func (c *conditions) outrun(d *contract.Damage) bool {
	return c.shipped(d) && !c.PromotedSince(d.Group, d.From)
}

// shipped reports whether a follower may have more than the leader that returned from d, until the
// next promote.
func (c *conditions) shipped(d *contract.Damage) bool {
	return c.Flush != Sync && d.LostUnflushed() && d.Led
}

// stalled returns when a group may stall because its followers have more than a leader that
// returned from a power loss.
func (c *conditions) stalled(may bool) []contract.Span {
	needed := func(*contract.Damage) bool { return true }
	return c.UntilPromote(c.Stalls(func(d *contract.Damage) bool { return may && c.shipped(d) }, contract.Excuse{Cause: histories.CauseLagging, Lasts: true}, needed))
}

// copyRules are about messages that no remaining node has.
func copyRules() []Rule {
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
			Permits: loss, spans: (*conditions).emptied,
		},
		{
			Name: "master-slave/last-copy-lost", mechanism: contract.LostDisk,
			Rows: "VMS-04, VMS-08", When: "the leader's disk is lost before the followers have caught up after a power " +
				"loss (flush=async or leader)",
			Reason:  "the followers lost the message in a power loss, and then the leader lost its disk",
			Permits: loss, spans: func(c *conditions) []contract.Span {
				return c.TailSpans(func(d *contract.Damage) bool {
					return d.Harm == histories.HarmUnsynced && c.tears(d.Led) && c.lastCopyLost(d)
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
			Permits: loss, spans: (*conditions).overtaken,
		},
	}
}

// otherRules are about broken disks, and what a client asked for.
func otherRules() []Rule {
	return []Rule{
		{
			Name: "master-slave/corrupt-tail", mechanism: contract.LostDisk,
			Rows: "VMS-02, VMS-08", When: "a bit flips in a leader's log, and no other required replica is intact, " +
				"or a strong acknowledgement does not wait for its flush",
			Reason: "a flipped bit at the end of a log looks like a torn write, so the leader truncates the tail and " +
				"remains leader",
			Permits: []checker.Class{checker.LostWrite}, spans: (*conditions).flipped,
		},
		{
			Name: "master-slave/follower-ahead-after-corruption",
			Rows: "VMS-02, VMS-08", When: "a leader truncates its log after a bit flip",
			Reason:  "a follower may be ahead of the leader that truncated its log, and is rejected until the next promotion",
			Permits: []checker.Class{checker.ReplicaDivergence}, spans: func(c *conditions) []contract.Span { return contract.Lasting(c.flipped()) },
		},
		{
			Name: "master-slave/corrupt-node",
			Rows: "VMS-02", When: "a flipped bit keeps a node from starting or replicating. " +
				"The replication group may be unavailable only if it needs that node",
			Reason:  "a node does not serve a log that is corrupt before its tail",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.Stalls(func(d *contract.Damage) bool { return d.Harm == histories.HarmBits }, contract.Excuse{Cause: histories.CauseCorrupt, Lasts: true}, c.needed)
			},
		},
		{
			Name: "master-slave/unconfirmed-log",
			Rows: "VMS-02", When: "acks=1, a flipped bit keeps a node from starting or replicating, and too few replicas remain",
			Reason: "acks=1 waits only for the leader's append, and a restarted leader serves no reads until enough " +
				"replicas confirm its log",
			Permits: []checker.Class{checker.Unseen, checker.Nonlinearizable}, spans: func(c *conditions) []contract.Span {
				return contract.Lasting(c.DamageSpans(func(d *contract.Damage) bool {
					return d.Harm == histories.HarmBits && c.Acks != "all" && c.Replication == Sync && c.sound(d) < c.Copies
				}))
			},
		},
		{
			Name: "master-slave/failed-disk",
			Rows: "VMS-23", When: "a node that the replication group needs has a failing or full disk: " +
				"until the disk is healthy again",
			Reason:  "a node cannot write to a failed or full disk",
			Permits: []checker.Class{checker.Stall}, spans: func(c *conditions) []contract.Span {
				return c.Stalls(func(d *contract.Damage) bool { return d.Harm == histories.HarmWrites && c.needed(d) }, contract.Excuse{Cause: histories.CauseDisk}, c.needed)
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
				lost := c.TailSpans(func(d *contract.Damage) bool { return d.Led && d.Harm != histories.HarmDisk && c.unshows(d) })
				return slices.Concat(lost, c.emptied(), c.OvertakenSpans(), c.PromoteSpans(func(p *contract.Promotion) bool { return p.Moved || !p.Safe }))
			},
		},
		resent(MasterSlave, "VMS-01, VMS-15"),
	}
}

// flipped returns the spans in which a flipped bit may take the end of a leader's log.
func (c *conditions) flipped() []contract.Span {
	return c.TailSpans(func(d *contract.Damage) bool {
		return d.Harm == histories.HarmBits && (c.allCopiesDamaged(d) || d.Led && c.tears(true))
	})
}

// resent is the rule for retries that the broker cannot recognise. rows are ids in the verification
// matrix.
func resent(mode, rows string) Rule {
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

// needed reports whether a group may need a damaged node to acknowledge: it led, then or later, or
// too few others have sound disks.
func (c *conditions) needed(d *contract.Damage) bool {
	return d.Led || c.LedLater(d) || c.sound(d) < c.NeededCopies()
}

// sound returns how many nodes of the group of a damaged node may have had sound disks meanwhile.
func (c *conditions) sound(d *contract.Damage) int {
	broken := map[string]bool{d.Node: true}
	for i := range c.Damages {
		o := &c.Damages[i]
		if d.SameGroup(o) && o.From <= d.Bad() && o.Bad() >= d.From {
			broken[o.Node] = true
		}
	}
	return c.Nodes - len(broken)
}

// destroys reports whether d may have taken data that a strong acknowledgement counted.
func (c *Config) destroys(d *contract.Damage) bool {
	switch d.Harm {
	case histories.HarmDisk, histories.HarmBits:
		return true
	case histories.HarmUnsynced:
		return c.tears(d.Led)
	}
	return false
}

// unshows reports whether d may have taken what a leader with visible=appended showed: its flushed
// log with flush=sync and flush=leader, its whole log otherwise.
func (c *conditions) unshows(d *contract.Damage) bool {
	return d.Harm == histories.HarmDisk || d.Harm == histories.HarmBits || d.LostUnflushed() && c.Flush == Async
}

// allCopiesDamaged reports whether led is the damage of a leader and at least NeededCopies-1 other
// nodes of its group were damaged at overlapping times, each from the strike until it had caught
// up.
func (c *conditions) allCopiesDamaged(led *contract.Damage) bool {
	return led.Led && c.destroys(led) && len(c.Beside(led, c.destroys)) >= c.NeededCopies()
}

// emptied returns the spans of groups that lost every disk. Without a note of the members, losing
// all copies may mean losing every disk.
func (c *conditions) emptied() []contract.Span {
	return append(c.EmptySpans(), c.DamageSpans(func(d *contract.Damage) bool {
		return d.Harm == histories.HarmDisk && len(c.Members[d.Group]) == 0 && c.allCopiesDamaged(d)
	})...)
}

// overtaken returns the spans in which a node led alone while another one had the greater epoch.
func (c *conditions) overtaken() []contract.Span {
	if c.NeededCopies() > 1 {
		return nil
	}
	return c.OvertakenSpans()
}

// lastCopyLost reports whether a leader lost its disk before d's node had caught up, while all
// needed copies were damaged.
func (c *conditions) lastCopyLost(d *contract.Damage) bool {
	return slices.ContainsFunc(c.Damages, func(led contract.Damage) bool {
		return led.Harm == histories.HarmDisk && led.Node != d.Node && d.SameGroup(&led) && led.From <= d.Until && led.Until >= d.From && c.allCopiesDamaged(&led)
	})
}
