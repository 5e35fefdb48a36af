// This file finds the components that store a system's metadata: ZooKeeper, dedicated controllers and
// Sentinel. No guarantee covers their own replication, so they are listed as not evaluated.

package configfile

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/harness/target"
)

const (
	zooKeeper System = "zookeeper"

	keyVoters        = "controller.quorum.voters"
	keyMetadataDir   = "metadata.log.dir"
	keyControllerDir = "controllerStorePath"

	// faultTolerantQuorum is the smallest quorum that survives the loss of a member.
	faultTolerantQuorum = 3
)

var (
	zooKeeperName    = lazyRegexp(`(^|-)zookeeper$`)
	zooKeeperCommand = lazyRegexp(`zookeeper-server-start|zkServer\.sh|start-zookeeper`)
	zooKeeperKey     = lazyRegexp(`^(clientPort|tickTime|dataLogDir|server\.\d+)$`)
	// officialZooKeeper matches Docker's official image.
	officialZooKeeper = lazyRegexp(`(^|^docker\.io/|library/)zookeeper($|[:@])`)
)

// addZooKeeper records an ensemble, or one of its servers. It is not among the loader's scopes,
// because it is not a part of Kafka.
func (l *loader) addZooKeeper(s Scope, instances []entry) {
	s.System, s.Values = zooKeeper, map[string]Value{}
	l.applyEntries(&s, instances)
	l.zooKeepers = append(l.zooKeepers, s)
}

func (l *loader) addZooKeeperContainer(c *container) {
	variable := func(name, fallback string) string {
		v, _ := lookup(c.env, name)
		return cmp.Or(v.Text, fallback)
	}
	var snapshots, log string
	switch image := c.image.Text; {
	case officialZooKeeper.MatchString(image):
		snapshots, log = variable("ZOO_DATA_DIR", "/data"), variable("ZOO_DATA_LOG_DIR", "/datalog")
	case imageName(image) == "cp-zookeeper":
		snapshots = variable("ZOOKEEPER_DATA_DIR", "/var/lib/zookeeper/data")
		log = variable("ZOOKEEPER_DATA_LOG_DIR", "/var/lib/zookeeper/log")
		c.addImageVolumes("/var/lib/zookeeper/data", "/var/lib/zookeeper/log")
	case bitnamiImage.MatchString(image):
		snapshots = "/bitnami/zookeeper/data"
		log = variable("ZOO_DATA_LOG_DIR", snapshots)
	}
	dirs := Value{Text: strings.Trim(snapshots+","+log, ","), At: c.At}
	ownConfig := c.commandMatches(zooKeeperCommand) || c.mountedFile("zoo.cfg").path != ""
	if c.complete {
		c.Storage = c.dataStorage(dirs, dirs.Text != "" && !ownConfig)
	}
	l.addZooKeeper(c.Scope, c.derivedSettings)
}

// addZooKeeperFile adds the server of a zoo.cfg or zookeeper.properties.
func (l *loader) addZooKeeperFile(s Scope, entries []entry) {
	for _, dir := range slices.Concat(selectAs(entries, "dataDir", ""), selectAs(entries, "dataLogDir", "")) {
		if !s.Storage.Ephemeral {
			s.Storage = cmp.Or(hostFilesystem().storage(dir.Value, true), s.Storage)
		}
	}
	l.addZooKeeper(s, []entry{newEntry(KeyInstances, strconv.Itoa(max(1, len(withinPrefix(entries, "server.")))), s.At)})
}

// addDeclaredZooKeeper adds the ensemble of a chart or of an operator's resource.
func (l *loader) addDeclaredZooKeeper(s Scope, values *node) {
	s.At, s.Storage = values.At, declaredStorage(values)
	count := cmp.Or(values.get("replicas"), values.get("replicaCount"), values.get("servers"))
	l.addZooKeeper(s, count.asEntry(KeyInstances))
}

func (s Scope) zooKeeperHosts() []string {
	connect := s.Values[keyZooKeeper]
	if connect.Text == "null" || connect.Text == "" && connect.Unresolved == "" {
		return nil
	}
	return splitList(cmp.Or(connect.Text, connect.Unresolved))
}

// ensembleOf returns the ZooKeeper servers that a broker may use. certain is false if only their
// presence in the files suggests so.
func (l *loader) ensembleOf(broker Scope) (servers []Scope, certain bool) {
	hosts := broker.zooKeeperHosts()
	if _, usesKRaft := broker.Values[keyRoles]; usesKRaft && hosts == nil {
		return nil, false
	}
	servers = slices.DeleteFunc(slices.Clone(l.zooKeepers), func(z Scope) bool {
		return z.Cluster != "" && broker.Cluster != "" && z.Cluster != broker.Cluster
	})
	prefer := func(match func(Scope) bool) bool {
		found := slices.ContainsFunc(servers, match)
		if found {
			servers = slices.DeleteFunc(servers, func(z Scope) bool { return !match(z) })
		}
		return found
	}
	sameFile := prefer(func(z Scope) bool { return z.At.File == broker.At.File })
	named := prefer(func(z Scope) bool {
		return slices.ContainsFunc(hosts, func(host string) bool { return strings.Contains(host, z.Name) })
	})
	return servers, named || sameFile && hosts == nil
}

