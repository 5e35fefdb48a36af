// This file tracks the parts of the input that the evaluation of one system does not cover.

package configfile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness/target"
)

const (
	rabbitMQ System = "rabbitmq"

	// otherBrokers matches the brokers whose configuration is not parsed. A container of any other
	// unsupported software is still listed as skipped, but without a system name.
	otherBrokers = `rabbitmq|redpanda|pulsar|activemq|artemis|nats-streaming|automq|lavinmq|emqx|mosquitto|nsq|keydb|dragonfly|etcd`
	databases    = `postgres(?:ql)?|postgis|timescaledb|mysql|mariadb|percona|mongo(?:db)?|cassandra|scylla|elasticsearch|opensearch|` +
		`clickhouse|cockroach(?:db)?|couch(?:db|base)|influxdb|neo4j|mssql|minio|bookkeeper|consul|memcached`
)

var (
	otherBrokerImage = lazyRegexp(`^(?:eclipse-)?(` + otherBrokers + `)(?:-(?:all|standalone|artemis|classic|management))?$`)
	databaseImage    = lazyRegexp(`^(` + databases + `)(-(server|ha|cluster|sharded|galera))?$`)
	// statefulResource matches the type of an operator's resource for a database or a controller.
	statefulResource = lazyRegexp(`(?i)(^|[^a-z])(` + databases + `|zookeeper|kraftcontroller)`)
	systemName       = lazyRegexp(`(?:^|[^a-z])(` + otherBrokers + `|kafka|msk|rocketmq|nats|jetstream|redis|valkey|elasticache)`)
)

// supportedSystems returns the systems whose configuration is parsed, in order of preference. Redis
// is last because it is often only a cache.
func supportedSystems() []System { return []System{Kafka, RocketMQ, NATS, Redis} }

// mentionedSystems returns the systems that a text mentions.
func mentionedSystems(text string) (all []System) {
	aliases := map[string]System{"msk": Kafka, "jetstream": NATS, "valkey": Redis, "elasticache": Redis}
	for _, m := range systemName.FindAllStringSubmatch(strings.ToLower(text), -1) {
		if system := cmp.Or(aliases[m[1]], System(m[1])); !slices.Contains(all, system) {
			all = append(all, system)
		}
	}
	return all
}

// exampleFlags returns example flags for a system's durability settings, or "" if the system is not
// a target. The values are weak on purpose, so that a command that is copied unchanged gives no
// false assurance.
func (s System) exampleFlags() string {
	return map[System]string{
		Kafka: "--target kafka --nodes 1 --set min.insync.replicas=1 --set acks=1 " +
			"--set unclean.leader.election.enable=true",
		RocketMQ: "--target rocketmq --nodes 1 --set brokerRole=ASYNC_MASTER --set inSyncReplicas=1 " +
			"--set flushDiskType=ASYNC_FLUSH",
		NATS:     "--target nats --nodes 1 --set sync_interval=2m",
		Redis:    "--target redis --nodes 1 --set appendonly=no --set appendfsync=no",
		rabbitMQ: "--target rabbitmq --nodes 1 --mode quorum",
		"etcd":   "--target etcd --nodes 1",
	}[s]
}

// flagAdvice explains how to pass the settings of an unrecognized file as flags.
func (l *loader) flagAdvice(src source) string {
	systems := slices.DeleteFunc(mentionedSystems(src.name+"\n"+src.text), func(s System) bool { return s.exampleFlags() == "" })
	if len(systems) == 0 {
		systems = l.configuredSystems()
	}
	if len(systems) == 0 {
		systems = supportedSystems()
	}
	var commands []string
	for _, system := range systems {
		commands = append(commands, "`assay contract "+system.exampleFlags()+"`")
	}
	advice := "State its settings with flags instead, for one topic or cluster at a time, as in " + strings.Join(commands, " or ")
	if slices.Contains(systems, Kafka) {
		advice += ". For Kafka, you can also give the output of kafka-topics --describe, or use --bootstrap"
	}
	if strings.HasSuffix(src.name, "ml") && isYAML(src) {
		advice += ". For the values of a chart, you can also give the output of helm template"
	}
	return advice
}

// configuredSystems returns the systems for which the files configure a server, topic or client, in
// the order of supportedSystems.
func (l *loader) configuredSystems() []System {
	return slices.DeleteFunc(supportedSystems(), func(system System) bool {
		return !slices.ContainsFunc(l.scopes, func(s Scope) bool { return s.System == system })
	})
}

// skip records a stateful component that no reader evaluates. The system is empty if it is unknown.
func (l *loader) skip(system System, name string, at Position) {
	var hint string
	switch {
	case system == "":
		hint = "it stores data, but is not a broker that assay knows"
	case system.exampleFlags() == "":
		hint = "assay does not know this system's guarantees"
	case slices.Contains(supportedSystems(), system):
		hint = "assay does not read this chart or resource; give the manifests that it generates (helm template), " +
			"or put your values in: assay contract " + system.exampleFlags()
	default:
		hint = "assay does not read this system's files; put your values in: assay contract " + system.exampleFlags()
	}
	if system == rabbitMQ {
		hint += " (or --mode stream; RabbitMQ's classic queues are not covered)"
	}
	l.skipped = append(l.skipped, target.Unevaluated{
		System: string(system), Name: name, File: at.File, Line: at.Line, Hint: hint, Stores: target.StoresData,
	})
}

