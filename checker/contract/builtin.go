package contract

import "github.com/assay-project/assay/checker"

// builtinSource is the document that describes the built-in rules. A target cites its own source
// with Rule.Named.
const builtinSource = "docs/go-target.md"

// The exemptions that the built-in rules grant. An exemption allows some anomalies under a
// condition. A node is damaged if a fault, such as a disk wipe, may have destroyed its data.
var (
	onlyReplicaDamaged = Definition{
		Name:      "generic/only-replica-damaged",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`OneCopy`: a node of the replication group is damaged",
		Reason:    "the only replica lost data on its disk",
		Source:    builtinSource,
	}
	requiredReplicasDamaged = Definition{
		Name:      "generic/required-replicas-damaged",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`Copies`: that many nodes are damaged before any of them has caught up",
		Reason:    "faults damaged as many replicas as an acknowledgement requires",
		Source:    builtinSource,
	}
	majorityDamaged = Definition{
		Name:      "generic/majority-damaged",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`Majority`: a majority of the nodes are damaged before any of them has caught up",
		Reason:    "a majority of the nodes were damaged",
		Source:    builtinSource,
	}
	wipedVoter = Definition{
		Name:      "generic/wiped-voter",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`WipedVoters`: any node is damaged",
		Reason:    "a node voted although it had lost entries that it had acknowledged",
		Source:    builtinSource,
	}
	failover = Definition{
		Name:      "generic/failover",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`OnFailover`: any fault, until every node knows the leader",
		Reason:    "the leader may have changed before a follower replicated the message",
		Source:    builtinSource,
	}
	failoverWithoutFault = Definition{
		Name:        "generic/failover-without-fault",
		Classes:     []checker.Class{checker.LostWrite},
		Condition:   "`OnFailover`: at any other time",
		Reason:      "no fault explains the loss, but a leader change would",
		Source:      builtinSource,
		Unspecified: true,
	}
	unreliableEnvironment = Definition{
		Name:    "generic/unreliable-environment",
		Classes: []checker.Class{checker.LostWrite, checker.Stall},
		Condition: "any guarantee: the environment reports that it may have destroyed durable data, as when it cannot " +
			"intercept `syncfs`. Only a node that lost power may stay down",
		Reason:      "the environment may have destroyed data that the system had synced",
		Source:      "docs/environments.md",
		Unspecified: true,
	}
)

// Exemptions returns the exemptions that this package's rules grant.
func Exemptions() []Definition {
	return []Definition{
		onlyReplicaDamaged, requiredReplicasDamaged, majorityDamaged, wipedVoter, failover, failoverWithoutFault,
		unreliableEnvironment,
	}
}