// attachZooKeepers sets the Metadata of each Kafka broker that uses one of the ZooKeeper servers.
func (l *loader) attachZooKeepers() {
	for i := range l.scopes {
		broker := &l.scopes[i]
		if broker.System != Kafka || broker.Kind != Broker {
			continue
		}
		servers, certain := l.ensembleOf(*broker)
		for _, z := range servers {
			if z.Storage.Reason != "" && !broker.Metadata.Ephemeral {
				broker.Metadata = Storage{
					Ephemeral: z.Storage.Ephemeral && certain, At: z.Storage.At,
					Reason: "ZooKeeper stores the metadata of all topics, and its" + strings.TrimPrefix(z.Storage.Reason, "the"),
				}
			}
		}
	}
}

// metadataStores lists the components that store the metadata of system, including those that only
// a broker's settings mention.
func (l *loader) metadataStores(system System) []target.Unevaluated {
	var controllers, brokers []Scope
	for _, s := range l.scopes {
		if s.System == system && s.Kind == Controller {
			controllers = append(controllers, s)
		} else if s.System == system && s.Kind == Broker {
			brokers = append(brokers, s)
		}
	}
	all := slices.Concat(definedStores(l.zooKeepers), definedStores(controllers))
	hasCombinedNode := slices.ContainsFunc(brokers, func(s Scope) bool {
		return strings.Contains(s.Values[keyRoles].Text, string(Controller))
	})
	mention := func(system System, name string, setting Value, members int) {
		if !slices.ContainsFunc(all, func(u target.Unevaluated) bool { return u.Name == name && u.File == setting.At.File }) {
			all = append(all, metadataStore(system, name, setting.At, members >= faultTolerantQuorum && setting.Unresolved == ""))
		}
	}
	for _, s := range brokers {
		if ensemble, certain := l.ensembleOf(s); s.zooKeeperHosts() != nil && (len(ensemble) == 0 || !certain) {
			mention(zooKeeper, "the ensemble of "+keyZooKeeper, s.Values[keyZooKeeper], len(s.zooKeeperHosts()))
		}
		voters := strings.Count(s.Values[keyVoters].Text, "@")
		brokerOnly := s.Values[keyRoles].Text == string(Broker)
		replicated := !slices.Contains([]string{"", "1"}, s.Values["default.replication.factor"].Text)
		switch {
		case controllers != nil:
		case voters == 1 && (brokerOnly || replicated) && s.Values[keyVoters].Unresolved == "":
			mention(Kafka, "the only controller", s.Values[keyVoters], voters)
		case brokerOnly && !hasCombinedNode:
			mention(Kafka, "the controllers", s.Values[keyRoles], voters)
		case strings.EqualFold(s.Values["enableControllerMode"].Text, "true"):
			mention(RocketMQ, "the controllers", s.Values["enableControllerMode"],
				len(strings.Split(strings.Trim(s.Values["controllerAddr"].Text, "; "), ";")))
		}
		if tiered := s.Values["remote.log.storage.system.enable"]; strings.EqualFold(tiered.Text, "true") {
			mention(Kafka, "tiered storage", tiered, faultTolerantQuorum)
		}
	}
	return all
}

// definedStores lists the servers of a quorum that the files define.
func definedStores(servers []Scope) (all []target.Unevaluated) {
	members := map[string]int{} // by cluster
	for _, s := range servers {
		instances, _ := strconv.Atoi(s.Values[KeyInstances].Text)
		members[s.Cluster] += max(instances, 1)
	}
	for _, s := range servers {
		size := max(members[s.Cluster], strings.Count(s.Values[keyVoters].Text, "@"))
		kind := map[System]Kind{zooKeeper: "server", Redis: "Sentinel"}[s.System]
		name := s.withKind(s.System, cmp.Or(kind, s.Kind)).title()
		u := metadataStore(s.System, name, s.At, size >= faultTolerantQuorum && !s.Storage.Ephemeral)
		if s.Storage.Reason != "" {
			u.Hint = fmt.Sprintf("%s; %s", u.Hint, s.Storage.Reason)
		}
		all = append(all, u)
	}
	return all
}

func metadataStore(system System, name string, at Position, faultTolerant bool) target.Unevaluated {
	return target.Unevaluated{
		System: string(system), Name: name, File: at.File, Line: at.Line, Stores: target.StoresMetadata, FaultTolerant: faultTolerant,
		Hint: "the brokers depend on its state, and assay does not evaluate how durable that is",
	}
}
