// Package atomicity says what the transactions of a Kafka-protocol cluster guarantee, given the known
// settings of its brokers and clients. A setting that is missing or assumed never prevents a hazard.
package atomicity

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// The settings that Assess understands, besides the client keys.
const (
	Level        = "transaction.version"
	Protocol     = "transaction.protocol" // of the clients
	Verification = "transaction.partition.verification.enable"
	StateTopic   = "__transaction_state" // known only if the topic exists

	// Unsupported is the value of a setting that a broker is too old for.
	Unsupported = "unsupported"
)

const (
	possible  = "possible"
	unknown   = "not ruled out"
	prevented = "prevented"

	summary = "Transaction atomicity depends on the clients' protocol version as well as the brokers' (KIP-890)."
	clients = "Java 4.4.0 and franz-go 1.22 use protocol v2; Java 3.9 and librdkafka 2.16 do not."
)

// facts may have several values of a setting, from different brokers or clients.
type facts []target.Setting

// named returns the distinct values of some settings. A flag overrides all other sources.
func (f facts) named(names ...string) (found facts) {
	for _, s := range f {
		overrides := func(o target.Setting) bool { return o.Name == s.Name && o.Source == target.FromFlag }
		if !slices.Contains(names, s.Name) || s.Source != target.FromFlag && slices.ContainsFunc(f, overrides) {
			continue
		}
		if !slices.ContainsFunc(found, func(o target.Setting) bool { return fmt.Sprint(o) == fmt.Sprint(s) }) {
			found = append(found, s)
		}
	}
	return found
}

// some reports whether a setting certainly has one of the values somewhere.
func (f facts) some(name string, values ...string) bool {
	return slices.ContainsFunc(f.named(name), func(s target.Setting) bool {
		return s.Source != target.Assumed && slices.Contains(values, s.Value)
	})
}

// all reports whether a setting certainly has a value everywhere.
func (f facts) all(name, value string) bool {
	differs := func(s target.Setting) bool { return s.Source == target.Assumed || s.Value != value }
	return f.some(name, value) && !slices.ContainsFunc(f.named(name), differs)
}

func flagValues() map[string][]string {
	return map[string][]string{
		Level: {"auto", "0", "1", "2"}, Protocol: {"auto", "v1", "v2"}, Verification: {"true", "false"},
		KeyIsolation: {ReadCommitted, ReadUncommitted},
	}
}

// WithFlags adds the options of the command line that concern transactions to the known settings.
func WithFlags(known []target.Setting, flags map[string]string) ([]target.Setting, error) {
	all := slices.Clone(known)
	for _, name := range []string{Level, Protocol, Verification, KeyIsolation} {
		value, given := flags[name]
		switch {
		case !given:
			continue
		case !slices.Contains(flagValues()[name], value):
			return nil, fmt.Errorf("--set %s=%s (want %s)", name, value, harness.OneOf(flagValues()[name]))
		case facts(known).some(name, Unsupported) && (value == "2" || value == "true"):
			return nil, fmt.Errorf("--set %s=%s: this Kafka version is too old for it", name, value)
		}
		all = append(all, target.Setting{Name: name, Value: value, Source: target.FromFlag})
	}
	return all, nil
}

// Assess returns the hazards, or only a summary if nothing shows that transactions are used.
func Assess(known []target.Setting) *target.Transactions {
	f := facts(known)
	t := &target.Transactions{Summary: summary, UsedBy: f.named(KeyTransactionalID, KeyGuarantee, StateTopic)}
	for _, s := range f {
		if s.Source == target.FromFlag || s.Name == KeyIsolation && s.Value == ReadCommitted {
			t.UsedBy = append(t.UsedBy, s)
		}
	}
	if len(t.UsedBy) > 0 {
		t.Hazards = []target.Hazard{f.lateEnd(), f.lateWrite(), f.abortedRead()}
	}
	return t
}

// oldProtocol says whether a producer can be using the protocol from before KIP-890.
func (f facts) oldProtocol() (result, why string) {
	const level = "The cluster needs " + Level + "=2, which an upgrade to Kafka 4 does not enable. "
	switch {
	case f.some(Level, "0", "1", Unsupported):
		return possible, "Without Kafka 4 and " + Level + "=2, every client uses the old protocol. " + clients
	case f.some(Protocol, "v1"):
		return possible, "The clients use the old protocol, whatever the brokers support. " + clients
	case f.all(Level, "2") && f.all(Protocol, "v2"):
		return prevented, "With protocol v2, each transaction has its own epoch, so brokers reject late requests."
	}
	if !f.all(Level, "2") {
		why = level + "Check it with kafka-features describe, and state it with --set. "
	}
	if !f.all(Protocol, "v2") {
		why += "Every transactional client needs protocol v2, and no setting shows whether it has it. " + clients +
			" State yours with --set " + Protocol + "=v1 or v2."
	}
	return unknown, strings.TrimSpace(why)
}

func (f facts) lateEnd() target.Hazard {
	h := target.Hazard{
		Name: "late-end", Settings: f.named(Level, Protocol),
		Title: "A delayed EndTxn commits or aborts part of the next transaction (KAFKA-17754)",
	}
	h.Result, h.Why = f.oldProtocol()
	return h
}

func (f facts) lateWrite() target.Hazard {
	h := target.Hazard{
		Name: "late-write", Settings: f.named(Verification),
		Title: "A delayed Produce opens a transaction that never ends, and blocks consumers",
		Why:   "Clients with the old protocol need partition verification (Kafka 3.6 or newer) on every broker.",
	}
	switch h.Result, _ = f.oldProtocol(); {
	case h.Result == prevented:
		h.Why = "With protocol v2, the marker's new epoch fences the write."
	case f.all(Verification, "true"):
		h.Result = prevented
		h.Why = "Brokers verify that the transaction is open. With the old protocol, the write can still join the next one."
	case !f.some(Verification, "false", Unsupported):
		h.Result = unknown
	}
	return h
}

func (f facts) abortedRead() target.Hazard {
	const key = KeyIsolation
	h := target.Hazard{
		Name: "aborted-read", Settings: f.named(key), Result: unknown,
		Title: "Consumers read records of aborted or open transactions",
		Why:   "Every consumer needs " + key + "=read_committed. That is the default of librdkafka, but not of Java.",
	}
	switch committed := f.all(key, ReadCommitted); {
	case f.some(key, ReadUncommitted):
		h.Result = possible
	case committed && h.Settings[0].Source == target.FromFlag:
		h.Result, h.Why = prevented, "Consumers stop at the last stable offset, and skip aborted records."
	case committed:
		h.Why = "The consumers in these files use read_committed. All other consumers of the topics need it too."
	}
	return h
}
