package configfile

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// container is a Compose service, a container of a Kubernetes workload, or just its variables.
type container struct {
	Scope
	image   Value
	env     []entry
	command []Value // its words
	mounts  []mount
	facts   []entry
}

// mount is a file or directory that a container gets from outside.
type mount struct {
	target string
	at     Position
	// open returns a file below the mount, or the mount itself for "".
	open func(relative string) (source, bool)
}

var (
	kafkaImage      = regexp.MustCompile(`^(kafka|kafka-native|cp-kafka|cp-server|cp-enterprise-kafka|confluent-local)$`)
	kafkaToolImage  = regexp.MustCompile(`zookeeper|connect|registry|rest|exporter|manager|-ui$|kafdrop|ksql|console|control-center`)
	plainEnvImage   = regexp.MustCompile(`(^|/)(apache|confluentinc|wurstmeister)/`)
	versionedImage  = regexp.MustCompile(`(^|/)(apache|bitnami\w*|wurstmeister|strimzi|ubuntu)/|(^|/)(redis|nats|rocketmq):`)
	imageTag        = regexp.MustCompile(`^[^:@]*:(?:2\.1[0-3]-|[\w.]+-kafka-|v)?((\d\d?)(?:\.(\d+))?(?:\.\d+)?)(?:$|[-_.@])`)
	serverCommand   = regexp.MustCompile(`kafka-server-start|docker/run|start-kafka|/run\.sh`)
	kafkaTool       = regexp.MustCompile(`kafka-(topics|configs|acls|console-\w+)(\.sh)?$`)
	commandWord     = regexp.MustCompile(`""|''|[;&|]+|[^\s"'\\;&|]+`)
	kafkaConfigFile = regexp.MustCompile(`(server|broker|controller|kafka)[\w.-]*\.properties$`)
	confFile        = regexp.MustCompile(`\.(conf|properties)$`)
	// bitnamiAlias matches the settings that Bitnami's image also accepts without CFG_.
	bitnamiAlias = regexp.MustCompile(`^((advertised\.)?listeners|(broker|node)\.id|controller\.quorum\.voters|process\.roles|` +
		`.*\.replication\.factor|log\..*|num\..*|transaction\.state\.log\.min\.isr|zookeeper\.connect)$`)
)

func imageName(image string) string {
	name, _, _ := strings.Cut(path.Base(strings.ReplaceAll(image, "@", ":")), ":")
	return name
}

// imageVersion returns the KeyVersion of an image whose tags are known to be versions of the server.
func imageVersion(image Value) []entry {
	m := imageTag.FindStringSubmatch(path.Base(image.Text))
	switch name := imageName(image.Text); {
	case m == nil:
		return nil
	case strings.HasPrefix(name, "cp-") || name == "confluent-local":
		major, _ := strconv.Atoi(m[2])
		minor, _ := strconv.Atoi(m[3])
		switch {
		case major >= 7:
			major -= 4
		case major == 6:
			major, minor = 2, minor+6
		case major >= 4:
			major -= 3
		default:
			major, minor = 0, 10+minor/3
		}
		image.Text = fmt.Sprintf("%d.%d", major, minor)
	case versionedImage.MatchString(image.Text):
		if image.Text = m[1]; m[3] == "" { // the oldest release that the tag can mean
			image.Text += ".0"
		}
	default:
		return nil
	}
	image.Unresolved = "" // only the registry can be a placeholder here
	return []entry{{KeyVersion, image}}
}

// words splits commands into words, including any shell script quoted in them.
func words(commands ...*node) (all []Value) {
	for _, command := range commands {
		for _, item := range command.list() {
			src := item.embedded()
			for i, line := range strings.Split(cmp.Or(src.text, `""`), "\n") {
				for _, word := range commandWord.FindAllString(comment.ReplaceAllString(line, ""), -1) {
					all = append(all, Value{Text: word, At: src.at(i + 1), Assumed: item.Assumed})
				}
			}
		}
	}
	return all
}

func assignment(v Value) entry {
	key, text, _ := strings.Cut(v.Text, "=")
	v.Text = strings.TrimSpace(text)
	return entry{strings.TrimSpace(key), v}
}

// flags returns the long options of a command, each with the words that follow it.
func flags(command []Value) (all []entry) {
	open := false
	for _, word := range command {
		switch {
		case strings.HasPrefix(word.Text, "--"):
			word.Text = word.Text[2:]
			all, open = append(all, assignment(word)), true
		case strings.ContainsAny(word.Text, ";&|"):
			open = false
		case open:
			e := &all[len(all)-1]
			if e.Text == "" {
				e.Value = word
			} else if e.key == "save" || e.key == "replicaof" || e.key == "slaveof" || strings.HasSuffix(e.Text, "=") {
				e.Text += " " + word.Text
			}
		}
	}
	return all
}

// assignments returns the KEY=VALUE arguments of a repeated option.
func assignments(options []entry, name string) (all []entry) {
	for _, e := range renamed(options, name, name) {
		all = append(all, assignment(e.Value))
	}
	return all
}

func (c *container) runs(pattern *regexp.Regexp) bool {
	return slices.ContainsFunc(c.command, func(w Value) bool { return pattern.MatchString(w.Text) })
}

// configFile returns the mounted file that the command names, or else one at a default path. If
// that cannot be read, it adds a Gap.
func (c *container) configFile(name *regexp.Regexp, defaults ...string) source {
	var named Value
	for _, word := range c.command {
		if name.MatchString(word.Text) {
			named = word
			defaults = []string{word.Text[strings.LastIndex(word.Text, "=")+1:]}
		}
	}
	for _, m := range slices.Backward(c.mounts) {
		for _, file := range defaults {
			relative, below := strings.CutPrefix(file, path.Clean(m.target)+"/")
			if !below {
				if relative = ""; !strings.HasSuffix(m.target, strings.TrimLeft(file, "./")) {
					continue
				}
			}
			if src, ok := m.open(relative); ok {
				return src
			}
			if !strings.Contains(relative, "/") { // a mount further up is usually for data
				named = Value{Text: file, At: m.at}
			}
		}
	}
	if named.Text != "" {
		c.Gaps = append(c.Gaps, Gap{"the container's " + path.Base(named.Text), named.At})
	}
	return source{}
}

