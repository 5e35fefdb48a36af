package rocketmq

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/exempt"
	"github.com/assay-project/assay/histories"
)

// This file has what RocketMQ's documentation promises.
//
// Asynchronous replication "may result in message loss", and inSyncReplicas counts the copies:
// https://github.com/apache/rocketmq/blob/develop/docs/en/QuorumACK.md
//
// allAckInSyncStateSet ensures "that the message is not lost":
// https://github.com/apache/rocketmq/blob/develop/docs/en/controller/deploy.md
//
// SYNC_FLUSH acknowledges what is on the master's disk:
// https://github.com/apache/rocketmq/blob/develop/docs/en/Design_Store.md
//
// No page promises that a message can be read at once, so reads are not held to be linearizable.

// replaces is how long a group may need to go on without a node. No page promises a time. A master
// waits 20 s for a slave, a name server and a client 30 s each for new routes.
const replaces = time.Minute

// terms are the settings that decide what an acknowledgement means.
type terms struct {
	nodes, copies int
	master        contract.Storage // a slave confirms before it flushes, whatever its flushDiskType
}

func promise(c target.Config) (contract.Promise, error) {
	sizes, err := groupSizes(c)
	if err != nil {
		return contract.Promise{}, err
	}
	t := terms{nodes: slices.Max(sizes), copies: count(c.Options, optInSync), master: contract.Cached}
	if c.Options[optFlush] == syncFlush {
		t.master = contract.Flushed
	}
	var rule contract.Rule
	switch c.Mode {
	case modeDLedger: // it flushes in the background, whatever flushDiskType says
		t.copies = slices.Min(sizes)/2 + 1
		majority := exempt.ByHarm(contract.Copies(t.copies, contract.Cached))
		rule = contract.All(onBrokers(majority, exempt.LaggingVoters(contract.Cached)), contract.Doubtful(afterDamage))
	case modeController:
		allAck := c.Options[optAllAck] == "true"
		if allAck {
			t.copies = count(c.Options, optMinInSync)
		}
		rule = contract.All(
			uncleanElections(c.Options[optUnclean] == "true"), t.elections(allAck),
			onBrokers(exempt.ByHarm(t.electedDamaged, optFlush)),
			contract.Doubtful(contract.All(damagedController, afterDamage)),
		)
	default:
		if c.Options[optRole] == asyncMaster {
			t.copies = 1
		}
		rule = onBrokers(exempt.ByHarm(t.damagedMaster, optFlush), t.promotes, contract.Doubtful(t.tornQueues))
		if c.Options[target.OptVersion] == "" { // an existing cluster
			rule = anyMayLead(rule)
		}
	}
	p := contract.Promise{Copies: t.copies, Replaces: replaces, Permitted: contract.All(rule, offsets, contract.Doubtful(badDisks))}
	if p.Promoted = c.Mode == modeMasterSlave; c.Mode != modeDLedger {
		p.Unflushed = 10 * time.Second // flushCommitLogThoroughInterval; a busy master flushes twice a second
	}
	return p, nil
}

// groupSizes returns the number of brokers in each group. Copies count only within a group.
func groupSizes(c target.Config) (sizes []int, err error) {
	recorded := c.Options[keyGroupSizes]
	if recorded == "" {
		return []int{c.Nodes}, nil
	}
	for size := range strings.SplitSeq(recorded, ",") {
		n, err := strconv.Atoi(size)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("bad option %s=%q (want positive numbers)", keyGroupSizes, recorded)
		}
		sizes = append(sizes, n)
	}
	return sizes, nil
}

// isBroker tells brokers (n1) from name servers (s1) and controllers (c1), which hold no messages.
func isBroker(node string) bool { return strings.HasPrefix(node, "n") }

// onBrokers applies rules to the damage of brokers only.
func onBrokers(rules ...contract.Rule) contract.Rule {
	return func(f contract.Facts) []contract.Permit {
		f.Damages = slices.DeleteFunc(slices.Clone(f.Damages), func(d contract.Damage) bool { return !isBroker(d.Node) })
		return contract.All(rules...)(f)
	}
}

// offsets is the rule for consumer groups, which are promised each message at least once:
// https://github.com/apache/rocketmq/blob/develop/docs/en/Operations_Consumer.md. Even without a
// fault, two members own a queue until both have rebalanced, and the last commit wins.
func offsets(f contract.Facts) []contract.Permit {
	const reason = "a master accepts offset commits from a queue's former owner, and flushes and replicates offsets asynchronously"
	return contract.Anytime(reason, checker.OffsetRegress)(f)
}

