package configfile

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"github.com/assay-project/assay/internal/files/userfile"
)

const (
	keyRoles     = "process.roles"
	keyZooKeeper = "zookeeper.connect"
	keyMinISR    = "min.insync.replicas"
	keyAcks      = "acks"
)

// The keys that identify what a file configures.
var (
	kafkaBrokerKey = lazyRegexp(`^((broker|node)\.id|process\.roles|log\.dirs?|(advertised\.)?listeners|zookeeper\.connect|` +
		`num\.partitions|(default|offsets\.topic|transaction\.state\.log)\.replication\.factor|min\.insync\.replicas|` +
		`transaction\.(state\.log\.min\.isr|partition\.verification\.enable)|` +
		`unclean\.leader\.election\.enable|log\.(flush|retention)\..*|controller\.quorum\..*|auto\.create\.topics\.enable)$`)
	kafkaIdentityKey = lazyRegexp(`^((broker|node)\.id|process\.roles|listeners|zookeeper\.connect)$`)
	kafkaClientKey   = lazyRegexp(`^(bootstrap\.servers?|group\.id)$`)
	kafkaProducerKey = lazyRegexp(`^((request\.required\.)?acks|enable\.idempotence|` +
		`(key|value)\.serializer|linger\.ms|transactional\.id)$`)
	kafkaServerKey = lazyRegexp(`^((broker|node)\.id|process\.roles|log\.dirs?|default\.replication\.factor|` +
		`min\.insync\.replicas|unclean\..*)$`)
	rocketBrokerKey = lazyRegexp(`^(broker(Name|Id|ClusterName|Role|IP1)|flushDiskType|(in|minIn)SyncReplicas|totalReplicas|` +
		`allAckInSyncStateSet|enable(ControllerMode|DLegerCommitLog|AutoInSyncReplicas)|transientStorePoolEnable)$`)
	rocketControllerKey = lazyRegexp(`^(controllerDLeger.*|enableElectUncleanMaster|` +
		`enableControllerInNamesrv|jRaft.*|controllerType)$`)
	prefixedAcks = lazyRegexp(`(?i)^(.+?)[._]((request[._-]?)?required[._-]?)?acks([._-]?config)?$`)
	// unrelatedAcks matches settings of consumers and of the group coordinator.
	unrelatedAcks = lazyRegexp(`(?i)(async|manual|auto|offsets.?commit.?required)[._-]?acks`)
	// dumpHeader matches the line that starts one process's settings in mqadmin output or in a Java
	// log.
	dumpHeader = lazyRegexp(`(?m)^={4,}.*={4,}\s*$|^[^#\n]*\w+Config values: *$`)
)

func parseProperties(src source) (all []entry) {
	for _, p := range userfile.ParseProperties(src.text, userfile.Backslash) {
		exact := userfile.Unescape(p.Raw)
		text := strings.TrimRightFunc(exact, unicode.IsSpace)
		at := src.at(p.Line)
		all = append(all, entry{p.Key, Value{Text: text, At: at, Padded: text != exact, hiddenByMark: at.Line <= src.markedLines}})
	}
	return all
}

// split cuts a source before each match of a separator.
func (s source) split(separator lazyPattern) (parts []source) {
	text, start := s.text, 0
	for _, match := range append(separator.FindAllStringIndex(text, -1), []int{len(text)}) {
		s.text, start = text[start:match[0]], match[0]
		parts = append(parts, s)
		if !s.inline {
			s.offset += strings.Count(s.text, "\n")
		}
	}
	return parts
}

// readFlatFiles reads the standalone configuration files, except those that another file includes.
func (l *loader) readFlatFiles() {
	kept := l.scopes
	found := make([][]Scope, len(l.flatFiles))
	for i, src := range l.flatFiles {
		l.scopes = nil
		if !l.included[src.id()] {
			l.readFlat(src)
		}
		found[i] = l.scopes
	}
	for i, src := range l.flatFiles {
		if !l.included[src.id()] {
			kept = append(kept, found[i]...)
		}
	}
	l.scopes = kept
}

