// This file finds the clients that use transactions, and the isolation levels of consumers.

package configfile

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/harness/target/atomicity"
)

var (
	// transactionKey matches a transaction setting after normalizeKey. The prefix must suggest
	// Kafka, because databases have isolation levels too.
	transactionKey = lazyRegexp(`^(?:.*(?:kafka|producer|consumer|streams|messaging).*?|connect)?` +
		`(transactionalid|transaction(?:al)?idprefix|processingguarantee|exactlyoncesourcesupport|isolationlevel)(?:config)?$`)
	bootConsumerKey = lazyRegexp(`^spring\.kafka\.(consumer|properties)\.`)
)

// addTransactionClients records one configuration of kind Client for each setting that enables
// transactions, and one for each consumer's isolation level.
func (l *loader) addTransactionClients(s Scope, entries []entry) {
	s = s.withKind(Kafka, Client)
	done := map[string]bool{}
	for _, e := range entries {
		m := transactionKey.FindStringSubmatch(normalizeKey(e.key))
		if m == nil || done[e.key] {
			continue
		}
		done[e.key] = true
		v, _ := lookup(entries, e.key)
		off := slices.Contains([]string{"", "null", "atleastonce", "disabled"}, normalizeKey(v.Text))
		switch {
		case m[1] == "isolationlevel":
			if !bootConsumerKey.MatchString(e.key) {
				l.addScope(s, isolationEntry(v))
			}
		case off && v.Unresolved == "" && v.Assumed == "":
		case m[1] == "processingguarantee":
			l.addScope(s, []entry{{atomicity.KeyGuarantee, v}})
		default:
			l.addScope(s, []entry{{atomicity.KeyTransactionalID, v}})
		}
	}
	if group, ok := lookup(entries, "group.id"); ok && !done[atomicity.KeyIsolation] &&
		!done["consumer."+atomicity.KeyIsolation] {
		l.addScope(s, isolationEntry(Value{
			Text:    atomicity.ReadUncommitted,
			At:      group.At,
			Default: true,
			Caveat:  "the default depends on the client",
		}))
	}
	l.addSpringBootConsumer(s, entries)
}

// transactionalAcks returns acks=all if a producer certainly uses transactions, which require it.
func transactionalAcks(entries []entry) []entry {
	v, _ := lookup(entries, atomicity.KeyGuarantee)
	if !strings.HasPrefix(normalizeKey(v.Text), "exactlyonce") {
		v, _ = lookup(entries, atomicity.KeyTransactionalID)
	}
	if v.Text == "" || v.Text == "null" || v.Unresolved != "" || v.Assumed != "" || templateMarker.MatchString(v.Text) {
		return nil
	}
	return []entry{{keyAcks, Value{Text: "all", At: v.At, Default: true}}}
}

// addSpringBootConsumer adds the consumer of Spring Boot, if it is configured.
func (l *loader) addSpringBootConsumer(s Scope, entries []entry) {
	var level []entry
	if consumer := withinPrefix(entries, "spring.kafka.consumer."); consumer != nil {
		level = isolationEntry(Value{Text: atomicity.ReadUncommitted, At: consumer[0].At, Default: true})
	}
	for _, e := range withinPrefix(entries,
		"spring.kafka.properties.", "spring.kafka.consumer.", "spring.kafka.consumer.properties.") {
		if normalizeKey(e.key) == normalizeKey(atomicity.KeyIsolation) {
			level = isolationEntry(e.Value)
		}
	}
	if level != nil {
		l.addScope(s, level)
	}
}

// isolationEntry returns an isolation.level entry. It normalizes the spellings that Spring accepts,
// such as read-committed.
func isolationEntry(v Value) []entry {
	for _, level := range []string{atomicity.ReadCommitted, atomicity.ReadUncommitted} {
		if normalizeKey(v.Text) == normalizeKey(level) {
			v.Text = level
		}
	}
	return []entry{{atomicity.KeyIsolation, v}}
}

// withoutPlainConsumers removes the consumers that set no isolation level, unless another client's
// settings concern transactions.
func withoutPlainConsumers(scopes []Scope) []Scope {
	if slices.ContainsFunc(scopes, func(s Scope) bool { return s.Kind == Client && !s.Values[atomicity.KeyIsolation].Default }) {
		return scopes
	}
	return slices.DeleteFunc(scopes, func(s Scope) bool { return s.Kind == Client })
}
