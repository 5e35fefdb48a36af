package configfile

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

var embeddedName = lazyRegexp(`\.(properties|conf|env)$|^application.*\.ya?ml$|[-_]config$`)

func (l *loader) addResource(r *node) {
	// kubectl repeats the whole resource in an annotation.
	for _, annotation := range r.get("metadata", "annotations").children() {
		l.consumed[annotation.asEmbeddedFile().at(1)] = true
	}
	l.resources = append(l.resources, r)
	for _, item := range cmp.Or(r.get("items"), r.get("objects")).list() {
		l.addResource(item)
	}
}

// relatedResources returns the matching resources of a kind in the namespace of r. It prefers those
// in the same file, then those in the same directory, because deployments often reuse names.
func (l *loader) relatedResources(r *node, kind string, match func(*node) bool) []*node {
	var found [3][]*node
	for _, other := range l.resources {
		a, b := r.text("metadata", "namespace"), other.text("metadata", "namespace")
		switch {
		case other.text("kind") != kind || !match(other):
		case a != b && a != "" && b != "":
		case other.At.File == r.At.File:
			found[0] = append(found[0], other)
		case path.Dir(other.At.File) == path.Dir(r.At.File):
			found[1] = append(found[1], other)
		default:
			found[2] = append(found[2], other)
		}
	}
	return found[max(0, slices.IndexFunc(found[:], func(nodes []*node) bool { return nodes != nil }))]
}

// configMap returns the data of the ConfigMap that r refers to, or nil unless there is exactly one.
func (l *loader) configMap(r *node, name string) *node {
	if found := l.relatedResources(r, "ConfigMap", func(m *node) bool { return m.text("metadata", "name") == name }); len(found) == 1 {
		return found[0].get("data")
	}
	return nil
}

func (l *loader) readResources() {
	for _, r := range l.resources {
		s := Scope{System: Kafka, Kind: Broker, Name: r.text("metadata", "name"), Cluster: clusterLabel(r), At: r.At}
		switch spec := r.get("spec"); r.text("kind") {
		case "Kafka":
			l.addKafkaResource(s, r)
		case "KafkaNodePool":
			l.addNodePool(s, r)
		case "KafkaTopic":
			l.addTopic(s, spec, nil)
		case "KafkaConnect", "KafkaConnector", "KafkaBridge", "KafkaMirrorMaker2":
			l.addOtherProducers(s, spec.flatten(""))
		case "HelmRelease":
			values := cmp.Or(spec.get("values"), &node{entry: r.entry})
			l.charts, l.releases[values.At] = append(l.charts, values), cmp.Or(spec.get("chart", "spec"), spec.get("chart"))
		case "Zookeeper", "ZookeeperCluster":
			l.addDeclaredZooKeeper(s, cmp.Or(spec, r))
		case "KafkaUser", "KafkaRebalance": // they store no messages
		default:
			pod := cmp.Or(spec.get("template", "spec"), spec)
			for _, c := range slices.Concat(pod.get("containers").list(), pod.get("initContainers").list()) {
				l.addPodContainer(r, pod, c)
			}
			kind := strings.Join([]string{r.text("apiVersion"), r.text("kind"), spec.text("chart"), spec.text("source", "chart")}, " ")
			l.skipIfSystemMentioned(kind, Printable(r.text("kind"))+" "+Printable(s.Name), r.At)
		}
	}
	for _, r := range l.resources {
		if data := r.get("data"); r.text("kind") == "ConfigMap" && data != nil {
			l.addConfigMap(Scope{Name: r.text("metadata", "name"), At: r.At}, data)
		}
	}
}

// addConfigMap reads the parts of a ConfigMap that no container has used.
func (l *loader) addConfigMap(s Scope, data *node) {
	var variables, settings []entry
	for _, f := range data.fields {
		switch {
		case l.consumed[f.At]:
		case embeddedName.MatchString(f.key), scriptName.MatchString(f.key) && programFormat(f.asEmbeddedFile()) != "":
			src := f.asEmbeddedFile()
			src.owner = data.At.String()
			l.classify(src)
		case f.key == strings.ToUpper(f.key) || springKey.MatchString(f.key):
			variables = append(variables, f.entry)
		default:
			settings = append(settings, f.entry)
		}
	}
	l.addContainer(&container{Scope: s, env: variables})
	s.Storage = UnknownStorage(s.At)
	l.addProperties(s, settings)
}

func (l *loader) addPodContainer(r, pod, spec *node) {
	c := &container{
		Scope:           Scope{Name: r.text("metadata", "name"), At: r.At},
		image:           cmp.Or(spec.get("image"), &node{}).Value,
		command:         commandWords(spec.get("command"), spec.get("args")),
		derivedSettings: r.get("spec", "replicas").asEntry(KeyInstances),
		workDir:         spec.text("workingDir"),
		user:            cmp.Or(spec.text("securityContext", "runAsUser"), pod.text("securityContext", "runAsUser")),
		complete:        spec.get("image") != nil,
		isJob: r.text("kind") == "Job" ||
			slices.Contains(pod.get("initContainers").list(), spec) && spec.get("restartPolicy") == nil,
	}
	c.root, c.nameInPod = podLayer, spec.text("name")
	if c.derivedSettings == nil && r.text("kind") != "DaemonSet" {
		c.derivedSettings = []entry{newEntry(KeyInstances, "1", r.At)}
	}
	for _, from := range spec.get("envFrom").list() {
		data := l.configMap(r, from.text("configMapRef", "name"))
		c.env = append(c.env, data.flatten(from.text("prefix"))...)
		if data == nil {
			c.Gaps = append(c.Gaps, Gap{"envFrom", from.text("configMapRef", "name") + from.text("secretRef", "name"), from.At})
		}
	}
	c.env = append(c.env, l.podVariables(r, spec.get("env"))...)
	c.instanceVariables = podInstanceVariables(r, pod, spec)
	for _, m := range spec.get("volumeMounts").list() {
		c.mounts = append(c.mounts, l.podMount(c, r, pod, m))
	}
	l.addContainer(c)
}

// podInstanceVariables returns the variables of a container whose values change when its pod is
// replaced. Only the pods of a StatefulSet, and single pods, keep their names.
func podInstanceVariables(r, pod, spec *node) (names []string) {
	changing := []string{"metadata.uid", "status.podIP"}
	if kind := r.text("kind"); kind != "StatefulSet" && kind != "Pod" {
		changing = append(changing, "metadata.name")
		if pod.text("hostname") == "" && pod.text("hostNetwork") != "true" {
			names = append(names, hostnameVariable)
		}
	}
	for _, variable := range spec.get("env").list() {
		if slices.Contains(changing, variable.text("valueFrom", "fieldRef", "fieldPath")) {
			names = append(names, variable.text("name"))
		}
	}
	return names
}

// podVariables returns variables that are written as a list of names and values, or as a map.
func (l *loader) podVariables(r, env *node) (all []entry) {
	if env.children() != nil {
		return env.flatten("")
	}
	for _, item := range env.list() {
		name := cmp.Or(item.get("name"), item)
		e := newEntry(name.Text, item.text("value"), name.At)
		if from := item.get("valueFrom"); from != nil {
			e.Unresolved = "valueFrom"
			key := from.get("configMapKeyRef", "key")
			if value := l.configMap(r, from.text("configMapKeyRef", "name")).get(key.text()); value != nil && key != nil {
				e.Value, l.consumed[name.At], l.consumed[key.At] = value.Value, true, true
			}
		}
		all = append(all, e)
	}
	return all
}
