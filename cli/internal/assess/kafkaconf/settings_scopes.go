// This file determines which brokers, controllers, topics and producers in users' files belong
// together.

package kafkaconf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/assay-project/assay/cli/internal/assess/configfile"
	"github.com/assay-project/assay/cli/internal/assess/derive"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/atomicity"
	"github.com/assay-project/assay/harness/target/kafka"
)

// scopeGroup represents one or more brokers, controllers, topics or clients that have the same
// durability settings. It embeds the scope (the parsed configuration) of the first one.
type scopeGroup struct {
	*configfile.Scope
	names []string
}

// placeholderGroup returns an empty group for a file that the user did not provide.
func placeholderGroup(kind configfile.Kind) *scopeGroup {
	storage := configfile.UnknownStorage(configfile.Position{})
	return &scopeGroup{Scope: &configfile.Scope{System: configfile.Kafka, Kind: kind, Storage: storage}}
}

func (g *scopeGroup) isFromFile() bool { return derive.IsFromFile(g.Scope) }

func (g *scopeGroup) has(key string) bool {
	_, set := g.Values[key]
	return set
}

func (g *scopeGroup) isBrokerOnly() bool {
	return strings.EqualFold(g.Values[kafka.KeyRoles].Text, "broker")
}

func (g *scopeGroup) isOffsetsTopic() bool {
	return g.Kind == configfile.Topic && g.Name == kafka.ConsumerOffsets
}

func (g *scopeGroup) isTransactionStateTopic() bool {
	return g.Kind == configfile.Topic && g.Name == atomicity.StateTopic
}

// mayShareCluster reports whether two groups can belong to the same deployment.
func (g *scopeGroup) mayShareCluster(other *scopeGroup) bool {
	return g.Cluster == "" || other.Cluster == "" || g.Cluster == other.Cluster
}

// quorumAddrs returns the addresses of the controllers that a server knows.
func (g *scopeGroup) quorumAddrs() (addresses []string) {
	list := g.Values["controller.quorum.voters"].Text + "," + g.Values["controller.quorum.bootstrap.servers"].Text
	for voter := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		addresses = append(addresses, voter[strings.Index(voter, "@")+1:])
	}
	return addresses
}

func (g *scopeGroup) sharesQuorum(other *scopeGroup) bool {
	return slices.ContainsFunc(g.quorumAddrs(), func(address string) bool {
		return slices.Contains(other.quorumAddrs(), address)
	})
}

func (g *scopeGroup) label() string {
	const shown = 3
	if len(g.names) > shown {
		return fmt.Sprintf("%s and %d more with the same settings", strings.Join(g.names[:shown], ", "), len(g.names)-shown)
	}
	return strings.Join(g.names, ", ")
}

// signature returns a key that is equal for scopes with the same durability settings.
func (g *scopeGroup) signature() string {
	parts := []any{g.Kind, g.Cluster, g.isOffsetsTopic(), g.isTransactionStateTopic(), len(g.Gaps) > 0, g.has(kafka.KeyZooKeeper)}
	parts = append(parts, g.Storage.Reason, g.Metadata.Reason, g.Metadata.Ephemeral, g.Fragment, g.quorumAddrs())
	for _, key := range []string{
		keyDefaultReplicas, kafka.KeyOffsetsReplicas, keyLogFlush, kafka.KeyRoles, kafka.OptReplicationFactor, kafka.OptMinISR, kafka.OptUncleanElection, kafka.OptFlushMessages, kafka.OptAcks,
		keyOffsetsAcks, configfile.KeyISR, configfile.KeyVersion, configfile.KeyMetadataVersion,
		kafka.KeyTxnReplicas, kafka.KeyTxnMinISR, atomicity.Verification,
	} {
		v, set := g.Values[key]
		parts = append(parts, set, v.Text, v.Unresolved, v.Assumed, v.Caveat, g.UnsetCaveat(key))
	}
	return fmt.Sprintf("%#v", parts)
}

// scopeGroups holds the groups of each kind.
type scopeGroups map[configfile.Kind][]*scopeGroup

func groupScopes(scopes []configfile.Scope) scopeGroups {
	groups, seen := scopeGroups{}, map[string]*scopeGroup{}
	for i := range scopes {
		g := &scopeGroup{Scope: &scopes[i]}
		signature := g.signature()
		if seen[signature] == nil {
			seen[signature], groups[g.Kind] = g, append(groups[g.Kind], g)
		}
		seen[signature].names = append(seen[signature].names, g.String())
	}
	return groups
}

