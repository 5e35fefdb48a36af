// This file derives the settings that transactions depend on from users' files.

package kafkaconf

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/cli/internal/assess/configfile"
	"github.com/assay-project/assay/cli/internal/assess/derive"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/atomicity"
	"github.com/assay-project/assay/harness/target/kafka"
)

// addTransactions completes the settings with those of transactional clients and of the transaction
// logs.
func addTransactions(result *target.Settings, scopes []configfile.Scope, logs []writePath) error {
	builder := derive.New("")
	for i := range scopes {
		if scopes[i].Kind == configfile.Client {
			applyClientTxnSettings(builder, &scopes[i])
		}
	}
	for _, w := range logs {
		log := w.transactionLogConfig()
		result.TransactionLogs, builder.Err = append(result.TransactionLogs, log.Settings), cmp.Or(builder.Err, log.Err)
		w.applyBrokerTxnSettings(builder, log.Deciding[indexOfSetting(log, target.OptVersion)])
	}
	result.Transactions = builder.Deciding
	return builder.Err
}

func indexOfSetting(b *derive.Builder, name string) int {
	return slices.IndexFunc(b.Deciding, func(s target.Setting) bool { return s.Name == name })
}

func applyClientTxnSettings(b *derive.Builder, client *configfile.Scope) {
	applyEnum := func(key string, weakestFirst ...string) {
		switch v, set := client.Values[key]; {
		case v.Unresolved == "" && slices.Contains(weakestFirst, strings.ToLower(v.Text)):
			b.Apply(b.Read(derive.Rule{Key: key, AllowedValues: weakestFirst}, client))
		case set: // not an error, because an application may have its own spelling
			s := derive.FileSetting(key, configfile.Value{Text: weakestFirst[0], At: v.At})
			derive.Rule{}.MarkAssumed(&s, "the value is a placeholder, or is not one of Kafka's")
			b.Apply(s)
		}
	}
	applyEnum(atomicity.KeyIsolation, atomicity.ReadUncommitted, atomicity.ReadCommitted)
	applyEnum(atomicity.KeyGuarantee, "exactly_once_v2", "exactly_once", "exactly_once_beta", "at_least_once")
	if id, set := client.Values[atomicity.KeyTransactionalID]; set {
		id.Text = "(set)" // the ID may contain a secret from a variable
		b.Apply(derive.FileSetting(atomicity.KeyTransactionalID, id))
	}
}

// applyBrokerTxnSettings records the transaction features that a broker supports. A broker's
// configuration file cannot set the feature level.
func (w writePath) applyBrokerTxnSettings(b *derive.Builder, version target.Setting) {
	if w.topic.isFromFile() {
		b.Apply(derive.FileSetting(atomicity.StateTopic, configfile.Value{Text: "(exists)", At: w.topic.At}))
	}
	if metadata := w.broker.Values[configfile.KeyMetadataVersion]; metadata.Text != "" && !kafka.VersionAtLeast(metadata.Text, 4, 0) {
		metadata.Text = "0"
		b.Apply(derive.FileSetting(atomicity.Level, metadata))
	}
	b.Deciding = append(b.Deciding, kafka.UnsupportedTxnFeatures(version)...)
	if !kafka.VersionAtLeast(version.Value, 3, 6) {
		return
	}
	values := []string{"false", "true"}
	rule := derive.Rule{
		Key:           atomicity.Verification,
		Option:        atomicity.Verification,
		Default:       "true",
		AllowedValues: values,
		Plausible:     values,
	}
	s := b.Read(rule, w.broker.Scope)
	if s.Source != target.Assumed && s.Value == "true" && version.Source == target.Assumed {
		s.Source, s.Hint = target.Assumed, "the Kafka version is unknown; "+version.Hint
	}
	b.Apply(s)
}

// transactionLogConfig returns the configuration of the transaction state topic. Kafka creates it
// with its own minimum ISR and without unclean elections, whatever the defaults for other topics
// are.
func (w writePath) transactionLogConfig() *derive.Builder {
	b := derive.New(writePathName(w.topic, w.broker, w.controller))
	b.Offsets, b.Options[kafka.OptAcks], b.Options[kafka.OptReplicationFactor] = true, "all", kafka.Auto
	read := func(rule derive.Rule, topicKey string) target.Setting {
		owner := w.broker
		if w.topic.has(topicKey) {
			rule.Key, owner = topicKey, w.topic
		}
		s := b.Read(rule, owner.Scope)
		if s.Source == target.Assumed {
			s.Hint = "add the output of kafka-topics --describe --topic " + atomicity.StateTopic
			s.Alternatives[0].Options = map[string]string{kafka.OptMinISR: "1"} // also for a single replica
		}
		return s
	}
	b.Apply(read(replicasRule(kafka.KeyTxnReplicas, "3"), kafka.OptReplicationFactor))
	minISR := read(derive.Rule{Key: kafka.KeyTxnMinISR, Option: kafka.OptMinISR, Default: "2", Plausible: []string{"1", "2"}}, kafka.OptMinISR)
	if derive.ParseCount(minISR.Value) > b.Nodes && minISR.Source != target.Assumed {
		b.Notef("%s=%s exceeds the transaction log's replication factor of %d", minISR.Name, minISR.Value, b.Nodes)
	}

	topic := *w.topic.Scope
	topic.Values = map[string]configfile.Value{kafka.OptUncleanElection: {Text: "false"}}
	maps.Copy(topic.Values, w.topic.Values)
	topic.Values[kafka.OptMinISR] = configfile.Value{Text: strconv.Itoa(min(derive.ParseCount(minISR.Value), b.Nodes))}
	w.topic = &scopeGroup{Scope: &topic}
	w.applyDurability(b)

	// Flags apply only to user topics, so they must not override the minimum ISR or unclean
	// elections here.
	unclean := &b.Deciding[indexOfSetting(b, kafka.OptUncleanElection)]
	minISR.Option, unclean.Option, b.Options[kafka.OptUncleanElection] = "", "", unclean.Value
	if unclean.File == "" {
		*unclean = target.Setting{Name: kafka.OptUncleanElection, Value: unclean.Value, Source: target.FromDefault}
	}
	b.Deciding[indexOfSetting(b, kafka.OptMinISR)] = minISR
	return b
}
