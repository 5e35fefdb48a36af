package configfile

import (
	"cmp"
	"slices"
	"strings"
)

const cloudStreamPrefix = "spring.cloud.stream."

// springProducerKey matches the keys that addApplication knows the precedence of.
var springProducerKey = lazyRegexp(`^spring\.(kafka\.(producer\.|properties\.|producer\.properties\.)acks$|` +
	`cloud\.stream\.(binders\.|kafka\.(binder|bindings|default)\.))`)

// addApplication adds the producers and topics of an application. The entries must come from
// normalizeRelaxedKeys.
func (l *loader) addApplication(s Scope, entries []entry) {
	stream := withinPrefix(entries, cloudStreamPrefix)
	if usesKafkaBinder(entries) {
		binders, declared := firstKeySegments(withinPrefix(stream, "binders.")), false
		for _, name := range binders {
			if kind, set := lookup(stream, "binders."+name+".type"); !set || kind.Text == string(Kafka) {
				declared = true
				l.addBinder(s.withName("binder").withQualifiers(name),
					slices.Concat(entries, withinPrefix(stream, "binders."+name+".environment.")))
			}
		}
		if binders == nil || !declared && withinPrefix(stream, "kafka.binder.", "kafka.bindings.") != nil {
			l.addBinder(s.withQualifiers("of", "Spring", "Cloud", "Stream"), entries)
		}
	}
	if producer := springBootProducerSettings(entries); hasKey(producer, kafkaProducerKey) ||
		producer != nil && !usesKafkaBinder(entries) {
		l.addScope(s.withKind(Kafka, Producer), producer)
	}
	if acks := selectAs(entries, keyAcks, keyAcks); acks != nil {
		l.addScope(s.withKind(Kafka, Producer), acks)
	}
	l.addStreamsProducer(s, entries)
	l.addTransactionClients(s, entries)
	l.addChannels(s, entries)
	// Spring has no spring.kafka.acks, but applications read such keys themselves.
	l.addOtherProducers(s, slices.DeleteFunc(slices.Clone(entries), func(e entry) bool {
		return springProducerKey.MatchString(e.key)
	}))
}

// springBootProducerSettings returns the settings of Spring Boot's producer, lowest precedence
// first.
func springBootProducerSettings(entries []entry) []entry {
	return slices.Concat(selectAs(entries, "spring.kafka.bootstrapservers", "bootstrap.servers"),
		withinPrefix(entries, "spring.kafka.properties.", "spring.kafka.producer.", "spring.kafka.producer.properties."))
}

func usesKafkaBinder(entries []entry) bool {
	stream := withinPrefix(entries, cloudStreamPrefix)
	chosen := slices.ContainsFunc(stream, func(e entry) bool {
		return strings.HasSuffix(e.key, "binder") && e.Text == string(Kafka)
	})
	return chosen || withinPrefix(stream, "kafka.binder.", "kafka.bindings.", "kafka.default.", "binders.") != nil ||
		withinPrefix(stream, "bindings.") != nil && withinPrefix(entries, "spring.kafka.") != nil &&
			withinPrefix(stream, "kafka.streams.") == nil
}

// firstKeySegments returns the distinct first parts of the keys.
func firstKeySegments(entries []entry) (names []string) {
	for _, e := range entries {
		name, _, _ := strings.Cut(e.key, ".")
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// addBinder adds the producers and topics of one Kafka binder of Spring Cloud Stream.
func (l *loader) addBinder(s Scope, entries []entry) {
	kafka := withinPrefix(entries, cloudStreamPrefix+"kafka.")
	acks := Value{
		Text: "1", At: withinPrefix(entries, cloudStreamPrefix)[0].At, Default: true,
		Caveat: "the binder's default is 1 before Spring Cloud Stream 5.0.2, and all since then",
	}
	producer := slices.Concat([]entry{{keyAcks, acks}},
		selectAs(kafka, "binder.requiredacks", keyAcks),
		selectAs(kafka, "binder.required.acks", keyAcks), springBootProducerSettings(entries),
		withinPrefix(kafka, "binder.configuration.", "binder.producerproperties.", "default.producer.configuration."))
	if _, set := lookup(kafka, "binder.transaction.transactionidprefix"); set {
		l.addScope(s.withKind(Kafka, Producer), producer, withinPrefix(kafka, "binder.transaction.producer.configuration."))
	} else {
		l.addBindings(s, entries, producer)
	}
	topic := func(prefix string) []entry {
		return slices.Concat(selectAs(kafka, prefix+"topic.replicationfactor", KeyReplicationFactor),
			withinPrefix(kafka, prefix+"topic.properties."))
	}
	defaults := slices.Concat(selectAs(kafka, "binder.replicationfactor", KeyReplicationFactor), topic("default.producer."))
	if defaults != nil {
		l.addRequestedTopic(s, defaults)
	}
	for _, name := range firstKeySegments(withinPrefix(kafka, "bindings.")) {
		if specific := slices.Concat(topic("bindings."+name+".consumer."), topic("bindings."+name+".producer.")); specific != nil {
			destination, _ := lookup(entries, cloudStreamPrefix+"bindings."+name+".destination")
			l.addRequestedTopic(s.withName(cmp.Or(destination.Text, name)), defaults, specific)
		}
	}
}

var inputBinding = lazyRegexp(`in\d+$|input$`)

// addBindings adds a producer for each binding with settings of its own, and one for all others.
func (l *loader) addBindings(s Scope, entries, producer []entry) {
	configured, others := false, false
	for _, name := range firstKeySegments(withinPrefix(entries,
		cloudStreamPrefix+"bindings.", cloudStreamPrefix+"kafka.bindings.")) {
		if specific := withinPrefix(entries, cloudStreamPrefix+"kafka.bindings."+name+".producer.configuration."); specific != nil {
			destination, _ := lookup(entries, cloudStreamPrefix+"bindings."+name+".destination")
			l.addScope(s.withKind(Kafka, Producer).withName(cmp.Or(destination.Text, name)), producer, specific)
			configured = true
		} else if !inputBinding.MatchString(name) {
			others = true
		}
	}
	if others || !configured {
		l.addScope(s.withKind(Kafka, Producer), producer)
	}
}

var topicReplicas = lazyRegexp(`^(.*(?:kafka|topic).*?\.?)(replication\.?factor|replicas|replication)$`)

// addOtherTopics adds the topics that Kafka Streams or the application creates, such as one with
// app.topics.orders.replication-factor.
func (l *loader) addOtherTopics(s Scope, entries []entry) {
	done := map[string]bool{}
	for _, e := range entries {
		m := topicReplicas.FindStringSubmatch(e.key)
		if m == nil || done[e.key] || springProducerKey.MatchString(e.key) ||
			strings.HasSuffix(normalizeKey(e.key), "syncreplicas") {
			continue
		}
		done[e.key] = true
		settings := selectAs(entries, e.key, KeyReplicationFactor)
		for _, specific := range withinPrefix(entries, m[1], m[1]+"config.", m[1]+"configs.",
			m[1]+"properties.", m[1]+"topic.", m[1]+"properties.topic.") {
			if normalizeKey(specific.key) == normalizeKey(keyMinISR) {
				specific.key = keyMinISR
			}
			if isTopicSetting(specific) {
				settings = append(settings, specific)
			}
		}
		l.addRequestedTopic(s.withName(strings.TrimSuffix(m[1], ".")), settings)
	}
}
