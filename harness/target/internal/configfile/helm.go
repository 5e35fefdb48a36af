package configfile

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var baseValues = regexp.MustCompile(`^values\.ya?ml$`)

// readCharts reads Helm values, and any other YAML. A file is applied on top of a given values.yaml
// in its directory.
func (l *loader) readCharts() {
	for _, doc := range l.charts {
		s := Scope{System: Kafka, Kind: Broker, At: doc.At}
		for _, base := range l.charts {
			dir, name := filepath.Split(base.At.File)
			ownDir, ownName := filepath.Split(s.At.File)
			if dir == ownDir && name != ownName && baseValues.MatchString(name) && extends(doc, base) {
				doc, s.Files = overlay(base, doc), []string{base.At.File}
			}
		}
		l.addChart(s, doc)
		l.addOtherProducers(s, l.expandAll(doc.flatten(""), springSyntax, l.givenVariables()))
		if acks := doc.get(keyAcks); acks != nil {
			l.add(s.of(Kafka, Producer), doc.flatten(""))
		}
	}
}

// extends reports whether a document has values for the same chart as base.
func extends(doc, base *node) bool {
	return strings.Contains(filepath.Base(doc.At.File), "values") || len(chartSettings(doc)) > 0 ||
		slices.ContainsFunc(doc.fields, func(f *node) bool { return base.get(f.key) != nil })
}

// addChart adds what the values of a chart and of its subcharts configure.
func (l *loader) addChart(s Scope, chart *node) {
	if chart.text("enabled") == "false" {
		for _, e := range chart.flatten("") {
			l.consumed[e.At] = true
		}
		return
	}
	if cmp.Or(chart.get("flushDiskType"), chart.get("brokerRole")) != nil {
		l.add(s.of(RocketMQ, Broker), chart.flatten(""))
	}
	if l.addChartTopics(s, chart); l.addChartServers(s, chart) {
		l.addChartTopics(s, chart.get("provisioning"))
		return
	}
	l.addOtherProducers(s, l.podVariables(chart, &node{items: cmp.Or(chart.get("env"), chart.get("extraEnvVars"), &node{}).items}))
	for _, f := range chart.fields {
		if f.fields != nil && f.key != "topics" {
			l.addChart(s.named(f.key), f)
		}
	}
}

func (l *loader) addChartTopics(s Scope, parent *node) {
	topics := cmp.Or(parent.get("topics"), parent.get("kafkaTopics"))
	if topics == nil || parent.text("enabled") == "false" {
		return
	}
	defaults := parent.get("replicationFactor").as(KeyReplicationFactor)
	if defaults == nil && parent.key == "provisioning" { // Bitnami's default
		defaults = []entry{{KeyReplicationFactor, Value{Text: "1", At: parent.At, Default: true}}}
	}
	for _, topic := range slices.Concat(topics.items, topics.fields) {
		if topic.fields != nil {
			l.addTopic(s.named(topic.key), cmp.Or(topic.get("spec"), topic), defaults)
		}
	}
}

// chartSettings returns the broker settings in the values that the common Kafka charts have for them.
func chartSettings(values *node) (all []entry) {
	for _, f := range values.children() {
		if strings.Contains(f.key, ".") {
			all = append(all, f.as(f.key)...)
		}
		for _, key := range []string{"default.replication.factor", "offsets.topic.replication.factor",
			"transaction.state.log.replication.factor", "transaction.state.log.min.isr",
			"log.flush.interval.messages", "log.flush.interval.ms"} {
			if letters(f.key) == letters(key) && f.Text != "" {
				all = append(all, fact(key, strings.TrimPrefix(f.Text, "_"), f.At)) // "_" keeps Helm from printing 1e+04
			}
		}
	}
	if config := values.get("config"); config != nil && config.scalar && config.Text != "" {
		all = nil // a whole server.properties replaces the generated one
	}
	for _, key := range []string{"config", "configuration", "configurationOverrides",
		"overrideConfiguration", "extraConfig", "extraConfigYaml"} {
		all = append(all, values.get(key).settings()...)
	}
	return all
}

