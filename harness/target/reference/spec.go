package reference

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/assay-project/assay/broker/node"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/isr"
	"github.com/assay-project/assay/broker/replication/options"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
	"github.com/assay-project/assay/internal/output/usage"
)

// maxNodes limits the cluster size. A larger number is probably a typo, and every node costs
// memory.
const maxNodes = 64

// Spec describes a cluster, as on the command line.
type Spec target.Config

// Settings are a Spec's options, parsed, with defaults.
type Settings struct {
	Mode   string
	Nodes  int // number of brokers, excluding dedicated controllers
	Client kafkaclient.Options

	mode            mode
	topology        topology
	explicitOptions map[string]string
	// controllers is the number of dedicated controller nodes. Their ids follow those of the
	// brokers.
	controllers int
}

// Settings parses and checks the spec.
func (s Spec) Settings() (Settings, error) {
	i := slices.Index(modeNames(), s.Mode)
	if i < 0 {
		return Settings{}, usage.Unknown("mode", s.Mode, modeNames())
	}
	m := modes()[i]
	if s.Nodes < 1 || s.Nodes > maxNodes {
		return Settings{}, fmt.Errorf("bad number of nodes %d (want 1 to %d)", s.Nodes, maxNodes)
	}
	if k, ok := m.firstUnknownOption(s.Options); ok {
		return Settings{}, fmt.Errorf("mode %s has no option %q; it has %s", m.name, k, strings.Join(m.optionNames(), ", "))
	}
	if s.Mode == MasterSlave {
		hasController, _, err := isr.Fails(s.Options)
		if err != nil {
			return Settings{}, err
		}
		m = m.withFailover(hasController)
		if k, ok := m.firstUnknownOption(s.Options); ok && hasController {
			return Settings{}, fmt.Errorf("option %s cannot be combined with failover=controller (want %s)",
				k, harness.OneOf(m.optionNames()))
		}
	}
	groups, _ := strconv.Atoi(s.Options["groups"]) // the mode rejects a bad value
	topo, err := m.parse(options.ForReplicas(m.optionTable(), brokerOptions(s.Options), s.Nodes/max(groups, 1)))
	if err != nil {
		return Settings{}, err
	}
	client, err := parseClientOptions(s.Options, topo.partitions)
	if err != nil {
		return Settings{}, err
	}
	settings := Settings{
		Mode:            s.Mode,
		Nodes:           s.Nodes,
		Client:          client,
		mode:            m,
		topology:        topo,
		explicitOptions: maps.Clone(s.Options),
	}
	if n := s.Options[optControllers]; n != "" {
		if !slices.Contains([]string{"0", "1", "3", "5"}, n) {
			return Settings{}, fmt.Errorf("bad option controllers=%q (want 0, 1, 3 or 5)", n)
		}
		if settings.controllers = int(n[0] - '0'); settings.controllers > 0 && !m.hasController {
			return Settings{}, fmt.Errorf("option controllers=%s needs failover=controller: without it an operator chooses the leader", n)
		}
	}
	return settings, settings.validate()
}

// validate checks that the options are consistent with each other and with the number of nodes.
func (s Settings) validate() error {
	groups := s.Groups()
	if groups > s.Nodes || s.Nodes%groups != 0 {
		return fmt.Errorf("bad option groups=%d (want a number that divides %d nodes evenly)", groups, s.Nodes)
	}
	if all := s.Nodes + s.controllers; all > maxNodes {
		return fmt.Errorf("bad option controllers=%d: that makes %d nodes (want 1 to %d)", s.controllers, all, maxNodes)
	}
	size := s.Nodes / groups
	if s.topology.ackReplicas > size {
		return fmt.Errorf("bad option copies=%d (want 1 to %d, the size of a replication group)", s.topology.ackReplicas, size)
	}
	if s.topology.minISR > size {
		name := "min.insync.replicas"
		if s.Mode == MasterSlave {
			name = "min-in-sync"
		}
		return fmt.Errorf("bad option %s=%d (want 1 to %d, the replication factor)", name, s.topology.minISR, size)
	}
	if s.Client.ReadFollower && !s.mode.supportsFollowerReads {
		return fmt.Errorf("option read-from=follower: followers do not serve reads in %s mode", s.Mode)
	}
	if s.Client.ReadFollower && !s.topology.followerRead {
		return errors.New("option read-from=follower needs follower-read=true, " +
			"or replica.selector.class=RackAwareReplicaSelector in isr mode: otherwise followers do not serve reads")
	}
	if s.Client.ReadFollower && size < 2 {
		return errors.New("option read-from=follower needs replication groups of at least 2 nodes: " +
			"there is no follower to read from")
	}
	return validateTrims(s.Effective())
}

