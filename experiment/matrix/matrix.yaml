# The verification matrix: the guarantees of each configuration under each fault.
# `assay matrix` runs the rows, and docs/spec/matrix.md describes the method.
#
# A row's comment describes the real system, based on experiment/matrix/facts/README.md.
# `assay explain` prints it. Messages "survive" if no acknowledged message may ever be lost, and
# "are lost" if some run must be able to lose one. Ids are never reused.
#
# A row, or each of its cases, is an experiment. It has the flags of `assay run` and these keys:
#   must          anomaly classes that must all appear in one run, within `seeds` runs (default 18)
#   must-not      classes that must not appear, even as a consequence of an allowed anomaly
#   may           other allowed classes; any unlisted class fails the row
#   availability  conditions on the run's metrics (experiment/matrix/condition.go)
#   needs         preconditions; a run that misses one is inconclusive, and another seed is tried
#   unknown       no guarantee applies, so the verdict must be unknown
#   mutant        the mutant (ci/mutants) that is needed to produce the anomaly
#   in            overrides for one environment
#   todo          the reason why the row cannot run yet
#
# A simulated disk can stall for 2 s, so no limit on `longest gap` is below 3 s.
rows:

# Master-slave: a fixed leader with manual failover.

- id: VMS-01
  # Async replication, async flush. Fault: kill:leader. Acknowledged messages survive. The
  # replication group rejects writes until the master returns, but other groups accept them. Slaves
  # serve reads if that is enabled. A retry can store a message in two queues. Source: MS fact 11,
  # 14 (code).
  what: kill -9 of a leader loses nothing, because the page cache survives
  clients: 40
  set: {preset: vendor, replication: async}
  time: 20s
  must-not: [lost-write]
  cases:
  - {case: writes to other groups, plan: leader-down, nodes: 4, set: {groups: "2"}, needs: [longest partition gap > 10s], availability: [longest gap < 3s], in: {docker: {availability: []}}}
  - {case: follower reads, plan: leader-down, set: {follower-read: "true", read-from: follower}, needs: [longest gap > 10s], availability: [longest read gap < 3s], in: {docker: {availability: [longest read gap < 10s]}}}

- id: VMS-02
  # Async replication, async flush. Fault: power:leader, after which the same master returns. Up to
  # one flush interval of acknowledged messages is lost. Availability is as in VMS-01. A slave's log
  # can be longer than the master's, in which case replication must stop. Source: MS fact 11, 20
  # (code).
  what: a leader that loses power restarts without its unflushed records
  set: {replication: async, flush: async}
  nemesis: power:leader
  time: 20s
  must: [lost-write]
  may: [unseen]

- id: VMS-03
  # Async replication, sync flush. Fault: power:leader. Acknowledged messages survive. Weakly
  # acknowledged ones (FLUSH_DISK_TIMEOUT) can be lost. Availability is as in VMS-01. Source:
  # MS fact 11 (code).
  what: records that are flushed before the acknowledgement survive a power loss
  set: {replication: async, flush: sync, segment.bytes: "10000"}
  nemesis: power:leader
  time: 20s
  must-not: [lost-write]

- id: VMS-04
  # Async replication, any flush policy. Fault: wipe:leader, promote. Acknowledged messages that no
  # slave has replicated are lost. Service resumes when the operator promotes a slave. The lost
  # messages were already readable (rolled-back-read). Source: MS fact 2, 13 (code).
  what: with asynchronous replication, losing the leader's disk loses unreplicated records
  nodes: 2
  clients: 40
  set: {preset: vendor, replication: async}
  nemesis: slow:follower,wipe:leader,promote
  time: 30s
  must: [lost-write, rolled-back-read]

- id: VMS-05
  # Sync replication, async flush. Fault: kill:leader. Acknowledged messages survive. Availability
  # is as in VMS-01. Source: MS fact 7, 14 (code).
  what: with synchronous replication, kill -9 of a leader loses nothing
  set: {replication: sync, flush: async}
  nemesis: kill:leader
  time: 20s
  must-not: [lost-write]

- id: VMS-06
  # Sync replication, one slave. Fault: wipe:leader, promote. Acknowledged messages survive. Weakly
  # acknowledged ones can be lost. Source: MS fact 5, 6 (code).
  what: a synchronous follower has every acknowledged record when the leader's disk is lost
  nodes: 2
  set: {preset: vendor, replication: sync}
  must-not: [lost-write]
  cases:
  - {case: full acknowledgements, clients: 40, nemesis: "slow:follower,wipe:leader,promote", time: 30s}
  - {case: weak acknowledgements, plan: weak-and-lost, time: 20s, set: {replication.timeout.ms: "500"}, availability: [weak_lost > 0],
     in: {linux: {availability: [], needs: [weak_lost > 0]}}} # on a busy machine, the wipe may come after the heal

- id: VMS-07
  # Sync replication to one of two slaves. Fault: wipe:leader, then promotion of the other slave.
  # Acknowledged messages are lost. An acknowledgement does not identify the slave that has the
  # message. Source: MS fact 6 (code).
  what: if only one of two followers must confirm a write, promoting the other one loses it
  set: {preset: vendor, replication: sync, copies: "2"}
  plan: wrong-follower
  time: 20s
  must: [lost-write]

- id: VMS-08
  # Sync replication, async flush. Fault: power:leader, after which the same master returns without
  # a promotion. Acknowledged messages are lost even though a slave has them. A consumer may have
  # read a message from the slave before its offset is reused (inconsistent-offsets). The reference
  # broker rejects a slave with a longer log, so it acknowledges almost nothing until a promotion
  # restores the messages. Source: MS fact 5, 11, 20 (derived).
  what: after a power loss shortens the leader's log, followers with longer logs do not confirm its writes
  set: {replication: sync, flush: async}
  time: 20s
  cases:
  - {case: unmodified broker, nemesis: "partition:follower/alone,power:leader", must: [lost-write], may: [unseen], must-not: [weak-ack-lie]}
  - {case: mutant that counts those followers, mutant: MS-01, nemesis: "power:leader", must: [lost-write]}

- id: VMS-09
  # Sync replication, async flush on all nodes. Fault: master and slave lose power together.
  # Acknowledged messages are lost. Source: MS fact 5, 11 (code).
  what: records that are replicated but not flushed are lost when all nodes lose power
  set: {replication: sync, flush: async}
  nemesis: power:all
  time: 20s
  must: [lost-write]
  may: [unseen]

