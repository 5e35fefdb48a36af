// This file decides which values a Kafka chart reads. Helm ignores all others without a warning.

package configfile

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
)

// The major versions of Bitnami's chart that changed how brokers are configured. A node group is a
// set of servers with its own section in the Helm values: "controller" or "broker".
const (
	firstNodeGroupChart = 24 // adds node groups, and generates server.properties
	firstKafka4Chart    = 32 // replaces extraConfig with overrideConfiguration
	noVersionLimit      = math.MaxInt
)

// chartVersions are the major versions from first up to, but not including, end.
type chartVersions struct{ first, end int }

func (v chartVersions) intersect(o chartVersions) chartVersions {
	return chartVersions{max(v.first, o.first), min(v.end, o.end)}
}

func (v chartVersions) empty() bool { return v.first >= v.end }

// kafkaChart holds the values of a Kafka chart, and the image and chart versions inferred from
// them.
type kafkaChart struct {
	*node
	image   Value
	bitnami chartVersions // the possible versions; empty for another chart
}

var (
	exactMajor    = lazyRegexp(`^[v~^=]?(\d+)(\.[\w.*-]+)?$`)
	kafkaBefore35 = lazyRegexp(`^([0-2]\.|3\.[0-4]\b)`) // shipped by charts without node groups
)

// identifyChart infers which chart the values are for. version is the chart version of the Helm
// release, or "" if it is unknown.
func identifyChart(values *node, version string) kafkaChart {
	c := kafkaChart{node: values, image: chartImage(values)}
	looksLikeBitnami := cmp.Or(c.get("controller"), c.get("provisioning"), c.get("listeners", "client")) != nil
	if plainEnvImage.MatchString(c.image.Text) || !looksLikeBitnami && !bitnamiImage.MatchString(c.image.Text) {
		return c
	}
	if m := exactMajor.FindStringSubmatch(version); m != nil {
		major, _ := strconv.Atoi(m[1])
		c.bitnami = chartVersions{major, major + 1}
		return c
	}
	c.bitnami = chartVersions{0, noVersionLimit}
	if cmp.Or(c.get("controller"), c.get("broker"), c.get("listeners", "client")) != nil {
		c.bitnami.first = firstNodeGroupChart
	}
	switch kafka, _ := lookup(imageVersion(Kafka, c.image), KeyVersion); {
	case kafka.Text == "" || kafka.Caveat != "":
	case strings.HasPrefix(kafka.Text, "4."):
		c.bitnami.first = firstKafka4Chart
	case kafkaBefore35.MatchString(kafka.Text) && c.bitnami.first == 0:
		c.bitnami.end = firstNodeGroupChart
	default:
		c.bitnami.end = firstKafka4Chart
	}
	return c
}

// chartValue is one key of the Helm values, such as extraConfig, with the broker settings in it.
type chartValue struct {
	*node
	entries []entry
	readBy  chartVersions // the Bitnami chart versions that read the value
}

// chartValues returns the Helm values from which the common charts take broker settings, lowest
// precedence first. sections holds the top-level values, optionally followed by a node group's
// section.
func (l *loader) chartValues(s *Scope, image string, sections ...*node) (all []chartValue) {
	before24, from24To31 := chartVersions{0, firstNodeGroupChart}, chartVersions{firstNodeGroupChart, firstKafka4Chart}
	for _, values := range sections {
		for _, f := range values.children() {
			if strings.Contains(f.key, ".") {
				all = append(all, chartValue{node: f, entries: f.asEntry(f.key)})
			} else {
				all = append(all, chartValue{f, camelCaseSetting(f), before24})
			}
		}
	}
	readBy := map[string]chartVersions{
		"config": {0, noVersionLimit}, "extraEnvVars": before24, "extraConfig": from24To31, "extraConfigYaml": from24To31,
		"overrideConfiguration": {firstKafka4Chart, noVersionLimit},
	}
	for _, key := range []string{"config", "configuration", "configurationOverrides", "extraConfig", "extraConfigYaml", "overrideConfiguration"} {
		for _, values := range sections {
			all = append(all, chartValue{values.get(key), values.get(key).settings(), readBy[key]})
		}
	}
	for _, key := range []string{"env", "envOverrides", "customEnv", "extraEnv", "extraEnvs", "extraEnvVars"} {
		for _, values := range sections {
			all = append(all,
				chartValue{values.get(key), l.kafkaVariables(s, l.podVariables(values, values.get(key)), image), readBy[key]})
		}
	}
	return slices.DeleteFunc(all, func(v chartValue) bool { return len(v.entries) == 0 })
}

func camelCaseSetting(f *node) []entry {
	if f.key == "logsDirs" {
		return f.asEntry(keyLogDirs)
	}
	for _, key := range []string{"default.replication.factor", "offsets.topic.replication.factor",
		"transaction.state.log.replication.factor", "transaction.state.log.min.isr",
		"log.flush.interval.messages", "log.flush.interval.ms"} {
		if normalizeKey(f.key) == normalizeKey(key) && f.Text != "" {
			return []entry{newEntry(key, strings.TrimPrefix(f.Text, "_"), f.At)} // "_" keeps Helm from printing 1e+04
		}
	}
	return nil
}

