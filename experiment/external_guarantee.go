package experiment

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/experiment/live"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/env/external"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// This file derives the guarantee (contract.Promise) of an existing cluster from that of its
// target. A guarantee has rules that grant exemptions (contract.Permit). An exemption makes an
// anomaly either allowed or unspecified, which means that assay cannot tell whether it is a
// violation.

const (
	offsetsTopic      = "__consumer_offsets"
	transactionsTopic = "__transaction_state"

	unobservedReason = "assay does not manage this cluster and cannot observe every change to it"
	externalSource   = "docs/targets/running-cluster.md"

	// metadataLag is how long a broker may still list a deleted topic.
	metadataLag = int64(5 * time.Second)
)

var (
	unobservedOutage = contract.Definition{
		Name:      "existing-cluster/unobserved-outage",
		Classes:   []checker.Class{checker.Stall},
		Condition: "always. Any broker may stay down",
		Reason:    unobservedReason,
		Source:    externalSource,
	}
	unreadTail = contract.Definition{
		Name:      "existing-cluster/unread-messages",
		Classes:   []checker.Class{checker.Unseen},
		Condition: "always, unless a healthy cluster rejects one offset for 20 s while it serves the rest of the partition",
		Reason:    unobservedReason,
		Source:    externalSource,
	}
	topicDeleted = contract.Definition{
		Name:    "existing-cluster/topic-deleted",
		Classes: []checker.Class{checker.LostWrite},
		Condition: "a topic given with `--topic` is gone or was replaced. Does not cover losses that were evident " +
			"more than 5 s before the topic was last seen",
		Reason:      "the topic's owner may have deleted it",
		Source:      externalSource,
		Mechanism:   contract.TopicDeletion,
		Unspecified: true,
	}
	unknownInternalTopic = contract.Definition{
		Name:    "existing-cluster/unknown-internal-topic",
		Classes: []checker.Class{checker.LostWrite},
		Condition: "any fault, if the settings of `__consumer_offsets` or `__transaction_state` could not be read. " +
			"Covers only that topic",
		Reason: "the replication settings are unknown (reading them needs the Describe and DescribeConfigs ACLs, and " +
			"all replicas up)",
		Source:      externalSource,
		Unspecified: true,
	}
)

func externalExemptions() []contract.Definition {
	return []contract.Definition{unobservedOutage, unreadTail, topicDeleted, canaryRestarted, unknownInternalTopic}
}

// externalGuarantee keeps a target's guarantee of durability and drops that of availability: assay
// knows neither the cluster's timeouts nor everything that is done to it.
func externalGuarantee(p contract.Promise) contract.Promise {
	p.Silences, p.Offsets.Silences, p.Replaces, p.AckersServe = nil, nil, 0, false
	p.StableLeaderReads = false // the servers may only be compatible with the target
	p.Offsets.Log, p.TxnLog = unknownReplicationRule(offsetsTopic), unknownReplicationRule(transactionsTopic)
	rules := []contract.Rule{allowOutages}
	if p.Permitted != nil {
		rules = append(rules, withUnprovenDamage(p.Permitted))
	}
	p.Permitted = contract.All(rules...)
	if p.Transactional != nil {
		p.Transactional = withUnprovenDamage(p.Transactional)
	}
	return p
}

// refineExternalGuarantee adds the evidence of a run to the result of externalGuarantee. assumed
// names the settings that were neither read nor stated.
func refineExternalGuarantee(p contract.Promise, t *target.Target, m *harness.Manifest, run *recorded.Run, assumed []string) contract.Promise {
	p.Offsets.Log = internalTopicRule(t, m, run.Events, offsetsTopic)
	p.TxnLog = internalTopicRule(t, m, run.Events, transactionsTopic)
	p.Assumed = append(p.Assumed, assumed...)
	if slices.ContainsFunc(run.Reads, func(r recorded.Read) bool { return r.Start > 0 }) {
		p.Retention = externalRetention(p.Retention, assumed, run.Events)
	} else {
		p.Retention = contract.Retention{} // nothing was removed
	}
	if !hasUnreadableOffset(run) {
		unread := func(contract.Facts) []contract.Permit { return unreadTail.Permits(contract.Always()) }
		p.Permitted = contract.All(unread, p.Permitted)
	}
	p.Permitted = contract.All(ownerDeletionRule(run.Events.Notes), lossAcrossRestart(run.Events.Notes), p.Permitted)
	if keepsDisks(run.Events) {
		return withIntactDisks(p)
	}
	return p
}

// ownerDeletionRule leaves losses unspecified from the time when the user's topic may have been
// deleted.
func ownerDeletionRule(notes []histories.Noted) contract.Rule {
	var spans []contract.Span
	for i := range notes {
		if n := &notes[i]; n.Note == histories.NoteUserTopicGone {
			from := max(0, n.Time-n.Age-metadataLag)
			spans = append(spans, contract.Span{Group: contract.AnyGroup, From: from, Until: histories.Never})
		}
	}
	return func(contract.Facts) []contract.Permit { return topicDeleted.Permits(spans) }
}