- id: VMS-10
  # Sync replication, sync flush on the master. Fault: master and slave lose power together.
  # Acknowledged messages survive. The slave may restart with a shorter log, and then catches up.
  # Source: MS fact 11 (code).
  what: if the leader flushes before it acknowledges, a power loss on all nodes loses nothing
  set: {replication: sync, flush: leader, segment.bytes: "10000"}
  nemesis: power:all
  time: 20s
  must-not: [lost-write]

- id: VMS-11
  # Sync replication, sync flush on the master. Fault: wipe:leader and power:follower. Acknowledged
  # messages that the slave has not flushed are lost. This is the limit of VMS-10. Source: MS fact 5
  # (code).
  what: if only the leader flushes, records are lost when it loses its disk and the follower loses power
  nodes: 2
  set: {replication: sync, flush: leader}
  plan: power-and-disk
  time: 20s
  must: [lost-write]

- id: VMS-12
  # Sync replication as in RocketMQ 4.x. Fault: the slave is isolated. Acknowledged messages
  # survive. Once the master detects the failure, writes continue but are only weakly acknowledged.
  # Source: MS fact 7 (code).
  what: while its followers are isolated, a leader stores messages and reports that they are not replicated
  nodes: 2
  set: {preset: vendor, replication: sync, replication.timeout.ms: "500"}
  plan: followers-cut-off
  time: 20s
  must-not: [lost-write, weak-ack-lie]
  cases:
  - {case: weak acknowledgements, availability: [acknowledged = 0 during partition after 2s, weak > 0 during partition after 2s]}
  - {case: on-timeout=refuse, set: {on-timeout: refuse}, availability: [acknowledged = 0 during partition after 2s, weak = 0 during partition after 2s]}
  - {case: on-timeout=degrade, set: {on-timeout: degrade}, availability: [acknowledged > 0 during partition after 2s]}
  - {case: degraded leader loses its disk, set: {on-timeout: degrade}, plan: degraded-leader, must: [lost-write], must-not: [weak-ack-lie]}

- id: VMS-13
  # SYNC_MASTER as in RocketMQ 5.x, inSyncReplicas=1. Fault: wipe:leader, promote. Messages are lost
  # after SEND_OK, because this default is effectively asynchronous. Source: MS fact 8 (code, docs).
  what: synchronous replication that requires only the leader's replica is effectively asynchronous
  nodes: 2
  clients: 40
  set: {preset: vendor, replication: sync, acks: "1"}
  nemesis: slow:follower,wipe:leader,promote
  time: 30s
  must: [lost-write]

- id: VMS-14
  # Sync replication as in RocketMQ 5.x, inSyncReplicas=2. Fault: the slave is down. Acknowledged
  # messages survive. New writes are only weakly acknowledged, after 3 s. RocketMQ makes them
  # visible to consumers. The reference broker hides them until they are replicated, unless
  # visible=appended. Source: MS fact 8, 13 (code).
  what: while a required follower is down, acknowledgements are weak
  nodes: 2
  set: {preset: vendor, replication: sync, replication.timeout.ms: "500"}
  time: 20s
  cases:
  - {case: only replicated messages visible, plan: follower-down, must-not: [rolled-back-read], availability: [acknowledged = 0 during kill after 2s, weak > 0 during kill after 2s]}
  - {case: visible=appended, plan: weak-and-lost, set: {visible: appended}, must: [rolled-back-read], may: [inconsistent-offsets, nonlinearizable, wrong-list-offset], availability: [weak > 0 during partition after 2s],
     in: {linux: {may: [inconsistent-offsets, nonlinearizable, wrong-list-offset, duplicate]}}} # a message is read, its response is lost, and it is retried

- id: VMS-15
  # Any configuration. Fault: a client cannot reach the master, but the slave can. Acknowledged
  # messages survive. The client uses another replication group. A message can be stored in two
  # queues, which only the application can detect. Source: MS fact 14 (code).
  what: a send whose response is lost is retried on another replication group, and can be duplicated
  workload: keyed
  nodes: 4
  set: {preset: vendor, groups: "2"}
  nemesis: drop:leader/produced
  time: 20s
  interval: 5s
  must: [duplicate]
  may: [nonmonotonic-key]

- id: VMS-16
  # Slaves serve reads. Fault: a consumer moves to a lagging slave. Acknowledged messages survive.
  # Consumers continue and see a prefix of the log, which can be arbitrarily stale. No offset is
  # reset and no message is skipped. Source: MS fact 15, 16, 17 (code).
  what: a lagging follower serves a prefix of the leader's log
  set: {preset: vendor, replication: sync, follower-read: "true", read-from: follower}
  nemesis: slow:follower,kill:leader
  time: 20s
  must-not: [poll-skip, nonmonotonic-poll, rolled-back-read]
  needs: [stalest_poll_messages > 0]

- id: VMS-17
  # Classic mode, in which consumer offsets are not replicated back to the master. Fault: the master
  # is down for two minutes while a group consumes from the slave. Acknowledged messages survive.
  # When the master returns, committed offsets move backwards and messages are redelivered. Source:
  # MS fact 18 (docs, issue). The leader stops cleanly here and in VMS-18, because after a kill the
  # offsets would move backwards as soon as the follower takes over.
  what: without reverse sync, committed offsets move backwards when the leader returns
  workload: group
  set: {preset: vendor, offsets: side, follower-read: "true", read-from: follower}
  plan: leader-stops-and-returns
  time: 15s
  rate: 60
  must: [offset-regress, reprocessed]
  may: [two-owners, stale-commit]

- id: VMS-18
  # Slaves act for the master and replicate consumer offsets back to it. Fault: the master is down
  # while a group consumes from the slave. Acknowledged messages survive. Committed offsets do not
  # move backwards. Source: MS fact 18 (docs).
  what: with reverse sync, committed offsets are preserved when the leader returns
  workload: group
  set: {preset: vendor, offsets: side, reverse-sync: "true", follower-read: "true", read-from: follower}
  plan: leader-stops-and-returns
  time: 15s
  rate: 60
  must-not: [offset-regress, reprocessed]
  needs: [coordinators > 1]