// declaredSettings returns all broker settings in values, whether or not the chart reads them.
func (l *loader) declaredSettings(image string, values *node) (all []entry) {
	for _, v := range l.chartValues(&Scope{}, image, values) {
		all = append(all, v.entries...)
	}
	return slices.Concat(all, nodeGroupSettings(values))
}

func nodeGroupSettings(values *node) []entry {
	return slices.Concat(poolSettings(values), cmp.Or(values.get("replicaCount"), values.get("brokers")).asEntry(KeyInstances))
}

// addNodeGroup adds the servers of a node group: the chart's "broker" or "controller" section,
// which may be nil.
func (l *loader) addNodeGroup(s Scope, c kafkaChart, group *node, derived ...entry) {
	values := l.chartValues(&s, c.image.Text, c.node, group)
	var fullConfig *node // replaces the generated server.properties
	for _, v := range values {
		if v.key == "config" && !c.bitnami.empty() {
			fullConfig = v.node
		}
	}
	var settings []entry
	if fullConfig == nil && c.bitnami.first < firstNodeGroupChart && !c.bitnami.empty() {
		settings = c.withCaveat(chartValue{c.node, sampleSettings(c.At), chartVersions{0, firstNodeGroupChart}})
	}
	for _, v := range values {
		l.markConsumed(v.entries)
		switch reason := c.ignoreReason(v, fullConfig); {
		case reason == "":
			settings = append(settings, c.withCaveat(v)...)
		case hasKey(v.entries, durabilityKey):
			s.noteIgnored(v.At, "Bitnami's chart", v.key, reason)
		}
	}
	for _, key := range []string{"existingConfigmap", "existingSecretConfig", "extraEnvVarsCM", "extraEnvVarsSecret"} {
		for _, name := range slices.Concat(c.get(key).asEntry(key), group.get(key).asEntry(key)) {
			s.Gaps = append(slices.Clip(s.Gaps), Gap{key, name.Text, name.At})
		}
	}
	s.Storage = cmp.Or(c.declaredStorage(&s, group), c.directoryStorage(group, fullConfig, settings))
	s.dataLocated = !c.bitnami.empty()
	l.addScope(s, derived, settings, nodeGroupSettings(c.node), nodeGroupSettings(group),
		c.get("version").asEntry(KeyVersion), imageVersion(Kafka, c.image))
}

// ignoreReason returns the reason why a value has no effect, or "".
func (c kafkaChart) ignoreReason(v chartValue, fullConfig *node) string {
	switch {
	case c.bitnami.empty() || v.readBy.empty() && c.get("controller") == nil: // perhaps another chart with Bitnami's image
		return ""
	case fullConfig != nil && v.node != fullConfig && v.key != "overrideConfiguration":
		return "the config in line " + strconv.Itoa(fullConfig.At.Line) + " replaces it"
	case !c.bitnami.intersect(v.readBy).empty():
		return ""
	case c.bitnami.first >= firstKafka4Chart:
		return "since chart 32, for Kafka 4, use overrideConfiguration"
	case c.bitnami.end <= firstNodeGroupChart:
		return "before chart 24, use extraEnvVars"
	}
	return "use extraConfig in charts 24 to 31, and overrideConfiguration since 32"
}

// withCaveat returns the settings in a chart value. It adds a caveat to each, unless the chart is
// known to read the value.
func (c kafkaChart) withCaveat(v chartValue) []entry {
	confluent := c.key == "cp-kafka" || confluentImage.MatchString(c.image.Text)
	if confluent && v.key == "configurationOverrides" || !c.bitnami.empty() && c.bitnami.intersect(v.readBy) == c.bitnami {
		return v.entries
	}
	entries := slices.Clone(v.entries)
	for i := range entries {
		entries[i].Caveat = "only some charts and chart versions use this value (give the output of helm template)"
	}
	return entries
}

func (c kafkaChart) declaredStorage(s *Scope, group *node) Storage {
	common := declaredStorage(c.node)
	if common.Ephemeral && c.bitnami.first >= firstNodeGroupChart && c.get("controller") != nil {
		s.noteIgnored(common.At, "Bitnami's chart",
			"persistence", "since chart 24, use controller.persistence and broker.persistence")
		common = unknownMedium.storage("", common.At)
	}
	return cmp.Or(declaredStorage(group), common)
}

// directoryStorage returns the storage of a data directory that is not the chart's default.
func (c kafkaChart) directoryStorage(group, fullConfig *node, settings []entry) Storage {
	dir, stated := dataDirectory(Kafka, settings)
	if !stated && fullConfig == nil {
		return Storage{}
	}
	if !stated {
		dir = Value{Text: kafkaDefaultDir, At: fullConfig.At}
	}
	volume := mount{target: cmp.Or(group.text("persistence", "mountPath"), c.text("persistence", "mountPath"))}
	if !c.bitnami.empty() {
		volume.target = cmp.Or(volume.target, "/bitnami/kafka")
	}
	pod := filesystem{root: podLayer, mounts: []mount{volume}}
	for _, m := range slices.Concat(c.get("extraVolumeMounts").list(), group.get("extraVolumeMounts").list()) {
		pod.mounts = append(pod.mounts, mount{target: m.text("mountPath"), at: m.At, medium: unknownMedium})
	}
	return pod.storage(dir, true)
}