// allowOutages allows the cluster to be unavailable, and any of its nodes to stay down.
func allowOutages(f contract.Facts) []contract.Permit {
	spans := contract.Always()
	for _, n := range f.Members[0] {
		down := spans[0]
		down.StallReason = contract.StallReason{Node: n, Lasts: true}
		spans = append(spans, down)
	}
	return unobservedOutage.Permits(spans)
}

// withUnprovenDamage downgrades a rule's exemptions that depend on a damaged node from allowed to
// unspecified. In an existing cluster, the only evidence of damage is that a node did not respond:
// it may have lost its disk, or only its connection to assay. Such a loss can be neither reported
// as a violation nor allowed.
func withUnprovenDamage(rule contract.Rule) contract.Rule {
	return func(f contract.Facts) []contract.Permit {
		unspecified := contract.Doubtful(rule)(f)
		for i := range unspecified {
			unspecified[i].Reason += ", if the nodes that did not respond lost their disks"
		}
		f.Damages = nil
		return slices.Concat(rule(f), unspecified)
	}
}

// externalRetention returns the rule for removed messages. A removal is a violation only if the
// retention settings are known, and nothing else can explain it.
func externalRetention(r contract.Retention, assumed []string, events *histories.Events) contract.Retention {
	unknown := contract.Retention{Removes: true, Bytes: -1, Age: -1, Doubt: "the retention settings are unknown"}
	var flags []string
	for _, name := range assumed {
		if strings.HasPrefix(name, "retention.") {
			flags = append(flags, "--set "+name+"=VALUE")
		}
	}
	if len(flags) > 0 {
		unknown.Doubt += "; specify them with " + text.And(flags)
	}
	if !r.Removes || len(flags) > 0 {
		r = unknown
	}
	if i := slices.IndexFunc(events.Notes, func(n histories.Noted) bool { return n.Note == external.NoteRemoval }); i >= 0 {
		r.Doubt = events.Notes[i].Err
	}
	r.Verify = true
	return r
}

// internalTopicRule returns the rule for an internal topic, from the settings that the run
// recorded.
func internalTopicRule(t *target.Target, m *harness.Manifest, events *histories.Events, topic string) contract.Rule {
	options, read := maps.Collect(maps.All(m.Options)), false
	for name, s := range events.Settings {
		if key, ok := strings.CutPrefix(name, topic+"/"); ok {
			options[key], read = s.Value, true
		}
	}
	if !read {
		return unknownReplicationRule(topic)
	}
	guarantee, err := t.Promise(target.Config{Mode: m.Mode, Nodes: m.Nodes, Options: options})
	if err != nil || guarantee.Offsets.Log == nil {
		return unknownReplicationRule(topic)
	}
	rule := withUnprovenDamage(guarantee.Offsets.Log)
	return func(f contract.Facts) []contract.Permit {
		// The run samples partition metadata only for its own topic. If a fault affected none of
		// those partitions, a loss in the internal topic is neither shown nor ruled out.
		all := slices.DeleteFunc(rule(f), func(p contract.Permit) bool {
			return p.Doubtful || excludesAllSampled(&p, f.Observations)
		})
		f.Observations = nil
		all = append(all, contract.Doubtful(rule)(f)...)
		for i := range all {
			all[i].Reason = "in " + topic + ", " + all[i].Reason
		}
		return all
	}
}

// excludesAllSampled reports whether some partitions were sampled, and the exemption applies to
// none of them.
func excludesAllSampled(p *contract.Permit, sampled map[int32][]histories.Observation) bool {
	for part := range sampled {
		if !p.Spares(part) {
			return false
		}
	}
	return len(sampled) > 0
}

// unknownReplicationRule leaves it unspecified whether an internal topic loses entries around a
// fault.
func unknownReplicationRule(topic string) contract.Rule {
	exemption := unknownInternalTopic
	exemption.Reason = "in " + topic + ", " + exemption.Reason
	return func(f contract.Facts) []contract.Permit {
		return exemption.Permits(append(f.StrikeSpans(), f.DamageSpans(func(*contract.Damage) bool { return true })...))
	}
}

var canaryRestarted = contract.Definition{
	Name:        "existing-cluster/canary-restarted",
	Classes:     []checker.Class{checker.LostWrite},
	Condition:   "the message was acknowledged before a canary's restart",
	Reason:      "the canary did not observe the cluster while it was down, so it cannot tell whether the configuration allows the loss",
	Source:      "docs/canary.md",
	Unspecified: true,
}

// lossAcrossRestart returns a rule that marks losses as unspecified (neither allowed nor forbidden)
// if the history's notes show that its messages were sent before the canary restarted.
func lossAcrossRestart(notes []histories.Noted) contract.Rule {
	var spans []contract.Span
	if slices.ContainsFunc(notes, func(n histories.Noted) bool { return n.Note == live.NoteRestart }) {
		spans = contract.Always()
	}
	return func(contract.Facts) []contract.Permit { return canaryRestarted.Permits(spans) }
}