- id: VMS-19
  # An empty slave has joined, and a consumer has an old offset. Fault: the master goes down.
  # Acknowledged messages survive on the master, but the slave lacks the start of the log. A client
  # that resets to the slave's log start offset skips messages and must report it (poll-skip).
  # Source: MS fact 4 (code).
  what: a wiped follower replicates the whole log before it serves reads
  set: {preset: vendor, follower-read: "true", read-from: follower, segment.bytes: "4096", retention.bytes: "20000"}
  nemesis: wipe:follower,kill:leader
  time: 20s
  cases:
  - {case: unmodified broker, must-not: [poll-skip, wrong-list-offset]}
  - {case: mutant that skips deleted records, mutant: reads-on-at-the-start, must: [poll-skip]}

- id: VMS-20
  # Keys are hashed over the queues of two replication groups. Fault: one master is killed.
  # Acknowledged messages survive. Per-key order breaks when the other group takes the writes. Order
  # within each queue is preserved. Source: MS fact 1, 14 (derived, unchecked).
  what: failing over to another replication group breaks per-key order, but not per-partition order
  workload: keyed
  nodes: 4
  set: {preset: vendor, groups: "2"}
  plan: leader-down
  time: 20s
  must: [nonmonotonic-key]
  may: [duplicate]
  availability: [longest gap < 3s, longest partition gap > 10s, longest_key_wait_ms < 4000]
  in: {docker: {availability: [longest partition gap > 10s]}}

- id: VMS-21
  # Strictly ordered consumption. Fault: kill:leader. Acknowledged messages survive. Locked queues
  # are unavailable, because locks need the master. Order is preserved. Source: MS fact 19 (docs).
  what: per-key order is preserved if producers wait for the leader of the key's replication group
  workload: keyed
  nodes: 4
  set: {preset: vendor, groups: "2", order: strict}
  plan: leader-down
  time: 20s
  must-not: [nonmonotonic-key, duplicate]
  needs: [longest partition gap > 10s]
  availability: [longest gap < 3s, longest_key_wait_ms > 8000]
  in: {docker: {availability: [longest_key_wait_ms > 8000]}}

- id: VMS-22
  # Any configuration. Fault: pause:leader for a minute. Acknowledged messages survive. The
  # replication group is unavailable. Unlike in the other modes, there can be no second writer.
  # Source: MS fact 14 (code).
  what: a leader that is paused beyond all timeouts makes its replication group unavailable, and no other node accepts writes
  set: {preset: vendor}
  nemesis: pause:leader
  time: 20s
  must-not: [lost-write, inconsistent-offsets]
  needs: [longest gap > 1s]

- id: VMS-23
  # Sync flush. Fault: fsync:leader. The replication group should reject further writes. RocketMQ up
  # to 5.3.1 still acknowledges them. Source: MS fact 12 (code).
  what: a leader stops acknowledging writes after an fsync failure
  set: {preset: vendor, flush: sync}
  time: 20s
  cases:
  - {case: unmodified broker, nemesis: "fsync:leader,power:leader", must-not: [lost-write, weak-ack-lie], may: [stall], availability: ["acknowledged = 0 during fsync:leader after 1s"]}
  - {case: mutant that retries the fsync, mutant: ST-01, nemesis: "fsync:leader,power:leader", must: [invariant]}

- id: VMS-24
  # The master checks whether a slave's log is longer than its own. Fault: new writes after the
  # power loss of VMS-02. Acknowledged messages survive. New writes are only weakly acknowledged.
  # The master refuses to replicate and reports the problem. Source: MS fact 20 (code, derived).
  what: a follower whose log is longer than the leader's is rejected and does not count as a replica
  nodes: 2
  set: {replication: sync, flush: async, replication.timeout.ms: "500"}
  nemesis: power:leader
  interval: 4s
  time: 20s
  cases:
  - {case: unmodified broker, must-not: [weak-ack-lie], may: [lost-write, unseen], needs: [weak > 0]}
  - {case: mutant that counts the follower, mutant: MS-01, must: [invariant]}

- id: VMS-25
  # Clients have cached the routes. Fault: the name server is down. Acknowledged messages survive.
  # Service is unaffected until a route changes. Source: MS fact 14 (code, unchecked).
  what: while the controllers are down, existing leaders continue to accept writes
  set: {preset: vendor, failover: controller, controllers: "3"}
  plan: controllers-down
  time: 20s
  must-not: [lost-write]
  availability: [longest gap < 3s]
  in: {docker: {availability: [longest gap < 10s]}}

- id: VMS-26
  # Transactions over two replication groups. Fault: a leader is isolated and loses its disk. With
  # async replication, one group loses its part of a committed transaction, and the other keeps its
  # part. RocketMQ has no such transactions. Source: MS fact 2, 13 (derived).
  what: with asynchronous replication, losing a leader's disk tears committed transactions
  workload: txn
  nodes: 4
  set: {preset: vendor, groups: "2", producers: "6"}
  plan: leader-loses-disk
  seeds: 20
  time: 20s
  cases:
  - case: async
    set: {replication: async}
    must: [torn-transaction]
    may: &txn-losses [lost-write, lost-transaction, hanging-transaction, aborted-read, fenced-commit, skipped-message,
      duplicate-processing, duplicate, stale-read]
  - case: sync
    set: {replication: sync, on-timeout: refuse}
    must-not: &not-atomic [torn-transaction, lost-transaction, hanging-transaction, aborted-read]

# Master-slave with controllers: automatic failover.

- id: VCT-01
  # The whole SyncStateSet acknowledges, minInSyncReplicas=2, three replicas. Fault: kill:leader or
  # partition:leader. Acknowledged messages survive. Weakly acknowledged ones can be lost. A new
  # master is elected after 10 to 15 s, and the old one truncates its log. Source: MS fact 24, 25,
  # 27 (code, docs).
  what: with a minimum ISR of two, killing or isolating the master loses nothing
  set: {preset: vendor, failover: controller, all-ack: "true", min-in-sync: "2"}
  must-not: [lost-write]
  cases:
  - {case: short faults, nemesis: "kill:leader,partition:leader/alone", time: 30s}
  - {case: long outage, plan: leader-down, time: 20s, needs: [longest partition gap > 1s], availability: [longest partition gap < 10s]}

