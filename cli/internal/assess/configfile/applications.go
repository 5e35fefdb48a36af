// This file reads an application's Kafka settings that are outside its producer properties.

package configfile

import (
	"slices"
)

// addRequestedTopic adds a topic that an application creates if it is missing.
func (l *loader) addRequestedTopic(s Scope, layers ...[]entry) {
	entries := slices.Concat(layers...)
	for i := range entries {
		if entries[i].key == KeyReplicationFactor {
			entries[i].Caveat = "it applies only to topics that the application creates, not to others that it writes to"
		}
	}
	l.addScope(s.withKind(Kafka, Topic), entries)
}

// addStreamsProducer adds the producer of Kafka Streams in Spring, which ignores spring.kafka.producer.
func (l *loader) addStreamsProducer(s Scope, entries []entry) {
	streams := withinPrefix(entries, "spring.kafka.streams.", cloudStreamPrefix+"kafka.streams.")
	if streams != nil && !hasKey(streams, prefixedAcks) { // otherwise addOtherProducers adds it
		l.addScope(s.withKind(Kafka, Producer).withQualifiers("of", "Kafka", "Streams"),
			withinPrefix(entries, "spring.kafka.properties."))
	}
}

// addChannels adds the outgoing Kafka channels of SmallRye Reactive Messaging (Quarkus) that leave
// acks at the connector's default of 1. addOtherProducers adds the rest.
func (l *loader) addChannels(s Scope, entries []entry) {
	for _, e := range entries {
		if key := normalizeKey(e.key); key == "kafkaacks" || key == "mpmessagingconnectorsmallryekafkaacks" {
			return
		}
	}
	outgoing := withinPrefix(entries, "mp.messaging.outgoing.")
	for _, name := range firstKeySegments(outgoing) {
		channel := withinPrefix(outgoing, name+".")
		connector, stated := lookup(channel, "connector")
		kafka := connector.Text == "smallrye-kafka" || !stated && withinPrefix(entries, "kafka.", "%prod.kafka.") != nil
		if _, set := lookup(channel, keyAcks); kafka && !set {
			l.addScope(s.withKind(Kafka, Producer).withName(name),
				[]entry{{keyAcks, Value{Text: "1", At: channel[0].At, Default: true}}})
		}
	}
}

var springArgument = lazyRegexp(`(?:-D|--)(spring\.[\w.-]+)=["']?([^\s"']+)`)

// springArguments returns the Spring properties in variables such as JAVA_OPTS, then in the command.
func (c *container) springArguments() (all []entry) {
	var values []Value
	for _, e := range c.env {
		values = append(values, e.Value)
	}
	for _, v := range append(values, c.command...) {
		for _, m := range springArgument.FindAllStringSubmatch(v.Text, -1) {
			all = append(all, entry{m[1], Value{Text: m[2], At: v.At, Assumed: v.Assumed, Unresolved: v.Unresolved}})
		}
	}
	return all
}
