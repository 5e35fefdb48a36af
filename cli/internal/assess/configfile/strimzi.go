package configfile

import (
	"cmp"
	"slices"

	"github.com/assay-project/assay/harness/target"
)

func clusterLabel(r *node) string { return r.text("metadata", "labels", "strimzi.io/cluster") }

// candidateClusters returns the Kafka resources that a node pool may belong to.
func (l *loader) candidateClusters(pool *node) []*node {
	return l.relatedResources(pool, "Kafka", func(k *node) bool {
		return clusterLabel(pool) == "" || k.text("metadata", "name") == clusterLabel(pool)
	})
}

// addKafkaResource adds the brokers of a Kafka resource, unless node pools define them.
func (l *loader) addKafkaResource(s Scope, r *node) {
	usesZooKeeper := zooKeeperSpec(r) != nil
	if ensemble := r.get("spec", "zookeeper"); usesZooKeeper && ensemble != nil {
		l.addDeclaredZooKeeper(Scope{Name: string(zooKeeper), Cluster: s.Name}, ensemble)
	}
	for _, pool := range l.resources {
		if pool.text("kind") == "KafkaNodePool" && slices.Contains(l.candidateClusters(pool), r) &&
			slices.ContainsFunc(pool.get("spec", "roles").list(), func(role *node) bool { return role.Text == string(Broker) }) {
			return
		}
	}
	needsPools := !usesZooKeeper || r.text("metadata", "annotations", "strimzi.io/node-pools") == "enabled"
	if r.get("spec", "kafka") != nil && needsPools {
		l.skipped = append(l.skipped, target.Unevaluated{
			System: string(Kafka), Name: "the node pools of " + Printable(s.Name), File: r.At.File, Line: r.At.Line,
			Hint: "they determine the storage of brokers and controllers; add the KafkaNodePool resources", Stores: target.StoresData,
		})
	}
	spec := cmp.Or(r.get("spec", "kafka"), r.get("spec"))
	s.Cluster, s.Storage, s.dataLocated = s.Name, declaredStorage(spec), spec.get("storage") != nil
	l.addScope(s, clusterSettings(r), poolSettings(spec))
}

func (l *loader) addNodePool(s Scope, pool *node) {
	s.Storage, s.dataLocated = declaredStorage(pool.get("spec")), pool.get("spec", "storage") != nil
	clusters := l.candidateClusters(pool)
	for _, r := range clusters {
		s.Cluster, s.Files = r.text("metadata", "name"), []string{r.At.File}
		l.addScope(s, clusterSettings(r), poolSettings(pool.get("spec")))
	}
	if clusters == nil {
		s.Gaps = []Gap{{"the Kafka resource of node pool", s.Name, s.At}}
		l.addScope(s, poolSettings(pool.get("spec")))
	}
}

// clusterSettings reads a Kafka resource of Strimzi, or of Confluent for Kubernetes.
func clusterSettings(r *node) []entry {
	spec := r.get("spec")
	all := slices.Concat(
		spec.get("kafka", "config").settings(),
		spec.get("configOverrides", "server").settings(),
		imageVersion(Kafka, cmp.Or(spec.get("kafka", "image"), spec.get("image", "application"), &node{}).Value),
		cmp.Or(r.get("status", "kafkaVersion"), spec.get("kafka", "version")).asEntry(KeyVersion),
		cmp.Or(r.get("status", "kafkaMetadataVersion"), spec.get("kafka", "metadataVersion")).asEntry(KeyMetadataVersion))
	if ensemble := zooKeeperSpec(r); ensemble != nil {
		all = append(all, newEntry(keyZooKeeper, string(zooKeeper), ensemble.At))
	}
	return all
}

// zooKeeperSpec returns the ZooKeeper section of a Kafka resource, or nil if the cluster uses KRaft.
func zooKeeperSpec(r *node) *node {
	if r.text("metadata", "annotations", "strimzi.io/kraft") == "enabled" {
		return nil
	}
	return cmp.Or(r.get("spec", "zookeeper"), r.get("spec", "dependencies", "zookeeper"))
}

func poolSettings(spec *node) []entry {
	return slices.Concat(spec.get("replicas").asEntry(KeyInstances), spec.get("roles").flatten(keyRoles))
}

// addTopic adds a topic that is declared in a Kubernetes operator's resource or in chart values.
func (l *loader) addTopic(s Scope, spec *node, defaults []entry) {
	for _, f := range spec.children() {
		if key := normalizeKey(f.key); key == "replicas" || key == "replicationfactor" {
			defaults = slices.Concat(defaults, f.asEntry(KeyReplicationFactor))
		}
	}
	s.Name = cmp.Or(spec.text("topicName"), spec.text("name"), s.Name)
	l.addScope(s.withKind(Kafka, Topic), defaults, spec.get("config").settings(), spec.get("configs").settings())
}