- id: VCT-02
  # The whole SyncStateSet acknowledges, minInSyncReplicas=1. Fault: a network partition leaves only
  # the master in the set, then wipe:leader. Acknowledged messages are lost. If the master is only
  # down, writes are rejected and no other node is elected until it returns. Source: MS fact 24, 25
  # (code).
  what: losing the disk of the last in-sync replica loses data; if that replica is only down, no other node is elected
  set: {preset: vendor, failover: controller, all-ack: "true"}
  time: 20s
  cases:
  - {case: disk lost, plan: last-in-sync, must: [lost-write], in: {linux: {plan: left-alone-and-wiped, set: {controllers: "3"}}}}
  - {case: node down, plan: unclean-election, must-not: [lost-write], availability: [longest partition gap > 5s], in: {linux: {plan: left-alone-and-killed, set: {controllers: "3"}}}}

- id: VCT-03
  # The whole SyncStateSet acknowledges, minInSyncReplicas=1. Fault: the new master is wiped just
  # after an election. Acknowledged messages are lost. At that point the set contains only the new
  # master. Source: MS fact 24, 25 (code, derived).
  what: a new master starts as the only in-sync replica, so losing its disk loses acknowledged writes
  set: {preset: vendor, failover: controller, all-ack: "true"}
  plan: new-master-alone
  time: 15s
  must: [lost-write]
  may: [duplicate] # a message is read, its response is lost with the master, and it is retried

- id: VCT-04
  # The whole SyncStateSet acknowledges, minInSyncReplicas=2. Fault: the new master is wiped just
  # after an election. Acknowledged messages survive. Writes are rejected until a slave rejoins the
  # set. Source: MS fact 24, 25 (code).
  what: with a minimum ISR of two, a new master rejects writes until a follower has caught up
  set: {preset: vendor, failover: controller, all-ack: "true", min-in-sync: "2"}
  plan: new-master-alone
  time: 15s
  must-not: [lost-write]
  availability: [refused > 0]

- id: VCT-05
  # Only the master acknowledges. Fault: the master is isolated from the controllers, but not from
  # clients. Acknowledged messages are lost. There are temporarily two masters. Their logs diverge
  # until the fault is healed, and then one is truncated. Source: MS fact 28 (issue).
  what: a master that is isolated from the controllers acknowledges writes that are later truncated
  set: {preset: vendor, failover: controller}
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must: [lost-write, rolled-back-read]

- id: VCT-06
  # Unclean elections. Fault: the whole SyncStateSet is down. Acknowledged messages are lost.
  # Service continues. Consumer offsets can be beyond the log end offset, so consumers can skip
  # messages (poll-skip). Source: MS fact 24, 27 (code, issue).
  what: electing a master from outside the ISR loses the records that it has not replicated
  set: {preset: vendor, failover: controller, all-ack: "true", unclean: "true"}
  plan: unclean-election
  in: {linux: {plan: left-alone-and-killed, set: {controllers: "3"}}}
  time: 20s
  must: [lost-write]

# Raft: the commit log is the Raft log.

- id: VRF-01
  # The log and votes are flushed. Fault: repeated kill:minority. Acknowledged messages survive.
  # Writes are unavailable for one election: 1 to 3 s with hashicorp/raft's defaults, 6 to 9 s with
  # DLedger's. All clients see the same order. There are no duplicates unless a client retries.
  # Source: RF fact 7, 12, 14 (code).
  what: killing a minority loses nothing, and delays writes only for an election
  mode: dledger
  must-not: [lost-write, duplicate, nonmonotonic-send, unseen]
  cases:
  - {case: short faults, nemesis: "kill:minority,kill:leader", time: 30s}
  - {case: lagging follower, nemesis: "slow:follower,kill:leader", time: 30s}
  - {case: long outage, plan: leader-down, time: 20s, availability: [longest gap < 4s], in: {docker: {availability: [longest gap < 10s]}}}

- id: VRF-02
  # Sync flush. Fault: power:all. Acknowledged messages survive. Service resumes when two nodes are
  # up. Source: RF fact 11, 12 (code).
  what: flushed records survive a power loss on all nodes
  mode: dledger
  set: {segment.bytes: "10000"}
  nemesis: power:all
  time: 20s
  must-not: [lost-write]

- id: VRF-03
  # Async flush, as in DLedger. Fault: power:all. Acknowledged messages are lost. Their offsets are
  # reused (inconsistent-offsets). Source: RF fact 6 (code, derived).
  what: unflushed records are lost when all nodes lose power
  mode: dledger
  set: {flush: async}
  nemesis: power:all
  time: 20s
  must: [lost-write, inconsistent-offsets]

- id: VRF-04
  # Async flush. Fault: one node loses power while others are paused, so its vote decides the
  # election. Acknowledged messages are lost. A power loss on a single node is enough. Source:
  # RF fact 6; RF-13 (issue).
  what: with async flush, a power loss on one node loses data if that node then votes for a leader that lacks the records
  mode: dledger
  plan: one-power-loss
  time: 20s
  cases:
  # The new leader's log ends before offsets that were acknowledged, which readers see as stale.
  - {case: async flush, set: {flush: async}, must: [lost-write], may: [stale-read]}
  - {case: sync flush, must-not: [lost-write]}

- id: VRF-05
  # Sync flush. Fault: the leader and some clients are on the minority side of a network partition.
  # Acknowledged messages survive. The minority rejects writes once it detects the partition.
  # Indeterminate (info) writes may or may not survive. Source: RF fact 12, 14 (code).
  what: a leader on the minority side of a network partition acknowledges nothing
  mode: dledger
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must-not: [lost-write]
  needs: [unanswered > 0]
  availability: [acknowledged by affected nodes = 0 during partition after 100ms]

- id: VRF-06
  # The leader serves reads locally. Fault: the leader is isolated with some clients, or paused.
  # Acknowledged messages survive. Consumers get stale data (stale-read). Source: RF fact 14 (code).
  what: an isolated leader serves stale reads if it does not confirm its leadership
  mode: dledger
  clients: 40
  set: {read: local}
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must: [stale-read]
  may: [nonlinearizable, wrong-list-offset]

- id: VRF-07
  # The leader confirms its leadership with a majority before it serves reads. Fault: the leader is
  # isolated with some clients, or paused. Acknowledged messages survive. There are no stale reads.
  # Reads on the minority side block. Source: RF fact 14 (code).
  what: with quorum or lease reads, an isolated leader serves no stale data
  mode: dledger
  clients: 40
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must-not: [stale-read]
  cases:
  - {case: quorum}
  - {case: lease, set: {read: lease}}

