package masterslave

import (
	"fmt"
	"time"

	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/broker/replication/options"
)

// Options are the parsed options of master-slave mode.
type Options struct {
	protocol.Options
	Log options.Log
	// FlushInterval is the interval between background flushes.
	FlushInterval time.Duration
	Values        map[string]string // all effective options, in the form that ParseOptions accepts
}

// OptionTable lists the mode's broker options. It excludes client options.
func OptionTable() []options.Option {
	return append(options.LogTable(), []options.Option{
		{Name: "copies", Default: "2", Allowed: "2 to the size of the group", Doc: "with replication=sync: " +
			"replicas that an acknowledgement waits for, including the leader"},
		{Name: "flush", Default: "sync", Vendor: "async", Allowed: "async, sync or leader", Doc: "which replicas flush before they " +
			"acknowledge; sync: all; leader: only the leader; async: none, they flush every flush.interval.ms"},
		options.FlushInterval(),
		{Name: "follower-read", Default: "false", Allowed: "true or false", Doc: "followers serve reads up to their " +
			"high watermark"},
		{Name: "on-timeout", Default: "weak", Allowed: "weak, refuse or degrade", Doc: "with replication=sync: " +
			"behaviour after replication.timeout.ms expires, until followers catch up; weak: keep waiting, " +
			"and acknowledge weakly; refuse: reject writes that require replication; degrade: " +
			"acknowledge without waiting for followers"},
		{Name: "replication", Default: "sync", Vendor: "async", Single: "async", Allowed: "async or sync", Doc: "async: " +
			"acknowledgements wait only for the leader; sync: they wait for the number of replicas set by copies"},
		{Name: "replication.timeout.ms", Default: "3000", Allowed: "1 to 3600000", Doc: "a batch that is not sufficiently " +
			"replicated within this time gets a weak acknowledgement"},
		{Name: "visible", Default: "replicated", Allowed: "replicated or appended", Doc: "what consumers can read: " +
			"committed batches, or everything in the leader's log (as in RocketMQ)"},
	}...)
}

// ParseOptions parses and validates options as given to `assay run --set`. The error for an unknown
// key or an invalid value names it, and lists the valid choices.
func ParseOptions(m map[string]string) (Options, error) {
	p := options.Read(OptionTable(), m)
	o := Options{
		Options: protocol.Options{
			Copies:          1,
			FollowerRead:    p.Bool("follower-read"),
			VisibleAppended: p.OneOf("visible", "replicated", "appended") == 1,
			Timeout:         p.Millis("replication.timeout.ms", 1, 3600000),
			Flush: [...]protocol.Flush{protocol.FlushAsync, protocol.FlushLeader, protocol.FlushSync}[p.OneOf("flush",
				"async", "leader", "sync")],
		},
		Log:           p.Log(),
		FlushInterval: p.FlushInterval(),
	}
	o.Groups = o.Log.Groups
	copies := p.Number("copies", 2, 1<<15)
	if p.OneOf("replication", "async", "sync") == 1 {
		o.Copies = copies
	} else if n, given := p.Given("copies"); given {
		p.Refuse("option copies=%s needs replication=sync: with replication=async acknowledgements wait only for the leader", n)
	}
	o.OnTimeout = [...]protocol.OnTimeout{protocol.Weak, protocol.Refuse, protocol.Degrade}[p.OneOf("on-timeout",
		"weak", "refuse", "degrade")]
	policy, _ := p.Given("on-timeout")
	if o.OnTimeout != protocol.Weak && o.Copies == 1 {
		p.Refuse("option on-timeout=%s needs replication=sync: with replication=async the leader waits for no followers", policy)
	}
	o.Values = p.Values()
	if o.Copies == 1 {
		delete(o.Values, "copies")
		delete(o.Values, "on-timeout")
	}
	return o, p.Err()
}

// Suit validates the options of the node self against the cluster's node list.
func (o Options) Suit(nodes []replication.Member, self int32) error {
	sizes, err := o.Log.Sizes(nodes)
	if err != nil {
		return err
	}
	for _, m := range nodes {
		if m.ID == self && sizes[m.Group] < o.Copies {
			return fmt.Errorf("option copies=%d: group %d has only %d nodes", o.Copies, m.Group, sizes[m.Group])
		}
	}
	return nil
}
