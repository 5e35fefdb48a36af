// Package protocol is master-slave replication as a state machine. It decides how a node of a
// replication group handles each message. ../README.md describes the protocol, and when an
// acknowledged message survives.
//
// It has no goroutines, clock or connections. The caller provides the disk as an interface, and
// passes the time with each message, so tests can simulate a group deterministically for millions
// of steps.
//
// # Protocol steps
//
//   - Start: state.go restores the role, peers.go handles the peers' statuses, and recovery.go
//     detects lost data.
//   - Replicate: follower.go builds fetch requests and appends the responses. leader.go checks the
//     requests and tracks follower progress. messages.go defines both messages.
//   - Advance the high watermark: [State.Advance], maybeAdvanceHighWatermark and quorumPosition in
//     high_watermark.go. producers.go holds the waiting producers, and replication_timeout.go
//     handles lagging followers.
//   - Elect a leader: [Promote] and electLeader in promote.go, with promote_safety.go and
//     catch_up.go. The winner runs becomeLeader in roles.go. No vote is needed: each epoch number
//     belongs to one node, so two nodes never lead the same epoch.
//   - Fence the old leader: fenceOldLeader in promote.go sends a new epoch (epoch.go), and each
//     node applies it with [State.Adopt] in roles.go.
//   - Truncate a follower: [CommonPrefix], [State.Cut] and truncateLog in truncate.go.
//
// # Terms and exported names
//
// A frame is a log entry, and a position is a byte offset in the group's log.
//
//	Verdict                   result code of a fetch response
//	TakeXxx                   handle a message; TakeAnswer handles a peer's status
//	Committed, Advance        high watermark, advance it
//	Copies                    replicas required for an acknowledgment
//	Chain                     hash of the log up to a position
//	Adopt, Hear, OpRecord     move to a higher leader epoch (fencing)
//	Promote, TakeLead         elect a leader, become leader
//	Obey                      handle a request to fence or to become leader
//	Fits                      validate a replicated frame's leader epoch
//	Witnesses                 number of peers needed to confirm leadership
//	Config.Rest, TakeRest     serve and apply a candidate's catch-up fetch
//	Cut, Replace              truncate the log, install a snapshot
//	StartPart                 snapshot chunk
//	Sweep, Dismiss            expire waiting producers, fail them all
//	Remember, Show            persist the epoch and role, publish a View
//	Sound, Unproven           the log has all acknowledged data, or may not
//	Joining                   catching up after data loss, like a Raft learner
//	Refused                   in a status, the logs diverged; in a control response, a stale epoch
//	OutOfStep                 followers are out of sync
//	ErrRecorded, ErrElsewhere stale epoch, leadership changed
//
// # Counterparts in RocketMQ
//
//	followerProgress.appended  DefaultHAConnection.slaveAckOffset
//	Await                      GroupTransferService.putRequest
//	Advance, Sweep             GroupTransferService.doWaitTransfer
//	weakAckError               PutMessageStatus.FLUSH_SLAVE_TIMEOUT
//	Options.Copies             inSyncReplicas
//
// RocketMQ's classic mode has no epochs, elections or truncation. The closest counterparts are in
// its controller mode:
//
//	quorumPosition  AutoSwitchHAService.computeConfirmOffset
//	TakeLead        AutoSwitchHAService.changeToMaster
//	Adopt           AutoSwitchHAService.changeToSlave
//	CommonPrefix    EpochFileCache.findConsistentPoint
//	Cut             AutoSwitchHAClient.doTruncate
//
// # Differences from RocketMQ
//
//   - Logs are compared by hash, which also detects divergence within one epoch. Such a follower is
//     rejected until the next promotion, and is never silently overwritten.
//   - The leader counts distinct followers, not connections. With flush=sync, it counts only
//     flushed data.
//   - There is no controller and no SyncStateSet. The leader and any Copies-1 followers commit a
//     write, so a safe promotion in a group of n nodes needs n-Copies+1 responses. With
//     on-timeout=degrade, the leader may commit alone, and even a safe promotion can lose those
//     writes.
//
// As in RocketMQ, and unlike in Raft, a restarted leader remains leader, even if it has lost
// unflushed messages. If it has lost flushed data that a peer still has, it waits for a promotion.
package protocol
