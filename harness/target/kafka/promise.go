package kafka

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/histories"
)

// This file says what a configuration promises. Its sources:
//
//   - https://kafka.apache.org/documentation/#replication: "a committed message will not be lost,
//     as long as there is at least one in sync replica alive, at all times". Kafka "will remain
//     available in the presence of node failures after a short fail-over period, but may not remain
//     available in the presence of network partitions".
//   - https://kafka.apache.org/documentation/#producerconfigs_acks
//   - https://cwiki.apache.org/confluence/display/KAFKA/KIP-966%3A+Eligible+Leader+Replicas
//
// Nothing there says that a read is fresh, and none is required to be.

const (
	// rejoinTime is how long a node may need after a fault until it is in sync again.
	rejoinTime = 30 * time.Second
	// electsController is how long the controllers may need to replace the active one.
	electsController = 5 * time.Second
	// rebalances is the earliest time of a run at which Kafka moves leaders by itself: five minutes
	// after its start.
	rebalances = 3 * time.Minute
)

// promise returns what the settings promise.
func (s *settings) promise() contract.Promise {
	p := contract.Promise{
		Groups: 1, Copies: 1, NoAcks: s.client.Acks == 0, Resends: s.client.Idempotence || s.client.Retries > 0,
		Permitted: s.permits, Offsets: s.offsets(), TxnLog: s.txnLog(),
		TwoLeaders: func(f contract.Facts) []contract.Span {
			f = lingering(f)
			return append(f.StrikeSpans(), contract.Span{Group: contract.AnyGroup, From: int64(rebalances), Until: histories.Never})
		},
		Silences: s.silences, NeedsHelpers: true, Replaces: max(s.session, s.lag) + electsController, Restarts: rejoinTime,
		Unflushed: 30 * time.Second, // Linux's vm.dirty_expire_centisecs
	}
	if s.client.Acks == -1 {
		p.Copies = s.inSync
	} else {
		p.Transactional = p.Offsets.Log // the same settings, with acks=all
	}
	for key := range s.passed {
		p.Retention.Removes = p.Retention.Removes || strings.HasPrefix(strings.TrimPrefix(key, "log."), "retention.")
	}
	expiry, _ := strconv.ParseInt(s.passed[optTxnExpiry], 10, 32) // 0 if it is not set
	p.TxnExpiry = time.Duration(expiry) * time.Millisecond
	p.Compacts = strings.Contains(s.all[optCleanup]+s.all["log."+optCleanup], "compact")
	return p
}

// permits returns what the settings do not exclude after what happened.
func (s *settings) permits(f contract.Facts) []contract.Permit {
	return contract.All(s.failovers, s.lastCopies, s.controllersLost, s.badDisks, s.repeats)(f)
}

// txnLog is permits for the transaction state log. Kafka writes it with acks=all, and creates it
// without unclean elections whatever the brokers' default is.
func (s *settings) txnLog() contract.Rule {
	log := *s
	log.client.Acks, log.all = -1, maps.Clone(s.all)
	log.all[optUnclean] = "false"
	return log.permits
}

// lingering returns the facts with each strike lasting until its nodes may be in sync again.
func lingering(f contract.Facts) contract.Facts {
	f.Strikes = slices.Clone(f.Strikes)
	for i := range f.Strikes {
		f.Strikes[i].Until += min(int64(rejoinTime), histories.Never-f.Strikes[i].Until)
	}
	return f
}

// doubtful is for permits that hold only if something happened that no history shows.
func doubtful(f contract.Facts, permits []contract.Permit) []contract.Permit {
	return contract.Doubtful(func(contract.Facts) []contract.Permit { return permits })(f)
}

