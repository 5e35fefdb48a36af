# Logs, checkpoints, snapshots and metadata files.
---
name: retries-after-checkpoint-recovery
why: Produce responses are lost. The retries reach nodes that have restored their producer state
  from a checkpoint.
needs: [checkpoints]
weight: 1
targeted: true
strikes:
  - {fault: "hold:all/produced", at: 0s, for: 1.2s}
  - {fault: "restart:all", at: 700ms, for: 100ms}
  - {fault: "power:follower", at: 3s, for: 500ms}
---
name: truncation-below-checkpoint
why: An isolated leader restarts before it steps down, so its checkpoint covers records that it must
  later truncate.
needs: [checkpoints]
weight: 1
targeted: true
strikes:
  - {fault: "partition:leader/alone", at: 0s, for: election + 3s}
  - {fault: "restart:leader", at: 100ms, for: 100ms}
  - {fault: power@cut, at: 1s, for: 500ms}
  - {fault: "kill:all", at: election + 5s, for: 500ms}
---
name: truncation-below-checkpoint-after-promotion
why: A replaced leader crashes while it truncates records that its checkpoint covers.
needs: [checkpoints, promotion]
weight: 1
targeted: true
strikes:
  - {fault: "partition:leader/alone", at: 0s, for: 4s}
  - {fault: promote, at: 2.5s, for: 1s}
  - {fault: kill@cut, at: 3s, for: 500ms}
  - {fault: "restart:all", at: 6s, for: 500ms}
---
name: power-loss-during-log-reset
why: A follower is down until retention has deleted the records that it needs. It loses power while
  it resets its log.
needs: [retention]
weight: 1
targeted: true
strikes:
  - {fault: "kill:follower", at: 0s, for: 7s}
  - {fault: power@begun, at: 6s, for: 500ms}
---
name: retries-after-log-reset
why: A follower resets its log after falling behind retention. It then becomes leader and receives
  producer retries.
needs: [retention]
weight: 1
targeted: true
strikes:
  - {fault: "kill:follower", at: 0s, for: 7s}
  - {fault: "hold:all/produced", at: 7.5s, for: 1.5s}
  - {fault: transfer, at: 8s, for: 1s}
---
name: two-log-resets-from-one-leader
why: One leader must send its log start offset to an empty follower twice.
needs: [retention]
weight: 1
targeted: true
strikes:
  - {fault: "wipe:follower", at: 0s, for: 200ms}
  - {fault: "wipe:follower", at: 5s, for: 200ms}
---
name: snapshot-transfer-fails
why: A follower falls behind retention, and the first attempt to send it a snapshot fails.
needs: [retention]
weight: 1
targeted: true
strikes:
  - {fault: "kill:follower", at: 0s, for: 7s}
  - {fault: "drop:all/snapshot", at: 6s, for: 2.5s}
---
name: snapshot-over-divergent-log
why: A former leader with a divergent tail falls behind retention and must install a snapshot.
needs: [retention, elections]
weight: 1
targeted: true
strikes:
  - {fault: "partition:leader/alone", at: 0s, for: election + 8s}
---
name: crashes-after-truncation
why: Two successive leaders each fail just after truncating entries that they had flushed.
needs: [elections]
weight: 1
targeted: true
strikes:
  - {fault: "partition:leader/alone", at: 0s, for: election + 2s}
  - {fault: kill@cut, at: 1s, for: 200ms}
  - {fault: "partition:leader/alone", at: election + 4s, for: election + 2s}
  - {fault: power@cut, at: election + 5s, for: 200ms}
---
name: log-start-offset-survives-crashes
why: A log start offset set by DeleteRecords must survive a crash of all nodes.
needs: [trims]
weight: 1
targeted: true
strikes:
  - {fault: "kill:all", at: 0s, for: 100ms}
  - {fault: "kill:all", at: election + 2s, for: 100ms}
  - {fault: "kill:all", at: 2 election + 4s, for: 100ms}
---
name: follower-loses-metadata-file
why: A follower starts without one of its metadata files, such as its vote.
needs: []
weight: 1
targeted: true
strikes:
  - {fault: "corrupt:follower/state", at: 0s, for: 2s}
---
name: leader-loses-metadata-file
why: The leader starts without one of its metadata files, such as its vote.
needs: []
weight: 1
targeted: true
strikes:
  - {fault: "corrupt:leader/state", at: 0s, for: 2s}