// skipContainer records a container that is not a server as skipped. A script that runs in a
// system's image gets a specific hint, because it often creates topics or streams.
func (l *loader) skipContainer(c *container) {
	systems, script := mentionedSystems(imageName(c.image.Text)), slices.IndexFunc(c.command, isUserScript)
	u := target.Unevaluated{Name: c.description(), File: c.At.File, Line: c.At.Line, Hint: "not recognized as a broker"}
	hasDataVolume := slices.ContainsFunc(c.mounts, func(m mount) bool { return m.dataVolume && m.mayHoldData() })
	switch {
	case systems != nil && script >= 0 && systems[0].exampleFlags() != "":
		u.System, u.Name = string(systems[0]), "the script of "+u.Name
		u.Hint = "assay does not read scripts; if this one changes settings, put its values in: assay contract " + systems[0].exampleFlags()
	case !c.isJob && (hasDataVolume || databaseImage.MatchString(imageName(c.image.Text)) || strings.Contains(c.image.Text, "mssql/")):
		l.skip("", u.Name, c.At)
		return
	}
	l.skipped = append(l.skipped, u)
}

// skipIfSystemMentioned records a chart or resource as skipped if its type mentions a known system or
// a database.
func (l *loader) skipIfSystemMentioned(kind, name string, at Position) {
	if systems := mentionedSystems(kind); systems != nil {
		l.skip(systems[0], name, at)
	} else if statefulResource.MatchString(kind) {
		l.skip("", name, at)
	}
}

var otherClientKey = lazyRegexp(`^(?:spring\.(?:data\.|cloud\.stream\.)?)?(rocketmq|nats|redis|` + otherBrokers + `)\.`)

// skipOtherClients records the systems other than Kafka for which an application has settings.
func (l *loader) skipOtherClients(entries []entry) {
	const name = "client settings"
	for _, e := range entries {
		m := otherClientKey.FindStringSubmatch(e.key)
		if m == nil || slices.ContainsFunc(l.skipped, func(u target.Unevaluated) bool {
			return u.System == m[1] && u.Name == name && u.File == e.At.File
		}) {
			continue
		}
		hint := "assay reads only Kafka's client settings"
		if flags := System(m[1]).exampleFlags(); flags != "" {
			hint += "; put the server's values in: assay contract " + flags
		}
		l.skipped = append(l.skipped, target.Unevaluated{System: m[1], Name: name, File: e.At.File, Line: e.At.Line, Hint: hint})
	}
}

// unsupportedEmbeddedFiles returns the files in ConfigMaps that mention a system, but whose format
// is not read.
func (l *loader) unsupportedEmbeddedFiles() (all []target.Unevaluated) {
	for _, f := range l.unsupported {
		for _, system := range mentionedSystems(f.name + "\n" + f.text) {
			if !l.included[f.id()] && system.exampleFlags() != "" {
				all = append(all, target.Unevaluated{
					System: string(system), Name: Printable(f.name), File: f.path, Line: f.at(1).Line,
					Hint: "this is " + f.format + ", which assay does not read; if it changes settings, " +
						"put its values in: assay contract " + system.exampleFlags(),
				})
			}
		}
	}
	return all
}

// notEvaluated returns the parts of the input that the evaluation of system does not cover, with
// unknown systems last.
func (l *loader) notEvaluated(system System) []target.Unevaluated {
	var all []target.Unevaluated
	for _, s := range l.scopes {
		if s.System == system {
			continue
		}
		u := target.Unevaluated{
			System: string(s.System), Name: s.title(), File: s.At.File, Line: s.At.Line, Hint: "use --target " + string(s.System),
		}
		if s.Kind != Producer && s.Kind != Client {
			u.Stores = target.StoresData
		}
		all = append(all, u)
	}
	all = slices.Concat(all, l.metadataStores(system), l.skipped, l.unsupportedEmbeddedFiles())
	slices.SortStableFunc(all, func(a, b target.Unevaluated) int { return cmp.Compare(b.System, a.System) })
	return slices.Compact(all)
}

// isRecognized reports whether an input file is evaluated, or is identified as belonging to another
// system.
func (l *loader) isRecognized(src source) bool {
	return l.isDependency(src) ||
		slices.ContainsFunc(l.scopes, func(s Scope) bool { return slices.Contains(s.Files, src.path) }) ||
		slices.ContainsFunc(l.zooKeepers, func(s Scope) bool { return s.At.File == src.path }) ||
		slices.ContainsFunc(l.skipped, func(u target.Unevaluated) bool { return u.File == src.path && u.System != "" })
}

// unrecognizedFileError returns an error for the first given file in which nothing was recognized.
func (l *loader) unrecognizedFileError() error {
	for _, src := range l.inputs {
		if !l.isRecognized(src) {
			return fmt.Errorf("%s has no setting of a broker, topic or producer that assay recognizes. %s",
				src.path, l.flagAdvice(src))
		}
	}
	return nil
}

// otherSystemError is target.ErrOtherSystem with an explanation.
type otherSystemError struct{ error }

func (otherSystemError) Unwrap() error { return target.ErrOtherSystem }

// systemNotFoundError reports that the files do not configure system, and lists the systems that
// they do configure.
func (l *loader) systemNotFoundError(system System) error {
	text := "the files configure no system whose settings assay reads"
	if len(l.scopes) > 0 {
		text = fmt.Sprintf("the files have no setting of %s", system)
	}
	for _, u := range slices.CompactFunc(l.notEvaluated(system),
		func(a, b target.Unevaluated) bool { return a.System == b.System }) {
		if u.System != "" {
			text += ". Found " + u.String()
		}
	}
	return errors.New(text)
}
