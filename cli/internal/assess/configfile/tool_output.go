package configfile

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// The output of kafka-topics --describe and kafka-configs --describe.
var (
	toolOutput = lazyRegexp(`(?m)^\s*(Topic: ?\S+\s.*Partition(Count)?:|((All|Dynamic|Default) c|C)onfigs for .* are|` +
		`[\w.]+=.* sensitive=(true|false))`)
	topicField    = lazyRegexp(`((?:Adding |Removing )?\w+): ?([^\s:]*)(?:\s|$)`)
	configsHeader = lazyRegexp(`^(All c|Dynamic c|Default c|C)onfigs for (\S+?)s? '?(.*?)'? are:?(.*)`)
	configLine    = lazyRegexp(`^([\w.-]+)=(.*?)(?:\s+sensitive=\w+(?:\s+synonyms=\{(\w*).*)?)?$`)
	inlineConfig  = lazyRegexp(`([\w.-]+)=([^,\s]*)`)
)

// description is the output of one kafka-topics or kafka-configs invocation for one topic or
// broker.
type description struct {
	Scope
	entries []entry
	partial bool // it lacks a broker's static settings, or all settings of a topic
}

func (l *loader) readToolOutput() {
	var all []*description
	for _, src := range l.toolOutputs {
		all = append(all, l.parseDescriptions(src)...)
	}
	l.addDescribedTopics(all)
	all = slices.DeleteFunc(all, func(d *description) bool { return d.Kind != Broker })
	// Cluster-wide defaults have no name, and a broker's own dynamic settings win over them.
	slices.SortStableFunc(all, func(a, b *description) int { return cmp.Compare(a.Name, b.Name) })
	var defaults []entry
	for _, d := range all {
		if d.partial && d.Name == "" {
			defaults = append(defaults, d.entries...)
		}
		if !d.partial || l.applyDynamicConfig(d) {
			continue
		}
		if i := slices.IndexFunc(all, func(o *description) bool { return !o.partial && (d.Name == "" || d.Name == o.Name) }); i >= 0 {
			all[i].entries, all[i].Files = slices.Concat(d.entries, all[i].entries), append(all[i].Files, d.At.File)
			continue
		}
		d.Gaps = []Gap{{"the static configuration (kafka-configs --describe --all prints it)", "", d.At}}
		l.addScope(d.Scope, defaults, d.entries)
	}
	for _, d := range all {
		if !d.partial {
			l.addScope(d.Scope, d.entries)
		}
	}
}

// applyDynamicConfig applies dynamic settings to the matching servers, and reports whether any
// server matched.
func (l *loader) applyDynamicConfig(d *description) (applied bool) {
	for i := range l.scopes {
		s := &l.scopes[i]
		id := cmp.Or(s.Values["node.id"].Text, s.Values["broker.id"].Text)
		server := s.System == Kafka && (s.Kind == Broker || s.Kind == Controller)
		if server && (d.Name == "" || d.Name == id || d.entries == nil) {
			l.applyEntries(s, d.entries)
			s.Files, applied = append(s.Files, d.At.File), true
		}
	}
	return applied
}

// addDescribedTopics merges the descriptions of each topic. Contradictory descriptions come from
// different clusters or times, and are kept separate.
func (l *loader) addDescribedTopics(all []*description) {
	var topics []*description
	byName := map[string][]*description{}
	for _, d := range all {
		if d.Kind != Topic {
			continue
		}
		i := slices.IndexFunc(byName[d.Name], d.complements)
		if i < 0 {
			topics, byName[d.Name] = append(topics, d), append(byName[d.Name], d)
			continue
		}
		first := byName[d.Name][i]
		first.entries, first.Files, first.partial = append(first.entries, d.entries...), append(first.Files, d.At.File), false
	}
	for _, d := range topics {
		if !d.hasReplicationFactor() {
			d.Gaps = []Gap{{"the replication factor (kafka-topics --describe prints it) of topic", d.Name, d.At}}
		} else if d.partial {
			d.Gaps = []Gap{{"the configuration of topic", d.Name, d.At}}
		}
		l.addScope(d.Scope, d.entries)
	}
}

func (d *description) hasReplicationFactor() bool {
	_, set := lookup(d.entries, KeyReplicationFactor)
	return set
}

// complements reports whether two descriptions are from different tools, and agree.
func (d *description) complements(other *description) bool {
	return d.hasReplicationFactor() != other.hasReplicationFactor() && !slices.ContainsFunc(d.entries, func(e entry) bool {
		v, set := lookup(other.entries, e.key)
		return set && v.Text != e.Text && !strings.Contains(v.Text+e.Text, ",")
	})
}

func (l *loader) parseDescriptions(src source) (all []*description) {
	var d *description
	for i, line := range strings.Split(src.text, "\n") {
		line, at := strings.Join(strings.Fields(line), " "), src.at(i+1)
		start := func(kind Kind, name string, partial bool) {
			d = &description{Scope: Scope{System: Kafka, Kind: kind, Name: name, At: at}, partial: partial}
			all = append(all, d)
		}
		if strings.HasPrefix(line, "Topic:") {
			fields := map[string]string{}
			for _, m := range topicField.FindAllStringSubmatch(line, -1) {
				fields[m[1]] = m[2]
			}
			if _, partition := fields["Partition"]; !partition || d == nil || d.Name != fields["Topic"] {
				start(Topic, fields["Topic"], !strings.Contains(line, "Configs:"))
			}
			d.addTopicFields(fields, at)
			d.addInlineConfigs(line, at)
		} else if m := configsHeader.FindStringSubmatch(line); m != nil {
			if m[1] == "Default c" || m[3] == "<default>" {
				m[3] = ""
			}
			start(Kind(m[2]), m[3], Kind(m[2]) == Broker && m[1] != "All c")
			d.addInlineConfigs(m[4], at)
		} else if m := configLine.FindStringSubmatch(line); m != nil {
			switch {
			case d == nil && strings.Contains(line, " sensitive="):
				l.fail(at, `no line such as "All configs for broker 1 are:" says what this setting is for: give the whole output`)
			case d == nil:
			case d.hasReplicationFactor(): // a wrapped line of kafka-topics
				d.addInlineConfigs(line, at)
			case m[2] != "null":
				d.entries = append(d.entries, entry{m[1], Value{Text: m[2], At: at, Default: m[3] == "DEFAULT_CONFIG"}})
			}
		}
	}
	return all
}

func (d *description) addInlineConfigs(text string, at Position) {
	for _, m := range inlineConfig.FindAllStringSubmatch(text, -1) {
		d.entries = append(d.entries, newEntry(m[1], m[2], at))
	}
}

// addTopicFields records the fewest replicas and the smallest ISR of any partition.
func (d *description) addTopicFields(fields map[string]string, at Position) {
	recordMin := func(key string, n int) {
		v, _ := lookup(d.entries, key)
		if old, err := strconv.Atoi(v.Text); err != nil || n < old {
			d.entries = append(d.entries, newEntry(key, strconv.Itoa(n), at))
		}
	}
	if factor, ok := fields["ReplicationFactor"]; ok {
		d.entries = append(d.entries, newEntry(KeyReplicationFactor, factor, at))
	}
	if replicas := splitList(fields["Replicas"]); len(replicas) > 0 {
		recordMin(KeyReplicationFactor, len(replicas)-len(splitList(fields["Removing Replicas"])))
	}
	if isr, ok := fields["Isr"]; ok {
		recordMin(KeyISR, len(splitList(isr)))
	}
}
