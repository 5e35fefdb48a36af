package contract

import "github.com/assay-project/assay/checker"

// builtinLoss completes an exemption for lost writes, with the document that describes the built-in
// rules as its source. A target cites its own source with Rule.Named.
func builtinLoss(d Definition) Definition {
	d.Classes, d.Source = []checker.Class{checker.LostWrite}, "examples/extensions/target.md"
	return d
}

// The exemptions that the built-in rules grant. An exemption allows some anomalies under a
// condition. A node is damaged if a fault, such as a disk wipe, may have destroyed its data.
var (
	onlyReplicaDamaged = builtinLoss(Definition{
		Name:      "generic/only-replica-damaged",
		Condition: "`OneCopy`: a node of the replication group is damaged",
		Reason:    "the only replica lost data on its disk",
	})
	requiredReplicasDamaged = builtinLoss(Definition{
		Name:      "generic/required-replicas-damaged",
		Condition: "`Copies`: that many nodes are damaged before any of them has caught up",
		Reason:    "faults damaged as many replicas as an acknowledgement requires",
	})
	majorityDamaged = builtinLoss(Definition{
		Name:      "generic/majority-damaged",
		Condition: "`Majority`: a majority of the nodes are damaged before any of them has caught up",
		Reason:    "a majority of the nodes were damaged",
	})
	wipedVoter = builtinLoss(Definition{
		Name:      "generic/wiped-voter",
		Condition: "`WipedVoters`: any node is damaged",
		Reason:    "a node voted although it had lost entries that it had acknowledged",
	})
	failover = builtinLoss(Definition{
		Name:      "generic/failover",
		Condition: "`OnFailover`: any fault, until every node knows the leader",
		Reason:    "the leader may have changed before a follower replicated the message",
	})
	failoverWithoutFault = builtinLoss(Definition{
		Name:        "generic/failover-without-fault",
		Condition:   "`OnFailover`: at any other time",
		Reason:      "no fault explains the loss, but a leader change would",
		Unspecified: true,
	})
	noCleanShutdown = builtinLoss(Definition{
		Name:      "generic/no-clean-shutdown",
		Condition: "`Buffered`, or a target file's `-buffered`: nodes crash whose power loss would allow the loss",
		Reason:    "messages survive only a clean shutdown, and a node crashed",
	})
	uncommittedAfterRestart = Definition{
		Name:    "generic/uncommitted-after-restart",
		Classes: []checker.Class{checker.RolledBackRead},
		Condition: "`UncommittedAfterRestart`, or a target file's `reads: uncommitted-after-restart`: the leader restarts, and " +
			"another node then replaces it. Only for unacknowledged writes from before the restart, first read from that node after it",
		Reason:    "the leader restarted, and then served writes that it had not replicated",
		Source:    "https://www.postgresql.org/docs/current/warm-standby.html",
		Mechanism: Failover,
	}
	unreliableEnvironment = Definition{
		Name:    "generic/unreliable-environment",
		Classes: []checker.Class{checker.LostWrite, checker.Stall},
		Condition: "any guarantee: the environment reports that it may have destroyed durable data, as when it cannot " +
			"intercept `syncfs`. Only a node that lost power may stay down",
		Reason:      "the environment may have destroyed data that the system had synced",
		Source:      "internal/nodes/powerfs/README.md",
		Unspecified: true,
	}
)

// Exemptions returns the exemptions that this package's rules grant.
func Exemptions() []Definition {
	return []Definition{
		onlyReplicaDamaged, requiredReplicasDamaged, majorityDamaged, wipedVoter, failover, failoverWithoutFault,
		noCleanShutdown, uncommittedAfterRestart, unreliableEnvironment,
	}
}
