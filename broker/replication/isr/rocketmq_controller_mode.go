package isr

import (
	"cmp"
	"maps"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/controller"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/options"
)

// This file models RocketMQ's automatic master failover (RIP-44), which is master-slave mode with
// failover=controller. The ISR corresponds to RocketMQ's SyncStateSet. ParseFailover sets all the
// options that differ from Kafka's rules.

// failoverOption is the name of the option that enables automatic failover.
const failoverOption = "failover"

// FailoverTable lists the master-slave options that control failover. The failover option
// effectively selects another mode, so its Allowed text is deliberately not a list: code that tries
// every value of an option must skip it.
func FailoverTable() []options.Option {
	return []options.Option{
		{Name: failoverOption, Default: "none", Allowed: "none or controller", Doc: "none: the operator promotes a new leader; " +
			"controller: controllers elect one from the in-sync replicas (as in RocketMQ 5)"},
		{Name: "all-ack", Default: "true", Vendor: "false", Allowed: "true or false", Doc: "with failover=controller: " +
			"acknowledgements wait for all in-sync replicas; if false, they wait only for the leader, " +
			"and consumers can read unreplicated messages"},
		{Name: "min-in-sync", Default: "2", Vendor: "1", Single: "1", Allowed: "1 to 100", Doc: "with all-ack=true: " +
			"minimum ISR size; below it, writes are rejected"},
		{Name: "unclean", Default: "false", Allowed: "true or false", Doc: "with failover=controller: " +
			"elect an out-of-sync replica if no in-sync replica is available"},
	}
}

// Failover holds the parsed options of master-slave mode with failover=controller.
type Failover struct{ Options }

// Fails reports whether master-slave options enable automatic failover (failover=controller). If
// they do not, the other options of FailoverTable must be disabled, as in RocketMQ's defaults. rest
// holds the options that are not in FailoverTable.
func Fails(m map[string]string) (controlled bool, rest map[string]string, err error) {
	rest = maps.Clone(m)
	failoverOnly := maps.Clone(m)
	maps.DeleteFunc(failoverOnly, func(name, _ string) bool { return name != failoverOption })
	p := options.Read(FailoverTable(), failoverOnly)
	controlled = p.OneOf(failoverOption, "none", "controller") == 1
	for _, o := range FailoverTable() {
		value, given := m[o.Name]
		isEnabled := given && o.Name != failoverOption && value != cmp.Or(o.Vendor, o.Default)
		if isEnabled && !controlled {
			p.Refuse("option %s=%s needs failover=controller", o.Name, value)
		}
		delete(rest, o.Name)
	}
	return controlled, rest, p.Err()
}

// ControlledTable lists every option of master-slave mode with failover=controller.
func ControlledTable() []options.Option {
	return append(append(options.LogTable(), FailoverTable()...),
		options.Option{Name: "flush", Default: "sync", Vendor: "async", Allowed: "async or sync", Doc: "sync: replicas flush before " +
			"they acknowledge"},
		options.Option{Name: "replication.timeout.ms", Default: "3000", Allowed: "1 to 3600000", Doc: "a batch that is not " +
			"sufficiently replicated within this time gets a weak acknowledgement"},
	)
}

// ParseFailover parses and validates the options of master-slave mode with failover=controller.
func ParseFailover(m map[string]string) (Failover, error) {
	o, err := ParseOptions(nil)
	if err != nil {
		return Failover{}, err
	}
	if m["all-ack"] == "false" { // an acknowledgement counts on the leader alone
		m = options.ForReplicas(ControlledTable(), m, 1)
	}
	p := options.Read(ControlledTable(), m)
	log := p.Log()
	o.Server, o.Balance, o.Values = log.Server, false, p.Values()
	o.Values[failoverOption] = "controller"
	o.Partitions, o.AutoCreate, o.SegmentBytes = log.DefaultPartitions, log.AutoCreate, log.SegmentBytes
	o.CheckpointBytes = log.CheckpointBytes
	o.Kept = map[string]int64{retentionBytes: log.RetentionBytes, retentionMS: log.Retention.Milliseconds()}
	o.Flush = p.OneOf("flush", "async", "sync") == 1
	o.Appended = !p.Bool("all-ack")
	o.Timeout = p.Millis("replication.timeout.ms", 1, 3600000)
	o.Defaults = controller.Defaults{MinISR: p.Number("min-in-sync", 1, 100), Unclean: p.Bool("unclean"), Alone: true}
	if log.Groups != 1 {
		p.Refuse("bad option groups=%d (want 1 with failover=controller)", log.Groups)
	}
	if o.Appended && o.Defaults.MinISR > 1 {
		p.Refuse("option min-in-sync=%d needs all-ack=true; otherwise acknowledgements wait only for the leader", o.Defaults.MinISR)
	}
	return Failover{o}, p.Err()
}

// For returns the equivalent isr mode options for a cluster. Every broker, even one that is added
// later, hosts a replica of every new partition.
func (f Failover) For(nodes []replication.Member) (Options, error) {
	o := f.Options
	o.Replicas = consensus.MostMembers // placement caps it at the number of brokers
	return o, o.Suit(nodes)
}
