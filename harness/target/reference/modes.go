package reference

import (
	"slices"

	"github.com/assay-project/assay/broker/replication/dledger"
	"github.com/assay-project/assay/broker/replication/isr"
	"github.com/assay-project/assay/broker/replication/masterslave"
	"github.com/assay-project/assay/broker/replication/options"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// Modes of the reference broker.
const (
	MasterSlave = "master-slave" // a group's leader is fixed until the operator promotes another node
	DLedger     = "dledger"      // Raft elects each group's leader
	ISR         = "isr"          // a controller elects each partition's leader
)

// mode describes one replication mode of the broker.
type mode struct {
	name, doc             string
	hasController         bool // a controller elects the partition leaders
	supportsFollowerReads bool
	sizes                 []int // cluster sizes for randomized runs; repeats add weight
	optionTable           func() []options.Option
	parse                 func(values map[string]string) (topology, error)
	swarmValues           func() map[string][]string // by option, the values that --nemesis swarm chooses from
	setups                func() []target.Setup
	newOperator           func(t *topicAdmin) harness.Groups // returns the mode's admin client
}

// topology holds the broker settings that the harness also needs.
type topology struct {
	groups       int
	partitions   int  // default partition count of a topic
	ackReplicas  int  // replicas, including the leader, that an acknowledgement needs; 0 means a majority
	minISR       int  // min.insync.replicas; 0 if the mode has no ISR
	followerRead bool // followers serve consumers

	values map[string]string // the broker options that are in effect, with their defaults
}

// modes returns all modes in display order.
func modes() []mode {
	return []mode{
		{
			name: MasterSlave, doc: "one leader and its followers, with manual failover (automatic with failover=controller)",
			supportsFollowerReads: true,
			optionTable: func() []options.Option {
				return slices.Concat(masterslave.OptionTable(), isr.FailoverTable(), []options.Option{controllersOption()})
			},
			swarmValues: swarmMasterSlave, setups: setupsMasterSlave,
			parse: func(values map[string]string) (topology, error) {
				_, values, err := isr.Fails(values)
				if err != nil {
					return topology{}, err
				}
				o, err := masterslave.ParseOptions(values)
				return topology{
					groups:       int(o.Groups),
					partitions:   int(o.Log.DefaultPartitions),
					ackReplicas:  o.Copies,
					followerRead: o.FollowerRead,
					values:       o.Values,
				}, err
			},
			newOperator: newMasterSlaveOperator,
		},
		{
			name: DLedger, doc: "the commit log is a Raft log: the leader is elected, and acknowledgements wait for a majority",
			sizes:       []int{3, 3, 3, 3, 3, 3, 2, 4, 5, 5}, // with two nodes, every fault stops the group
			optionTable: dledger.OptionTable, swarmValues: swarmDLedger, setups: setupsDLedger,
			parse: func(values map[string]string) (topology, error) {
				o, err := dledger.ParseOptions(values)
				return topology{groups: int(o.Log.Groups), partitions: int(o.Log.DefaultPartitions), values: o.Values}, err
			},
			newOperator: newDLedgerOperator,
		},
		{
			name: ISR, hasController: true, doc: "each partition has a leader and in-sync replicas (ISR), as in Kafka; " +
				"a controller elects leaders from the ISR", supportsFollowerReads: true,
			sizes: []int{3, 3, 3, 3, 3, 3, 2, 4, 5, 5},
			optionTable: func() []options.Option {
				return append(slices.DeleteFunc(isr.OptionTable(), func(o options.Option) bool {
					return o.Name == optReplicas
				}), controllersOption())
			},
			swarmValues: swarmISR, setups: setupsISR,
			parse: func(values map[string]string) (topology, error) {
				o, err := isr.ParseOptions(values)
				return topology{
					groups: 1, partitions: int(o.Partitions), minISR: o.Defaults.MinISR, followerRead: o.Closest, values: o.Values,
				}, err
			},
			newOperator: newISROperator,
		},
	}
}

// newMasterSlaveOperator returns the admin client for a cluster with manual failover.
func newMasterSlaveOperator(t *topicAdmin) harness.Groups {
	return struct {
		*Admin
		*topicAdmin
	}{t.admin, t}
}

// newDLedgerOperator returns the admin client for a cluster whose groups elect their leaders.
func newDLedgerOperator(t *topicAdmin) harness.Groups {
	return struct {
		Elected
		*topicAdmin
	}{Elected{t.admin}, t}
}

// newISROperator returns the admin client for a cluster whose controller elects the leaders.
func newISROperator(t *topicAdmin) harness.Groups {
	return struct {
		InSync
		*topicAdmin
		reassigner
	}{InSync{t.admin, new(queryCoalescer)}, t, reassigner{t}}
}

// controllersOption returns the option for the number of dedicated controllers. The broker does not
// receive this option, but finds the controllers in its node list.
func controllersOption() options.Option {
	return options.Option{
		Name: optControllers, Default: "0", Allowed: "0, 1, 3 or 5", Doc: "number of dedicated controller nodes, " +
			"in addition to --nodes; 0: every node is both broker and controller",
	}
}

// withFailover specializes master-slave mode for manual or controller-driven failover. Each variant
// accepts only some of the mode's options.
func (m mode) withFailover(hasController bool) mode {
	if !hasController {
		m.optionTable = func() []options.Option { return append(masterslave.OptionTable(), isr.FailoverTable()[0]) }
		return m
	}
	m.hasController, m.newOperator = true, newISROperator
	m.optionTable = func() []options.Option { return append(isr.ControlledTable(), controllersOption()) }
	m.parse = func(values map[string]string) (topology, error) {
		o, err := isr.ParseFailover(values)
		return topology{groups: 1, partitions: int(o.Partitions), minISR: o.Defaults.MinISR, values: o.Values}, err
	}
	return m
}

// describeModes returns the public descriptions of all modes.
func describeModes() []target.Mode {
	var out []target.Mode
	for _, m := range modes() {
		out = append(out, target.Mode{Name: m.name, Doc: m.doc, Sizes: m.sizes, Setups: m.setups()})
	}
	return out
}

// modeNames returns the names of all modes.
func modeNames() []string {
	var names []string
	for _, m := range modes() {
		names = append(names, m.name)
	}
	return names
}
