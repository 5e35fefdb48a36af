package kafka

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/replication"
)

// setting is a setting of a topic or of a broker, as clients see it.
type setting struct {
	name, value string
	source      kmsg.ConfigSource
	kind        kmsg.ConfigType
	synonyms    []setting // this setting, and then its fallbacks in order
}

// kafkaSetting is a setting that topics have in Kafka.
type kafkaSetting struct {
	kind   kmsg.ConfigType
	broker string // the setting of a broker that holds for topics without their own; empty: none
}

// kafkaSettings lists all settings of topics in Kafka 4.4. This server has some of them. The list
// tells the others from misspelt ones.
func kafkaSettings() map[string]kafkaSetting {
	const (
		boolean, text, list = kmsg.ConfigTypeBoolean, kmsg.ConfigTypeString, kmsg.ConfigTypeList
		integer, long       = kmsg.ConfigTypeInt, kmsg.ConfigTypeLong
	)
	return map[string]kafkaSetting{
		"cleanup.policy":                          {list, "log.cleanup.policy"},
		"compression.gzip.level":                  {integer, "compression.gzip.level"},
		"compression.lz4.level":                   {integer, "compression.lz4.level"},
		"compression.type":                        {text, "compression.type"},
		"compression.zstd.level":                  {integer, "compression.zstd.level"},
		"delete.retention.ms":                     {long, "log.cleaner.delete.retention.ms"},
		"errors.deadletterqueue.group.enable":     {boolean, ""},
		"file.delete.delay.ms":                    {long, "log.segment.delete.delay.ms"},
		"flush.messages":                          {long, "log.flush.interval.messages"},
		"flush.ms":                                {long, ""},
		"follower.replication.throttled.replicas": {list, ""},
		"index.interval.bytes":                    {integer, "log.index.interval.bytes"},
		"leader.replication.throttled.replicas":   {list, ""},
		"local.retention.bytes":                   {long, "log.local.retention.bytes"},
		"local.retention.ms":                      {long, "log.local.retention.ms"},
		"max.compaction.lag.ms":                   {long, "log.cleaner.max.compaction.lag.ms"},
		"max.decompressed.message.bytes":          {integer, "max.decompressed.message.bytes"},
		maxMessageBytes:                           {integer, "message.max.bytes"},
		"message.timestamp.after.max.ms":          {long, "log.message.timestamp.after.max.ms"},
		"message.timestamp.before.max.ms":         {long, "log.message.timestamp.before.max.ms"},
		"message.timestamp.type":                  {text, "log.message.timestamp.type"},
		"min.cleanable.dirty.ratio":               {kmsg.ConfigTypeDouble, "log.cleaner.min.cleanable.ratio"},
		"min.compaction.lag.ms":                   {long, "log.cleaner.min.compaction.lag.ms"},
		"min.insync.replicas":                     {integer, "min.insync.replicas"},
		"preallocate":                             {boolean, "log.preallocate"},
		"remote.copy.lag.bytes":                   {long, "log.remote.copy.lag.bytes"},
		"remote.copy.lag.ms":                      {long, "log.remote.copy.lag.ms"},
		"remote.log.copy.disable":                 {boolean, ""},
		"remote.log.delete.on.disable":            {boolean, ""},
		"remote.storage.enable":                   {boolean, ""},
		"retention.bytes":                         {long, "log.retention.bytes"},
		"retention.ms":                            {long, "log.retention.ms"},
		segmentBytes:                              {integer, "log.segment.bytes"},
		"segment.index.bytes":                     {integer, "log.index.size.max.bytes"},
		"segment.jitter.ms":                       {long, ""},
		"segment.ms":                              {long, ""},
		"unclean.leader.election.enable":          {boolean, "unclean.leader.election.enable"},
	}
}

const (
	maxMessageBytes = "max.message.bytes"
	segmentBytes    = "segment.bytes"
)

// defaults are the settings in force for a topic that has none. Those that a Backend does not let
// topics have are in force for every topic.
func (s *Server) defaults() map[string]string {
	values := map[string]string{
		"cleanup.policy":                          "delete",
		"compression.type":                        "producer",
		"delete.retention.ms":                     "86400000",
		"follower.replication.throttled.replicas": "",
		"max.compaction.lag.ms":                   strconv.FormatInt(math.MaxInt64, 10),
		"min.cleanable.dirty.ratio":               "0.5",
		"min.compaction.lag.ms":                   "0",
		"segment.ms":                              "604800000",
		"leader.replication.throttled.replicas":   "",
		maxMessageBytes:                           strconv.Itoa(s.cfg.Records.MaxBatchBytes()),
		"message.timestamp.before.max.ms":         strconv.FormatInt(math.MaxInt64, 10),
		"message.timestamp.type":                  "CreateTime",
		"remote.storage.enable":                   "false",
		"retention.bytes":                         "-1",
		"retention.ms":                            "-1",
	}
	for _, name := range []string{"message.timestamp.after.max.ms", "retention.ms", segmentBytes} {
		if value, ok := s.cfg.BrokerConfigs[name]; ok {
			values[name] = value
		}
	}
	maps.Copy(values, s.cfg.TopicConfigs)
	return values
}

