package rocketmq

import (
	"slices"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target"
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
	t := terms{nodes: c.Nodes, copies: count(c.Options, optInSync), master: contract.Cached}
	if c.Options[optFlush] == syncFlush {
		t.master = contract.Flushed
	}
	var rule contract.Rule
	switch c.Mode {
	case modeDLedger: // it flushes in the background, whatever flushDiskType says
		t.copies = c.Nodes/2 + 1
		rule = contract.All(contract.Majority(contract.Cached), contract.Doubtful(afterDamage))
	case modeController:
		allAck := c.Options[optAllAck] == "true"
		if allAck {
			t.copies = count(c.Options, optMinInSync)
		}
		rule = contract.All(t.elections(allAck, c.Options[optUnclean] == "true"), contract.Copies(t.copies, t.master), contract.Doubtful(afterDamage))
	default:
		if c.Options[optRole] == asyncMaster {
			t.copies = 1
		}
		rule = contract.All(t.damagedMaster, t.promotes, contract.Doubtful(t.tornQueues))
		if c.Options[target.OptVersion] == "" { // a cluster that runs already
			rule = anyMayLead(rule)
		}
	}
	p := contract.Promise{Copies: t.copies, Replaces: replaces, Permitted: contract.All(rule, offsets, contract.Doubtful(badDisks))}
	if p.Promoted = c.Mode == modeMasterSlave; c.Mode != modeDLedger {
		p.Unflushed = 10 * time.Second // flushCommitLogThoroughInterval; a busy master flushes twice a second
	}
	return p, nil
}

// offsets is the rule for consumer groups, which are promised each message at least once:
// https://github.com/apache/rocketmq/blob/develop/docs/en/Operations_Consumer.md. Even without a
// fault, two members own a queue until both have rebalanced, and the last commit wins.
func offsets(f contract.Facts) []contract.Permit {
	const reason = "a master accepts a former owner's commit, and offsets reach its disk and its slaves only later"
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
		contract.Permits(checker.LostWrite, "the master came back without a part of its log, and takes nothing from its slaves", f.TailSpans(lost)),
		contract.Permits(checker.RolledBackRead, "a master or its slaves show messages that it has not flushed", f.TailSpans(back)),
		lasting(f.DamageSpans(back), "a slave that has more than its master does not cut its log, and confirms what it never gets", checker.ReplicaDivergence, checker.WeakAckLie),
	)
}

// tornQueues is the rule for a master that has lost all messages of a queue, but not its file. It
// takes the first entry for a message, and never answers a pull of it.
func (t terms) tornQueues(f contract.Facts) []contract.Permit {
	lost := func(d *contract.Damage) bool { return returned(&f, d) && t.master.Destroys(d) }
	return lasting(f.DamageSpans(lost), "RocketMQ does not say that a queue can be read after its master has lost messages", checker.Unseen)
}

// promotes is the rule for a slave that an operator makes the master.
func (t terms) promotes(f contract.Facts) []contract.Permit {
	// incomplete: the slave may have lost messages, or confirmed some that it never got.
	incomplete := func(p *contract.Promotion) bool {
		damaged := func(d contract.Damage) bool {
			return d.From <= p.Done && (d.Node == p.Leader && contract.Cached.Destroys(&d) || returned(&f, &d))
		}
		emptied := func(o contract.Promotion) bool { return o.Done < p.Done && !o.Safe }
		return (p.Moved || !p.Safe) && (slices.ContainsFunc(f.Damages, damaged) || slices.ContainsFunc(f.Promotions, emptied))
	}
	unsafe := func(p *contract.Promotion) bool { return !p.Safe }
	lagging := func(p *contract.Promotion) bool { return !p.Safe && t.copies < t.nodes }
	return slices.Concat(
		contract.Permits(checker.LostWrite, "an acknowledgement does not wait for the slave that was promoted", f.PromoteSpans(lagging)),
		contract.Permits(checker.LostWrite, "a slave was promoted that had lost or dropped its log before", f.PromoteSpans(incomplete)),
		contract.Permits(checker.RolledBackRead, "a master shows messages before a slave has them", f.PromoteSpans(unsafe)),
	)
}

// elections is the rule for a master that a controller elects. Any fault may cause an election.
func (t terms) elections(allAck, unclean bool) contract.Rule {
	return func(f contract.Facts) []contract.Permit {
		switch {
		case unclean:
			return lasting(f.StrikeSpans(), "a broker outside the SyncStateSet may be elected", checker.LostWrite)
		case allAck:
			return nil
		case t.copies < t.nodes:
			return lasting(f.StrikeSpans(), "without allAckInSyncStateSet, the elected slave may lack acknowledged messages", checker.LostWrite)
		}
		return lasting(f.StrikeSpans(), "without allAckInSyncStateSet, a master shows messages before its slaves have them", checker.RolledBackRead)
	}
}

// afterDamage is the rule of modes with elections for a node that comes back with less than it had
// confirmed.
func afterDamage(f contract.Facts) []contract.Permit {
	const reason = "RocketMQ does not say what follows when a node has lost data that it confirmed"
	return slices.Concat(
		lasting(f.DamageSpans(contract.Cached.Destroys), reason, checker.LostWrite, checker.ReplicaDivergence, checker.WeakAckLie, checker.Unseen),
		stalls(&f, contract.Cached.Destroys, reason),
	)
}

// badDisks is the rule for flipped bits, and for disks that fail or are full.
func badDisks(f contract.Facts) []contract.Permit {
	const reason = "RocketMQ does not say what follows from a damaged, failing or full disk"
	bad := func(d *contract.Damage) bool { return d.Harm == histories.HarmBits || d.Harm == histories.HarmWrites }
	return append(stalls(&f, bad, reason), lasting(f.DamageSpans(bad), reason,
		checker.LostWrite, checker.Unseen, checker.Phantom, checker.Duplicate, checker.InconsistentOffsets, checker.PollSkip,
		checker.ReplicaDivergence, checker.WeakAckLie, checker.SkippedMessage, checker.PhantomOffset)...)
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
