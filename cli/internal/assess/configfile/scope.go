// Package configfile reads users' configuration files: properties, Spring, Compose and .env files,
// Kubernetes and Strimzi resources, Helm values, the output of Kafka's tools, redis.conf and
// nats.conf. It reports each setting with its position and the server, topic or client that it
// applies to. Each of these may be a template, or a part of pasted text. It knows the defaults of images and charts, but not the defaults or guarantees of
// servers.
//
// These files contain secrets. Errors quote no values, and callers must print only values that a
// Reader has validated or that Printable returns.
package configfile

import (
	"fmt"
	"slices"
	"strings"
)

// System names the software that a Scope configures. It equals the name of the target.
type System string

// The systems whose files are recognized.
const (
	Kafka    System = "kafka"
	RocketMQ System = "rocketmq"
	Redis    System = "redis"
	NATS     System = "nats"
)

// Kind is the type of component that a Scope configures.
type Kind string

// The kinds of scope.
const (
	Broker     Kind = "broker"     // any server that stores messages; it may also be a controller
	Controller Kind = "controller" // a dedicated controller
	Topic      Kind = "topic"
	Producer   Kind = "producer"
	Client     Kind = "client" // one setting of a producer or consumer that concerns transactions
)

// Keys for derived values that the system itself has no setting for.
const (
	// KeyReplicationFactor is a Topic's number of replicas. It is absent if the broker's default
	// applies.
	KeyReplicationFactor = "replication.factor"
	// KeyISR is the size of the smallest ISR among a Topic's partitions.
	KeyISR = "assay.isr"
	// KeyVersion is the version of a server, such as "3.9" or "3.9.1". A version of Confluent
	// Platform is converted to that of Kafka.
	KeyVersion = "assay.version"
	// KeyInstances is the number of servers that a Scope represents. It is absent if unknown.
	KeyInstances = "assay.instances"
	// KeyMetadataVersion is Strimzi's metadataVersion, such as "3.9-IV0".
	KeyMetadataVersion = "metadata.version"
)

// Position is a line of a file.
type Position struct {
	File string
	Line int // 1-based
}

func (p Position) String() string { return fmt.Sprintf("%s, line %d", p.File, p.Line) }

// Value is the value of a setting.
type Value struct {
	Text string // without quotes and surrounding space, and with placeholders replaced
	At   Position
	// Unresolved names a placeholder that has no value in the files. If it is set, Text is
	// unusable.
	Unresolved string
	// Assumed names a placeholder whose default was used. The environment may override it.
	Assumed string
	Padded  bool // white space follows the value in a properties file; Java keeps it
	Default bool // the value is a default of the server, framework or chart
	// Caveat says why the value may not be in effect.
	Caveat string

	hiddenByMark bool // Java misreads the key, because of the file's byte order mark
}

// Gap is a source of settings that could not be read, such as a missing include. It may override
// any setting of its Scope.
type Gap struct {
	description string // a noun phrase without text from the files, such as "env_file"
	name        string // as written in the file; may be empty
	at          Position
}

func (g Gap) String() string {
	return fmt.Sprintf("%s: %s was not read", g.at, strings.TrimSpace(g.description+" "+Printable(g.name)))
}

// Scope is the configuration of one server, topic or producer. Layers that belong together, such as
// a Spring profile and its base, are already merged. Different scopes must not be merged.
type Scope struct {
	System  System
	Kind    Kind
	Name    string // of the service, node, pool, topic or binding; empty if it has none
	Profile string // the Spring profile; empty for the default
	Cluster string // the Strimzi cluster; empty if unknown
	At      Position
	// Values has the system's own keys, such as "min.insync.replicas". Keys of Redis and NATS are in
	// lower case, and nested keys of NATS are joined with dots. Items of a list are joined with commas.
	Values map[string]Value
	Gaps   []Gap
	Files  []string // the files that contributed to the scope

	Storage Storage
	// Metadata is the storage of a Kafka cluster's metadata, if that is in ZooKeeper or in a directory of
	// its own.
	Metadata Storage
	// Fragment marks a broker configuration that is too incomplete to start a broker, so the
	// remaining settings must be elsewhere.
	Fragment bool

	qualifiers []string // words that follow Name
	ignored    []string // notes on variables, values and mounts that do not reach the server

	chartImage      Value    // the image of the innermost chart that names one
	conditionalKeys []string // keys whose presence or value depends on a template's condition
	excerpt         bool     // the file was filtered, so it may lack settings
	dataLocated     bool     // Storage follows from the data directory, or from a known chart or operator
}

const excerptCaveat = "the pasted text is only an excerpt of the file"

// UnsetCaveat says why a key that has no value may be set nonetheless, or returns "".
func (s Scope) UnsetCaveat(key string) string {
	switch {
	case slices.Contains(s.conditionalKeys, key):
		return conditionalCaveat
	case s.excerpt:
		return excerptCaveat
	}
	return ""
}

// String names the scope for users, such as "topic orders (topic.yaml)".
func (s Scope) String() string { return s.title() + " (" + s.At.File + ")" }

func (s Scope) title() string {
	title := string(s.Kind)
	for _, word := range append([]string{s.Name}, s.qualifiers...) {
		if word != "" && word != expressionMark {
			title += " " + Printable(word)
		}
	}
	if s.Profile != "" {
		title += " in profile " + printableProfile(s.Profile)
	}
	return title
}

func (s Scope) withKind(system System, kind Kind) Scope {
	s.System, s.Kind = system, kind
	return s
}

func (s Scope) withName(name string) Scope {
	s.Name, s.qualifiers = name, nil
	return s
}

func (s Scope) withQualifiers(words ...string) Scope {
	s.qualifiers = slices.Concat(s.qualifiers, words)
	return s
}

// noteIgnored adds a note that a chart or container (subject) ignores a setting or file. Only name
// may contain text from the user's files.
func (s *Scope) noteIgnored(at Position, subject, name, remedy string) {
	s.ignored = append(slices.Clip(s.ignored), fmt.Sprintf("%s: %s ignores %s (%s)", at, subject, Printable(name), remedy))
}