// topicSettings are all settings of a topic, in the order of their names. Those that were not set
// on the topic are defaults.
func (s *Server) topicSettings(t *replication.Topic) []setting {
	known, defaults := kafkaSettings(), s.defaults()
	values := maps.Clone(defaults)
	maps.Copy(values, t.Configs)
	var out []setting
	for name, value := range values {
		v := setting{name: name, value: value, source: kmsg.ConfigSourceDefaultConfig, kind: known[name].kind}
		if _, set := t.Configs[name]; set {
			v.source = kmsg.ConfigSourceDynamicTopicConfig
			v.synonyms = append(v.synonyms, setting{name: name, value: value, source: v.source})
		}
		if value, ok := defaults[name]; ok && known[name].broker != "" {
			v.synonyms = append(v.synonyms, setting{name: known[name].broker, value: value, source: kmsg.ConfigSourceDefaultConfig})
		}
		out = append(out, v)
	}
	sortSettings(out)
	return out
}

func sortSettings(all []setting) {
	slices.SortFunc(all, func(a, b setting) int { return cmp.Compare(a.name, b.name) })
}

// admit checks a topic's new settings before the Backend does. It drops unsupported settings that
// have their default value, and refuses the other unsupported ones.
func (s *Server) admit(topic string, set map[string]*string) error {
	known, settable, inForce := kafkaSettings(), s.backend.Settable(), s.defaults()
	for _, name := range slices.Sorted(maps.Keys(set)) {
		k, ok := known[name]
		if set[name] == nil { // nothing is set any more, which is no error even for a misspelt one
			if !slices.Contains(settable, name) {
				delete(set, name)
			}
			continue
		}
		if !ok && !slices.Contains(settable, name) {
			return refuse(kerr.InvalidConfig, "topic %q: unknown setting %s", topic, name)
		}
		value, ok := k.normal(*set[name])
		if !ok {
			return refuse(kerr.InvalidConfig, "topic %q: bad setting %s=%q (want a value of type %s)", topic, name, *set[name], k.kind)
		}
		set[name] = &value
		if slices.Contains(settable, name) {
			continue
		}
		has, ok := inForce[name]
		switch {
		case strings.HasSuffix(name, ".throttled.replicas") && has != value:
			return refuse(kerr.InvalidConfig, "topic %q: %s cannot be set, because there are no throttles here", topic, name)
		case !ok:
			return refuse(kerr.InvalidConfig, "topic %q: the setting %s is not supported here", topic, name)
		case has != value:
			return refuse(kerr.InvalidConfig, "topic %q: %s=%s is not supported here (want %q)", topic, name, value, has)
		}
		delete(set, name)
	}
	return nil
}

// normal returns a value as it is stored, and whether it has the right type.
func (k kafkaSetting) normal(value string) (string, bool) {
	value = strings.TrimSpace(value)
	switch k.kind {
	case kmsg.ConfigTypeInt, kmsg.ConfigTypeLong:
		n, err := strconv.ParseInt(value, 10, 64)
		return strconv.FormatInt(n, 10), err == nil
	case kmsg.ConfigTypeBoolean:
		value = strings.ToLower(value)
		return value, value == "true" || value == "false"
	case kmsg.ConfigTypeDouble:
		_, err := strconv.ParseFloat(value, 64)
		return value, err == nil
	}
	return value, true
}

// amended returns the value of a list after an APPEND or a SUBTRACT of IncrementalAlterConfigs. own
// is what was set on the topic.
func (s *Server) amended(own map[string]string, name string, op kmsg.IncrementalAlterConfigOp, value string) (string, error) {
	if kafkaSettings()[name].kind != kmsg.ConfigTypeList {
		return "", refuse(kerr.InvalidConfig, "cannot append to %s or subtract from it: it is not a list", name)
	}
	split := func(list string) []string {
		return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
	}
	list := split(cmp.Or(own[name], s.defaults()[name]))
	for _, one := range split(value) {
		at := slices.Index(list, one)
		switch {
		case op == kmsg.IncrementalAlterConfigOpAppend && at < 0:
			list = append(list, one)
		case op == kmsg.IncrementalAlterConfigOpSubtract && at >= 0:
			list = slices.Delete(list, at, at+1)
		}
	}
	return strings.Join(list, ","), nil
}
