package defaults

import (
	"slices"

	"github.com/assay-project/assay/checker"
)

// The target files in testdata.
const (
	oneNode      = "one-node"
	threeNodes   = "three-nodes"
	declaresExit = "three-nodes-exits"

	queue          = "queue" // the prefix of the following
	fifoQueue      = "queue-fifo"
	singleConsumer = "queue-single-consumer"
	slowRedelivery = "queue-slow-redelivery"
	bufferedQueue  = "queue-buffered"
	behindScript   = "queue-buffered-script"
)

const tornFirstStart = "swarm/crash@first-start@tear=header"

const writeAfterFailedSync = "swarm/write-after-failed-sync"

// row is one test. testdata/server/variants.go describes the variants.
type row struct {
	target, variant string
	classes         []checker.Class // a bug must cause an anomaly of one of these; nil for a correct server
	nemesis         string          // replaces the standard test, for a bug that needs another episode
	withoutStatus   bool            // the client has no Status
	inDocker        bool            // the row runs in Docker too
}

func (r row) name() string {
	switch {
	case r.withoutStatus:
		return r.target + "/" + r.variant + "-without-status"
	case r.nemesis == writeAfterFailedSync:
		return r.target + "/" + r.variant + "-after-failed-sync"
	}
	return r.target + "/" + r.variant
}

func correctRows() []row {
	rows := []row{
		{target: threeNodes, variant: "forwards"},
		{target: threeNodes, variant: "stays-leader"},
		{target: declaresExit, variant: "exits-when-deposed"},

		{target: queue, variant: "plain"},
		{target: queue, variant: "lifo"}, // this file promises no order
		{target: queue, variant: "rejects-at-limit"},
		{target: queue, variant: "unconfirmed-acks"},
		{target: queue, variant: "silent"},
		{target: fifoQueue, variant: "plain"}, // it requeues at the head
		{target: fifoQueue, variant: "requeues-at-tail"},
		{target: singleConsumer, variant: "displaces-consumer"},
		{target: slowRedelivery, variant: "slow-redelivery"},
		{target: bufferedQueue, variant: "flushes-at-shutdown"},
		{target: behindScript, variant: "flushes-at-shutdown"},
		{target: oneNode, variant: "repairs-header", nemesis: tornFirstStart},
		{target: threeNodes, variant: "plain", nemesis: writeAfterFailedSync},
	}
	for _, target := range []string{oneNode, threeNodes} {
		rows = append(rows, row{target: target, variant: "plain", withoutStatus: true})
		for _, variant := range []string{
			"plain", "encrypted", "preallocated", "dsync", "small-writes", "aligned", "manifest", "lingers",
			"slow-start", "read-only",
		} {
			rows = append(rows, row{target: target, variant: variant})
		}
	}
	return rows
}