// lasting returns the permits of some classes from the start of each span to the end of the run.
func lasting(spans []contract.Span, reason string, classes ...checker.Class) (all []contract.Permit) {
	for i := range spans {
		spans[i].Until = histories.Never
	}
	for _, class := range classes {
		all = append(all, contract.Permits(class, reason, spans)...)
	}
	return all
}

// anyMayLead applies a rule where the history does not say which broker was a master.
func anyMayLead(rule contract.Rule) contract.Rule {
	return func(f contract.Facts) []contract.Permit {
		f.Damages = slices.Clone(f.Damages)
		for i := range f.Damages {
			f.Damages[i].Led = true
		}
		return rule(f)
	}
}

// returned reports whether a master came back from a damage as the master.
func returned(f *contract.Facts, d *contract.Damage) bool {
	return d.Led && contract.Cached.Destroys(d) && !slices.ContainsFunc(f.Promotions, func(p contract.Promotion) bool {
		return p.Moved && p.Done >= d.From && p.Done <= d.Over
	})
}

// damagedMaster is the rule for a master that comes back with less than it had. It goes on with
// that, whatever its slaves have, and they keep what they have.
func (t terms) damagedMaster(f contract.Facts) []contract.Permit {
	back := func(d *contract.Damage) bool { return returned(&f, d) }
	lost := func(d *contract.Damage) bool { return back(d) && t.master.Destroys(d) }
	return slices.Concat(
		contract.Permits(checker.LostWrite, "the master restarted without part of its log, and does not recover it from its slaves", f.TailSpans(lost)),
		contract.Permits(checker.RolledBackRead, "consumers can read messages that the master has not flushed", f.TailSpans(back)),
		lasting(f.DamageSpans(back), "a slave that is ahead of its master does not truncate its log, "+
			"and acknowledges data that it never received", checker.ReplicaDivergence, checker.WeakAckLie),
	)
}

// tornQueues is the rule for a master that has lost all messages of a queue, but not its file. It
// takes the first entry for a message, and never answers a pull of it.
func (t terms) tornQueues(f contract.Facts) []contract.Permit {
	lost := func(d *contract.Damage) bool { return returned(&f, d) && t.master.Destroys(d) }
	return lasting(f.DamageSpans(lost), "RocketMQ does not guarantee that a queue is readable after its master has lost messages",
		checker.Unseen)
}

// promotes is the rule for a slave that an operator makes the master.
func (t terms) promotes(f contract.Facts) []contract.Permit {
	// A slave that was ahead of its damaged master confirms messages that it never receives.
	diverged := func(p *contract.Promotion) bool {
		return (p.Moved || !p.Safe) && slices.ContainsFunc(f.Damages, func(d contract.Damage) bool {
			return d.From <= p.Done && (returned(&f, &d) || d.Node == p.Leader && d.Harm == histories.HarmBits)
		})
	}
	// The slave lost its log, or a forced promotion emptied it, and it has not caught up since.
	incomplete := func(p *contract.Promotion) bool {
		damaged := func(d contract.Damage) bool {
			return d.Node == p.Leader && d.From <= p.Done && d.Until >= p.From && contract.Cached.Destroys(&d)
		}
		emptied := func(o contract.Promotion) bool {
			return o.Done < p.Done && !o.Safe && !caughtUp(&f, p.Leader, o.Done, p.From)
		}
		return !p.Safe && (slices.ContainsFunc(f.Damages, damaged) || slices.ContainsFunc(f.Promotions, emptied))
	}
	unsafe := func(p *contract.Promotion) bool { return !p.Safe }
	lagging := func(p *contract.Promotion) bool { return !p.Safe && t.copies < t.nodes }
	lost := func(is func(*contract.Promotion) bool, reason string) []contract.Permit {
		return contract.Permits(checker.LostWrite, reason, f.PromoteSpans(is))
	}
	unreplicated := slices.Concat(
		lost(lagging, "an acknowledgement does not wait for the slave that was promoted"),
		contract.Permits(checker.RolledBackRead, "consumers can read messages from the master before they are replicated",
			f.PromoteSpans(unsafe)),
	)
	return slices.Concat(
		contract.Through(contract.Failover, unreplicated, optRole, optInSync),
		contract.Through(contract.LostDisk, lost(incomplete, "the promoted slave had previously lost or discarded its log")),
		contract.Through(contract.Corruption, lost(diverged, "the promoted slave's log may have diverged from its master's")),
	)
}

