package configfile

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

// container is a Compose service, a container of a Kubernetes workload, or only a set of
// environment variables.
type container struct {
	Scope
	filesystem
	nameInPod       string
	image           Value
	env             []entry
	command         []Value // split into words
	derivedSettings []entry
	user, workDir   string     // empty for the image's defaults
	complete        bool       // a full definition, not a patch or only variables
	isJob           bool       // runs to completion, so it is not a server
	filesRead       []Position // the mounts from which the server reads a file
	// instanceVariables have a new value in each container that replaces this one.
	instanceVariables []string
}

var (
	kafkaImage      = lazyRegexp(`^(kafka|kafka-native|cp-kafka|cp-server|cp-enterprise-kafka|confluent-local)$`)
	kafkaToolImage  = lazyRegexp(`zookeeper|connect|registry|rest|exporter|manager|-ui$|kafdrop|ksql|console|control-center`)
	plainEnvImage   = lazyRegexp(`(^|/)(apache|confluentinc|wurstmeister)/`)
	serverCommand   = lazyRegexp(`kafka-server-start|docker/run|start-kafka|/run\.sh`)
	kafkaTool       = lazyRegexp(`kafka-(topics|configs|acls|console-\w+)(\.sh)?$`)
	commandWord     = lazyRegexp(`""|''|[;&|]+|[^\s"'\\;&|]+`)
	kafkaConfigFile = lazyRegexp(`(server|broker|controller|kafka)[\w.-]*\.properties$`)
	confFile        = lazyRegexp(`\.(conf|properties)$`)
	// bitnamiAlias matches the settings that Bitnami's image also accepts without CFG_.
	bitnamiAlias = lazyRegexp(`^((advertised\.)?listeners|(broker|node)\.id|controller\.quorum\.voters|process\.roles|` +
		`.*\.replication\.factor|log\..*|num\..*|transaction\.state\.log\.min\.isr|zookeeper\.connect)$`)
)

// imageName returns the last part of an image's repository.
func imageName(image string) string {
	repository, _, _ := strings.Cut(strings.ReplaceAll(image, " ", "="), "=") // the rest is another setting
	_, name := path.Split(repository)
	name, _, _ = strings.Cut(strings.ReplaceAll(name, "@", ":"), ":")
	return name
}

// commandWords splits commands into words, including any shell script quoted in them.
func commandWords(commands ...*node) (all []Value) {
	for _, command := range commands {
		for _, item := range command.list() {
			src := item.asEmbeddedFile()
			for i, line := range strings.Split(cmp.Or(src.text, `""`), "\n") {
				for _, word := range commandWord.FindAllString(commentPattern.ReplaceAllString(line, ""), -1) {
					all = append(all, Value{Text: word, At: src.at(i + 1), Assumed: item.Assumed})
				}
			}
		}
	}
	return all
}

func parseAssignment(v Value) entry {
	key, text, _ := strings.Cut(v.Text, "=")
	v.Text = strings.TrimSpace(text)
	return entry{strings.TrimSpace(key), v}
}