- id: VRF-08
  # A new leader serves reads before it has committed anything. Fault: kill:leader. Acknowledged
  # messages survive. Reads are stale or empty unless the leader first commits an entry of its own
  # term. Source: RF fact 12; RF-19 (issue).
  what: a new leader serves no reads until it has committed an entry of its own term
  mode: dledger
  nemesis: kill:leader
  interval: 4s
  time: 20s
  cases:
  - {case: unmodified broker, must-not: [stale-read, unseen]}
  - {case: mutant that serves reads immediately, mutant: RF-19, must: [stale-read]}

- id: VRF-09
  # Any configuration. Fault: repeated leadership transfers. Acknowledged messages survive. Each
  # transfer rejects writes for at most one election. Source: RF fact 16 (commit).
  what: repeated leadership transfers lose nothing, and interrupt writes only briefly
  mode: dledger
  nemesis: transfer
  interval: 3s
  time: 20s
  must-not: [lost-write, rolled-back-read]
  availability: [longest gap < 3s]
  in: {docker: {availability: [longest gap < 10s]}}

- id: VRF-10
  # A node rejoins under its old identity after losing its disk. Fault: another node is then killed.
  # Acknowledged messages can be lost, because the node has forgotten its votes and its log. The old
  # identity must therefore be rejected. With a new identity, nothing is lost. Source: RF fact 6, 13
  # (derived, unchecked).
  what: a node that has lost its disk cannot rejoin under its old identity
  mode: dledger
  plan: emptied-voter
  time: 20s
  cases:
  - {case: unmodified broker, must-not: [lost-write]}
  - {case: mutant that accepts the old identity, mutant: emptied-node-keeps-its-name, must: [lost-write]}

- id: VRF-11
  # Membership changes by one node at a time, after the leader has committed an entry of its own
  # term. Fault: partition and kill. Acknowledged messages survive. Source: RF fact 17; RF-27 (code,
  # page).
  what: single-node membership changes lose nothing, even under faults
  mode: dledger
  nemesis: remove,add,kill,partition
  interval: 5s
  time: 40s
  must-not: [lost-write]

- id: VRF-12
  # Membership changes by two nodes at once, or before the leader has committed an entry of its own
  # term. Fault: partition. Acknowledged messages are lost. Two leaders can commit different
  # messages at the same offset. Source: RF fact 17; RF-27 (page).
  what: starting a membership change before the previous one is committed can create two majorities
  mode: dledger
  nodes: 4
  clients: 40
  plan: two-majorities
  time: 20s
  cases:
  - {case: unmodified broker, must-not: [lost-write, inconsistent-offsets]}
  - {case: mutant that does not wait, mutant: RF-27, must: [lost-write, inconsistent-offsets]}

- id: VRF-13
  # A follower is installing a snapshot. Fault: the follower is killed or loses power. Acknowledged
  # messages survive. The follower restarts, and receives the snapshot again if necessary. Its state
  # matches the log. Source: RF-31 (commit).
  what: a follower that crashes while installing a snapshot converges to the same log as the others
  mode: dledger
  set: {heartbeat.ms: "100", election.ms: "100", lease.ms: "100", segment.bytes: "10000", retention.bytes: "30000"}
  time: 20s
  must-not: [replica-divergence]
  cases:
  - {case: kill, plan: killed-during-a-snapshot}
  - {case: power loss, plan: power-lost-during-a-snapshot}

- id: VRF-14
  # The log has checksums. Fault: corrupt:minority. Acknowledged messages survive. The node stops or
  # is repaired from the other replicas. It never votes with a shortened log. Source: ST-03 (issue).
  what: a corrupt log is detected and replicated again, and the node does not vote until then
  mode: dledger
  nemesis: corrupt:follower,kill:leader
  time: 20s
  cases:
  - {case: unmodified broker, must-not: [lost-write]}
  - {case: deciding voter with a lost tail, plan: damaged-voter, nemesis: "", must-not: [lost-write]}
  - {case: candidate with a flipped bit, plan: flipped-voter, nemesis: "", clients: 40, must-not: [lost-write, phantom]}
  - {case: mutant that votes, mutant: shortened-log-votes, must: [invariant]}

- id: VRF-15
  # Any configuration. Fault: pause:leader for longer than its lease. Acknowledged messages survive.
  # There is a short outage. The old leader acknowledges nothing when it resumes. Source:
  # RF fact 12, 14 (code).
  what: a leader that was paused for longer than its lease acknowledges nothing when it resumes
  mode: dledger
  nemesis: pause:leader
  time: 20s
  must-not: [lost-write, stale-read]
  cases:
  - {case: quorum}
  - {case: lease, set: {read: lease}}
  in: {sim: {nemesis: "", plan: zombie-leader, time: 15s, clients: 40, set: {heartbeat.ms: "2000", election.ms: "2000", lease.ms: "2000"}}} # a simulated pause does not stop timers

- id: VRF-16
  # A new leader appends no no-op entry, as in DLedger 0.4. Fault: kill:leader, with no further
  # writes. Acknowledged messages survive. They remain invisible until the next write (unseen).
  # Source: RF fact 4 (code).
  what: a new leader determines the commit index without waiting for the next write
  mode: dledger
  plan: missing-no-op
  time: 12s
  cases:
  - {case: unmodified broker, must-not: [unseen]}
  - {case: mutant without a no-op entry, mutant: no-first-entry, must: [stall]}

- id: VRF-17
  # DLedger. Fault: a short network partition makes an append time out. The client gets an error,
  # but the message may be committed later, so the outcome is indeterminate (info). Source:
  # RF fact 2; results (code).
  what: a send that times out is indeterminate, and may still be committed
  mode: dledger
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must-not: [aborted-read, lost-write]
  needs: [unanswered > 0]

- id: VRF-18
  # Any configuration. Fault: wipe:majority, after which the operator forces a single-node quorum.
  # Acknowledged messages are lost. Recovery needs an operator. Source: RF fact 3 (code, unchecked).
  what: unsafe recovery from a minority loses the records that only the other nodes had
  mode: dledger
  nodes: 5
  plan: three-disks-of-five
  time: 20s
  must: [lost-write]
  may: [stale-read]