func (l *loader) readFlat(src source) {
	s := Scope{Kind: Broker, At: src.at(1)}
	if src.owner != "" { // a ConfigMap without its pod
		s.Storage = UnknownStorage(s.At)
	}
	switch java := hasJavaKeys(src); {
	case !java && isNATS(src):
		entries := l.parseNATSConfig(src, &s)
		l.addHostServer(s.withKind(NATS, s.Kind), entries)
	case !java && isRedis(src):
		entries := l.parseRedisConfig(src, &s)
		if sentinel.MatchString(src.name) && !hasKey(entries, redisServerKey) { // a template may monitor no master
			s.Kind = Controller
		}
		l.addHostServer(s.withKind(Redis, s.Kind), entries)
	case !java && isEnvFile(src):
		env := l.parseEnvFile(src)
		if l.variableSources[src.path] {
			env = slices.DeleteFunc(env, func(e entry) bool { return l.consumed[e.At] })
		}
		// Compose passes no variable of its .env to a container, unless a service asks for it.
		if !l.variableSources[src.path] || l.compose == nil {
			l.addContainer(&container{Scope: s, env: env})
		}
	default:
		for _, part := range src.split(dumpHeader) {
			l.addProperties(Scope{At: part.at(1), Storage: s.Storage}, l.expandAll(parseProperties(part), shellSyntax, l.inputVariables()))
		}
	}
}

// hasJavaKeys reports whether a file has settings of Kafka or RocketMQ.
func hasJavaKeys(src source) bool {
	entries := parseProperties(src)
	return hasKey(entries, kafkaBrokerKey) || hasKey(entries, kafkaProducerKey) || hasKey(entries, rocketBrokerKey)
}

// addProperties adds the brokers, controllers, topics and clients that are configured by entries
// with Kafka's or RocketMQ's own keys.
func (l *loader) addProperties(s Scope, entries []entry) {
	text := func(key string) string {
		v, _ := lookup(entries, key)
		return v.Text
	}
	switch {
	case hasKey(entries, rocketBrokerKey) || text("namesrvAddr") != "" && !hasKey(entries, rocketControllerKey):
		l.addHostServer(s.withKind(RocketMQ, Broker).withName(cmp.Or(s.Name, text("brokerName"))), entries)
	case text("dataDir") != "" && hasKey(entries, zooKeeperKey) && !isKafkaBroker(entries):
		l.addZooKeeperFile(s.withName(""), entries)
	case hasKey(entries, rocketControllerKey):
		l.addScope(s.withKind(RocketMQ, Controller), entries)
	case text(KeyReplicationFactor) != "" && !hasKey(slices.DeleteFunc(slices.Clone(entries), isTopicSetting), kafkaBrokerKey):
		if text("application.id") != "" || hasKey(entries, kafkaClientKey) {
			l.addRequestedTopic(s, entries, withinPrefix(entries, "topic."))
		} else {
			l.addScope(s.withKind(Kafka, Topic), entries, withinPrefix(entries, "topic."))
		}
	case isKafkaBroker(entries):
		s.Fragment = !hasKey(entries, kafkaIdentityKey)
		l.addHostServer(s.withKind(Kafka, Broker).withName(cmp.Or(s.Name, text("node.id"), text("broker.id"))), entries)
	}
	if hasKey(entries, kafkaProducerKey) || text("bootstrap.servers") != "" && text("group.id") == "" && !isKafkaBroker(entries) {
		l.addScope(s.withKind(Kafka, Producer), transactionalAcks(entries),
			selectAs(entries, "request.required.acks", keyAcks), entries)
	}
	l.addTransactionClients(s, entries)
	l.addChannels(s, entries)
	l.addOtherProducers(s, entries)
}

func isTopicSetting(e entry) bool {
	return e.key == keyMinISR || e.key == "unclean.leader.election.enable"
}

// isKafkaBroker reports whether the entries configure a broker, as opposed to Kafka Connect or
// another client that also has listeners.
func isKafkaBroker(entries []entry) bool {
	return hasKey(entries, kafkaServerKey) || hasKey(entries, kafkaBrokerKey) && !hasKey(entries, kafkaClientKey)
}

// addOtherProducers adds a producer for each key that ends in acks. Kafka Connect, Quarkus, Micronaut
// and many applications put the client's settings under a prefix of their own.
func (l *loader) addOtherProducers(s Scope, entries []entry) {
	done := map[string]bool{"request.required.acks": true}
	for _, e := range entries {
		if match := prefixedAcks.FindStringSubmatch(e.key); match != nil && !done[e.key] && !unrelatedAcks.MatchString(e.key) {
			done[e.key] = true
			l.addScope(s.withKind(Kafka, Producer).withQualifiers(match[1]), selectAs(entries, e.key, keyAcks))
		}
	}
}
