// Package atomicity assesses the transaction guarantees of a Kafka-protocol cluster, given the
// known settings of its brokers and clients. It rates each hazard (a way in which transactions can
// go wrong, such as a delayed EndTxn) as possible, not ruled out or prevented. A setting that is
// missing, or whose value is only assumed, never counts as preventing a hazard.
package atomicity

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// The names of the settings that Assess understands, besides the client settings in keys.go. Level
// is the cluster's feature level.
const (
	Level        = "transaction.version"
	Protocol     = "transaction.protocol" // a client setting
	Verification = "transaction.partition.verification.enable"
	StateTopic   = "__transaction_state" // known only if the topic exists

	// Unsupported is the value of a setting that the broker's version is too old to support.
	Unsupported = "unsupported"
)

const (
	possible  = "possible"
	unknown   = "not ruled out"
	prevented = "prevented"

	summary           = "Transaction atomicity depends on the clients' protocol version as well as the brokers' (KIP-890)."
	clientSupportNote = "Java 4.4.0 and franz-go 1.22 use protocol v2; Java 3.9 and librdkafka 2.16 do not."
)

// knownSettings is a list of settings. It may have several values of one setting, from different
// brokers or clients.
type knownSettings []target.Setting

// lookup returns the distinct values of the named settings. A flag overrides all other sources.
func (ks knownSettings) lookup(names ...string) (found knownSettings) {
	for _, s := range ks {
		overrides := func(o target.Setting) bool { return o.Name == s.Name && o.Source == target.FromFlag }
		if !slices.Contains(names, s.Name) || s.Source != target.FromFlag && slices.ContainsFunc(ks, overrides) {
			continue
		}
		if !slices.ContainsFunc(found, func(o target.Setting) bool { return fmt.Sprint(o) == fmt.Sprint(s) }) {
			found = append(found, s)
		}
	}
	return found
}

// anyEquals reports whether a setting is known to have one of the values on at least one broker or
// client.
func (ks knownSettings) anyEquals(name string, values ...string) bool {
	return slices.ContainsFunc(ks.lookup(name), func(s target.Setting) bool {
		return s.Source != target.Assumed && slices.Contains(values, s.Value)
	})
}

// allEqual reports whether a setting is known to have the value on every broker or client.
func (ks knownSettings) allEqual(name, value string) bool {
	differs := func(s target.Setting) bool { return s.Source == target.Assumed || s.Value != value }
	return ks.anyEquals(name, value) && !slices.ContainsFunc(ks.lookup(name), differs)
}

func allowedFlagValues() map[string][]string {
	return map[string][]string{
		Level: {"auto", "0", "1", "2"}, Protocol: {"auto", "v1", "v2"}, Verification: {"true", "false"},
		KeyIsolation: {ReadCommitted, ReadUncommitted},
	}
}

// WithFlags adds the transaction-related command-line options to the known settings.
func WithFlags(known []target.Setting, flags map[string]string) ([]target.Setting, error) {
	all := slices.Clone(known)
	for _, name := range []string{Level, Protocol, Verification, KeyIsolation} {
		value, given := flags[name]
		switch {
		case !given:
			continue
		case !slices.Contains(allowedFlagValues()[name], value):
			return nil, fmt.Errorf("--set %s=%s (want %s)", name, value, harness.OneOf(allowedFlagValues()[name]))
		case knownSettings(known).anyEquals(name, Unsupported) && (value == "2" || value == "true"):
			return nil, fmt.Errorf("--set %s=%s: this Kafka version is too old for it", name, value)
		}
		all = append(all, target.Setting{Name: name, Value: value, Source: target.FromFlag})
	}
	return all, nil
}

// Assess returns the hazards, or only a summary if nothing shows that transactions are used.
func Assess(known []target.Setting) *target.Transactions {
	ks := knownSettings(known)
	t := &target.Transactions{Summary: summary, UsedBy: ks.lookup(KeyTransactionalID, KeyGuarantee, StateTopic)}
	for _, s := range ks {
		if s.Source == target.FromFlag || s.Name == KeyIsolation && s.Value == ReadCommitted {
			t.UsedBy = append(t.UsedBy, s)
		}
	}
	if len(t.UsedBy) > 0 {
		t.Hazards = []target.Hazard{ks.assessLateEndTxn(), ks.assessLateProduce(), ks.assessAbortedRead()}
	}
	return t
}

// assessOldProtocolUse determines whether a producer may be using the transaction protocol from
// before KIP-890.
func (ks knownSettings) assessOldProtocolUse() (result, reason string) {
	const level = "The cluster needs " + Level + "=2, which an upgrade to Kafka 4 does not enable. "
	switch {
	case ks.anyEquals(Level, "0", "1", Unsupported):
		return possible, "Without Kafka 4 and " + Level + "=2, every client uses the old protocol. " + clientSupportNote
	case ks.anyEquals(Protocol, "v1"):
		return possible, "The clients use the old protocol, whatever the brokers support. " + clientSupportNote
	case ks.allEqual(Level, "2") && ks.allEqual(Protocol, "v2"):
		return prevented, "With protocol v2, each transaction has its own epoch, so brokers reject late requests."
	}
	if !ks.allEqual(Level, "2") {
		reason = level + "Check it with kafka-features describe, and state it with --set. "
	}
	if !ks.allEqual(Protocol, "v2") {
		reason += "Every transactional client needs protocol v2, and no setting shows whether it has it. " + clientSupportNote +
			" State yours with --set " + Protocol + "=v1 or v2."
	}
	return unknown, strings.TrimSpace(reason)
}

func (ks knownSettings) assessLateEndTxn() target.Hazard {
	h := target.Hazard{
		Name: "late-end", Settings: ks.lookup(Level, Protocol),
		Title: "A delayed EndTxn commits or aborts part of the next transaction (KAFKA-17754)",
	}
	h.Result, h.Why = ks.assessOldProtocolUse()
	return h
}

func (ks knownSettings) assessLateProduce() target.Hazard {
	h := target.Hazard{
		Name: "late-write", Settings: ks.lookup(Verification),
		Title: "A delayed Produce opens a transaction that never ends, and blocks consumers",
		Why:   "Clients with the old protocol need partition verification (Kafka 3.6 or newer) on every broker.",
	}
	switch h.Result, _ = ks.assessOldProtocolUse(); {
	case h.Result == prevented:
		h.Why = "With protocol v2, the marker's new epoch fences the write."
	case ks.allEqual(Verification, "true"):
		h.Result = prevented
		h.Why = "Brokers verify that the transaction is open. With the old protocol, the write can still join the next one."
	case !ks.anyEquals(Verification, "false", Unsupported):
		h.Result = unknown
	}
	return h
}

func (ks knownSettings) assessAbortedRead() target.Hazard {
	const key = KeyIsolation
	h := target.Hazard{
		Name: "aborted-read", Settings: ks.lookup(key), Result: unknown,
		Title: "Consumers read records of aborted or open transactions",
		Why:   "Every consumer needs " + key + "=read_committed. That is the default of librdkafka, but not of Java.",
	}
	switch committed := ks.allEqual(key, ReadCommitted); {
	case ks.anyEquals(key, ReadUncommitted):
		h.Result = possible
	case committed && h.Settings[0].Source == target.FromFlag:
		h.Result, h.Why = prevented, "Consumers stop at the last stable offset, and skip aborted records."
	case committed:
		h.Why = "The consumers in these files use read_committed. All other consumers of the topics need it too."
	}
	return h
}