- id: VRF-19
  # Any configuration. Fault: the clock of any node jumps. Acknowledged messages survive. There is
  # at most one election, because leases use monotonic time rather than the wall clock. Source:
  # RF fact 14 (code, derived).
  what: a clock jump causes at most one election
  mode: dledger
  time: 15s
  rate: 50
  must-not: [lost-write, stall]
  availability: [leader changes <= 1, longest gap < 5s]
  cases:
  - {case: leader ahead, nemesis: "clock:leader/forward"}
  - {case: leader behind, nemesis: "clock:leader/back"}
  - {case: follower ahead, nemesis: "clock:follower/forward"}

- id: VRF-20
  # Consumer offsets are stored outside the replicated log. Fault: kill:leader. Acknowledged
  # messages survive. Committed offsets move backwards, as with DLedger. Offsets stored in the log
  # do not. Source: RF fact 10 (issue).
  what: committed offsets that are stored outside the log move backwards after a failover
  mode: dledger
  workload: group
  nemesis: kill:leader
  time: 15s
  rate: 60
  cases:
  - {case: outside the log, set: {offsets: side}, must: [offset-regress, reprocessed], may: [two-owners, stale-commit]}
  - {case: in the log, must-not: [offset-regress, reprocessed], needs: [coordinators > 1]}

- id: VRF-21
  # Transactions over two Raft groups. Fault: power:all. With async flush, the groups lose different
  # tails, so a committed transaction survives only in part. Source: RF fact 6 (derived).
  what: with async flush, a power loss on all nodes tears transactions that span Raft groups
  mode: dledger
  workload: txn
  nodes: 6
  set: {groups: "2"}
  nemesis: power:all
  time: 15s
  cases:
  - {case: async flush, set: {flush: async}, must: [torn-transaction], may: *txn-losses}
  - {case: sync flush, must-not: *not-atomic}

# ISR: Kafka's replication protocol.

- id: VKF-01
  # acks=all, min.insync.replicas=2, no unclean elections, idempotent producers. Fault: any one node
  # is killed. Acknowledged messages survive. The outage lasts at most one broker session: 9 s with
  # KRaft, 18 s with ZooKeeper (unchecked). There are no duplicates, and order is preserved with up
  # to 5 requests in flight. Source: IS fact 5, 9, 11 (code).
  what: with min.insync.replicas=2, killing any one node causes no loss and no duplicates
  mode: isr
  set: {preset: vendor, min.insync.replicas: "2"}
  time: 20s
  must-not: [lost-write, duplicate, nonmonotonic-send]
  cases:
  - {case: short faults, nemesis: kill}
  - {case: lagging follower, nemesis: "slow:follower,kill:leader", interval: 4s, clients: 40}
  - {case: long outage, plan: leader-down, needs: [longest partition gap > 1s], availability: [longest partition gap < 9s]}

- id: VKF-02
  # acks=1. Fault: the leader is killed or isolated before its followers have fetched. Acknowledged
  # messages are lost. No consumer has read them, because they were never below the high watermark.
  # Source: IS fact 5, 12 (code).
  what: acks=1 loses unreplicated records, but consumers never see those records
  mode: isr
  clients: 40
  set: {preset: vendor, acks: "1"}
  nemesis: slow:follower,wipe:leader
  time: 20s
  must: [lost-write]
  must-not: [rolled-back-read]

- id: VKF-03
  # acks=0. Fault: a connection breaks. Messages are lost without any crash. Every send is
  # indeterminate (info). Source: IS fact 5 (code, unchecked).
  what: with acks=0, a broken connection loses messages silently
  mode: isr
  set: {preset: vendor, acks: "0"}
  nemesis: loss:leader/connections
  in: {linux: {nemesis: partition:leader/alone/with-clients}} # a real connection survives lost packets
  time: 20s
  unknown: true
  availability: [info_lost > 0]

- id: VKF-04
  # acks=all, min.insync.replicas=1, and the ISR has shrunk to the leader. Fault: wipe:leader, or an
  # unclean election. Acknowledged messages are lost. Jepsen found this in 2013 (IS-25). Source:
  # IS fact 1, 5 (code, page).
  what: once the ISR shrinks to the leader, acks=all depends on one disk, unless min.insync.replicas=2
  mode: isr
  set: {preset: vendor}
  plan: last-in-sync
  in: {linux: {plan: left-alone-and-wiped, set: {controllers: "3"}}}
  time: 20s
  cases:
  - {case: min.insync.replicas=1, must: [lost-write]}
  - {case: min.insync.replicas=2, set: {min.insync.replicas: "2"}, must-not: [lost-write]}

- id: VKF-05
  # acks=all, no unclean elections, and the ISR has shrunk to the leader. Fault: kill:leader, which
  # restarts with its disk. Acknowledged messages survive. Until the leader returns, writes are
  # rejected and no other replica is elected. Source: IS fact 10 (code).
  what: while the last in-sync replica is down, no other replica is elected and nothing is lost
  mode: isr
  set: {preset: vendor}
  plan: unclean-election
  in: {linux: {plan: left-alone-and-killed, set: {controllers: "3"}}}
  time: 20s
  must-not: [lost-write]
  availability: [longest partition gap > 5s]

- id: VKF-06
  # acks=all, min.insync.replicas=2, no eligible leader replicas. Fault: the ISR shrinks from 3 to
  # 1, and its last member loses power. Acknowledged messages are lost. The followers truncate their
  # intact logs (IS-14). Source: IS fact 5, 10 (page).
  what: the last in-sync replica loses power and becomes leader again, so its followers truncate acknowledged records
  mode: isr
  set: {preset: vendor, min.insync.replicas: "2"}
  plan: last-replica-standing
  in: {linux: {plan: left-alone-without-power, set: {controllers: "3"}}}
  time: 20s
  must: [lost-write]
  may: [duplicate]

- id: VKF-07
  # acks=all, min.insync.replicas=2, eligible leader replicas. Fault: the ISR shrinks from 3 to 1,
  # and its last member loses power. Acknowledged messages survive. The partition may temporarily
  # have no leader. Source: IS fact 4, 10 (code, page).
  what: with eligible leader replicas, an intact replica is elected after the last in-sync replica loses power
  mode: isr
  set: {preset: vendor, min.insync.replicas: "2", eligible.leader.replicas.enable: "true"}
  time: 20s
  must-not: [lost-write]
  cases:
  - {case: other replicas up, plan: last-replica-standing}
  - {case: last replica restarts first, plan: last-replica-alone, set: {controllers: "3"}, in: {linux: {plan: left-alone-without-power}}}

