package reference

import (
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// This file says what --nemesis swarm draws from. Most configurations promise much, because one
// that promises little permits nearly everything.

// mostly returns one value so many times, and then the others.
func mostly(value string, times int, others ...string) []string {
	return append(slices.Repeat([]string{value}, times), others...)
}

// swarmValues returns the values of a mode's options, with those that all modes have.
func swarmValues(own map[string][]string) map[string][]string {
	values := map[string][]string{
		"auto.create.topics.enable": mostly("true", 3, "false"),
		optCheckpoint:               {"1", "1", "20000", "268435456", "268435456"},
		"groups":                    mostly("1", 5, "2"),
		optPartitions:               {"1", "2", "3", "3", "5", "8"},
		"retention.bytes":           mostly("-1", 7, "20000", "100000", "1000000"),
		"retention.ms":              mostly("-1", 8, "5000", "20000"),
		"segment.bytes":             {"4096", "10000", "30000", "100000", "1000000", "67108864"},
		optAcks:                     mostly("all", 14, ladder, "1"),
		optIdempotence:              mostly("true", 3, "false"),
		optResend:                   slices.Concat(mostly("some", 10, "none", "blind"), mostly("all", 8)),
		optRetries:                  mostly("0", 3, "3"),
	}
	maps.Copy(values, own)
	return values
}

// setup returns a setup that so many of 40 seeds have. options are written as name=value.
func setup(seeds, nodes int, options string) target.Setup {
	s := target.Setup{Share: float64(seeds) / 40, Nodes: nodes, Options: make(map[string]string)}
	for option := range strings.FieldsSeq(options) {
		name, value, _ := strings.Cut(option, "=")
		s.Options[name] = value
	}
	return s
}

// evenly returns a setup in which rare values meet each other.
func evenly(seeds int, options string) target.Setup {
	s := setup(seeds, 0, options)
	s.Evenly = true
	return s
}

// Clients that do more than send one batch to its leader. Requests have several partitions only if
// processes share a producer.
const realClients = "linger.ms=50 in-flight=5 partitions=3 retries=0 trims=true retention.ms=3600000"

// One partition gets everything, so that retention leaves it more batches than one part of an index
// has.
const oneLongLog = "partitions=1 topics=1 size=1-1024 retention.bytes=300000 segment.bytes=30000"

// All entries have one length, so logs that differ still have the same boundaries. Only their
// epochs and hashes tell them apart.
const alike = "size=100 batch=1 remake=never "

// Retention removes the segments, and the logs have to keep every message without them.
const compacted = "cleanup.policy=compact retention.bytes=100000 segment.bytes=30000 size=1-1024 batch=1-3 "

// Some messages are carried from one start of the log to the next, and through checkpoints.
const carried = compacted + "idle-partition=true partitions=3 checkpoint.bytes=20000 "

func swarmMasterSlave() map[string][]string {
	return swarmValues(map[string][]string{
		optCopies:                mostly("2", 3, "3"),
		"flush":                  mostly("sync", 4, "leader", "async", "async"),
		optFlushInterval:         mostly("500", 6, "50", "3000"),
		"follower-read":          mostly("true", 2, "false"),
		optOnTimeout:             mostly("weak", 2, "refuse", "degrade"),
		"replication":            mostly("sync", 4, "async"),
		"replication.timeout.ms": mostly("3000", 2, "1500", "500"),
		"visible":                mostly("replicated", 9, "appended"),
		optReadFrom:              mostly("leader", 2, "follower"),
		// With failover=controller:
		"all-ack":      mostly("true", 5, "false"),
		"min-in-sync":  mostly("2", 2, "1"),
		"unclean":      mostly("false", 9, "true"),
		optControllers: slices.Concat(mostly("0", 13, "5"), mostly("3", 6)),
	})
}

// Seeds get setups by their positions. A new one goes to the end, so that the seeds that are noted
// in ci/mutants keep theirs.
func setupsMasterSlave() []target.Setup {
	const controlled, two = "failover=controller ", "replication=sync copies=2 acks=all "
	return []target.Setup{
		setup(2, 3, controlled+"all-ack=true min-in-sync=2 unclean=false acks=all"),
		setup(2, 3, controlled+"all-ack=true min-in-sync=1 unclean=false acks=all"),
		evenly(2, controlled),
		// Only with a third node can a promote go on without a node that has the latest messages.
		setup(4, 3, two+"flush=sync"),
		setup(1, 3, alike+two+"flush=sync"),
		setup(2, 3, alike+two+"flush=async"),
		setup(3, 4, two+"groups=2"),
		setup(2, 2, two+"on-timeout=degrade retries=0"),
		setup(1, 2, two+"on-timeout=refuse"),
		setup(2, 3, two+"flush=sync "+realClients),
		setup(1, 3, controlled+"all-ack=true min-in-sync=2 unclean=false acks=all "+realClients),
		setup(1, 3, two+oneLongLog),
		setup(1, 3, two+"flush=async"),
		evenly(1, controlled+"resend=none"),
		evenly(2, ""),
		setup(2, 3, two+"flush=leader"),
		setup(1, 3, controlled+"retention.ms=20000"),
		// Here a majority is too few for a safe promote.
		setup(1, 3, "replication=async"),
		setup(1, 3, compacted+two),
		setup(1, 3, carried+two),
		// The others go on without a follower, and soon remove what it lacks.
		setup(2, 3, two+"flush=sync retention.bytes=20000 segment.bytes=10000"),
	}
}

func swarmDLedger() map[string][]string {
	return swarmValues(map[string][]string{
		"commit.ms":      mostly("20", 3, "1", "200"),
		"flush":          mostly("sync", 5, "async"),
		optFlushInterval: mostly("500", 6, "50", "3000"),
		"read":           {"quorum", "quorum", "lease", "lease", "local"},
	})
}

func setupsDLedger() []target.Setup {
	return []target.Setup{
		setup(2, 6, "groups=2"),
		// A long lease outlasts more faults.
		setup(3, 3, "read=lease heartbeat.ms=1000 election.ms=1000 lease.ms=1000"),
		// A leader waits 20 heartbeats for a follower before it removes what that lacks.
		setup(4, 3, "retention.bytes=20000 segment.bytes=10000 heartbeat.ms=250 election.ms=250 lease.ms=250"),
		setup(5, 3, "acks=all flush=sync topics=1 "+realClients),
		setup(1, 3, oneLongLog),
		setup(2, 3, "flush=async"),
		setup(1, 3, compacted),
		setup(2, 3, carried),
		// A lease must go by the shorter of the two times.
		setup(2, 3, "read=lease heartbeat.ms=250 election.ms=2000 lease.ms=250"),
	}
}

func swarmISR() map[string][]string {
	return swarmValues(map[string][]string{
		"auto.leader.rebalance.enable":   mostly("true", 3, "false"),
		optEligible:                      mostly("true", 1, "false"),
		"flush.messages":                 mostly("1", 3, neverFlush),
		"min.insync.replicas":            mostly("2", 7, "1", "1", "3"),
		optPartitions:                    {"1", "1", "2", "3"}, // much for each
		optControllers:                   slices.Concat(mostly("0", 15, "5"), mostly("3", 4)),
		"broker.session.timeout.ms":      mostly("2000", 2, "1000"),
		"replica.lag.time.max.ms":        mostly("1000", 2, "3000"),
		"retention.ms":                   mostly("-1", 7, "25000", "3600000", "3600000"), // timestamps are up to 20 s old
		"replica.selector.class":         mostly("RackAwareReplicaSelector", 2, "LeaderSelector"),
		optReadFrom:                      mostly("leader", 2, "follower"),
		"unclean.leader.election.enable": mostly("false", 19, "true"),
	})
}

func setupsISR() []target.Setup {
	const two = "min.insync.replicas=2 acks=all "
	const eligible = two + optEligible + "=true unclean.leader.election.enable=false "
	return []target.Setup{
		setup(4, 3, eligible+"controllers=0 flush.messages="+neverFlush),
		setup(4, 3, eligible+"controllers=3 flush.messages="+neverFlush),
		setup(2, 3, eligible+"controllers=3 flush.messages=1"),
		setup(2, 3, alike+two+"unclean.leader.election.enable=true"),
		setup(3, 3, two+realClients),
		setup(1, 3, two+oneLongLog),
		setup(2, 3, compacted+two),
	}
}

// Features implements harness.Featured.
func (c *changer) Features() []harness.Feature {
	o := c.settings.Effective()
	is := func(name string, values ...string) bool { return slices.Contains(values, o[name]) }
	var all []harness.Feature
	for feature, has := range map[harness.Feature]bool{
		harness.FeatureCheckpoints:   !is(optCheckpoint, "", "268435456"),
		harness.FeatureEligible:      is(optEligible, "true") && c.settings.shape.inSync > 1,
		harness.FeatureFollowerReads: c.settings.Client.ReadFollower,
		harness.FeatureLease:         is("read", "lease"),
		harness.FeatureRetention:     !is("retention.bytes", "-1") || !is("retention.ms", "-1", "3600000"),
		harness.FeatureTimeout:       is(optOnTimeout, "refuse", "degrade") || is("all-ack", "true"),
		harness.FeatureTrims:         is(optTrims, "true"),
		harness.FeatureUnclean:       is(optUnclean, "true") || is("unclean", "true"),
		harness.FeatureUnflushed:     is("flush", "async", "leader") || is("flush.messages", neverFlush),
	} {
		if has {
			all = append(all, feature)
		}
	}
	slices.Sort(all)
	return all
}
