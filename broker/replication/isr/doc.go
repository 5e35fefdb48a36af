// Package isr replicates each partition independently, as Kafka does. Followers fetch from the
// partition's leader, and a record is committed once all in-sync replicas (ISR) have it. Package
// controller elects leaders and approves ISR changes. docs/broker.md describes the mode.
//
// # Protocol
//
// Broker corresponds to Kafka's ReplicaManager, and replica to its Partition. Kafka's counterpart
// of each step is in parentheses.
//
//   - Elect a new leader, in the controller's election.go: maybeElectLeader
//     (PartitionChangeBuilder.electLeader).
//   - Change roles, in metadata.go and replica.go: applyMetadata (ReplicaManager.applyDelta) calls
//     applyLeaderAndISR (Partition.makeLeader and makeFollower).
//   - Append on the leader, in produce.go: AppendTxn (Partition.appendRecordsToLeader). With
//     acks=all, newCommitWaiter delays the response (DelayedProduce).
//   - Replicate, in fetcher.go and fetch_handler.go: the follower runs fetchLoop
//     (ReplicaFetcherThread), and the leader responds in handleFetch (Partition.fetchRecords).
//     fetch_session.go makes the fetches incremental (FetchSessionHandler and FetchSession).
//   - Advance the high watermark, in leader.go: updateFollowerFetchState calls
//     maybeAdvanceHighWatermark (Partition.updateFollowerFetchState and maybeIncrementLeaderHW).
//   - Expand and shrink the ISR, in leader.go: updateFollowerFetchState and maybeShrinkISR call
//     proposeISR (Partition.maybeExpandIsr and maybeShrinkIsr, AlterPartitionManager).
//   - Fence an old leader, in fetch_handler.go and fetcher.go: fenceOrReadPartition rejects fetches
//     from other leader epochs (Partition.checkCurrentLeaderEpoch), and processPartitionData
//     discards responses from them. The controller's alterPartition does not let the old leader
//     shrink the ISR, so after a clean election it cannot commit records that its successor lacks.
//     It steps down in becomeFollower. The exception is failover=controller with all-ack=false,
//     where a leader commits alone.
//   - Truncate a follower, in truncation.go: the leader reports the diverging epoch, and the
//     follower calls truncateDivergentSuffix (AbstractFetcherThread.truncateOnFetchResponse).
//   - Reset a follower that is behind the leader's log start offset, in log_reset.go: startLogReset
//     (AbstractFetcherThread.fetchOffsetAndTruncate).
//   - Restart, in startup.go and offset_checkpoint.go: loadReplicas (LogManager.loadLogs and
//     Partition.createLog) restores the offsets that checkpointOffsets saved
//     (ReplicaManager.checkpointHighWatermarks).
//
// topics.go and delete_records.go serve admin requests. operator.go, node_replacement.go and
// unsafe_recovery.go are the operator's client. For master-slave mode with failover=controller,
// rocketmq_controller_mode.go makes this package follow RocketMQ's rules instead of Kafka's.
//
// # Differences from Kafka
//
//   - Followers send Kafka's Fetch request, but over the peer protocol. A fetch session lasts as
//     long as its connection.
//   - The high watermark waits for the current and the pending ISR. Kafka's also waits for
//     caught-up replicas that may join the ISR (Partition.maybeIncrementLeaderHW).
//   - A follower that resets its log receives the leader's producer state, so it still detects
//     duplicates of deleted batches.
//   - By default, min.insync.replicas is 2 and flush.messages is 1. preset=vendor has Kafka's
//     defaults.
//   - flush.messages is either 1 or never. If all of a broker's logs use 1, it can verify after a
//     crash that it has every acknowledged record, and registers as after a clean shutdown; see
//     logsIntact.
//   - A full disk is not a failed disk: the broker transfers its leaderships, and resumes when
//     there is space (disk_full.go).
//   - Replicas that the controllers do not know are kept for an operator (orphans.go).
//   - The default session timeout (2 s) and maximum follower lag (3 s) are shorter than Kafka's 9 s
//     and 30 s.
package isr
