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
	MasterSlave = "master-slave" // a group's leader is fixed until an operator promotes
	DLedger     = "dledger"      // it is elected
	ISR         = "isr"          // each partition has one, which a controller elects
)

// mode is what the target knows of one mode.
type mode struct {
	name, doc string
	placed    bool  // controllers say who leads each partition
	followers bool  // they may answer consumers
	sizes     []int // see target.Mode
	table     func() []options.Option
	parse     func(set map[string]string) (shape, error)
	swarm     func() map[string][]string // by option, the values that --nemesis swarm draws from
	setups    func() []target.Setup
	operator  func(c *changer) harness.Groups // has the abilities of an operator in this mode
}

// shape is what a mode's options say that concerns others than the broker.
type shape struct {
	groups       int
	partitions   int  // of a topic that is created without a number
	copies       int  // that a message has, the leader's included, before it is acknowledged; 0: a majority
	inSync       int  // replicas in sync without which writes are refused; 0: the mode does not ask for any
	followerRead bool // followers answer consumers
}

// modes lists the modes that there are, in the order in which people should see them.
func modes() []mode {
	return []mode{
		{
			name: MasterSlave, doc: "one leader and its followers, with manual failover (automatic with failover=controller)",
			followers: true,
			table: func() []options.Option {
				return slices.Concat(masterslave.OptionTable(), isr.FailoverTable(), []options.Option{controllers()})
			},
			swarm: swarmMasterSlave, setups: setupsMasterSlave,
			parse: func(set map[string]string) (shape, error) {
				_, set, err := isr.Fails(set)
				if err != nil {
					return shape{}, err
				}
				o, err := masterslave.ParseOptions(set)
				return shape{groups: int(o.Groups), partitions: int(o.Log.DefaultPartitions), copies: o.Copies, followerRead: o.FollowerRead}, err
			},
			operator: promoting,
		},
		{
			name: DLedger, doc: "the commit log is a Raft log: the leader is elected, and acknowledgements wait for a majority",
			sizes: []int{3, 3, 3, 3, 3, 3, 2, 4, 5, 5}, // with two, every fault stops the group
			table: dledger.OptionTable, swarm: swarmDLedger, setups: setupsDLedger,
			parse: func(set map[string]string) (shape, error) {
				o, err := dledger.ParseOptions(set)
				return shape{groups: int(o.Log.Groups), partitions: int(o.Log.DefaultPartitions)}, err
			},
			operator: electing,
		},
		{
			name: ISR, placed: true, doc: "each partition has a leader and in-sync replicas (ISR), as in Kafka; " +
				"a controller elects leaders from the ISR", followers: true,
			sizes: []int{3, 3, 3, 3, 3, 3, 2, 4, 5, 5},
			table: func() []options.Option {
				return append(slices.DeleteFunc(isr.OptionTable(), func(o options.Option) bool { return o.Name == optReplicas }), controllers())
			},
			swarm: swarmISR, setups: setupsISR,
			parse: func(set map[string]string) (shape, error) {
				o, err := isr.ParseOptions(set)
				return shape{groups: 1, partitions: int(o.Partitions), inSync: o.Defaults.MinISR, followerRead: o.Closest}, err
			},
			operator: placing,
		},
	}
}

// promoting returns the operator of a cluster whose leaders it has to replace itself.
func promoting(c *changer) harness.Groups {
	return struct {
		*Admin
		*changer
	}{c.admin, c}
}

// electing returns the operator of a cluster whose groups elect their leaders.
func electing(c *changer) harness.Groups {
	return struct {
		Elected
		*changer
	}{Elected{c.admin}, c}
}

// placing returns the operator of a cluster whose controllers choose the leaders.
func placing(c *changer) harness.Groups {
	return struct {
		InSync
		*changer
		mover
	}{InSync{c.admin, new(looks)}, c, mover{c}}
}

// controllers is the option of modes that have them; the list of nodes says it to the broker.
func controllers() options.Option {
	return options.Option{
		Name: optControllers, Default: "0", Allowed: "0, 1, 3 or 5", Doc: "number of dedicated controller nodes, " +
			"in addition to --nodes; 0: every node is both broker and controller",
	}
}

// failover turns the mode master-slave into what it is when an operator replaces leaders, or
// controllers do. Each has only some of the mode's options.
func (m mode) failover(controlled bool) mode {
	if !controlled {
		m.table = func() []options.Option { return append(masterslave.OptionTable(), isr.FailoverTable()[0]) }
		return m
	}
	m.placed, m.operator = true, placing
	m.table = func() []options.Option { return append(isr.ControlledTable(), controllers()) }
	m.parse = func(set map[string]string) (shape, error) {
		o, err := isr.ParseFailover(set)
		return shape{groups: 1, partitions: int(o.Partitions), inSync: o.Defaults.MinISR}, err
	}
	return m
}

// described are the modes as people read about them.
func described() []target.Mode {
	var out []target.Mode
	for _, m := range modes() {
		out = append(out, target.Mode{Name: m.name, Doc: m.doc, Sizes: m.sizes, Setups: m.setups()})
	}
	return out
}

// modeNames are the names of all modes.
func modeNames() []string {
	var names []string
	for _, m := range modes() {
		names = append(names, m.name)
	}
	return names
}