// failovers permits the losses that a leader change alone can cause. That needs a second replica,
// which a reassignment also provides.
func (s *settings) failovers(f contract.Facts) (all []contract.Permit) {
	if s.brokers < 2 || s.replicas < 2 && !f.Operated && !slices.Contains(f.Assumed, optReplicas) {
		return nil
	}
	slow := lingering(f)
	if s.unclean() {
		const reason = "with unclean.leader.election.enable, an out-of-sync replica may become leader"
		all = contract.Permits(checker.LostWrite, reason, slow.StrikeSpans())
		all = append(all, doubtful(f, contract.Permits(checker.LostWrite, reason, contract.Always()))...)
		all = contract.Through(contract.UncleanElection, all, optUnclean)
		for i := range all {
			all[i].Spare(cleanlyLed(&f, all[i].From-maxSampleGap, all[i].Until))
		}
	}
	switch {
	case s.all[optAcks] == ladder:
		all = append(all, contract.OnFailover(contract.AckLeader).Through(contract.Failover)(slow)...)
	case s.client.Acks != -1:
		all = append(all, contract.OnFailover(contract.AckFull).Through(contract.Failover)(slow)...)
	}
	return all
}

// destroys reports whether a damage can take from a broker what it has confirmed.
func (s *settings) destroys(d *contract.Damage) bool {
	if s.flushed {
		return s.isBroker(d.Node) && contract.Flushed.Destroys(d)
	}
	return s.isBroker(d.Node) && (contract.Cached.Destroys(d) || d.Harm == histories.HarmWrites)
}

// lastCopies permits a loss when the last replica in sync has lost what it confirmed. It leads
// again, and the others give up what it lacks. With eligible leader replicas, one of those leads
// instead, unless min.insync.replicas brokers have ended without a clean shutdown.
//
// A partition is not covered if an undamaged replica was seen in its ISR throughout. If neither an
// observation nor another fault shows that the damaged replica was the last one, a slow machine may
// still have made it so, and the permit is doubtful.
func (s *settings) lastCopies(f contract.Facts) (all []contract.Permit) {
	const reason = "the last in-sync replica may have lost acknowledged messages"
	exposed := func(d *contract.Damage) bool {
		ended := struckBy(&f, d, func(x contract.Strike, n string) bool { return s.isBroker(n) && (!x.Spares || n == d.Node) })
		return s.destroys(d) && (!s.eligible() || len(ended) >= s.inSync)
	}
	last := func(d *contract.Damage) bool {
		// Another fault of the same node may have kept all followers from it.
		away := struckBy(&f, d, func(x contract.Strike, n string) bool { return s.isBroker(n) && (n != d.Node || x.From != d.From) })
		return slices.Contains(away, d.Node) || len(away) >= s.replicas-1
	}
	for i := range f.Damages {
		d := &f.Damages[i]
		sole := s.destroys(d) && s.replicas == 1
		if !exposed(d) && !sole {
			continue
		}
		permits := contract.Permits(checker.LostWrite, reason, f.DamageSpans(func(o *contract.Damage) bool { return o == d }))
		permits[0].Doubtful = !last(d)
		intact := s.outlasting(&f, d)
		permits[0].Spare(intact)
		if others := notAlone(&f, d); permits[0].Doubtful && len(others) < len(f.Observations) {
			seen := permits[0]
			seen.Doubtful = false
			seen.Spare(append(others, intact...))
			permits = append(permits, seen)
		}
		switch d.Harm {
		case histories.HarmDisk:
			permits = contract.Through(contract.LostDisk, permits, optReplicas, optInSync)
		case histories.HarmBits:
			permits = contract.Through(contract.Corruption, permits, optReplicas, optInSync)
		default:
			permits = contract.Through(contract.UnflushedData, permits, optReplicas, optInSync, optFlush)
		}
		all = append(all, permits...)
	}
	return all
}

