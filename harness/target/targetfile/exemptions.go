package targetfile

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/internal/exempt"
)

const guaranteeSource = "the guarantee in the target file"

// The exemptions from the guarantee. Each names the anomaly classes that do not count as violations
// under a condition. Unspecified means that the anomaly is neither clearly allowed nor clearly
// forbidden.
var (
	leaderLostData = contract.Definition{
		Name:      "target-file/leader-damaged",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`leader`: the leader's replica is destroyed",
		Reason:    "the leader lost data on its disk",
		Source:    guaranteeSource,
	}
	replicasDamaged = contract.Definition{
		Name:    "target-file/required-replicas-damaged",
		Classes: []checker.Class{checker.LostWrite},
		Condition: "`async`, `majority`, `all` and counts: as many replicas as an acknowledgement requires are destroyed " +
			"before any has caught up",
		Reason: "faults damaged as many replicas as an acknowledgement requires",
		Source: guaranteeSource,
	}
	laggingVoter           = exempt.LaggingVoterDefinition("target-file/lagging-voter", "`majority`, and counts with elections", guaranteeSource)
	laggingReplicaPromoted = contract.Definition{
		Name:      "target-file/forced-promotion",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "a promotion is forced. If all replicas must acknowledge, only that of a damaged node or an observer",
		Reason:    "a lagging replica was promoted",
		Source:    guaranteeSource,
		Mechanism: contract.UncleanElection,
	}
	asyncFailover = contract.Definition{
		Name:      "target-file/async-failover",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`async`: more than one broker, and any fault",
		Reason:    "the leader may have changed before a follower replicated the message",
		Source:    guaranteeSource,
		Mechanism: contract.Failover,
	}
	failoverWithoutFault = contract.Definition{
		Name:        "target-file/failover-without-fault",
		Classes:     []checker.Class{checker.LostWrite},
		Condition:   "`async`: more than one broker, and no fault",
		Reason:      "no fault explains the loss, but a leader change would",
		Source:      guaranteeSource,
		Mechanism:   contract.Failover,
		Unspecified: true,
	}
	storeDamaged = contract.Definition{
		Name:      "target-file/store-damaged",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`auxiliary`: an auxiliary node's data is destroyed",
		Reason:    "the only replica lost data on its disk",
		Source:    guaranteeSource,
	}
	auxiliaryDamaged = contract.Definition{
		Name:        "target-file/auxiliary-damaged",
		Classes:     []checker.Class{checker.LostWrite},
		Condition:   "any guarantee but `auxiliary`: an auxiliary node is wiped or corrupted",
		Reason:      "an auxiliary node lost data, and the file does not say whether messages depend on it",
		Source:      guaranteeSource,
		Unspecified: true,
	}
	needsReplacement = contract.Definition{
		Name:    "target-file/node-needs-replacement",
		Classes: []checker.Class{checker.Stall},
		Condition: "a node is wiped or corrupted. With `majority` or a count, the brokers must stay available while enough " +
			"are intact to write and to elect a leader. Without elections, the leader must be among them",
		Reason: "an operator may have to replace a node whose disk is empty or corrupt",
		Source: guaranteeSource,
	}
	stepFailed = contract.Definition{
		Name:        "target-file/step-failed",
		Classes:     []checker.Class{checker.Stall},
		Condition:   "`format`, `rejoin`, `Setup` or `Promote` keeps failing on a node that has not recovered",
		Reason:      "a step of the target file or its client keeps failing, and may be wrong",
		Source:      guaranteeSource,
		Unspecified: true,
	}
	incompleteWrite = contract.Definition{
		Name:    "target-file/incomplete-write",
		Classes: []checker.Class{checker.Stall},
		Condition: "a power loss drops data, or a disk is full or failing. With `flushed` or `restarts-after`, only the latter. " +
			"With `flushed`, the node must start again. The other brokers must stay available as for `node-needs-replacement`",
		Reason:      "the guarantee does not say whether a node recovers from an incomplete write",
		Source:      guaranteeSource,
		Unspecified: true,
	}
)

// Exemptions returns the exemptions of all guarantees that a file can name.
func Exemptions() []contract.Definition {
	return []contract.Definition{
		leaderLostData, replicasDamaged, laggingVoter, laggingReplicaPromoted, asyncFailover, failoverWithoutFault,
		storeDamaged, auxiliaryDamaged, needsReplacement, incompleteWrite, stepFailed,
	}
}