// bugRows accepts several classes for most bugs, because the symptom depends on the workload and on timing.
func bugRows() []row {
	var (
		lost       = []checker.Class{checker.LostWrite}
		unsafeAck  = []checker.Class{checker.EarlyAck, checker.LostWrite}
		stale      = []checker.Class{checker.StaleRead, checker.Nonlinearizable}
		wrongValue = slices.Concat(stale, lost)
		rolledBack = slices.Concat(wrongValue, []checker.Class{checker.RolledBackRead, checker.InconsistentOffsets})
		diverged   = slices.Concat(rolledBack, []checker.Class{checker.Invariant})
		reordered  = []checker.Class{checker.NonmonotonicSend}
		crashed    = []checker.Class{checker.Invariant}
		down       = []checker.Class{checker.Invariant, checker.Stall}
	)
	return []row{
		// Syncs.
		{target: oneNode, variant: "no-sync", classes: unsafeAck, inDocker: true},
		{target: oneNode, variant: "syncs-wrong-file", classes: unsafeAck},
		{target: oneNode, variant: "no-directory-sync", classes: lost},
		{target: oneNode, variant: "no-flush", classes: unsafeAck},
		{target: oneNode, variant: "rate-limited-sync", classes: unsafeAck},
		{target: oneNode, variant: "ack-before-sync", classes: unsafeAck},
		{target: oneNode, variant: "late-group-commit", classes: unsafeAck},
		{target: oneNode, variant: "ignores-failed-sync", classes: unsafeAck, inDocker: true},
		{target: oneNode, variant: "retries-failed-sync", classes: unsafeAck},

		// Recovery.
		{target: oneNode, variant: "starts-empty", classes: lost, inDocker: true},
		{target: oneNode, variant: "replays-twice", classes: []checker.Class{checker.Duplicate}},
		{target: oneNode, variant: "drops-last-record", classes: lost},
		{target: oneNode, variant: "rejects-torn-tail", classes: down},
		{target: oneNode, variant: "trusts-header", classes: down, nemesis: "swarm/crash-steps"},
		{target: threeNodes, variant: "trusts-page-cache", classes: slices.Concat(lost, down), nemesis: writeAfterFailedSync},
		{target: oneNode, variant: "replay-skips-cas", classes: wrongValue},

		// Replication and elections.
		{target: threeNodes, variant: "ack-before-majority", classes: unsafeAck},
		{target: threeNodes, variant: "leader-no-sync", classes: unsafeAck},
		{target: threeNodes, variant: "follower-no-sync", classes: unsafeAck, inDocker: true},
		{target: threeNodes, variant: "follower-ack-before-sync", classes: unsafeAck},
		{target: threeNodes, variant: "ack-by-index", classes: slices.Concat(unsafeAck, rolledBack)},
		{target: threeNodes, variant: "no-log-matching", classes: rolledBack},
		{target: threeNodes, variant: "votes-for-stale-log", classes: lost},
		{target: threeNodes, variant: "forgets-term", classes: diverged},

		// Reads and compare-and-set.
		{target: threeNodes, variant: "deposed-leader-reads", classes: stale, inDocker: true},
		{target: threeNodes, variant: "deposed-leader-reads", classes: stale, withoutStatus: true},
		{target: threeNodes, variant: "long-lease", classes: stale},
		{target: threeNodes, variant: "follower-reads", classes: stale},
		{target: threeNodes, variant: "new-leader-reads", classes: wrongValue},
		{target: oneNode, variant: "dirty-reads", classes: rolledBack},
		{target: oneNode, variant: "stale-cache", classes: wrongValue},
		{target: oneNode, variant: "cas-always-swaps", classes: wrongValue},
		{target: oneNode, variant: "cas-race", classes: wrongValue},

		// Hangs and crashes.
		{target: oneNode, variant: "deadlock", classes: []checker.Class{checker.Stall}},
		{target: oneNode, variant: "segfault-on-disk-error", classes: crashed},
		{target: declaresExit, variant: "panics-when-deposed", classes: crashed},

		// Queues.
		{target: queue, variant: "ack-before-sync", classes: unsafeAck},
		{target: queue, variant: "drops-at-limit", classes: lost, inDocker: true},
		{target: queue, variant: "drops-while-offline", classes: lost},
		{target: singleConsumer, variant: "drops-while-offline", classes: lost},
		{target: queue, variant: "removes-on-delivery", classes: lost},
		{target: queue, variant: "never-requeues", classes: lost},
		{target: queue, variant: "truncates-large", classes: []checker.Class{checker.LostWrite, checker.Phantom}},
		{target: queue, variant: "loses-large", classes: lost},
		{target: queue, variant: "confirms-before-sync", classes: []checker.Class{checker.Duplicate, checker.EarlyAck}},
		{target: queue, variant: "stalls-delivery", classes: []checker.Class{checker.Stall}},
		{target: queue, variant: "holds-for-dead-consumer", classes: lost},
		{target: queue, variant: "silent-hangs", classes: []checker.Class{checker.Stall}},
		{target: queue, variant: "silent-recovers-nothing", classes: lost},
		{target: fifoQueue, variant: "recovers-reversed", classes: reordered},
		{target: fifoQueue, variant: "recovers-shuffled", classes: reordered},
		{target: fifoQueue, variant: "recovers-tail-first", classes: reordered},
		{target: fifoQueue, variant: "lifo", classes: reordered},
		{target: singleConsumer, variant: "lifo", classes: reordered},
		{target: bufferedQueue, variant: "no-flush", classes: lost},
	}
}
