// Package kafkaconf derives the effective settings of a Kafka topic from users' files. Defaults are
// those of https://kafka.apache.org/documentation/#brokerconfigs.
package kafkaconf

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/cli/internal/assess/configfile"
	"github.com/assay-project/assay/cli/internal/assess/derive"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/kafka"
)

const (
	keyDefaultReplicas = "default.replication.factor"
	keyOffsetsAcks     = "offsets.commit.required.acks"
	keyLogFlush        = "log.flush.interval.messages"

	oldestSupported = "3.9.1"
	maxWritePaths   = 10_000
)

// writePath is a topic together with the broker and the controller whose settings apply to it.
type writePath struct {
	broker, controller, topic *scopeGroup
	versionFlag               string
}

func replicasRule(key, defaultValue string) derive.Rule {
	return derive.Rule{Key: key, Option: target.OptNodes, Default: defaultValue, Plausible: []string{"1", "3"}}
}

func writePathName(all ...*scopeGroup) string {
	var names []string
	for _, p := range all {
		if p.isFromFile() && !slices.Contains(names, p.label()) {
			names = append(names, p.label())
		}
	}
	return strings.Join(names, "; ")
}

// messageConfigs returns the configurations under which a producer writes to the topic.
func (w writePath) messageConfigs(producer *scopeGroup) []*derive.Builder {
	build := func(unknownReplicas string) *derive.Builder {
		b := derive.New(writePathName(w.topic, producer, w.broker, w.controller))
		w.applyReplicationFactor(b, unknownReplicas)
		applyAcks(b, producer)
		w.applyDurability(b)
		return b
	}
	all := []*derive.Builder{build("1")}
	if !w.controller.isFromFile() && !w.topic.has(kafka.OptReplicationFactor) {
		// Nothing is known about replication, and one replica would hide the losses of a failover.
		all = append(all, build("3"))
	}
	return all
}

// offsetsTopicConfig returns the configuration of the offsets topic. The producers' acks do not
// apply to it.
func (w writePath) offsetsTopicConfig() *derive.Builder {
	b := derive.New(writePathName(w.topic, w.broker, w.controller))
	b.Offsets, b.Options[kafka.OptAcks], b.Options[kafka.OptReplicationFactor] = true, "all", kafka.Auto
	key, owner := kafka.KeyOffsetsReplicas, w.broker
	if w.topic.has(kafka.OptReplicationFactor) {
		key, owner = kafka.OptReplicationFactor, w.topic
	}
	s := b.Read(replicasRule(key, "3"), owner.Scope)
	if s.Source == target.Assumed { // --nodes does not apply to the offsets topic
		s.Hint = "add the output of kafka-topics --describe --topic " + kafka.ConsumerOffsets
	}
	b.Apply(s)
	w.applyDurability(b)
	if w.broker.has(keyOffsetsAcks) {
		w.applyCommitAcks(b)
	}
	return b
}

// applyCommitAcks applies offsets.commit.required.acks, unless the version is known to be 4.0 or
// later, which removed it (KIP-1041).
func (w writePath) applyCommitAcks(b *derive.Builder) {
	if slices.ContainsFunc(b.Deciding, func(s target.Setting) bool {
		return s.Name == target.OptVersion && s.Source != target.Assumed && kafka.VersionAtLeast(s.Value, 4, 0)
	}) {
		return
	}
	rule := derive.Rule{Key: keyOffsetsAcks, AllowedValues: []string{"-1", "1", "0"}, Plausible: []string{"1"}}
	if acks := b.Apply(b.Read(rule, w.broker.Scope)); acks != "-1" {
		b.Options[kafka.OptAcks] = "1" // the coordinator is the leader, so acks=0 behaves like acks=1
		b.Notef("%s=%s applies only before Kafka 4.0", keyOffsetsAcks, acks)
	}
}

func applyAcks(b *derive.Builder, producer *scopeGroup) {
	rule := derive.Rule{
		Key: kafka.OptAcks, Option: kafka.OptAcks, Default: "all",
		AllowedValues: []string{"all", "-1", "1", "0"}, Plausible: []string{"0", "1", "all"},
	}
	if producer.Values[kafka.OptAcks].Unresolved == "" {
		rule.Plausible = rule.Plausible[1:] // acks=0 is never a default
	}
	s := b.Read(rule, producer.Scope)
	if s.Source == target.FromDefault && !producer.has(kafka.OptAcks) {
		rule.MarkAssumed(&s, "the default depends on the client, and is 1 in Java clients before 3.0")
	}
	if s.Value == "-1" {
		s.Value = "all"
	}
	if b.Apply(s) == "all" {
		delete(b.Options, kafka.OptAcks)
	}
}

