// This file finds the setting that accounts for an observed fact, and the remedy: the settings that would have
// prevented a loss, such as acks=all. No cause is derived from a setting alone.

package diagnosis

import (
	"cmp"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/cause/internal/fact"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/internal/search"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/replay"
	"github.com/assay-project/assay/histories"
)

// Configuration is what is known about the system. See cause.System.
type Configuration struct {
	Options  map[string]string
	Copies   int
	Remedies contract.Remedies
}

// settings are the configuration, with the changes during a run.
type settings struct {
	Configuration
	run     *recorded.Run
	changes []histories.Noted
}

// settingChanges returns the notes of the settings that were changed during the run.
func settingChanges(notes []histories.Noted) []histories.Noted {
	return slices.DeleteFunc(slices.Clone(notes), func(n histories.Noted) bool { return n.Setting == "" || n.Err != "" })
}

// optionAt returns the value of an option for a partition at time now (ns). The configure fault may
// have changed it for the topic of partition 0.
func (st *settings) optionAt(name string, part int32, now int64) string {
	value := st.Options[name]
	if len(st.changes) == 0 || st.run.Topics[part] != st.run.Topics[0] {
		return value
	}
	for i := range st.changes {
		n := &st.changes[i]
		if key, newValue, _ := strings.Cut(n.Setting, "="); n.Time <= now && key == name {
			value = cmp.Or(newValue, st.Options[name])
		}
	}
	return value
}

// firstInEffect returns the first of the given NAME=VALUE settings that is in effect, or "".
func (st *settings) firstInEffect(part int32, now int64, settings ...string) string {
	return search.First(settings, func(s string) bool {
		name, value, _ := strings.Cut(s, "=")
		return st.optionAt(name, part, now) == value
	})
}

func (l *claimedLoss) activeSetting(now int64, settings ...string) string {
	return l.settings.firstInEffect(l.claim.send.Part, now, settings...)
}

// weakProducerAcks returns the producer's acks setting if it does not require replication, or "".
func (st *settings) weakProducerAcks(acks string) string {
	acks = cmp.Or(acks, st.Options["acks"])
	if acks == histories.AcksLeader || acks == histories.AcksNone {
		return "acks=" + acks
	}
	return ""
}

// weakAckSetting returns the setting that let the leader acknowledge without waiting for a
// follower, or "".
func (l *claimedLoss) weakAckSetting() string {
	var onServer string
	switch {
	case l.claim.send.Acks == histories.AcksAlone:
		return l.activeSetting(l.From, "on-timeout=degrade")
	case l.settings.Options["failover"] == "controller":
		onServer = l.activeSetting(l.From, "all-ack=false")
	case l.settings.Options["replication"] != "":
		onServer = l.activeSetting(l.From, "replication=async", "copies=1")
	case l.majorityAcks:
		return "" // Raft waits for a majority regardless of the producer's acks
	}
	return cmp.Or(onServer, l.settings.weakProducerAcks(l.claim.send.Acks))
}

// singleCopyReason returns the setting that let a leader acknowledge an unreplicated message, or
// else the setting that should have prevented that.
func (l *lossAnalysis) singleCopyReason() fact.Reason {
	if len(l.group.Replicas) == 1 {
		return fact.Reason{OnlyReplica: true}
	}
	if s := l.weakAckSetting(); s != "" {
		return fact.Because(s)
	}
	last := search.Last(l.Trace.Past(l.group.Replica(l.claim.Node)).Assignments, func(a *replay.Assignment) bool { return a.Time <= l.From })
	wasAlone := last != nil && slices.Equal(last.ISR, []string{l.claim.Node})
	if s := l.activeSetting(l.From, "min.insync.replicas=1", "min-in-sync=1"); s != "" && wasAlone {
		return fact.Reason{Setting: s, AloneInISR: true}
	}
	for _, name := range []string{"min.insync.replicas", "min-in-sync", "copies"} {
		if value := l.settings.optionAt(name, l.claim.send.Part, l.From); value != "" && value != "1" &&
			l.claim.send.Acks != histories.AcksAlone {
			return fact.Reason{Setting: name + "=" + value, Violated: true}
		}
	}
	return fact.Reason{}
}

// weakFlushSetting returns the setting that let a node acknowledge its copy before flushing it, or
// "".
func (l *claimedLoss) weakFlushSetting(node string) string {
	const never = "9223372036854775807"
	switch interval := l.settings.optionAt("flush.messages", l.claim.send.Part, l.From); interval {
	case "":
	case "1":
		return ""
	case never:
		return "flush.messages is not set"
	default:
		return "flush.messages=" + interval
	}
	if node != l.claim.Node {
		return l.activeSetting(l.From, "flush=async", "flush=leader")
	}
	return l.activeSetting(l.From, "flush=async")
}