// serverValues returns the settings of a chart or of one of its node groups, and adds its gaps to s.
func (l *loader) serverValues(s *Scope, values *node, image string) []entry {
	all := chartSettings(values)
	for _, key := range []string{"env", "envOverrides", "customEnv", "extraEnv", "extraEnvs", "extraEnvVars"} {
		settings, ignored := l.kafkaVariables(l.podVariables(values, values.get(key)), image)
		all, s.ignored = append(all, settings...), slices.Concat(s.ignored, ignored)
	}
	for _, key := range []string{"existingConfigmap", "existingSecretConfig", "extraEnvVarsCM", "extraEnvVarsSecret"} {
		if name := values.get(key); name.text() != "" {
			s.Gaps = append(slices.Clip(s.Gaps), Gap{key + " " + name.Text, name.At})
		}
	}
	if enabled := values.get("persistence", "enabled"); enabled.text() == "false" {
		all = append(all, fact(KeyEphemeral, "true", enabled.At))
	}
	return slices.Concat(all, poolSettings(values), cmp.Or(values.get("replicaCount"), values.get("brokers")).as(KeyInstances))
}

func chartImage(chart *node) Value {
	tag := cmp.Or(chart.get("image", "tag"), chart.get("imageTag"))
	image := cmp.Or(chart.get("image", "repository"), chart.get("image"), &node{}).Value
	if tag.text() != "" {
		if image.Text == "" && strings.Contains(tag.Text, "-debian-") {
			image.Text = "bitnami/"
		}
		image.Text, image.At = image.Text+":"+tag.Text, tag.At
	}
	return image
}

// addChartServers adds the brokers and controllers of a Kafka chart. It reports false for other values.
func (l *loader) addChartServers(s Scope, chart *node) bool {
	image := chartImage(chart)
	common := l.serverValues(&s, chart, image.Text)
	broker, controller := s, s
	brokers := l.serverValues(&broker, chart.get("broker"), image.Text)
	controllers := l.serverValues(&controller, chart.get("controller"), image.Text)
	all := slices.Concat(common, brokers, controllers)
	_, counted := last(all, KeyInstances)
	named := kafkaImage.MatchString(chart.key) || kafkaImage.MatchString(imageName(image.Text)) ||
		cmp.Or(chart.get("kraft"), chart.get("listeners", "client"), chart.get("provisioning", "topics")) != nil
	if kafkaToolImage.MatchString(chart.key) || !isKafkaBroker(all) && (!named || !counted) {
		return false
	}
	common = slices.Concat(common, chart.get("version").as(KeyVersion), imageVersion(image))
	if enabled := chart.get("zookeeper", "enabled"); enabled.text() == "true" && chart.text("kraft", "enabled") != "true" {
		common = append(common, fact(keyZooKeeper, "zookeeper", enabled.At))
		l.add(broker, common, brokers)
		return true
	}
	if brokers == nil && controllers == nil {
		l.add(controller, common)
		return true
	}
	// By default, Bitnami's chart has combined nodes, which it calls controllers, and no other brokers.
	roles, noControllers := "broker,controller", chart.text("controller", "replicaCount") == "0"
	if chart.text("controller", "controllerOnly") == "true" {
		roles = string(Controller)
	}
	if !noControllers {
		at := cmp.Or(chart.get("controller"), chart).At
		l.add(controller.named("group controller"), []entry{fact(keyRoles, roles, at)}, common, controllers)
	}
	if count, set := last(brokers, KeyInstances); set && count.Text != "0" || !set && isKafkaBroker(brokers) || noControllers {
		at := cmp.Or(chart.get("broker"), chart).At
		l.add(broker.named("group broker"), []entry{fact(keyRoles, string(Broker), at)}, common, brokers)
	}
	return true
}