func (w writePath) applyReplicationFactor(b *derive.Builder, defaultValue string) {
	topicRule, defaultRule := replicasRule(kafka.OptReplicationFactor, defaultValue), replicasRule(keyDefaultReplicas, defaultValue)
	s := w.readControllerSetting(b, defaultRule)
	if w.topic.isFromFile() && w.controller.isFromFile() {
		b.Notef("only the topics in the files were evaluated; others get %s=%s", s.Name, s.Value)
	}
	if w.topic.has(kafka.OptReplicationFactor) {
		b.Apply(b.Read(topicRule, w.topic.Scope))
		return
	}
	if brokerSetting := b.Read(defaultRule, w.broker.Scope); w.broker.isFromFile() &&
		derive.ParseCount(brokerSetting.Value) < derive.ParseCount(s.Value) {
		b.Notef("automatically created topics may get the broker's %s=%s", brokerSetting.Name, brokerSetting.Value)
		if w.broker.has(keyDefaultReplicas) {
			s = brokerSetting
		}
	}
	if s.Source != target.Assumed {
		s.Option = ""
		s = target.Setting{Name: kafka.OptReplicationFactor, Value: b.Apply(s), Option: target.OptNodes}
		topicRule.MarkAssumed(&s, "a topic can override the broker's defaults (add the output of kafka-topics --describe)")
	}
	b.Apply(s)
}

// readControllerSetting reads a setting for which the active controller's value applies, regardless
// of the brokers' values.
func (w writePath) readControllerSetting(b *derive.Builder, rule derive.Rule) target.Setting {
	s := b.Read(rule, w.controller.Scope)
	if w.controller.isBrokerOnly() && s.Source != target.Assumed {
		rule.MarkAssumed(&s, "the controller's file decides this setting and was not given")
	}
	if brokerSetting := b.Read(rule, w.broker.Scope); w.broker.has(rule.Key) && brokerSetting.Value != s.Value {
		b.Notef("%s has %s=%s, but the controller decides it, and %s has %s",
			w.broker.label(), rule.Key, brokerSetting.Value, w.controller.label(), s.Value)
	}
	return s
}

// applyDurability derives the durability settings that user topics and internal topics have in
// common.
func (w writePath) applyDurability(b *derive.Builder) {
	apply := func(rule derive.Rule, s target.Setting) string {
		if len(w.topic.Gaps) > 0 && s.Source != target.Assumed { // the topic's unread settings may override the broker's
			rule.MarkAssumed(&s, w.topic.Gaps[0].String())
		}
		return b.Apply(s)
	}
	minISR := derive.Rule{Key: kafka.OptMinISR, Option: kafka.OptMinISR, Default: "1", Capped: true, Plausible: []string{"1", "2"}}
	apply(minISR, w.readMinISR(b, minISR, w.applyVersion(b)))

	unclean := derive.Rule{
		Key:           kafka.OptUncleanElection,
		Option:        kafka.OptUncleanElection,
		Default:       "false",
		AllowedValues: []string{"true", "false"},
	}
	unclean.Plausible = unclean.AllowedValues
	if w.topic.has(kafka.OptUncleanElection) {
		b.Apply(b.Read(unclean, w.topic.Scope))
	} else {
		s := w.readControllerSetting(b, unclean)
		if w.controller.Fragment && s.Source == target.FromDefault {
			unclean.MarkAssumed(&s, "the file has no node id or listeners, so it may be for Amazon MSK, "+
				"where the default is true without tiered storage")
		}
		apply(unclean, s)
	}

	flush := derive.Rule{Key: keyLogFlush, Option: kafka.OptFlushMessages, Default: kafka.NeverFlush, Plausible: []string{kafka.NeverFlush, "1"}}
	owner := w.broker
	if w.topic.has(kafka.OptFlushMessages) {
		flush.Key, owner = kafka.OptFlushMessages, w.topic
	}
	if apply(flush, b.Read(flush, owner.Scope)) != "1" && (w.broker.has("log.flush.interval.ms") || w.topic.has("flush.ms")) {
		b.Notef("a flush interval in milliseconds can reduce the loss in a power failure, but acknowledgements do not wait for it")
	}
	if w.broker.isBrokerOnly() {
		b.Options[kafka.OptControllers] = "1"
	}
	voters := w.controller.Values["controller.quorum.voters"]
	if strings.Count(voters.Text, "@") == 1 && voters.Unresolved == "" && b.Nodes > 1 {
		b.Notef("the cluster has a single controller; if its disk is lost, so is the metadata of all topics")
	}
	w.addExposures(b)
	// Printed commands omit these defaults, which are also assay's.
	defaults := map[string]string{kafka.OptUncleanElection: "false", kafka.OptFlushMessages: kafka.NeverFlush, target.OptVersion: kafka.LatestVersion}
	maps.DeleteFunc(b.Options, func(key, value string) bool { return defaults[key] == value })
}

// readMinISR reads min.insync.replicas. With eligible leader replicas (ELR), the controller stores its
// own value for the whole cluster: https://kafka.apache.org/42/operations/eligible-leader-replicas.
func (w writePath) readMinISR(b *derive.Builder, rule derive.Rule, elr bool) target.Setting {
	brokerSetting := b.Read(rule, w.broker.Scope)
	switch {
	case w.topic.has(kafka.OptMinISR):
		return b.Read(rule, w.topic.Scope)
	case !elr:
		if other := b.Read(rule, w.controller.Scope); derive.ParseCount(other.Value) < derive.ParseCount(brokerSetting.Value) {
			b.Notef("if eligible leader replicas are enabled, the controller's %s=%s applies", kafka.OptMinISR, other.Value)
		}
		return brokerSetting
	}
	s := w.readControllerSetting(b, rule)
	if derive.ParseCount(brokerSetting.Value) < derive.ParseCount(s.Value) {
		rule.MarkAssumed(&s, "without eligible leader replicas, the broker's value applies instead of the controller's")
	}
	return s
}

// applyVersion derives the version, and reports whether it enables ELR by default.
func (w writePath) applyVersion(b *derive.Builder) (elr bool) {
	node, fallback := w.broker, kafka.LatestVersion
	if !node.isFromFile() {
		node = w.controller
	}
	if zk := node.Values[kafka.KeyZooKeeper]; zk.Unresolved != "" || zk.Text != "" && zk.Text != "null" {
		fallback = oldestSupported
		b.Notef("a cluster with ZooKeeper is older than 4.0; the commands use KRaft, which replicates messages in the same way")
	}
	older := target.Config{Options: map[string]string{target.OptVersion: oldestSupported}}
	version := b.Apply(derive.Version(node.Scope, w.versionFlag, fallback, older))
	if kafka.VersionAtLeast(version, 0, 11) && !kafka.VersionAtLeast(version, 3, 9) { // 0.11 disabled unclean elections
		b.Options[target.OptVersion] = oldestSupported
		b.Notef("Kafka %s is evaluated as %s, the oldest version that assay runs", version, oldestSupported)
	}
	elr = kafka.VersionAtLeast(version, 4, 1)
	if metadata := node.Values[configfile.KeyMetadataVersion]; elr && metadata.Text != "" &&
		!kafka.VersionAtLeast(metadata.Text, 4, 1) {
		b.Apply(derive.FileSetting(configfile.KeyMetadataVersion, metadata))
		b.Options[kafka.OptELRVersion], elr = "0", false
	}
	return elr
}

// addExposures records losses that follow from the cluster's state or storage, and not from an
// option.
func (w writePath) addExposures(b *derive.Builder) {
	rows := kafka.ChangeRows()
	if isr, known := w.topic.Values[configfile.KeyISR]; known && derive.ParseCount(isr.Text) < b.Nodes {
		if derive.ParseCount(b.Apply(derive.FileSetting("smallest ISR", isr))) <= 1 {
			reason, remedy := "a partition has no in-sync follower at present", rows[kafka.RestoreISR].Text()
			b.Exposures = append(b.Exposures, target.Exposure{
				Scenarios: []string{contract.LeaderLosesDisk}, Size: contract.SizeWholeLog, Reason: reason, Remedy: remedy,
			}, target.Exposure{
				Scenarios: []string{contract.LeaderLosesPower}, Size: contract.SizeUnflushed, Reason: reason, Remedy: remedy,
				Unless: kafka.OptFlushMessages + "=1",
			})
		}
	}
	b.ApplyStorage(w.broker.Scope, contract.SizeNone, rows[kafka.PersistLogs].Text())
	if controller := *w.controller.Scope; !w.broker.Storage.Ephemeral && controller.Storage.Reason != w.broker.Storage.Reason {
		controller.Kind = configfile.Controller // the controller stores only the metadata of this broker's partitions
		if reason := controller.Storage.Reason; reason != "" {
			controller.Storage.Reason = "the controllers store the metadata of all topics, and their" + strings.TrimPrefix(reason, "the")
		}
		b.ApplyStorage(&controller, contract.SizeNone, rows[kafka.PersistControllers].Text())
	}
	if metadata := cmp.Or(w.broker.Metadata, w.controller.Metadata); !w.broker.Storage.Ephemeral {
		b.ApplyStorage(&configfile.Scope{Kind: configfile.Controller, Storage: metadata}, contract.SizeNone, rows[kafka.PersistZooKeeper].Text())
	}
}