// unflushedReason returns the setting that let a node skip the flush, or else the setting that
// required the flush.
func (l *lossAnalysis) unflushedReason(node string) fact.Reason {
	if s := l.weakFlushSetting(node); s != "" || l.claim.opKind != histories.Send {
		return fact.Because(s)
	}
	if s := l.settings.weakProducerAcks(l.claim.send.Acks); s != "" {
		return fact.Because(s)
	}
	if s := l.activeSetting(l.From, "flush.messages=1", "flush=sync", "flush=leader"); s != "" && node == l.claim.Node {
		return fact.Reason{Setting: s, Violated: true}
	}
	return fact.Reason{}
}

// missingSettings returns the given NAME=VALUE settings that were not in effect at the given time.
func (st *settings) missingSettings(part int32, at int64, settings []string) []string {
	return slices.DeleteFunc(slices.Clone(settings), func(s string) bool { return st.firstInEffect(part, at, s) != "" })
}

// conflictingSetting returns the setting that was in effect instead of a remedy, or "" if none is
// known.
func (st *settings) conflictingSetting(part int32, at int64, remedy []string) string {
	for _, s := range remedy {
		name, advised, _ := strings.Cut(s, "=")
		if value := st.optionAt(name, part, at); value != "" && value != advised && !st.isAssumed(s) {
			return name + "=" + value
		}
	}
	return ""
}

// txnRemedy returns the settings that make brokers reject a delayed transactional request.
func (st *settings) txnRemedy() string {
	return strings.Join(slices.Concat(st.Remedies.BeforeTxnV2,
		[]string{"transaction.version=2", "transaction.protocol=v2"}), " ")
}

// isAssumed reports whether the effective value of a NAME=VALUE setting was assumed rather than
// read from the system.
func (st *settings) isAssumed(setting string) bool {
	name, _, _ := strings.Cut(setting, "=")
	return st.run.Events.Assumed(name)
}

func (st *settings) uncleanSettingAt(part int32, at int64) string {
	return cmp.Or(st.conflictingSetting(part, at, st.Remedies.Election),
		st.firstInEffect(part, at, "unclean.leader.election.enable=true", "unclean=true"))
}

// ackSetting returns the setting that let the leader acknowledge without waiting for a follower, or
// "".
func (l *observedLoss) ackSetting() string {
	if l.settings.Options["acks"] != "" { // each producer may have its own value
		return l.weakAckSetting()
	}
	return cmp.Or(l.weakAckSetting(), l.settings.conflictingSetting(l.send.Part, l.From, l.settings.Remedies.Ack))
}

// flushSetting returns the setting that let a node acknowledge its copy before flushing it, or "".
func (l *observedLoss) flushSetting(node string) string {
	return cmp.Or(l.weakFlushSetting(node), l.settings.conflictingSetting(l.send.Part, l.From, l.settings.Remedies.Flush))
}

// uncleanSetting returns the setting that allowed an unclean election, or "".
func (l *observedLoss) uncleanSetting() string {
	return l.settings.uncleanSettingAt(l.send.Part, l.rollback.To)
}

// preventiveSettings returns the settings that together would have prevented the loss, or "" if
// none would.
func (l *observedLoss) preventiveSettings() string {
	r, leader := &l.settings.Remedies, &l.replicas[0]
	failover := leader.node != l.send.Node
	var needed []string
	if leader.damage != nil || l.Cause == NeverFlushed {
		wiped := leader.damage != nil && !l.lostOnlyUnflushed(leader)
		if wiped || len(r.Flush) == 0 || failover && r.LeaderFlushOnly {
			return ""
		}
		needed = append(needed, r.Flush...)
	}
	if l.promotedByForce() && l.promotion.Promote.Named && len(l.replicas) > 2 {
		return "" // the operator can choose the follower that an acknowledgement did not wait for
	}
	if failover && l.ackSetting() != "" {
		needed = append(needed, r.Ack...)
	}
	if l.unclean { // must precede MinISR, which may add replicas
		needed = append(needed, r.Election...)
	}
	if failover && l.minCopies == 1 && (l.Cause == NeverCopied || l.promotedByForce()) {
		if slices.ContainsFunc(r.MinISR, l.settings.isAssumed) {
			return "" // the real value may be higher than the advised one
		}
		needed = append(needed, r.MinISR...)
	}
	return strings.Join(l.settings.missingSettings(l.send.Part, l.From, needed), " ")
}

// lostOnlyUnflushed reports whether a flushed copy would have survived on a damaged replica.
func (l *observedLoss) lostOnlyUnflushed(r *replicaEvidence) bool {
	effect, _ := l.effectOf(r.damage, r.node)
	return effect == dropped && !slices.Contains(r.possible, destroyed)
}