// parseLongOptions returns the long options of a command, each with the words that follow it.
func parseLongOptions(command []Value) (all []entry) {
	inOption := false
	for _, word := range command {
		switch {
		case strings.HasPrefix(word.Text, "--"):
			word.Text = word.Text[2:]
			all, inOption = append(all, parseAssignment(word)), true
		case strings.ContainsAny(word.Text, ";&|"):
			inOption = false
		case inOption:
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

// optionAssignments returns the KEY=VALUE arguments of a repeated option.
func optionAssignments(options []entry, name string) (all []entry) {
	for _, e := range selectAs(options, name, name) {
		all = append(all, parseAssignment(e.Value))
	}
	return all
}

func (c *container) commandMatches(pattern lazyPattern) bool {
	return slices.ContainsFunc(c.command, func(w Value) bool { return pattern.MatchString(w.Text) })
}

// markUnknownImage records the image's start script as a Gap (an unread source of settings). All
// settings then count as assumptions, because an unknown image may ignore or override them.
func (c *container) markUnknownImage() {
	if c.complete {
		c.Gaps = append(c.Gaps, Gap{"the start script of the unknown image", imageName(c.image.Text), cmp.Or(c.image.At, c.At)})
	}
}

// vendorScript matches the scripts whose effect is known.
var vendorScript = lazyRegexp(`(^|/)(kafka-(server-start|storage|topics|configs|acls)|start-kafka|docker-entrypoint)\.sh$|` +
	`^(/opt/bitnami/scripts/[\w-]+)?/(run|setup|entrypoint)\.sh$`)

// addContainer adds the server that a container runs, its producers, and the topics that it
// creates. A container with none of these is recorded as skipped.
func (l *loader) addContainer(c *container) {
	name, before := imageName(c.image.Text), len(l.scopes)+len(l.zooKeepers)
	if m := otherBrokerImage.FindStringSubmatch(name); m != nil {
		l.skip(System(m[1]), c.description(), c.At)
		return
	}
	s, entries := Scope{Name: c.Name, At: c.At, Gaps: slices.Clone(c.Gaps)}, normalizeRelaxedKeys(slices.Concat(c.env, c.springArguments()))
	if !c.isJob {
		l.addContainerServer(c)
	}
	l.addApplication(s, entries)
	l.addOtherTopics(s, slices.DeleteFunc(entries, func(e entry) bool { return !springKey.MatchString(e.key) }))
	l.addCreatedTopics(c)
	if c.complete && len(l.scopes)+len(l.zooKeepers) == before {
		l.skipContainer(c)
	}
}

func (l *loader) addContainerServer(c *container) {
	c.applyShellCommands()
	env := slices.Clone(c.env)
	for i, word := range c.command {
		switch {
		case i > 0 && c.command[i-1].Text == "export" && strings.Contains(word.Text, "="):
			env = append(env, parseAssignment(word))
		case isUserScript(word):
			c.Gaps = append(c.Gaps, Gap{"the script", printableScript(word.Text), word.At})
		}
	}
	switch name, variables := imageName(c.image.Text), l.kafkaVariables(&c.Scope, env, c.image.Text); {
	case zooKeeperName.MatchString(name) || c.commandMatches(zooKeeperCommand) && !c.commandMatches(serverCommand):
		l.addZooKeeperContainer(c)
	case c.commandMatches(rocketCommand):
		l.addRocketMQContainer(c)
	case sentinel.MatchString(name) || redisImage.MatchString(name) && c.commandMatches(sentinel):
		l.addSentinelContainer(c)
	case c.commandStartsWith(redisServer) ||
		redisImage.MatchString(name) && (c.commandMatches(redisServer) || !c.commandMatches(redisTool)):
		l.addRedisContainer(c)
	case name == "nats" || c.commandStartsWith(natsServer):
		l.addNATSContainer(c)
	case c.isKafka(variables):
		l.addKafkaContainer(c, variables)
	}
}

// fileCommand matches the shell commands that may remove or change a server's data or configuration.
var fileCommand = lazyRegexp(`^(/[\w/]+/)?(rm|mv|ln|mount|find|sed|tee)$|^>>`)

// applyShellCommands follows the changes of directory that precede the server in a shell script. It
// adds a Gap for each command whose effect on the server's files is unknown.
func (c *container) applyShellCommands() {
	hasStarted := false
	for i, word := range c.command {
		isServer := func(p lazyPattern) bool { return p.MatchString(word.Text) }
		hasOperand := i+1 < len(c.command) && strings.IndexAny(c.command[i+1].Text, "-~;&|") != 0
		switch {
		case slices.ContainsFunc([]lazyPattern{serverCommand, rocketCommand, redisServer, natsServer}, isServer):
			hasStarted = true
		case word.Text == "cd" && hasStarted:
		case word.Text == "cd" && hasOperand:
			c.workDir = resolvePath(c.workDir, c.command[i+1].Text)
		case word.Text == "cd" || fileCommand.MatchString(word.Text):
			c.Gaps = append(c.Gaps, Gap{"the effect of the shell command", "", word.At})
		}
	}
}

// resolvePath returns the path of a file in a container. It stays relative if workDir is unknown.
func resolvePath(workDir, name string) string {
	if path.IsAbs(name) || strings.HasPrefix(name, "$") {
		return path.Clean(name)
	}
	return path.Join(workDir, name)
}

func isUserScript(word Value) bool {
	return strings.HasSuffix(word.Text, ".sh") && !vendorScript.MatchString(word.Text)
}

// description names a container and its image, such as "db [postgres]".
func (c *container) description() string {
	text := Printable(path.Join(c.Name, c.nameInPod))
	if image := imageName(c.image.Text); image != "" && image != text {
		text += " [" + Printable(image) + "]"
	}
	return text
}

func (c *container) commandStartsWith(program lazyPattern) bool {
	return len(c.command) > 0 && program.MatchString(c.command[0].Text)
}

func (c *container) isKafka(settings []entry) bool {
	name := imageName(c.image.Text)
	switch id, _ := lookup(settings, "broker.id"); {
	case id.Text == "ignored" || kafkaToolImage.MatchString(name): // Confluent's examples mark tools with this id
		return false
	case kafkaImage.MatchString(name):
		return len(c.command) == 0 || c.commandMatches(serverCommand) || isKafkaBroker(settings)
	}
	return c.commandMatches(serverCommand) && strings.Contains(name, "kafka") || isKafkaBroker(settings)
}

// kafkaVariables converts KAFKA_* variables to broker settings in the same way as the image does.
// It adds a note to s for each variable that the image ignores.
func (l *loader) kafkaVariables(s *Scope, env []entry, image string) (settings []entry) {
	dots := strings.NewReplacer("___", "-", "__", "_", "_", ".")
	plain := plainEnvImage.MatchString(image) || confluentImage.MatchString(image)
	bitnami := !plain && (bitnamiImage.MatchString(image) || withinPrefix(env, "KAFKA_CFG_") != nil)
	var aliases []entry // these take precedence
	for _, e := range withinPrefix(env, "KAFKA_") {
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
		case kafkaBrokerKey.MatchString(key) && (plain || bitnamiImage.MatchString(image)):
			l.consumed[e.At] = true
			s.noteIgnored(e.At, "this image", "KAFKA_"+e.key, "want "+Printable(want+name))
		}
	}
	return append(settings, aliases...)
}

// addCreatedTopics adds the topics of KAFKA_CREATE_TOPICS and of kafka-topics --create.
func (l *loader) addCreatedTopics(c *container) {
	list, _ := lookup(c.env, "KAFKA_CREATE_TOPICS")
	for _, topic := range splitList(strings.Trim(list.Text, `"'`)) {
		if parts := strings.Split(topic, ":"); len(parts) >= 3 { // name:partitions:replicas
			replicas := Value{Text: parts[2], At: list.At, Assumed: list.Assumed}
			l.addScope(Scope{System: Kafka, Kind: Topic, Name: parts[0], At: list.At}, []entry{{KeyReplicationFactor, replicas}})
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
		options := parseLongOptions(c.command[start:starts[i+1]])
		if _, creates := lookup(options, "create"); creates {
			name, _ := lookup(options, "topic")
			l.addScope(Scope{System: Kafka, Kind: Topic, Name: name.Text, At: c.command[start].At},
				selectAs(options, "replication-factor", KeyReplicationFactor), optionAssignments(options, "config"))
		}
	}
}

func splitList(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }
