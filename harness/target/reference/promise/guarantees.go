package promise

import (
	"cmp"
	"math"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
)

// mayResend reports whether a producer may resend a message that was already appended.
func (c *Config) mayResend() bool { return c.Retries > 0 || c.Resends && c.Idempotence || c.Blind }

// NeededCopies returns how many replicas are guaranteed to have a message when it is acknowledged
// with ok. It is 1 with asynchronous replication, or if the producer waits only for the leader's
// append.
func (c *Config) NeededCopies() int {
	// An unclean election can discard the records on the other replicas.
	if c.Mode != DLedger && c.Acks != "all" || c.Mode == ISR && c.Unclean {
		return 1
	}
	return c.commitQuorum()
}

// mayDegrade reports whether a leader may enter degraded mode, in which it acknowledges without its
// followers and says so in the response.
func (c *Config) mayDegrade() bool {
	return c.Mode == MasterSlave && c.NeededCopies() > 1 && c.OnTimeout == Degrade
}

// commitQuorum returns how many replicas must have a message before the broker commits it.
func (c *Config) commitQuorum() int {
	switch c.Mode {
	case DLedger:
		return c.majority()
	case ISR:
		return c.effectiveMinISR()
	}
	if c.Replication != Sync {
		return 1
	}
	return c.Copies
}

// mayNeedForcedPromotion reports whether a manual failover in a replication group may have to be
// forced. That is so if the nodes that may have lost data, and have not caught up since, could have
// held all replicas of a committed message.
func (c *Config) mayNeedForcedPromotion(f *contract.Facts, group int) bool {
	damaged := make(map[string]bool)
	for i := range f.Damages {
		d := &f.Damages[i]
		if (d.Group == group || d.Group == contract.AnyGroup) && d.Until == math.MaxInt64 && c.mayDestroyAcked(d) {
			damaged[d.Node] = true
		}
	}
	return len(damaged) >= c.commitQuorum()
}

// Promise returns the guarantees of the configuration.
func (c Config) Promise() contract.Promise {
	return contract.Promise{
		Groups: c.Groups, Copies: c.NeededCopies(), NoAcks: c.Acks == "0", AckersServe: c.Acks == "all" && !c.FollowerReads,
		NeverPanics: true,
		LinearReads: func(contract.Facts) bool { return c.hasLinearizableReads() },
		TwoLeaders: func(f contract.Facts) []contract.Span {
			switch c.Mode {
			case DLedger: // a leader confirms its leadership before it serves reads
				return nil
			case ISR:
				return c.leaderChangeSpans(&f)
			}
			spans := f.PromoteSpans(func(*contract.Promotion) bool { return true })
			for i, span := range f.StrikeSpans() {
				if f.Strikes[i].Halfway {
					spans = append(spans, span)
				}
			}
			return spans
		},
		Invariants: c.invariants,
		Unsafe:     func(f contract.Facts, group int) bool { return c.mayNeedForcedPromotion(&f, group) },
		Permitted:  c.exemptions,
		Resends:    c.mayResend(),
		Silences:   func(o contract.Outage) bool { return c.allowsOutage(o) },
		Replaces:   c.maxFailoverTime(),
		Endures:    c.diskFaultGrace(),
		Retention:  c.retention(),
		Compacts:   c.Compacts,
		Offsets:    c.offsetGuarantees(),
		Promoted:   c.Mode == MasterSlave,
		Unflushed:  c.maxUnflushedTime(),

		Acked:         new(c.whenAcked()),
		Visible:       c.whenVisible(),
		FencesWiped:   true,
		Transactional: c.transactionalExemptions(),
	}
}

// maxUnflushedTime returns how long a message may stay in the page cache, or 0 if nothing limits
// that.
func (c *Config) maxUnflushedTime() time.Duration {
	if c.Mode == ISR { // isr mode leaves flushing to the kernel, and the simulated disk has no writeback
		return 0
	}
	return cmp.Or(c.FlushGap, time.Duration(contract.LastFlush/2))
}

// forOffsetCommits returns the configuration that applies to a group coordinator's writes. The
// coordinator uses acks=all regardless of the producers' setting, and exposes only acknowledged
// offsets.
func (c Config) forOffsetCommits() *Config {
	if c.Alone && c.Visible == Appended { // with all-ack=false, the leader never waits for followers
		return &c
	}
	c.Acks, c.Ladder, c.Visible = "all", false, Replicated
	if c.OnTimeout == Weak { // an under-replicated offset commit is never acknowledged
		c.OnTimeout = Refuse
	}
	return &c
}

// transactionalExemptions returns the rule that decides which anomalies are allowed for
// transactional writes, which always use acks=all. It returns nil if the rule for ordinary writes
// applies to them too.
func (c Config) transactionalExemptions() contract.Rule {
	if c.Acks == "all" || c.Alone && c.Visible == Appended { // with all-ack=false, the leader ignores acks=all
		return nil
	}
	c.Acks = "all"
	return c.exemptions
}

// offsetGuarantees returns the guarantees for the committed offsets of consumer groups.
func (c *Config) offsetGuarantees() contract.Offsets {
	offsetLog := c.forOffsetCommits()
	return contract.Offsets{
		InLog: !c.Side.On, Beside: c.Side.On, Moves: c.Side.On && c.Mode != MasterSlave,
		Log: offsetLog.exemptions, Silences: offsetLog.allowsOutage, Retention: time.Duration(c.OffsetMinutes) * time.Minute,
	}
}

// maxFailoverTime returns how long it may take to replace a dead leader, or to stop waiting for a
// dead follower. In dledger mode, it allows for one failed election. With manual failover it is
// zero, because only the duration of the promotion counts.
func (c *Config) maxFailoverTime() time.Duration {
	return 2*c.Heartbeat + 4*c.Election + max(c.Session, c.Lag)
}

// maxTimestampAge is how far the workload may backdate a message's timestamp; see workloads/log.
const maxTimestampAge = 20 * time.Second

// retention returns the limits beyond which messages may be deleted. Without idempotence, each
// retry may append a duplicate that counts toward the size limit.
func (c *Config) retention() contract.Retention {
	bytes, duplicates := int64(c.RetentionBytes), 0
	switch {
	case bytes < 0 || c.Idempotence:
	case c.Retries > 0:
		duplicates = c.Retries
	case c.Blind:
		duplicates = -1
	}
	age := c.Retention
	if c.Mode == ISR { // retention uses producer timestamps, which may be backdated
		age = max(age-maxTimestampAge, min(age, 0))
	}
	return contract.Retention{Removes: bytes >= 0 || age >= 0, Bytes: bytes, Age: age, Repeats: duplicates, OffsetFetchesAppend: c.Mode != ISR}
}

// hasLinearizableReads reports whether the workload's polls are linearizable. In master-slave mode,
// they are if an acknowledged message is visible immediately. That needs acks=all, or
// visible=appended with flush=async. With another flush mode, consumers see only flushed records.
func (c *Config) hasLinearizableReads() bool {
	switch c.Mode {
	case DLedger:
		return true
	case ISR: // acks=1 does not wait for the high watermark
		return c.Acks == "all" && c.Visible == Replicated && !c.FollowerReads && !c.Answers
	}
	return (c.Acks == "all" || c.Visible == Appended && c.Flush == Async) && !c.FollowerReads
}

// exemptions evaluates the mode's rules against a run's faults and failovers, and returns the
// allowed anomalies with the time spans in which they are allowed.
func (c *Config) exemptions(f contract.Facts) (all []contract.Permit) {
	for _, r := range rulesForMode(c.Mode) {
		cond := &conditions{Config: c, Facts: &f}
		spans := r.spans(cond)
		if len(spans) == 0 {
			continue
		}
		for _, p := range r.definition().Permits(spans) {
			p.UpTo, p.Rows = r.UpTo, r.Rows
			if r.unaffected != nil {
				p.Spare(r.unaffected(cond, p.From))
			}
			if r.affected != nil {
				p.LimitTo(r.affected(cond, p.From))
			}
			all = append(all, p)
		}
	}
	if c.Ladder { // messages sent with acks=1 get the loss exemptions of an acks=1 configuration
		acksOne := *c
		acksOne.Acks, acksOne.Ladder = "1", false
		for _, p := range acksOne.exemptions(f) {
			p.UpTo = contract.AckLeader
			if p.Class == checker.LostWrite {
				all = append(all, p)
			}
		}
	}
	return append(all, c.sideOffsetExemptions(&f)...)
}

// rulesForMode returns the exemption rules of a mode. An unknown mode has none, so it forbids every
// anomaly.
func rulesForMode(mode string) []Rule {
	switch mode {
	case MasterSlave:
		return Rules()
	case DLedger:
		return ElectedRules()
	case ISR:
		return InSyncRules()
	}
	return nil
}

// mayAckUnflushed reports whether a leader's or follower's unflushed data may count toward an
// acknowledgement, so that a power loss can destroy acknowledged data on that node.
func (c *Config) mayAckUnflushed(isLeader bool) bool {
	switch {
	case c.Acks != "all": // the leader acknowledges right after the append, before any flush
		return true
	case c.Flush == Sync:
		return false
	case c.Flush == Leader:
		return !isLeader
	}
	return true
}
