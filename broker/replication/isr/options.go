package isr

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/assay-project/assay/broker/consensus"
	"github.com/assay-project/assay/broker/controller"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/options"
)

// Options are the parsed options of isr mode.
type Options struct {
	Values       map[string]string // all effective options, in the form that ParseOptions accepts
	Server       options.Server
	Partitions   int32 // default partition count
	Replicas     int   // default replication factor
	AutoCreate   bool  // create an unknown topic when a client asks for it
	Balance      bool  // enables periodic preferred leader elections
	SegmentBytes int64
	Defaults     controller.Defaults
	Kept         map[string]int64 // default retention limits, by topic setting name
	Closest      bool             // enables rack-aware fetching from followers
	Flush        bool             // replicas flush before they acknowledge
	Lag          time.Duration    // a follower that lags for this long is removed from the ISR
	Session      time.Duration    // a broker that sends no heartbeat for this long is fenced
	// Appended selects asynchronous replication: a record is acknowledged and visible to consumers
	// as soon as the leader has it.
	Appended bool
	// Timeout is how long a batch waits for the ISR before it gets a weak acknowledgment
	// (NOT_ENOUGH_REPLICAS_AFTER_APPEND). 0 disables weak acknowledgments.
	Timeout time.Duration

	CheckpointBytes int64 // see commitlog.Options.CheckedBytes
}

// The replica selector option and its values, which are Kafka's class names without the package.
const (
	selectorOption = "replica.selector.class"
	leaderSelector = "LeaderSelector"
	rackSelector   = "RackAwareReplicaSelector"
)

// flushNever is Kafka's default for flush.messages, which disables explicit flushes.
const flushNever = "9223372036854775807"

// OptionTable lists the broker options of isr mode. They use Kafka's names.
func OptionTable() []options.Option {
	ms := "100 to 3600000"
	return append(options.ServerTable(), []options.Option{
		{Name: "auto.create.topics.enable", Default: "true", Allowed: "true or false", Doc: "create a topic when a client asks for an unknown one"},
		{Name: "auto.leader.rebalance.enable", Default: "true", Allowed: "true or false", Doc: "every five minutes, " +
			"move leadership back to preferred replicas that are in the ISR"},
		{Name: "broker.session.timeout.ms", Default: "2000", Allowed: ms, Doc: "time without heartbeats after which a " +
			"broker is fenced"},
		options.Checkpoint(),
		{Name: "default.replication.factor", Default: "3", Allowed: "1 to 100", Doc: "replicas of a partition; at most one per node"},
		{Name: "eligible.leader.replicas.enable", Default: "false", Allowed: "true or false", Doc: "replicas that left the " +
			"ISR while it was below min.insync.replicas remain eligible as leaders (KIP-966)"},
		{Name: "flush.messages", Default: "1", Vendor: flushNever, Allowed: "1 or " + flushNever, Doc: "1: replicas flush " +
			"before they acknowledge; otherwise they acknowledge from the page cache"},
		{Name: "min.insync.replicas", Default: "2", Vendor: "1", Single: "1", Allowed: "1 to 100", Doc: "minimum ISR size; below it, " +
			"the high watermark does not advance and writes with acks=all are rejected"},
		{Name: "partitions", Default: "3", Allowed: fmt.Sprintf("1 to %d", partitions.MaxPartitions), Doc: "default number " +
			"of partitions per topic"},
		{Name: "replica.lag.time.max.ms", Default: "3000", Allowed: ms, Doc: "time after which a lagging follower is " +
			"removed from the ISR"},
		{Name: selectorOption, Default: leaderSelector, Allowed: leaderSelector + " or " + rackSelector, Doc: "RackAwareReplicaSelector: consumers fetch from an in-sync replica in their rack, which may be a follower (KIP-392)"},
		{Name: retentionBytes, Default: "-1", Allowed: "-1 to 9223372036854775807", Doc: "minimum bytes retained per " +
			"partition; topics can override it; -1: unlimited"},
		{Name: retentionMS, Default: "-1", Allowed: "-1 to 9223372036854", Doc: "age, by record timestamp, " +
			"after which messages are deleted; topics can override it; -1: unlimited"},
		{Name: "segment.bytes", Default: "67108864", Allowed: "4096 to 1073741824", Doc: "size in bytes at which a log " +
			"segment is rolled; a batch is never split"},
		{Name: "unclean.leader.election.enable", Default: "false", Allowed: "true or false", Doc: "elect an out-of-sync " +
			"replica if no in-sync replica is available"},
	}...)
}

// ParseOptions parses and validates options as given to `assay run --set`. An error names the
// unknown or invalid option and the allowed values.
func ParseOptions(m map[string]string) (Options, error) {
	p := options.Read(OptionTable(), m)
	return Options{
		Server:       p.Server(),
		Partitions:   int32(p.Number("partitions", 1, partitions.MaxPartitions)),
		Replicas:     p.Number("default.replication.factor", 1, 100),
		AutoCreate:   p.Bool("auto.create.topics.enable"),
		Balance:      p.Bool("auto.leader.rebalance.enable"),
		SegmentBytes: int64(p.Number("segment.bytes", 4<<10, 1<<30)),
		Defaults: controller.Defaults{
			MinISR: p.Number("min.insync.replicas", 1, 100), Unclean: p.Bool("unclean.leader.election.enable"),
			Eligible: p.Bool("eligible.leader.replicas.enable"),
		},
		Kept: map[string]int64{
			retentionBytes: int64(p.Number(retentionBytes, -1, math.MaxInt)),
			retentionMS:    int64(p.Number(retentionMS, -1, math.MaxInt64/1_000_000)),
		},
		Closest: p.OneOf(selectorOption, leaderSelector, rackSelector) == 1,
		Flush:   p.OneOf("flush.messages", flushNever, "1") == 1,
		Lag:     p.Millis("replica.lag.time.max.ms", 100, 3600000),
		Session: p.Millis("broker.session.timeout.ms", 100, 3600000),
		Values:  p.Values(),

		CheckpointBytes: p.Checkpoint(),
	}, p.Err()
}

// Suit validates a cluster's node list for isr mode.
func (o Options) Suit(nodes []replication.Member) error {
	if len(nodes) > consensus.MostMembers {
		return fmt.Errorf("%d nodes are too many for isr mode (want at most %d)", len(nodes), consensus.MostMembers)
	}
	if !slices.ContainsFunc(nodes, func(m replication.Member) bool { return !m.Controller }) {
		return fmt.Errorf("nodes: all %d are controllers (want at least one broker, without controller: true)", len(nodes))
	}
	for _, m := range nodes {
		if m.Group != 0 {
			return fmt.Errorf("nodes: node %d has group %d (want no group in isr mode)", m.ID, m.Group)
		}
	}
	return nil
}

// OfTopics returns the default topic settings that follow from the options.
func (o Options) OfTopics() map[string]string {
	v := map[string]string{
		controller.ConfigFlush:   flushNever,
		controller.ConfigMinISR:  strconv.Itoa(o.Defaults.MinISR),
		controller.ConfigUnclean: strconv.FormatBool(o.Defaults.Unclean),
		retentionBytes:           strconv.FormatInt(o.Kept[retentionBytes], 10),
		retentionMS:              strconv.FormatInt(o.Kept[retentionMS], 10),
	}
	if o.Flush {
		v[controller.ConfigFlush] = "1"
	}
	return v
}