// validateTrims rejects trims=true (DeleteRecords) in configurations whose results the checkers
// could not verify.
func validateTrims(o map[string]string) error {
	switch {
	case o[optTrims] != "true":
	case o["retention.bytes"] == "-1" && o["retention.ms"] == "-1":
		return errors.New("option trims=true needs retention.bytes or retention.ms: without them, every missing message counts as lost")
	case o[optUnclean] == "true" || o["unclean"] == "true" || o[optEligible] == "true":
		return errors.New("option trims=true cannot be combined with unclean elections or eligible leader replicas: " +
			"they may restore deleted records")
	}
	return nil
}

// Groups is the number of replication groups.
func (s Settings) Groups() int { return s.topology.groups }

// GroupOf returns the zero-based replication group of a broker. Ids start at 1, and each group gets
// a consecutive range of them.
func (s Settings) GroupOf(id int32) int32 { return (id - 1) / int32(s.Nodes/s.Groups()) }

// Effective returns all options of the mode with their values, defaults included. If an option has
// no effect (copies without replication=sync), it returns the value in force.
func (s Settings) Effective() map[string]string {
	out := make(map[string]string)
	for _, o := range s.mode.options() {
		out[o.Name] = cmp.Or(s.topology.values[o.Name], o.Default)
	}
	maps.Copy(out, s.explicitOptions)
	if s.topology.ackReplicas > 0 {
		out[optCopies] = strconv.Itoa(s.topology.ackReplicas)
	}
	out[optIdempotence] = strconv.FormatBool(s.Client.Idempotence)
	return out
}

// NodeName returns the harness's node name for a broker id.
func NodeName(id int32) harness.NodeID { return target.NodeName(int(id)) }

// specFromEffective converts a configuration with effective option values back to a valid Spec. It
// drops copies=1, which is the effective value with asynchronous replication but cannot be set
// explicitly there.
func specFromEffective(c target.Config) Spec {
	spec := Spec(c)
	if c.Options[optCopies] == "1" {
		spec.Options = maps.Clone(c.Options)
		delete(spec.Options, optCopies)
	}
	return spec
}

// members returns the nodes in order, with their advertised addresses.
func (s Settings) members(addr func(n harness.NodeID, port string) string) []replication.Member {
	out := make([]replication.Member, s.Nodes+s.controllers)
	for i := range out {
		id := int32(i + 1)
		out[i] = replication.Member{
			ID:         id,
			Kafka:      addr(NodeName(id), portKafka),
			Peer:       addr(NodeName(id), portPeer),
			Controller: i >= s.Nodes,
		}
		if !out[i].Controller {
			out[i].Group = s.GroupOf(id)
		}
	}
	return out
}

// nodeConfigs returns the nodes' configurations in order. Each node listens on its advertised
// addresses. The data directory is not set.
func (s Spec) nodeConfigs(members []replication.Member) []node.Config {
	out := make([]node.Config, len(members))
	values := brokerOptions(s.Options)
	if s.Mode == ISR {
		brokers := slices.DeleteFunc(slices.Clone(members), func(m replication.Member) bool { return m.Controller })
		values[optReplicas] = strconv.Itoa(len(brokers))
	}
	for i, m := range members {
		out[i] = node.Config{
			Cluster: "assay",
			ID:      m.ID,
			Mode:    s.Mode,
			Listen:  m.Kafka,
			Peer:    m.Peer,
			Nodes:   members,
			Options: values,
			Log:     "info",
		}
	}
	return out
}
