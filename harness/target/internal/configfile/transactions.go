// This file finds the clients that use transactions, and the isolation levels of consumers.

package configfile

import (
	"regexp"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness/target/internal/atomicity"
)

var (
	// transactionKey matches the letters of a key. Its prefix must suggest Kafka, because databases
	// have isolation levels too.
	transactionKey = regexp.MustCompile(`^(?:.*(?:kafka|producer|consumer|streams|messaging).*?|connect)?` +
		`(transactionalid|transaction(?:al)?idprefix|processingguarantee|exactlyoncesourcesupport|isolationlevel)(?:config)?$`)
	bootConsumerKey = regexp.MustCompile(`^spring\.kafka\.(consumer|properties)\.`)
)

// addTransactionClients adds a Client for each setting that enables transactions, and for each
// consumer.
func (l *loader) addTransactionClients(s Scope, entries []entry) {
	s = s.of(Kafka, Client)
	done := map[string]bool{}
	for _, e := range entries {
		m := transactionKey.FindStringSubmatch(letters(e.key))
		if m == nil || done[e.key] {
			continue
		}
		done[e.key] = true
		v, _ := last(entries, e.key)
		off := slices.Contains([]string{"", "null", "atleastonce", "disabled"}, letters(v.Text))
		switch {
		case m[1] == "isolationlevel":
			if !bootConsumerKey.MatchString(e.key) {
				l.add(s, isolation(v))
			}
		case off && v.Unresolved == "" && v.Assumed == "":
		case m[1] == "processingguarantee":
			l.add(s, []entry{{atomicity.KeyGuarantee, v}})
		default:
			l.add(s, []entry{{atomicity.KeyTransactionalID, v}})
		}
	}
	if group, ok := last(entries, "group.id"); ok && !done[atomicity.KeyIsolation] && !done["consumer."+atomicity.KeyIsolation] {
		l.add(s, isolation(Value{Text: atomicity.ReadUncommitted, At: group.At, Default: true, Caveat: "the default depends on the client"}))
	}
	l.addBootConsumer(s, entries)
}

// transactionalAcks returns acks=all if a producer certainly uses transactions, which require it.
func transactionalAcks(entries []entry) []entry {
	v, _ := last(entries, atomicity.KeyGuarantee)
	if !strings.HasPrefix(letters(v.Text), "exactlyonce") {
		v, _ = last(entries, atomicity.KeyTransactionalID)
	}
	if v.Text == "" || v.Text == "null" || v.Unresolved != "" || v.Assumed != "" || template.MatchString(v.Text) {
		return nil
	}
	return []entry{{keyAcks, Value{Text: "all", At: v.At, Default: true}}}
}

// addBootConsumer adds the consumer of Spring Boot, if it is configured.
func (l *loader) addBootConsumer(s Scope, entries []entry) {
	var level []entry
	if own := under(entries, "spring.kafka.consumer."); own != nil {
		level = isolation(Value{Text: atomicity.ReadUncommitted, At: own[0].At, Default: true})
	}
	for _, e := range under(entries, "spring.kafka.properties.", "spring.kafka.consumer.", "spring.kafka.consumer.properties.") {
		if letters(e.key) == letters(atomicity.KeyIsolation) {
			level = isolation(e.Value)
		}
	}
	if level != nil {
		l.add(s, level)
	}
}

// isolation normalizes the spellings that Spring accepts, such as read-committed.
func isolation(v Value) []entry {
	for _, level := range []string{atomicity.ReadCommitted, atomicity.ReadUncommitted} {
		if letters(v.Text) == letters(level) {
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