- id: VKF-08
  # The defaults, which do not flush. Fault: power:all. Acknowledged messages are lost. Source:
  # IS fact 5 (code, page).
  what: by default records are not flushed, so they are lost when all nodes lose power
  mode: isr
  set: {preset: vendor}
  nemesis: power:all
  time: 20s
  must: [lost-write]

- id: VKF-09
  # Every message is flushed. Fault: power:all. Acknowledged messages survive. Throughput is low.
  # Source: IS fact 5 (code).
  what: flushed records survive a power loss on all nodes
  mode: isr
  set: {preset: vendor, flush.messages: "1", segment.bytes: "10000"}
  nemesis: power:all
  time: 20s
  must-not: [lost-write]

- id: VKF-10
  # Unclean elections. Fault: the whole ISR is down, and a lagging replica is up. Acknowledged
  # messages are lost. Service continues and their offsets are reused (inconsistent-offsets).
  # Consumers receive an out-of-range error or the offset at which the logs diverge. Source:
  # IS fact 6, 10 (code).
  what: an unclean election loses the records that the new leader lacks, and reuses their offsets
  mode: isr
  set: {preset: vendor, unclean.leader.election.enable: "true"}
  plan: unclean-election
  in: {linux: {plan: left-alone-and-killed, set: {controllers: "3"}}}
  time: 20s
  must: [lost-write, inconsistent-offsets]
  may: [duplicate]

- id: VKF-11
  # acks=all. Fault: the leader and some clients are isolated from the controllers and followers.
  # Acknowledged messages survive. The high watermark cannot advance, so sends time out. With
  # acks=1, messages are lost. Source: IS fact 4, 5, 7 (code).
  what: a leader that is isolated with its clients acknowledges no acks=all writes
  mode: isr
  set: {preset: vendor}
  clients: 40
  nemesis: partition:leader/alone/with-clients
  time: 20s
  cases:
  - {case: acks=all, must-not: [lost-write], needs: [unanswered > 0], availability: [acknowledged by affected nodes = 0 during partition after 100ms]}
  - {case: acks=1, set: {acks: "1"}, must: [lost-write], availability: [acknowledged by affected nodes > 0 during partition after 100ms]}

- id: VKF-12
  # Non-idempotent producers. Fault: produce responses are lost. Acknowledged messages survive.
  # Retries create duplicates, which idempotent producers avoid. Source: IS fact 11 (code).
  what: without idempotence, a lost response causes a duplicate
  mode: isr
  set: {preset: vendor, resend: blind}
  nemesis: drop/produced
  time: 20s
  cases:
  - {case: without idempotence, set: {idempotence: "false"}, must: [duplicate], may: [nonmonotonic-send]}
  - {case: with idempotence, must-not: [duplicate]}

- id: VKF-13
  # Non-idempotent producers with 5 requests in flight. Fault: transient errors. Acknowledged
  # messages survive. Retries reorder them (nonmonotonic-send), which idempotent producers avoid.
  # Source: IS fact 11 (code, unchecked).
  what: without idempotence, a retried batch is stored after later messages
  mode: isr
  set: {preset: vendor, resend: blind}
  nemesis: drop/produced,transfer
  time: 30s
  cases:
  - {case: without idempotence, set: {idempotence: "false"}, must: [nonmonotonic-send], may: [duplicate]}
  - {case: with idempotence, must-not: [nonmonotonic-send]}

- id: VKF-14
  # min.insync.replicas=2. Fault: two of three replicas are down. Writes with acks=all are rejected.
  # Consumers can read up to the high watermark. Writes with acks=1 are accepted, but are invisible
  # until the ISR has two members again (before Kafka 3.7 they are visible). Source: IS fact 4, 5
  # (code).
  what: below min.insync.replicas, acks=all writes are rejected, and acks=1 writes are accepted but become visible later
  mode: isr
  set: {preset: vendor, min.insync.replicas: "2", controllers: "3"}
  plan: two-followers-down
  time: 20s
  cases:
  - {case: acks=all, must-not: [lost-write], availability: [acknowledged = 0 during kill after 5s, refused > 0, longest read gap < 8s]}
  - {case: acks=1, set: {acks: "1"}, must-not: [uncommitted-read], may: [lost-write], availability: [acknowledged > 0 during kill after 5s, longest read gap < 8s]}

- id: VKF-15
  # The ISR shrinks below the minimum after the append. Fault: slow or partition. The client gets an
  # error although the message is in the log, so the outcome is indeterminate (info). Without
  # idempotence, the retry is a duplicate. Source: IS fact 5 (code).
  what: if the ISR shrinks below the minimum after an append, a non-idempotent retry creates a duplicate
  mode: isr
  set: {preset: vendor, min.insync.replicas: "3", replica.lag.time.max.ms: "1500", resend: blind}
  clients: 40
  plan: follower-leaves-during-a-write
  time: 10s
  in: {docker: &whole {plan: "", nemesis: "pause:follower,kill:follower", time: 30s}, linux: *whole}
  cases:
  - {case: without idempotence, set: {idempotence: "false"}, must: [duplicate], may: [nonmonotonic-send], availability: [unanswered > 0]}
  - {case: with idempotence, must-not: [duplicate]}

- id: VKF-16
  # Followers serve reads. Fault: slow:follower. Acknowledged messages survive. Reads can be stale,
  # but never go beyond the high watermark. Consumers move away from a failed follower. Source:
  # IS fact 12 (code, commit).
  what: follower reads can be stale, but never return uncommitted records
  mode: isr
  set: {preset: vendor, replica.selector.class: RackAwareReplicaSelector, read-from: follower}
  nemesis: slow:follower,pause:follower
  time: 20s
  must-not: [uncommitted-read, rolled-back-read, poll-skip]

- id: VKF-17
  # Each leader writes only a few records. Fault: two leaders are killed in quick succession.
  # Acknowledged messages survive. After the faults, all logs are byte-identical. Source: IS fact 6
  # (commit).
  what: after two quick failovers with few writes, all replicas have the same log
  mode: isr
  clients: 40
  rate: 400
  set: {preset: vendor, min.insync.replicas: "2", partitions: "1"}
  plan: two-fast-failovers
  time: 20s
  cases:
  - {case: unmodified broker, must-not: [replica-divergence]}
  - {case: mutant that compares only epoch end offsets, mutant: IS-03, seeds: 60, must: [invariant]}