// elections is the rule for a master that a controller elects. Any fault may cause an election.
func (t terms) elections(allAck bool) contract.Rule {
	afterFaults := func(class checker.Class, reason string) contract.Rule {
		return func(f contract.Facts) []contract.Permit { return lasting(f.StrikeSpans(), reason, class) }
	}
	switch {
	case allAck:
		return contract.All()
	case t.copies < t.nodes:
		const reason = "without allAckInSyncStateSet, the elected slave may lack acknowledged messages"
		return afterFaults(checker.LostWrite, reason).Through(contract.Failover, optAllAck, optInSync)
	}
	const reason = "without allAckInSyncStateSet, consumers can read messages before they are replicated"
	return afterFaults(checker.RolledBackRead, reason).Through(contract.Failover, optAllAck)
}

// uncleanElections is the rule for enableElectUncleanMaster. If the setting was only assumed, it may
// be enabled, and the permits are doubtful.
func uncleanElections(enabled bool) contract.Rule {
	return func(f contract.Facts) []contract.Permit {
		if !enabled && !slices.Contains(f.Assumed, optUnclean) {
			return nil
		}
		permits := lasting(f.StrikeSpans(), "a broker outside the SyncStateSet may be elected", checker.LostWrite)
		return contract.Through(contract.UncleanElection, permits, optUnclean)
	}
}

// electedDamaged is the rule for a broker that loses data and stays in the SyncStateSet. If it
// becomes the master before it has caught up, the others truncate what it lacks. The loss is
// doubtful if the acknowledgement counted a copy that was not destroyed.
func (t terms) electedDamaged(f contract.Facts) []contract.Permit {
	elected := func(d *contract.Damage) bool {
		return contract.Cached.Destroys(d) && mayHaveLed(&f, d, max(d.Until, d.Bad()))
	}
	last := func(d *contract.Damage) bool {
		return elected(d) && t.master.Destroys(d) && len(f.Beside(d, t.master.Destroys)) >= t.copies
	}
	const reason = "every replica that an acknowledgement waited for may have lost data"
	all := contract.Permits(checker.LostWrite, reason, f.DamageSpans(last))
	for _, p := range contract.Permits(checker.LostWrite, undocumentedDamage, f.DamageSpans(elected)) {
		p.Doubtful = true
		all = append(all, p)
	}
	return all
}

// damagedController is the rule for a controller that may have forgotten the SyncStateSet.
func damagedController(f contract.Facts) []contract.Permit {
	const reason = "RocketMQ does not specify which broker is elected after a controller has lost data"
	spans := f.DamageSpans(func(d *contract.Damage) bool { return !isBroker(d.Node) && contract.Cached.Destroys(d) })
	return contract.Through(contract.UncleanElection, lasting(spans, reason, checker.LostWrite))
}

const undocumentedDamage = "RocketMQ does not specify its behaviour after a node loses data that it acknowledged"

// afterDamage is the rule of modes with elections for a replica that comes back with less than it had
// confirmed. It covers no lost write.
func afterDamage(f contract.Facts) []contract.Permit {
	spans := f.DamageSpans(contract.Cached.Destroys)
	return slices.Concat(
		lasting(spans, undocumentedDamage, checker.ReplicaDivergence, checker.WeakAckLie, checker.Unseen),
		stalls(&f, contract.Cached.Destroys, undocumentedDamage),
	)
}

// badDisks is the rule for flipped bits, and for disks that fail or are full. No broker repairs its
// log from another, but only the log of a master decides what is lost.
func badDisks(f contract.Facts) []contract.Permit {
	const reason = "RocketMQ does not specify its behaviour with a corrupt, failing or full disk"
	bad := func(d *contract.Damage) bool { return d.Harm == histories.HarmBits || d.Harm == histories.HarmWrites }
	led := func(d *contract.Damage) bool { return bad(d) && isBroker(d.Node) && mayHaveLed(&f, d, histories.Never) }
	return slices.Concat(
		stalls(&f, bad, reason),
		contract.Through(contract.Corruption, lasting(f.DamageSpans(led), reason, checker.LostWrite)),
		lasting(f.DamageSpans(bad), reason,
			checker.Unseen, checker.Phantom, checker.Duplicate, checker.InconsistentOffsets, checker.PollSkip,
			checker.ReplicaDivergence, checker.WeakAckLie, checker.SkippedMessage, checker.PhantomOffset),
	)
}

// stalls permits that any member of a damaged node's group stays away or behind.
func stalls(f *contract.Facts, is func(*contract.Damage) bool, reason string) []contract.Permit {
	var spans []contract.Span
	for _, s := range f.DamageSpans(is) {
		for _, n := range f.Members[s.Group] {
			s.Excuse = contract.Excuse{Node: n, Lasts: true, Needed: true}
			spans = append(spans, s)
		}
	}
	return lasting(spans, reason, checker.Stall)
}