---
name: follower-restored-from-backup
why: A follower is restored from an old backup. The others must detect that it lacks records that it
  acknowledged.
needs: [three-nodes]
weight: 1
targeted: true
strikes:
  - {fault: "corrupt:follower/backup", at: 0s, for: 4s}
---
name: partitions-added-while-node-down
why: A topic gains partitions while a node is down. Every node must know them after a cluster
  restart.
needs: []
weight: 1
targeted: true
settle: 4s # a node may take 3s to learn a setting, and another fault would mask its loss
strikes:
  - {fault: "kill:follower", at: 0s, for: 1.5s}
  - {fault: configure/grow, at: 500ms, for: 3s}
  - {fault: "restart:all", at: 2s, for: 500ms}
---
name: membership-survives-retention
why: A membership change must survive the deletion of the log entries that recorded it.
needs: [retention, elections]
weight: 1
targeted: true
strikes:
  - {fault: "add:follower", at: 0s, for: 500ms}
  - {fault: "restart:all", at: 5s, for: 200ms}
  - {fault: "kill:leader", at: election + 6s, for: election + 8s}
---
name: topic-setting-changed-while-node-down
why: A topic setting must reach a node that was down, and must survive a cluster restart.
needs: []
weight: 1
targeted: true
settle: 4s # a node may take 3s to learn a setting, and another fault would mask its loss
strikes:
  - {fault: "kill:follower", at: 0s, for: 1.5s}
  - {fault: configure, at: 500ms, for: 4s}
  - {fault: "restart:all", at: 2.5s, for: 500ms}
---
name: repeated-torn-writes
why: Nodes with a backlog of unflushed writes lose power one after another, which tears the tails of
  their logs.
needs: []
weight: 1
targeted: true
strikes:
  - {fault: "slowdisk:all", at: 0s, for: 4s}
  - {fault: "power:follower", at: 500ms, for: 100ms}
  - {fault: "power:follower", at: 1.3s, for: 100ms}
  - {fault: "power:leader", at: 2.1s, for: 100ms}
  - {fault: "power:all", at: 3.5s, for: 200ms}
---
name: read-errors-during-recovery
why: Disk reads fail while a follower starts, and then while the leader serves that follower and
  consumers.
needs: []
weight: 1
targeted: true
strikes:
  - {fault: "unreadable:follower", at: 0s, for: 1.5s}
  - {fault: "power:follower", at: 200ms, for: 200ms}
  - {fault: "unreadable:leader", at: 1.4s, for: 7s}
---
name: read-errors-during-truncation
why: Disk reads fail while a former leader compares its log with the new leader's and truncates it.
needs: [promotion]
weight: 1
targeted: true
strikes:
  - {fault: "partition:leader/alone", at: 0s, for: 2s}
  - {fault: promote, at: 500ms, for: 1s}
  - {fault: "unreadable:all", at: 1.9s, for: 3s}
---
name: corruption-remembered-after-crash
why: A node detects that its log is corrupt, and must still know that after a crash.
needs: []
weight: 1
targeted: true
strikes:
  - {fault: "corrupt:follower", at: 0s, for: 3s}
  - {fault: "kill:all", at: 50ms, for: 100ms}
---
name: corrupt-leader-with-paused-follower
why: The leader's log is corrupted while a follower is paused, so few intact replicas have the
  latest records.
needs: [three-nodes]
weight: 1
targeted: true
strikes:
  - {fault: "pause:follower", at: 0s, for: 3s}
  - {fault: "corrupt:leader", at: 2s, for: election + 6s}
---
name: corrupt-leader-with-crashed-follower
why: The leader's log is corrupted just after a follower crashes, so the damaged replica is needed
  for a quorum.
needs: [three-nodes]
weight: 1
targeted: true
strikes:
  - {fault: "kill:follower", at: 0s, for: election + 2s}
  - {fault: "corrupt:leader", at: 30ms, for: election + 6s}
---
name: corrupt-follower-needed-for-failover
why: The leader crashes when one follower lags and the other has a corrupt log.
needs: [three-nodes]
weight: 1
targeted: true
strikes:
  - {fault: "pause:follower", at: 0s, for: 5s}
  - {fault: "corrupt:follower", at: 2s, for: election + 5s}
  - {fault: "kill:leader", at: 2.1s, for: election + 3s}