- id: VKF-18
  # A broker restarts immediately with the same id. Fault: wipe. Acknowledged messages survive. The
  # broker must not join the ISR on the basis of its previous incarnation's state. Source: IS fact 2
  # (commit).
  what: a broker that restarts quickly with an empty disk stays out of the ISR until it has caught up
  mode: isr
  set: {preset: vendor}
  plan: same-node-empty-disk
  time: 20s
  cases:
  - {case: unmodified broker, must-not: [lost-write]}
  - {case: mutant that ignores the restart, mutant: process-unnoticed, must: [invariant]}
  in: {docker: {plan: "", nemesis: "wipe:follower,kill:leader"}}

- id: VKF-19
  # Any configuration. Fault: pause:controller until another controller takes over. Acknowledged
  # messages survive. The old controller's writes are rejected when it resumes. Source: IS fact 9
  # (commit).
  what: a deposed controller cannot commit decisions when it resumes
  mode: isr
  set: {preset: vendor}
  must-not: [lost-write]
  time: 20s
  clients: 40
  cases:
  - {case: paused, set: {min.insync.replicas: "2"}, nemesis: pause:controller, in: {sim: {nemesis: "", plan: zombie-controller, time: 25s}}}
  - {case: isolated with a leader, set: {controllers: "3", replica.lag.time.max.ms: "1000"}, plan: controller-cut-off}

- id: VKF-20
  # acks=all. Fault: slow:follower, for longer than the maximum lag time. Acknowledged messages
  # survive. Writes wait for the lag time, at most 30 s, and then continue with one replica fewer.
  # Source: IS fact 1 (code).
  what: a lagging follower delays acks=all writes until it is removed from the ISR
  mode: isr
  set: {preset: vendor}
  nemesis: pause:follower
  time: 20s
  must-not: [lost-write]
  needs: [longest gap > 1s]
  availability: [longest gap < 5s]
  in: {docker: {availability: [longest gap < 10s]}}

- id: VKF-21
  # A consumer group commits offsets. Fault: its coordinator is killed. Acknowledged messages
  # survive. Committed offsets do not move backwards, except after a wipe with
  # min.insync.replicas=1. Source: IS fact 13 (code, issue).
  what: committed offsets are as durable as messages
  mode: isr
  set: {preset: vendor}
  workload: group
  time: 15s
  rate: 60
  cases:
  - {case: coordinator killed, set: {min.insync.replicas: "2"}, nemesis: kill:coordinator, must-not: [offset-regress, reprocessed], needs: [coordinators > 1]}
  - case: last in-sync replica loses its disk
    plan: last-in-sync
    must: [offset-regress, lost-write]
    may: [reprocessed, two-owners, stale-commit, skipped-message]
    in: {linux: {plan: left-alone-and-wiped, set: {controllers: "3"}}}

- id: VKF-22
  # Unclean elections. Fault: the log is truncated below a consumer's position, as in VKF-10. The
  # consumer must detect the truncation through leader epochs. Skipping messages silently is a bug.
  # Source: IS fact 6, 7 (page).
  what: a consumer detects that an unclean election truncated the log below its position
  mode: isr
  clients: 40
  rate: 400
  set: {preset: vendor, unclean.leader.election.enable: "true"}
  plan: unclean-election
  in: {linux: {plan: left-alone-and-killed, set: {controllers: "3"}}}
  time: 20s
  must: [rolled-back-read]
  availability: [truncations detected > 0]
  may: [lost-write, duplicate]
  must-not: [poll-skip]

- id: VKF-23
  # acks=all, min.insync.replicas=2. Fault: the leader's clock jumps. Acknowledged messages survive.
  # There is a short outage, and a follower may be removed from the ISR unnecessarily. Source:
  # IS fact 1 (derived).
  what: a clock jump can shrink the ISR, but loses nothing
  mode: isr
  set: {preset: vendor, min.insync.replicas: "2"}
  time: 15s
  rate: 50
  must-not: [lost-write, stall]
  availability: [longest gap < 5s]
  cases:
  - {case: leader ahead, nemesis: "clock:leader/forward"}
  - {case: leader behind, nemesis: "clock:leader/back"}

- id: VKF-24
  # Any configuration. Fault: a bit flips in an old, flushed segment after a power loss.
  # Acknowledged messages survive if the segment is replicated again. Kafka's log recovery does not
  # detect the corruption, so the checksum must be verified on read. Source: IS fact 14 (code).
  what: a flipped bit is detected on read, and the replica is rebuilt
  mode: isr
  clients: 40
  set: {preset: vendor, min.insync.replicas: "2", segment.bytes: "10000", replica.selector.class: RackAwareReplicaSelector, read-from: follower}
  nemesis: corrupt
  time: 20s
  must-not: [lost-write, phantom, poll-skip]

- id: VKF-25
  # Transactions, and the ISR has shrunk to the leader. Fault: kill:leader. An unclean election
  # truncates some partitions of a committed transaction, and nothing undoes the others. Source:
  # IS fact 10 (derived).
  what: an unclean leader election tears committed transactions
  mode: isr
  workload: txn
  set: {preset: vendor, producers: "6"}
  seeds: 20
  plan: unclean-election
  in: {linux: {plan: left-alone-and-killed, set: {controllers: "3"}}}
  time: 20s
  cases:
  - {case: unclean, set: {unclean.leader.election.enable: "true"}, must: [torn-transaction], may: *txn-losses}
  - {case: clean, must-not: *not-atomic}

- id: VKF-26
  # Transactions, min.insync.replicas=2. Fault: power:all. Each partition and both internal topics
  # lose different unflushed tails. A record that outlives its marker stays open, and blocks
  # read_committed consumers. Source: IS fact 5 (derived).
  what: a power loss on all nodes tears transactions and leaves some hanging, unless every write is flushed
  mode: isr
  workload: txn
  set: {preset: vendor, min.insync.replicas: "2"}
  nemesis: power:all
  time: 15s
  cases:
  - {case: no flush, must: [torn-transaction, hanging-transaction], may: *txn-losses}
  - {case: flush.messages=1, set: {flush.messages: "1"}, must-not: *not-atomic}
