package reference

import (
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// This file supports swarm testing (--nemesis swarm), in which each run's seed selects a random
// configuration. A setup fixes a combination of options that would rarely occur by chance. The
// choices favor configurations with strong guarantees, because weak ones allow almost every
// anomaly.

// weighted returns a list to choose from at random, in which value is repeated: weighted("a", 2,
// "b") is [a a b].
func weighted(value string, weight int, others ...string) []string {
	return append(slices.Repeat([]string{value}, weight), others...)
}

// withCommonSwarmValues merges a mode's option values with those that all modes share.
func withCommonSwarmValues(modeValues map[string][]string) map[string][]string {
	values := map[string][]string{
		"auto.create.topics.enable": weighted("true", 3, "false"),
		optCheckpoint:               {"1", "1", "20000", "268435456", "268435456"},
		"groups":                    weighted("1", 5, "2"),
		optPartitions:               {"1", "2", "3", "3", "5", "8"},
		"retention.bytes":           weighted("-1", 7, "20000", "100000", "1000000"),
		"retention.ms":              weighted("-1", 8, "5000", "20000"),
		"segment.bytes":             {"4096", "10000", "30000", "100000", "1000000", "67108864"},
		optAcks:                     weighted("all", 14, acksLadder, "1"),
		optIdempotence:              weighted("true", 3, "false"),
		optResend:                   slices.Concat(weighted("some", 10, "none", "blind"), weighted("all", 8)),
		optRetries:                  weighted("0", 3, "3"),
	}
	maps.Copy(values, modeValues)
	return values
}

// setup returns a setup that is used by the given number of seeds out of every 40. options is a
// space-separated list of name=value pairs.
func setup(seeds, nodes int, options string) target.Setup {
	s := target.Setup{Share: float64(seeds) / 40, Nodes: nodes, Options: make(map[string]string)}
	for option := range strings.FieldsSeq(options) {
		name, value, _ := strings.Cut(option, "=")
		s.Options[name] = value
	}
	return s
}

// uniformSetup returns a setup whose other options are chosen uniformly, so that rare values are
// combined.
func uniformSetup(seeds int, options string) target.Setup {
	s := setup(seeds, 0, options)
	s.Evenly = true
	return s
}

// realisticClients makes clients linger, pipeline their requests and call DeleteRecords. A request
// has several partitions only if processes share a producer.
const realisticClients = "linger.ms=50 in-flight=5 partitions=3 retries=0 trims=true retention.ms=3600000"

// singleLongLog sends all messages to one partition, so that it retains more batches than fit in
// one chunk of an index.
const singleLongLog = "partitions=1 topics=1 size=1-1024 retention.bytes=300000 segment.bytes=30000"

// equalSizeEntries gives all entries the same length, so divergent logs still have the same entry
// boundaries. Only epochs and hashes distinguish them.
const equalSizeEntries = "size=100 batch=1 remake=never "

// With compactedTopics, retention deletes old segments, but compaction must preserve every message
// in them.
const compactedTopics = "cleanup.policy=compact retention.bytes=100000 segment.bytes=30000 size=1-1024 batch=1-3 "

// With compactedIdlePartition, some messages must survive repeated advances of the log start, and
// checkpoints.
const compactedIdlePartition = compactedTopics + "idle-partition=true partitions=3 checkpoint.bytes=20000 "

func swarmMasterSlave() map[string][]string {
	return withCommonSwarmValues(map[string][]string{
		optCopies:                weighted("2", 3, "3"),
		"flush":                  weighted("sync", 4, "leader", "async", "async"),
		optFlushInterval:         weighted("500", 6, "50", "3000"),
		"follower-read":          weighted("true", 2, "false"),
		optOnTimeout:             weighted("weak", 2, "refuse", "degrade"),
		"replication":            weighted("sync", 4, "async"),
		"replication.timeout.ms": weighted("3000", 2, "1500", "500"),
		"visible":                weighted("replicated", 9, "appended"),
		optReadFrom:              weighted("leader", 2, "follower"),
		// With failover=controller:
		"all-ack":      weighted("true", 5, "false"),
		"min-in-sync":  weighted("2", 2, "1"),
		"unclean":      weighted("false", 9, "true"),
		optControllers: slices.Concat(weighted("0", 13, "5"), weighted("3", 6)),
	})
}

// setupsMasterSlave returns the setups of master-slave mode. Seeds map to setups by position.
// Add new setups at the end, so that the seeds recorded in ci/mutants keep theirs.
func setupsMasterSlave() []target.Setup {
	const withController, twoReplicas = "failover=controller ", "replication=sync copies=2 acks=all "
	return []target.Setup{
		setup(2, 3, withController+"all-ack=true min-in-sync=2 unclean=false acks=all"),
		setup(2, 3, withController+"all-ack=true min-in-sync=1 unclean=false acks=all"),
		uniformSetup(2, withController),
		// With three nodes, a promotion can proceed while a node with the latest messages is
		// unreachable.
		setup(4, 3, twoReplicas+"flush=sync preset=durable"),
		setup(1, 3, equalSizeEntries+twoReplicas+"flush=sync"),
		setup(2, 3, equalSizeEntries+twoReplicas+"flush=async"),
		setup(3, 4, twoReplicas+"groups=2"),
		setup(2, 2, twoReplicas+"on-timeout=degrade retries=0"),
		setup(1, 2, twoReplicas+"on-timeout=refuse"),
		setup(2, 3, twoReplicas+"flush=sync "+realisticClients),
		setup(1, 3, withController+"all-ack=true min-in-sync=2 unclean=false acks=all "+realisticClients),
		setup(1, 3, twoReplicas+singleLongLog),
		setup(1, 3, twoReplicas+"flush=async"),
		uniformSetup(1, withController+"resend=none"),
		uniformSetup(2, ""),
		setup(2, 3, twoReplicas+"flush=leader"),
		setup(1, 3, withController+"retention.ms=20000"),
		// With asynchronous replication, a majority is not enough for a safe promotion.
		setup(1, 3, "replication=async"),
		setup(1, 3, compactedTopics+twoReplicas),
		setup(1, 3, compactedIdlePartition+twoReplicas),
		// While a follower is down, retention soon deletes the records that it needs to catch up.
		setup(2, 3, twoReplicas+"flush=sync retention.bytes=20000 segment.bytes=10000"),
		setup(4, 0, ""), // ci/mutants has recorded these seeds without a setup
		setup(1, 0, "preset=vendor"),
	}
}

func swarmDLedger() map[string][]string {
	return withCommonSwarmValues(map[string][]string{
		"commit.ms":      weighted("20", 3, "1", "200"),
		"flush":          weighted("sync", 5, "async"),
		optFlushInterval: weighted("500", 6, "50", "3000"),
		"read":           {"quorum", "quorum", "lease", "lease", "local"},
	})
}

func setupsDLedger() []target.Setup {
	return []target.Setup{
		setup(2, 6, "groups=2"),
		// A long lease outlasts more faults.
		setup(3, 3, "read=lease heartbeat.ms=1000 election.ms=1000 lease.ms=1000"),
		// A leader waits 20 heartbeats for a follower before it deletes entries that the follower
		// still needs.
		setup(4, 3, "retention.bytes=20000 segment.bytes=10000 heartbeat.ms=250 election.ms=250 lease.ms=250"),
		setup(5, 3, "acks=all flush=sync topics=1 "+realisticClients),
		setup(1, 3, singleLongLog),
		setup(2, 3, "flush=async"),
		setup(1, 3, compactedTopics),
		setup(2, 3, compactedIdlePartition),
		// The lease must be bounded by the shorter of the heartbeat and election timeouts.
		setup(2, 3, "read=lease heartbeat.ms=250 election.ms=2000 lease.ms=250"),
		setup(2, 0, ""), // ci/mutants has recorded these seeds without a setup
		setup(1, 0, "preset=durable"),
		setup(1, 0, "preset=vendor"),
	}
}

func swarmISR() map[string][]string {
	return withCommonSwarmValues(map[string][]string{
		"auto.leader.rebalance.enable":   weighted("true", 3, "false"),
		optEligible:                      weighted("true", 1, "false"),
		"flush.messages":                 weighted("1", 3, neverFlush),
		"min.insync.replicas":            weighted("2", 7, "1", "1", "3"),
		optPartitions:                    {"1", "1", "2", "3"}, // few partitions, so that each gets many messages
		optControllers:                   slices.Concat(weighted("0", 15, "5"), weighted("3", 4)),
		"broker.session.timeout.ms":      weighted("2000", 2, "1000"),
		"replica.lag.time.max.ms":        weighted("1000", 2, "3000"),
		"retention.ms":                   weighted("-1", 7, "25000", "3600000", "3600000"), // timestamps are up to 20 s old
		"replica.selector.class":         weighted("RackAwareReplicaSelector", 2, "LeaderSelector"),
		optReadFrom:                      weighted("leader", 2, "follower"),
		"unclean.leader.election.enable": weighted("false", 19, "true"),
	})
}

func setupsISR() []target.Setup {
	const twoReplicas = "min.insync.replicas=2 acks=all "
	const eligible = twoReplicas + optEligible + "=true unclean.leader.election.enable=false "
	return []target.Setup{
		setup(4, 3, eligible+"controllers=0 flush.messages="+neverFlush),
		setup(4, 3, eligible+"controllers=3 flush.messages="+neverFlush),
		setup(2, 3, eligible+"controllers=3 flush.messages=1"),
		setup(2, 3, equalSizeEntries+twoReplicas+"unclean.leader.election.enable=true"),
		setup(3, 3, twoReplicas+realisticClients),
		setup(1, 3, twoReplicas+singleLongLog),
		setup(2, 3, compactedTopics+twoReplicas),
		setup(1, 0, "preset=durable"),
		setup(1, 0, "preset=vendor"),
	}
}

// Features lists the optional broker behaviors that the configuration enables, such as retention or
// lease reads. It implements harness.FeatureReporter.
func (t *topicAdmin) Features() []harness.Feature {
	o := t.settings.Effective()
	optionIs := func(name string, values ...string) bool { return slices.Contains(values, o[name]) }
	var all []harness.Feature
	for feature, enabled := range map[harness.Feature]bool{
		harness.FeatureCheckpoints:   !optionIs(optCheckpoint, "", "268435456"),
		harness.FeatureEligible:      optionIs(optEligible, "true") && t.settings.topology.minISR > 1,
		harness.FeatureFollowerReads: t.settings.Client.ReadFollower,
		harness.FeatureLease:         optionIs("read", "lease"),
		harness.FeatureRetention:     !optionIs("retention.bytes", "-1") || !optionIs("retention.ms", "-1", "3600000"),
		harness.FeatureTimeout:       optionIs(optOnTimeout, "refuse", "degrade") || optionIs("all-ack", "true"),
		harness.FeatureTrims:         optionIs(optTrims, "true"),
		harness.FeatureUnclean:       optionIs(optUnclean, "true") || optionIs("unclean", "true"),
		harness.FeatureUnflushed:     optionIs("flush", "async", "leader") || optionIs("flush.messages", neverFlush),
	} {
		if enabled {
			all = append(all, feature)
		}
	}
	slices.Sort(all)
	return all
}