var (
	rocketCommand = regexp.MustCompile(`mq(broker|controller|namesrv)$`)
	rocketBroker  = regexp.MustCompile(`mqbroker$`)
	redisImage    = regexp.MustCompile(`^(redis|valkey|redis-stack(-server)?)$`)
	redisTool     = regexp.MustCompile(`sentinel|-cli$`)
)

// addContainer adds the server that a container runs, or else its producers, and the topics that it
// creates.
func (l *loader) addContainer(c *container) {
	name, facts := imageName(c.image.Text), slices.Concat(imageVersion(c.image), c.facts)
	settings, ignored := l.kafkaVariables(c.env, c.image.Text)
	switch {
	case c.runs(rocketCommand):
		if file := properties(c.configFile(confFile)); c.runs(rocketBroker) {
			l.add(c.of(RocketMQ, Broker), file, facts)
		} else if hasKey(file, rocketControllerKey) {
			l.add(c.of(RocketMQ, Controller), file, facts)
		}
	case redisImage.MatchString(name) && !c.runs(redisTool):
		l.addRedisContainer(c, facts)
	case name == "nats":
		l.addNATSContainer(c, facts)
	case c.isKafka(settings):
		file := properties(c.configFile(kafkaConfigFile, "/mnt/shared/config/server.properties",
			"/bitnami/kafka/config/server.properties", "/opt/bitnami/kafka/config/server.properties", "server.properties"))
		if c.ignored = ignored; file != nil && strings.Contains(c.image.Text, "bitnami") {
			settings = nil // the image applies variables only to a file of its own
		}
		l.add(c.of(Kafka, Broker), file, settings, assignments(flags(c.command), "override"), facts)
		fallthrough
	default:
		s, entries := Scope{Name: c.Name, At: c.At, Gaps: c.Gaps}, relaxed(slices.Concat(c.env, c.springArguments()))
		l.addApplication(s, entries)
		l.addOtherTopics(s, slices.DeleteFunc(entries, func(e entry) bool { return !springKey.MatchString(e.key) }))
	}
	l.addCreatedTopics(c)
}

func (c *container) isKafka(settings []entry) bool {
	name := imageName(c.image.Text)
	switch id, _ := last(settings, "broker.id"); {
	case id.Text == "ignored" || kafkaToolImage.MatchString(name): // Confluent's examples mark tools with this id
		return false
	case kafkaImage.MatchString(name):
		return len(c.command) == 0 || c.runs(serverCommand) || isKafkaBroker(settings)
	}
	return c.runs(serverCommand) && strings.Contains(name, "kafka") || isKafkaBroker(settings)
}

// kafkaVariables converts KAFKA_* variables to settings as the image does. It also returns notes on
// those that the image ignores.
func (l *loader) kafkaVariables(env []entry, image string) (settings []entry, ignored []string) {
	dots := strings.NewReplacer("___", "-", "__", "_", "_", ".")
	plain := plainEnvImage.MatchString(image)
	bitnami := !plain && (strings.Contains(image, "bitnami") || under(env, "KAFKA_CFG_") != nil)
	var aliases []entry // they win
	for _, e := range under(env, "KAFKA_") {
		name, cfg := strings.CutPrefix(e.key, "CFG_")
		key, want := dots.Replace(strings.ToLower(name)), "KAFKA_"
		if bitnami {
			want = "KAFKA_CFG_"
		}
		switch {
		case bitnami && !cfg && bitnamiAlias.MatchString(key):
			aliases = append(aliases, entry{key, e.Value})
		case cfg == bitnami:
			settings = append(settings, entry{key, e.Value})
		case kafkaBrokerKey.MatchString(key) && (plain || strings.Contains(image, "bitnami")):
			l.consumed[e.At] = true
			ignored = append(ignored, fmt.Sprintf("%s: this image ignores KAFKA_%s (want %s%s)", e.At, e.key, want, name))
		}
	}
	return append(settings, aliases...), ignored
}

// addCreatedTopics adds the topics of KAFKA_CREATE_TOPICS and of kafka-topics --create.
func (l *loader) addCreatedTopics(c *container) {
	list, _ := last(c.env, "KAFKA_CREATE_TOPICS")
	for _, topic := range splitList(strings.Trim(list.Text, `"'`)) {
		if parts := strings.Split(topic, ":"); len(parts) >= 3 { // name:partitions:replicas
			replicas := Value{Text: parts[2], At: list.At, Assumed: list.Assumed}
			l.add(Scope{System: Kafka, Kind: Topic, Name: parts[0], At: list.At}, []entry{{KeyReplicationFactor, replicas}})
		}
	}
	var starts []int
	for i, word := range c.command {
		if kafkaTool.MatchString(word.Text) {
			starts = append(starts, i)
		}
	}
	starts = append(starts, len(c.command))
	for i, start := range starts[:len(starts)-1] {
		options := flags(c.command[start:starts[i+1]])
		if _, creates := last(options, "create"); creates {
			name, _ := last(options, "topic")
			l.add(Scope{System: Kafka, Kind: Topic, Name: name.Text, At: c.command[start].At},
				renamed(options, "replication-factor", KeyReplicationFactor), assignments(options, "config"))
		}
	}
}

func splitList(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }
