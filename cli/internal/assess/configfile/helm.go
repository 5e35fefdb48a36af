package configfile

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
)

var (
	baseValues    = lazyRegexp(`^values\.ya?ml$`)
	chartOfSystem = lazyRegexp(`^(` + otherBrokers + `|kafka|rocketmq|nats|redis|valkey)(-(ha|cluster|all))?$`)
	// serverValue matches the keys that distinguish a subchart's values from a mere server address.
	serverValue = lazyRegexp(`^(enabled|image|persistence|persistentVolume|storage|servers|replica(s|Count)?|architecture|master|primary|auth|config|jetstream|statefulset)$`)
)

// readCharts reads Helm values, and any other YAML. A file is applied on top of a given values.yaml
// in its directory.
func (l *loader) readCharts() {
	for _, doc := range l.charts {
		s := Scope{System: Kafka, Kind: Broker, At: doc.At}
		for _, base := range l.charts {
			dir, name := filepath.Split(base.At.File)
			ownDir, ownName := filepath.Split(s.At.File)
			if dir == ownDir && name != ownName && baseValues.MatchString(name) && l.extendsValues(doc, base) {
				doc, s.Files = overlay(base, doc), []string{base.At.File}
			}
		}
		l.addChart(s, doc)
		l.addOtherProducers(s, l.expandAll(doc.flatten(""), springSyntax, l.inputVariables()))
		if acks := doc.get(keyAcks); acks != nil {
			l.addScope(s.withKind(Kafka, Producer), doc.flatten(""))
		}
	}
}

// extendsValues reports whether a document has values for the same chart as base.
func (l *loader) extendsValues(doc, base *node) bool {
	return strings.Contains(filepath.Base(doc.At.File), "values") || len(l.chartValues(&Scope{}, "", doc)) > 0 ||
		slices.ContainsFunc(doc.fields, func(f *node) bool { return base.get(f.key) != nil })
}

// addChart adds the servers, topics and producers that the values of a chart and its subcharts
// configure.
func (l *loader) addChart(s Scope, chart *node) {
	if chart.text("enabled") == "false" {
		l.markConsumed(chart.flatten(""))
		return
	}
	if zooKeeperName.MatchString(chart.key) && isSubchart(chart) {
		l.addDeclaredZooKeeper(Scope{Name: string(zooKeeper)}, chart)
		return
	}
	scopes, skipped := len(l.scopes), len(l.skipped)
	if !otherBrokerImage.MatchString(chart.key) {
		l.addChartParts(s, chart)
	}
	name := cmp.Or(chartName(l.releases[chart.At]), imageName(chartImage(chart).Text))
	if !isStatefulChart(name) && isSubchart(chart) {
		name = chart.key
	}
	if len(l.scopes) == scopes && len(l.skipped) == skipped && isStatefulChart(name) {
		l.skipIfSystemMentioned(name, "chart "+Printable(name), chart.At)
	}
}

func isSubchart(values *node) bool {
	return slices.ContainsFunc(values.fields, func(f *node) bool { return serverValue.MatchString(f.key) })
}

func isStatefulChart(name string) bool {
	return chartOfSystem.MatchString(name) || zooKeeperName.MatchString(name) || databaseImage.MatchString(name)
}

func (l *loader) addChartParts(s Scope, chart *node) {
	if image := chartImage(chart); image.Text != "" { // also applies to settings further down
		s.chartImage = image
	}
	if chart.get("persistence") != nil { // also applies to settings further down
		s.Storage = declaredStorage(chart)
	}
	if cmp.Or(chart.get("flushDiskType"), chart.get("brokerRole")) != nil {
		l.addScope(s.withKind(RocketMQ, Broker), chart.flatten(""), imageVersion(RocketMQ, s.chartImage))
	}
	l.addChartTopics(s, chart)
	servers := l.addChartServers(s, chart)
	if servers {
		l.addChartTopics(s, chart.get("provisioning"))
	} else {
		l.addOtherProducers(s, l.podVariables(chart,
			&node{items: cmp.Or(chart.get("env"), chart.get("extraEnvVars"), &node{}).items}))
	}
	for _, f := range chart.fields {
		if f.fields != nil && f.key != "topics" && (!servers || isStatefulChart(f.key)) {
			l.addChart(s.withName(f.key), f)
		}
	}
}

func (l *loader) addChartTopics(s Scope, parent *node) {
	topics := cmp.Or(parent.get("topics"), parent.get("kafkaTopics"))
	if topics == nil || parent.text("enabled") == "false" {
		return
	}
	defaults := parent.get("replicationFactor").asEntry(KeyReplicationFactor)
	if defaults == nil && parent.key == "provisioning" { // Bitnami's default
		defaults = []entry{{KeyReplicationFactor, Value{Text: "1", At: parent.At, Default: true}}}
	}
	for _, topic := range slices.Concat(topics.items, topics.fields) {
		if topic.fields != nil {
			l.addTopic(s.withName(topic.key), cmp.Or(topic.get("spec"), topic), defaults)
		}
	}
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
func (l *loader) addChartServers(s Scope, values *node) bool {
	var version string
	release := l.releases[values.At]
	isKafkaRelease := values.key == "values" && chartName(release) == string(Kafka)
	if isKafkaRelease {
		version = release.text("version")
	}
	chart := identifyChart(values, version)
	image, broker, controller := chart.image.Text, chart.get("broker"), chart.get("controller")
	brokers := l.declaredSettings(image, broker)
	all := slices.Concat(l.declaredSettings(image, values), brokers, l.declaredSettings(image, controller))
	_, hasReplicaCount := lookup(all, KeyInstances)
	deployed := hasReplicaCount || cmp.Or(declaredStorage(values), declaredStorage(broker), declaredStorage(controller)).Ephemeral
	looksLikeKafka := isKafkaRelease || kafkaImage.MatchString(chart.key) || kafkaImage.MatchString(imageName(image)) ||
		cmp.Or(chart.get("kraft"), chart.get("listeners", "client"), chart.get("provisioning", "topics")) != nil
	if kafkaToolImage.MatchString(chart.key) || !isKafkaBroker(all) && (!looksLikeKafka || !deployed) {
		return false
	}
	if enabled := chart.get("zookeeper", "enabled"); enabled.text() == "true" && chart.text("kraft", "enabled") != "true" {
		l.addNodeGroup(s, chart, broker, newEntry(keyZooKeeper, string(zooKeeper), enabled.At))
		return true
	}
	if brokers == nil && controller == nil {
		l.addNodeGroup(s, chart, broker)
		return true
	}
	// By default, Bitnami's chart has combined nodes, which it calls controllers, and no other brokers.
	roles, noControllers := "broker,controller", controller.text("replicaCount") == "0"
	if controller.text("controllerOnly") == "true" {
		roles = string(Controller)
	}
	if !noControllers {
		l.addNodeGroup(s.withQualifiers("group", "controller"), chart,
			controller, newEntry(keyRoles, roles, cmp.Or(controller, values).At))
	}
	if count, set := lookup(brokers, KeyInstances); set && count.Text != "0" || !set && isKafkaBroker(brokers) || noControllers {
		l.addNodeGroup(s.withQualifiers("group", "broker"), chart, broker,
			newEntry(keyRoles, string(Broker), cmp.Or(broker, values).At))
	}
	return true
}

func chartName(release *node) string { return cmp.Or(release.text("chart"), release.text("name")) }
