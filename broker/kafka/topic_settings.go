package kafka

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/internal/topicconfig"
	"github.com/assay-project/assay/broker/replication"
)

// setting is a setting of a topic or of a broker, as clients see it.
type setting struct {
	name, value string
	source      kmsg.ConfigSource
	kind        kmsg.ConfigType
	synonyms    []setting // this setting, and then its fallbacks in order
}

// defaults are the settings in force for a topic that has none. Those that a Backend does not let
// topics have are in force for every topic.
func (s *Server) defaults() map[string]string {
	values := map[string]string{}
	for _, d := range topicconfig.All() {
		values[d.Name] = d.Default
	}
	values[maxMessageBytes] = strconv.Itoa(s.cfg.Records.MaxBatchBytes())
	for _, name := range []string{maxAhead, "retention.ms", "segment.bytes"} {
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
	defaults := s.defaults()
	var out []setting
	for _, d := range topicconfig.All() {
		v := setting{name: d.Name, value: defaults[d.Name], source: kmsg.ConfigSourceDefaultConfig, kind: d.Values.Type}
		if stored, set := t.Configs[d.Name]; set {
			v.value, v.source = topicconfig.Format(stored), kmsg.ConfigSourceDynamicTopicConfig
			v.synonyms = append(v.synonyms, v)
		}
		if d.Broker != "" {
			v.synonyms = append(v.synonyms, setting{name: d.Broker, value: defaults[d.Name], source: kmsg.ConfigSourceDefaultConfig})
		}
		out = append(out, v)
	}
	return out
}

func sortSettings(all []setting) {
	slices.SortFunc(all, func(a, b setting) int { return cmp.Compare(a.name, b.name) })
}

// admit checks a topic's new settings before the Backend does. It drops unsupported settings that
// have their default value, and refuses the other unsupported ones.
func (s *Server) admit(topic string, set map[string]*string) error {
	settable, inForce := s.backend.Settable(), s.defaults()
	for _, name := range slices.Sorted(maps.Keys(set)) {
		if set[name] == nil { // nothing is set any more, which is no error even for a misspelt one
			if !slices.Contains(settable, name) {
				delete(set, name)
			}
			continue
		}
		stored, err := topicconfig.Parse(name, *set[name])
		switch value := topicconfig.Format(stored); {
		case err != nil:
			return refuse(kerr.InvalidConfig, "topic %q: %v", topic, err)
		case slices.Contains(settable, name):
			set[name] = &stored
		case value == inForce[name]:
			delete(set, name)
		default:
			return refuse(kerr.InvalidConfig, "topic %q: %s=%s is not supported here (want %q)", topic, name, value, inForce[name])
		}
	}
	return nil
}

// amended returns the value of a list after an APPEND or a SUBTRACT of IncrementalAlterConfigs. own
// is what was set on the topic.
func (s *Server) amended(own map[string]string, name string, op kmsg.IncrementalAlterConfigOp, value string) (string, error) {
	if d, _ := topicconfig.Lookup(name); d.Values.Type != kmsg.ConfigTypeList {
		return "", refuse(kerr.InvalidConfig, "cannot append to %s or subtract from it: it is not a list", name)
	}
	split := func(list string) []string {
		return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
	}
	list := split(topicconfig.Format(cmp.Or(own[name], s.defaults()[name])))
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
