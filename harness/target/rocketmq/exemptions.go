package rocketmq

import (
	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/harness/target/internal/exempt"
)

const (
	quorumDocs               = "https://github.com/apache/rocketmq/blob/develop/docs/en/QuorumACK.md"
	controllerDocs           = "https://github.com/apache/rocketmq/blob/develop/docs/en/controller/deploy.md"
	storeDocs                = "https://github.com/apache/rocketmq/blob/develop/docs/en/Design_Store.md"
	visibilitySource         = "RocketMQ's CommitLog.getConfirmOffset"
	dledgerSource            = "DLedger's DLedgerMmapFileStore"
	reasonUndocumentedDamage = "RocketMQ does not specify its behaviour after a node loses data that it acknowledged"
	reasonUndocumentedDisk   = "RocketMQ does not specify its behaviour with a corrupt, failing or full disk"
)

// The exemptions from the guarantee. Each names the anomaly classes that do not count as violations
// under a condition. Unspecified means that the anomaly is neither clearly allowed nor clearly
// forbidden.
var (
	masterLostLog = contract.Definition{
		Name:    "rocketmq/master-lost-log",
		Classes: []checker.Class{checker.LostWrite},
		Condition: "`master-slave`: the master is wiped, corrupted, or loses power without `SYNC_FLUSH`, and restarts as" +
			" master",
		Reason: "the master restarted without part of its log, and does not recover it from its slaves",
		Source: "RocketMQ's CommitLog.recoverAbnormally and DefaultHAClient",
	}
	unflushedRead = contract.Definition{
		Name:    "rocketmq/unflushed-read",
		Classes: []checker.Class{checker.RolledBackRead},
		Condition: "`master-slave`: the master loses data and restarts as master. Since 5.3.0, a power loss with " +
			"`SYNC_FLUSH` does not count, unless `readUnCommitted=true`",
		Reason: "consumers can read messages that the master has not flushed",
		Source: visibilitySource,
	}
	slaveAhead = contract.Definition{
		Name:      "rocketmq/slave-ahead",
		Classes:   []checker.Class{checker.ReplicaDivergence, checker.WeakAckLie, checker.EarlyAck},
		Condition: "`master-slave`: the master loses data and restarts as master: until the end of the run",
		Reason: "a slave that is ahead of its master does not truncate its log, and acknowledges data that it never " +
			"received",
		Source: "RocketMQ's DefaultHAClient",
	}
	unreadableQueue = contract.Definition{
		Name:        "rocketmq/unreadable-queue",
		Classes:     []checker.Class{checker.Unseen},
		Condition:   "`master-slave`: `rocketmq/master-lost-log` applies: until the end of the run",
		Reason:      "RocketMQ does not guarantee that a queue is readable after its master has lost messages",
		Source:      storeDocs,
		Unspecified: true,
	}
	laggingSlavePromoted = contract.Definition{
		Name:      "rocketmq/lagging-slave-promoted",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`master-slave`: a promotion is forced, and acknowledgements do not wait for every slave",
		Reason:    "an acknowledgement does not wait for the slave that was promoted",
		Source:    quorumDocs,
		Mechanism: contract.Failover,
	}
	unreplicatedRead = contract.Definition{
		Name:      "rocketmq/unreplicated-read",
		Classes:   []checker.Class{checker.RolledBackRead},
		Condition: "`master-slave`: a promotion is forced",
		Reason:    "consumers can read messages from the master before they are replicated",
		Source:    visibilitySource,
		Mechanism: contract.Failover,
	}
	incompleteSlavePromoted = contract.Definition{
		Name:      "rocketmq/incomplete-slave-promoted",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`master-slave`: a slave is promoted by force before it has caught up after losing data",
		Reason:    "the promoted slave had previously lost or discarded its log",
		Source:    "RocketMQ's DefaultHAConnection and DefaultHAClient",
		Mechanism: contract.LostDisk,
	}
	divergedSlavePromoted = contract.Definition{
		Name:      "rocketmq/diverged-slave-promoted",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`master-slave`: a slave is promoted after it was corrupted, or after its master lost data",
		Reason:    "the promoted slave's log may have diverged from its master's",
		Source:    "RocketMQ's DefaultHAClient",
		Mechanism: contract.Corruption,
	}
	majorityDamaged = contract.Definition{
		Name:      "rocketmq/majority-damaged",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`dledger`: a majority of the brokers are wiped, corrupted or lose power before any of them has caught up",
		Reason:    "faults damaged as many replicas as an acknowledgement requires",
		Source:    dledgerSource,
	}
	laggingVoter        = exempt.LaggingVoterDefinition("rocketmq/lagging-voter", "`dledger`", dledgerSource)
	laggingSlaveElected = contract.Definition{
		Name:    "rocketmq/lagging-slave-elected",
		Classes: []checker.Class{checker.LostWrite},
		Condition: "`controller`: `allAckInSyncStateSet=false`, acknowledgements do not wait for every slave, and any " +
			"fault: until the cluster has recovered",
		Reason:    "without allAckInSyncStateSet, the elected slave may lack acknowledged messages",
		Source:    controllerDocs,
		Mechanism: contract.Failover,
	}
	readBeforeElection = contract.Definition{
		Name:    "rocketmq/read-before-election",
		Classes: []checker.Class{checker.RolledBackRead},
		Condition: "`controller`: `allAckInSyncStateSet=false`, acknowledgements wait for every slave, and any fault: " +
			"until the cluster has recovered",
		Reason:    "without allAckInSyncStateSet, consumers can read messages before they are replicated",
		Source:    visibilitySource,
		Mechanism: contract.Failover,
	}
	uncleanElection = contract.Definition{
		Name:      "rocketmq/unclean-election",
		Classes:   []checker.Class{checker.LostWrite},
		Condition: "`controller`: `enableElectUncleanMaster=true`, and any fault: until the cluster has recovered",
		Reason:    "a broker outside the SyncStateSet may be elected",
		Source:    controllerDocs,
		Mechanism: contract.UncleanElection,
	}
	requiredReplicasDamaged = contract.Definition{
		Name:    "rocketmq/required-replicas-damaged",
		Classes: []checker.Class{checker.LostWrite},
		Condition: "`controller`: as many brokers as an acknowledgement requires lose data, and one may have become " +
			"master before catching up",
		Reason: "every replica that an acknowledgement waited for may have lost data",
		Source: controllerDocs,
	}
	damagedBrokerElected = contract.Definition{
		Name:        "rocketmq/damaged-broker-elected",
		Classes:     []checker.Class{checker.LostWrite},
		Condition:   "`controller`: a broker loses data, and may have become master before catching up",
		Reason:      reasonUndocumentedDamage,
		Source:      controllerDocs,
		Unspecified: true,
	}
	controllerLostData = contract.Definition{
		Name:        "rocketmq/controller-lost-data",
		Classes:     []checker.Class{checker.LostWrite},
		Condition:   "`controller`: a controller or name server loses data: until the cluster is seen to have recovered",
		Reason:      "RocketMQ does not specify which broker is elected after a controller has lost data",
		Source:      controllerDocs,
		Mechanism:   contract.UncleanElection,
		Unspecified: true,
	}
	damagedReplica = contract.Definition{
		Name:        "rocketmq/damaged-replica",
		Classes:     []checker.Class{checker.ReplicaDivergence, checker.WeakAckLie, checker.Unseen, checker.Stall},
		Condition:   "`dledger` and `controller`: a node loses data: until the end of the run",
		Reason:      reasonUndocumentedDamage,
		Source:      storeDocs,
		Unspecified: true,
	}
	masterDiskFault = contract.Definition{
		Name:        "rocketmq/master-disk-fault",
		Classes:     []checker.Class{checker.LostWrite},
		Condition:   "a broker with a corrupt, failing or full disk may have been master: until the end of the run",
		Reason:      reasonUndocumentedDisk,
		Source:      storeDocs,
		Mechanism:   contract.Corruption,
		Unspecified: true,
	}
	diskFault = contract.Definition{
		Name: "rocketmq/disk-fault",
		Classes: []checker.Class{
			checker.Unseen, checker.Phantom, checker.Duplicate, checker.InconsistentOffsets, checker.PollSkip,
			checker.ReplicaDivergence, checker.WeakAckLie, checker.SkippedMessage, checker.PhantomOffset,
			checker.Stall,
		},
		Condition:   "a disk is corrupt, failing or full: until the end of the run",
		Reason:      reasonUndocumentedDisk,
		Source:      storeDocs,
		Unspecified: true,
	}
	unfencedOffsets = contract.Definition{
		Name:    "rocketmq/unfenced-offsets",
		Classes: []checker.Class{checker.OffsetRegress},
		Condition: "a commit of the older offset may have arrived last, a restart or failover precedes the periodic " +
			"flush or replication of offsets, or a fault damages their file",
		Reason: "a master accepts offset commits from a queue's former owner, and flushes and replicates offsets " +
			"asynchronously",
		Source: "RocketMQ's ConsumerOffsetManager.commitOffset and SlaveSynchronize",
	}
)

func exemptions() []contract.Definition {
	return []contract.Definition{
		masterLostLog, unflushedRead, slaveAhead, unreadableQueue, laggingSlavePromoted, unreplicatedRead,
		incompleteSlavePromoted, divergedSlavePromoted, majorityDamaged, laggingVoter, laggingSlaveElected, readBeforeElection,
		uncleanElection, requiredReplicasDamaged, damagedBrokerElected, controllerLostData, damagedReplica,
		masterDiskFault, diskFault, unfencedOffsets,
	}
}
