package kafka

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/internal/exempt"
)

const (
	replicationDocs = "https://kafka.apache.org/documentation/#replication"
	acksDocs        = "https://kafka.apache.org/documentation/#producerconfigs_acks"
	kip966          = "KIP-966: Eligible Leader Replicas"
	kip856          = "KIP-856: KRaft Disk Failure Recovery"
)

// The exemptions from Kafka's guarantee. Each names the anomaly classes that do not count as
// violations under a condition. Unspecified means that the anomaly is neither clearly allowed nor
// clearly forbidden.
var (
	acksOneFailover = contract.Definition{
		Name:      "kafka/acks-1-failover",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`acks=1` or `0`, more than one replica, and any fault",
		Reason:    "the leader may have changed before a follower replicated the message",
		Source:    acksDocs,
		Mechanism: contract.Failover,
	}
	failoverWithoutFault = contract.Definition{
		Name:        "kafka/failover-without-fault",
		Classes:     []checker.Class{checker.LostWrite},
		Condition:   "`acks=1` or `0`, more than one replica, and no fault",
		Reason:      "no fault explains the loss, but a leader change would",
		Source:      acksDocs,
		Mechanism:   contract.Failover,
		Unspecified: true,
	}
	uncleanElection = contract.Definition{
		Name:    "kafka/unclean-election",
		Classes: []checker.Class{checker.LostWrite},
		Condition: "`unclean.leader.election.enable=true` and any fault, unless every leader was observed to come from " +
			"the ISR. Unspecified without a fault",
		Reason:    "with unclean.leader.election.enable, an out-of-sync replica may become leader",
		Source:    replicationDocs,
		Mechanism: contract.UncleanElection,
	}
	lastReplicaStanding = contract.Definition{
		Name:    "kafka/last-replica-standing",
		Classes: []checker.Class{checker.LostWrite},
		Condition: "a broker is wiped, corrupted, or loses power without `flush.messages=1`, and no intact replica was " +
			"observed in the ISR. With eligible leader replicas, `min.insync.replicas` brokers must have crashed. " +
			"After a power loss, another must also have restarted before the broker was seen to lead." +
			" Unspecified unless an observation or another fault suggests that it was the last in-sync replica",
		Reason: "the last in-sync replica may have lost acknowledged messages",
		Source: kip966,
	}
	unconfirmedShutdown = contract.Definition{
		Name:    "kafka/unconfirmed-shutdown",
		Classes: []checker.Class{checker.LostWrite},
		Condition: "as for `kafka/last-replica-standing`, but too few brokers are known to have crashed. The others were " +
			"stopped with SIGTERM, and may not have shut down cleanly: each was down for 10 s or more, or was still " +
			"recovering from an earlier fault",
		Reason: "the last in-sync replica may have lost acknowledged messages, and it is unknown whether an eligible " +
			"leader replica completed its clean shutdown",
		Source:      kip966,
		Unspecified: true,
	}
	isrWiped = contract.Definition{
		Name:    "kafka/isr-wiped",
		Classes: []checker.Class{checker.Stall},
		Condition: "unclean elections are off, and every member of a partition's last observed ISR is wiped: while that " +
			"partition is observed without a leader. With eligible leader replicas, `min.insync.replicas` brokers must have crashed",
		Reason: "a partition may stay offline when all its in-sync replicas have lost their data",
		Source: replicationDocs,
	}
	controllerQuorumWiped = contract.Definition{
		Name:      "kafka/controller-quorum-wiped",
		Classes:   []checker.Class{checker.LostWrite, checker.Unseen, checker.Stall, checker.ReplicaDivergence},
		Condition: "a majority of the controllers are wiped before any of them has caught up: " + exempt.LossesUntilRecovery,
		Reason:    "a majority of the controllers lost their disks",
		Source:    kip856,
		Mechanism: contract.LostDisk,
	}
	wipedControllerVoted = contract.Definition{
		Name:        "kafka/wiped-controller-voted",
		Classes:     []checker.Class{checker.LostWrite, checker.Unseen, checker.Stall, checker.ReplicaDivergence},
		Condition:   "a controller is wiped around another fault on a controller: " + exempt.LossesUntilRecovery,
		Reason:      "a controller voted although it had lost its disk",
		Source:      kip856,
		Mechanism:   contract.LostDisk,
		Unspecified: true,
	}
	failedLogDir = contract.Definition{
		Name:      "kafka/failed-log-dir",
		Classes:   []checker.Class{checker.Stall},
		Condition: "a disk is full or failing: until it is healthy again",
		Reason:    "a node exits when it cannot write to its disk",
		Source:    "Kafka's LogManager.handleLogDirFailure",
	}
	corruptLog = contract.Definition{
		Name: "kafka/corrupt-log",
		Classes: []checker.Class{
			checker.LostWrite, checker.Unseen, checker.Duplicate, checker.Phantom, checker.InconsistentOffsets,
			checker.NonmonotonicPoll, checker.PollSkip, checker.RolledBackRead, checker.WrongListOffset,
			checker.ReplicaDivergence, checker.WeakAckLie, checker.Stall, checker.SkippedMessage,
			checker.PhantomOffset,
		},
		Condition:   "a node's log is corrupted: " + exempt.LossesUntilRecovery,
		Reason:      "a broker does not check or repair its log while it runs",
		Source:      "Kafka's LogLoader and LogSegment.recover",
		Mechanism:   contract.Corruption,
		Unspecified: true,
	}
	retryWithoutIdempotence = contract.Definition{
		Name:      "kafka/retry-without-idempotence",
		Classes:   []checker.Class{checker.Duplicate, checker.NonmonotonicSend},
		Condition: "`retries` above 0 without idempotence",
		Reason:    "without idempotence a retry is stored again, possibly after later messages",
		Source:    "Kafka's ProducerConfig: retries and enable.idempotence",
	}
)

func exemptions() []contract.Definition {
	return []contract.Definition{
		acksOneFailover, failoverWithoutFault, uncleanElection, lastReplicaStanding, unconfirmedShutdown, isrWiped,
		controllerQuorumWiped, wipedControllerVoted, failedLogDir, corruptLog, retryWithoutIdempotence,
	}
}