// struckBy returns the nodes of matching strikes that may not be over for them while a damage
// lasts.
func struckBy(f *contract.Facts, d *contract.Damage, is func(x contract.Strike, node string) bool) []string {
	nodes := make(map[string]bool)
	for _, x := range f.Strikes {
		for _, n := range x.Nodes {
			// A node that was damaged is back only when it was seen to catch up.
			behind := slices.ContainsFunc(f.Damages, func(o contract.Damage) bool { return o.Node == n && o.From == x.From && o.Until >= d.From })
			if x.From <= max(d.Bad(), d.Until) && (behind || x.Until >= d.From-int64(rejoinTime)) && is(x, n) {
				nodes[n] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(nodes))
}

// controllersLost permits what follows when controllers forget topics, or who is in sync. A
// controller with a new disk votes at once, so one may be enough if another lags:
// https://cwiki.apache.org/confluence/display/KAFKA/KIP-856%3A+KRaft+Disk+Failure+Recovery
func (s *settings) controllersLost(f contract.Facts) (all []contract.Permit) {
	wiped := func(d *contract.Damage) bool { return d.Harm == histories.HarmDisk && s.isController(d.Node) }
	voters := s.controllers
	if voters == 0 {
		voters = s.brokers
	}
	majority := f.DamageSpans(func(d *contract.Damage) bool { return wiped(d) && len(f.Beside(d, wiped)) > voters/2 })
	some := f.DamageSpans(func(d *contract.Damage) bool {
		return wiped(d) && len(struckBy(&f, d, func(x contract.Strike, n string) bool { return s.isController(n) && (n != d.Node || x.From != d.From) })) > 0
	})
	for _, class := range []checker.Class{checker.LostWrite, checker.Unseen, checker.Stall, checker.ReplicaDivergence} {
		all = append(all, contract.Permits(class, "a majority of the controllers lost their disks", lasting(majority))...)
		all = append(all, doubtful(f, contract.Permits(class, "a controller voted although it had lost its disk", lasting(some)))...)
	}
	return contract.Through(contract.LostDisk, all)
}

// badDisks permits what disks cause that fail. A broker ends when it cannot write. It serves and
// copies flipped bits as they are, and only its clients check them: Kafka promises nothing then.
func (s *settings) badDisks(f contract.Facts) []contract.Permit {
	fails := func(d *contract.Damage) bool { return d.Harm == histories.HarmWrites }
	stalls := f.Stalls(fails, contract.Excuse{}, func(*contract.Damage) bool { return true })
	all := contract.Permits(checker.Stall, "a node exits when it cannot write to its disk", stalls)
	flipped := lasting(f.DamageSpans(func(d *contract.Damage) bool { return d.Harm == histories.HarmBits }))
	for _, class := range []checker.Class{
		checker.LostWrite, checker.Unseen, checker.Duplicate, checker.Phantom, checker.InconsistentOffsets, checker.NonmonotonicPoll,
		checker.PollSkip, checker.RolledBackRead, checker.WrongListOffset, checker.ReplicaDivergence, checker.WeakAckLie, checker.Stall,
		checker.SkippedMessage, checker.PhantomOffset,
	} {
		all = append(all, doubtful(f, contract.Permits(class, "a broker does not check or repair its log while it runs", flipped))...)
	}
	return contract.Through(contract.Corruption, all)
}

// lasting lets spans go on to the end of the run.
func lasting(spans []contract.Span) []contract.Span {
	for i := range spans {
		spans[i].Until = histories.Never
	}
	return spans
}

// repeats permits what a retry causes that the broker cannot recognise.
func (s *settings) repeats(f contract.Facts) []contract.Permit {
	if s.client.Retries == 0 || s.client.Idempotence {
		return nil
	}
	return contract.Anytime("without idempotence a retry is stored again, possibly after later messages",
		checker.Duplicate, checker.NonmonotonicSend)(f)
}

// silences reports whether a fault may stop all acknowledgements of a partition. If it only stops
// nodes, it may when too few replicas or controllers are left, or perhaps none that is in sync.
func (s *settings) silences(o contract.Outage) bool {
	stops := o.Strike.Stops() || o.Strike.Has(histories.Restarts) && o.Strike.Harm == histories.HarmNone
	return !stops || o.Lately >= s.replicas || s.replicas-o.Struck < s.inSync || s.controllers == 0 && s.brokers-o.Struck <= s.brokers/2
}

// isBroker reports whether a node holds messages. Controllers of their own have the last numbers.
func (s *settings) isBroker(node string) bool {
	id, _ := strconv.Atoi(strings.TrimPrefix(node, "n"))
	return s.controllers == 0 || id <= s.brokers
}

func (s *settings) isController(node string) bool { return s.controllers == 0 || !s.isBroker(node) }