// matching returns the groups of a kind that satisfy keep, or a placeholder if there are none.
func (groups scopeGroups) matching(kind configfile.Kind, keep func(*scopeGroup) bool) []*scopeGroup {
	found := slices.DeleteFunc(slices.Clone(groups[kind]), func(g *scopeGroup) bool { return !keep(g) })
	if len(found) == 0 {
		return []*scopeGroup{placeholderGroup(kind)}
	}
	return found
}

// brokers returns the brokers, and a placeholder for each cluster that has none.
func (groups scopeGroups) brokers() []*scopeGroup {
	brokers := slices.Clone(groups[configfile.Broker])
	clients := slices.Concat(groups[configfile.Producer], groups[configfile.Client])
	for _, g := range slices.Concat(groups[configfile.Topic], groups[configfile.Controller], clients) {
		if !slices.ContainsFunc(brokers, g.mayShareCluster) {
			unknown := placeholderGroup(configfile.Broker)
			unknown.Cluster = g.Cluster
			brokers = append(brokers, unknown)
		}
	}
	return brokers
}

// controllers returns the nodes that may be a broker's active controller. If the files have no
// controller, or possibly only those of another cluster, the broker itself is included as a
// substitute.
func (groups scopeGroups) controllers(broker *scopeGroup) (found []*scopeGroup) {
	for _, g := range slices.Concat(groups[configfile.Controller], groups[configfile.Broker]) {
		combined := strings.Contains(g.Values[kafka.KeyRoles].Text, "controller")
		if g.mayShareCluster(broker) && (g.Kind == configfile.Controller || combined && (g == broker || broker.isBrokerOnly())) {
			found = append(found, g)
		}
	}
	usesZooKeeper := broker.has(kafka.KeyZooKeeper) && !broker.has(kafka.KeyRoles)
	sameQuorum := slices.DeleteFunc(slices.Clone(found), func(g *scopeGroup) bool {
		return !broker.sharesQuorum(g) && (usesZooKeeper || g.quorumAddrs() != nil && broker.quorumAddrs() != nil)
	})
	if len(sameQuorum) == 0 { // the files may also spell an address in two ways
		return append(found, broker)
	}
	return sameQuorum
}

// ReadSettings implements target.Target.ReadSettings. The files do not show which producer writes
// to which topic or which broker leads it, so every combination is a separate configuration.
func ReadSettings(files []target.UserFile, version string) (*target.Settings, error) {
	return derive.ReadSettings(files, configfile.Kafka, version, func(input *configfile.Input) (*target.Settings, error) {
		return deriveSettings(input, version)
	})
}

func deriveSettings(input *configfile.Input, version string) (*target.Settings, error) {
	scopes := input.Scopes
	groups := groupScopes(scopes)
	var found []*derive.Builder
	var txnLogs []writePath
	for _, broker := range groups.brokers() {
		topics := groups.matching(configfile.Topic, func(g *scopeGroup) bool {
			return g.mayShareCluster(broker) && !g.isOffsetsTopic() && !g.isTransactionStateTopic()
		})
		txnTopics := groups.matching(configfile.Topic, func(g *scopeGroup) bool {
			return g.mayShareCluster(broker) && g.isTransactionStateTopic()
		})
		offsets := groups.matching(configfile.Topic, func(g *scopeGroup) bool {
			return g.mayShareCluster(broker) && g.isOffsetsTopic()
		})
		producers := groups.matching(configfile.Producer, broker.mayShareCluster)
		for _, controller := range groups.controllers(broker) {
			if len(found)+len(topics)*len(producers)+len(offsets) > maxWritePaths {
				return nil, fmt.Errorf("the files have more than %d different combinations of broker, topic and producer: "+
					"give fewer files at a time", maxWritePaths)
			}
			path := writePath{broker: broker, controller: controller, versionFlag: version}
			for _, path.topic = range topics {
				for _, producer := range producers {
					found = append(found, path.messageConfigs(producer)...)
				}
			}
			for _, path.topic = range txnTopics {
				txnLogs = append(txnLogs, path)
			}
			for _, path.topic = range offsets {
				if broker.isFromFile() || path.topic.isFromFile() {
					found = append(found, path.offsetsTopicConfig())
				}
			}
		}
	}
	joined, err := derive.Join(input, found)
	if err != nil {
		return nil, err
	}
	return joined, addTransactions(joined, scopes, txnLogs)
}
