// Package masterslave replicates a broker group's commit log from one leader (RocketMQ's master) to
// its followers (slaves). There is no automatic failover: an operator elects a new leader with a
// promotion. README.md describes the protocol, and when an acknowledged message survives. With
// replication=async and flush=async, a message is committed once the leader has appended it, and
// can be lost.
//
// Package protocol makes the decisions, and its package comment defines the terms and translates
// its exported names. A Broker gives it a disk, a clock and connections, and stores the messages.
// This package serves no clients. From Kafka's protocol, it uses only error codes and record
// batches.
//
// # Protocol steps
//
//   - Start: broker.go recovers the log, and meta.go the epoch and role. status_poll.go polls the
//     peers.
//   - Produce: append.go writes a batch to the leader's log, and flush.go makes it durable.
//   - Replicate: follower.go sends fetch requests, fetch_server.go sends the
//     responses, and wire.go encodes both.
//   - Advance the high watermark: AppendTxn, afterFlush, serveFetch and handleFlushReport all lead
//     to [protocol.State.Advance]. replica.go exposes the result to consumers.
//   - Elect a leader: [Promote] in promote.go runs the election, control.go handles its requests on
//     each node, and catch_up.go gives the candidate the frames that it lacks.
//   - Fence the old leader: handleControlRequest, pollPeer and serveFetch pass any higher epoch on
//     to [protocol.State.Adopt]. Until then, a deposed leader serves reads. It also acknowledges
//     writes with acks=1, replication=async or on-timeout=degrade. leadership_check.go confirms
//     leadership only for sequence errors and topic reconciliation.
//   - Truncate a follower: truncateToCommonPrefix in truncate.go. If the logs do not overlap,
//     resetToLeaderLogStart in snapshot.go installs a snapshot instead.
//   - Maintain the log: retention.go deletes old segments, checkpoint.go shortens recovery, and
//     topics.go replicates topic changes.
//
// # Counterparts in RocketMQ
//
//	fetcher                 DefaultHAClient
//	fetcher.sendFetch       DefaultHAClient.reportSlaveMaxOffset
//	appendFetchedFrames     DefaultHAClient.dispatchReadRequest
//	servePeer               DefaultHAConnection.ReadSocketService
//	peerConn.respondLoop    DefaultHAConnection.WriteSocketService
//	truncateToCommonPrefix  AutoSwitchHAClient.doTruncate (controller mode only)
//
// # Differences from RocketMQ
//
//   - By default, two nodes flush a message before it is acknowledged. preset=vendor has
//     RocketMQ's defaults.
//   - RocketMQ's master streams its log, and the slave reports offsets. Here, each response needs a
//     request, as in Kafka.
//   - RocketMQ's classic mode compares only log lengths. Here, nodes compare epochs and log hashes.
//   - An empty follower replicates the whole retained log, not only the last file.
//   - Consumers see only committed messages. The option visible=appended matches RocketMQ.
//   - A node stops writing after a failed fsync. RocketMQ 5.3.1 continues.
//   - Package isr, not this package, models RocketMQ's controller mode.
//
// experiment/matrix/facts/master-slave.md has the full comparison.
//
// # Concurrency
//
// The state lock (state_lock.go) guards the role, the epoch, follower progress, waiting producers,
// and all writes to the log and the meta file except flushes. Releasing it publishes an immutable
// view (view.go), which other goroutines read without waiting for the disk.
package masterslave
