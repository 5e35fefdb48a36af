# The verification matrix: what each configuration promises under which fault, and what it loses.
# `assay matrix` runs the rows, and docs/spec/matrix.md is generated from them.
#
# The comment of a row says what the real system does, by experiment/matrix/facts/README.md. Messages
# are "kept" if none that ended ok may ever be lost, "lost" if a run must be able to lose some, and
# "refused" if none may be acknowledged. "At least 2" is min.insync.replicas or minInSyncReplicas;
# "the set" is RocketMQ's SyncStateSet. An id is never given to another row.
#
# A row, or each of its cases, is an experiment with the flags of `assay run`, and what it has to show:
#   must          classes that have to appear, in one run of at most `seeds` (10)
#   must-not      what the row is about; it may not even follow from what may appear
#   may           classes that may appear beside; every other one fails the row
#   availability  conditions on the figures of the run (experiment/matrix/condition.go)
#   needs         conditions without which a run shows nothing, so that another seed runs
# A simulated disk may stall for 2 s, so no `longest gap` is asked to be shorter than 3 s.
#   unknown       nothing is promised, so that the verdict is unknown
#   mutant        the planted bug (ci/mutants) without which the broker shows nothing
# `in` has what is different in an environment. `todo` says why nothing can run the row yet.
rows:

# Master-slave: a leader, followers that copy, and an operator who promotes.

- id: VMS-01
  # Async copies, async flush. Fault: kill:leader. Acknowledged messages: kept. The group takes no
  # writes until the master is back; other groups do. Slaves answer readers, where that is switched
  # on. A client that sends again may store a message twice, in two queues. Source: MS fact 11, 14
  # (code).
  what: kill -9 of a leader loses nothing, since the page cache survives
  clients: 40
  set: {replication: async}
  time: 20s
  must-not: [lost-write]
  cases:
  - {case: other groups take the writes, plan: leader-down, nodes: 4, set: {groups: "2"}, needs: [longest partition gap > 10s], availability: [longest gap < 3s], in: {docker: {availability: []}}}
  - {case: followers answer readers, plan: leader-down, set: {follower-read: "true", read-from: follower}, needs: [longest gap > 10s], availability: [longest read gap < 3s], in: {docker: {availability: [longest read gap < 10s]}}}

- id: VMS-02
  # Async copies, async flush. Fault: power:leader; the same master returns. Acknowledged messages:
  # lost: up to one flush interval. Availability as in VMS-01. A slave may be longer than its
  # master; copying must stop then. Source: MS fact 11, 20 (code).
  what: a leader that loses power comes back without what it had not flushed
  set: {replication: async, flush: async}
  nemesis: power:leader
  time: 20s
  must: [lost-write]
  may: [unseen]

- id: VMS-03
  # Async copies, sync flush. Fault: power:leader. Acknowledged messages: kept; weak ones
  # (FLUSH_DISK_TIMEOUT) may be lost. Availability as in VMS-01. Source: MS fact 11 (code).
  what: what was flushed before it was acknowledged survives a power loss
  set: {replication: async, flush: sync, segment.bytes: "10000"}
  nemesis: power:leader
  time: 20s
  must-not: [lost-write]

- id: VMS-04
  # Async copies, any flush. Fault: wipe:leader, promote. Acknowledged messages: lost: what no slave
  # had copied. It works again when the operator has promoted. What is lost was readable before:
  # rolled-back-read. Source: MS fact 2, 13 (code).
  what: the disk of an asynchronous leader takes with it what nobody had copied
  nodes: 2
  clients: 40
  set: {replication: async}
  nemesis: slow:follower,wipe:leader,promote
  time: 30s
  must: [lost-write, rolled-back-read]

- id: VMS-05
  # Sync, async flush. Fault: kill:leader. Acknowledged messages: kept. Availability as in VMS-01.
  # Source: MS fact 7, 14 (code).
  what: with synchronous copies, too, kill -9 of a leader loses nothing
  set: {replication: sync, flush: async}
  nemesis: kill:leader
  time: 20s
  must-not: [lost-write]

- id: VMS-06
  # Sync, one slave. Fault: wipe:leader, promote. Acknowledged messages: kept; weak ones may be
  # lost. Source: MS fact 5, 6 (code).
  what: a synchronous follower has all that was acknowledged when the leader's disk is gone
  nodes: 2
  set: {replication: sync}
  must-not: [lost-write]
  cases:
  - {case: acknowledged, clients: 40, nemesis: "slow:follower,wipe:leader,promote", time: 30s}
  - {case: acknowledged weakly, plan: weak-and-lost, time: 20s, set: {replication.timeout.ms: "500"}, availability: [weak_lost > 0],
     in: {linux: {availability: [], needs: [weak_lost > 0]}}} # on a busy machine, the wipe may come after the heal

- id: VMS-07
  # Sync, two slaves, waits for one. Fault: wipe:leader, promote of the other slave. Acknowledged
  # messages: lost. It shows that an acknowledgement does not say which slave has the message.
  # Source: MS fact 6 (code).
  what: an acknowledgement does not say which follower has the message, so the wrong one loses it
  set: {replication: sync, copies: "2"}
  plan: wrong-follower
  time: 20s
  must: [lost-write]

- id: VMS-08
  # Sync, async flush. Fault: power:leader; the same master returns, and nobody is promoted.
  # Acknowledged messages: lost, though a slave has them. Somebody may have read the message from
  # the slave, and another one takes its offset: inconsistent-offsets. The reference broker refuses
  # a slave that has more, so hardly anything is acknowledged until a promote brings the messages
  # back. Source: MS fact 5, 11, 20 (derived).
  what: a leader that comes back from a power loss without its tail is not confirmed by followers that have more
  set: {replication: sync, flush: async}
  time: 20s
  cases:
  - {case: the broker, nemesis: "partition:follower/alone,power:leader", must: [lost-write], may: [unseen], must-not: [weak-ack-lie]}
  - {case: one whose copies count all the same, mutant: MS-01, nemesis: "power:leader", must: [lost-write]}

- id: VMS-09
  # Sync, async flush everywhere. Fault: power of master and slave together. Acknowledged messages:
  # lost. Source: MS fact 5, 11 (code).
  what: copies in page caches are lost together when power fails everywhere
  set: {replication: sync, flush: async}
  nemesis: power:all
  time: 20s
  must: [lost-write]
  may: [unseen]

- id: VMS-10
  # Sync, sync flush on the master. Fault: power of both. Acknowledged messages: kept. The slave may
  # come back with less, and catches up. Source: MS fact 11 (code).
  what: with a leader that flushes before it acknowledges, power may fail everywhere
  set: {replication: sync, flush: leader, segment.bytes: "10000"}
  nemesis: power:all
  time: 20s
  must-not: [lost-write]

- id: VMS-11
  # Sync, sync flush on the master. Fault: wipe:leader and power:follower. Acknowledged messages:
  # lost: the slave had not flushed. The limit of VMS-10. Source: MS fact 5 (code).
  what: a follower's copy is not flushed, so power on one side and a lost disk on the other lose it
  nodes: 2
  set: {replication: sync, flush: leader}
  plan: power-and-disk
  time: 20s
  must: [lost-write]

- id: VMS-12
  # Sync as in 4.x. Fault: the slave is cut off. Acknowledged messages: kept: none ends ok once the
  # master has noticed. Writes go on, and end weak. Source: MS fact 7 (code).
  what: while its followers are cut off, a leader stores messages and says that they are not copied
  nodes: 2
  set: {replication: sync, replication.timeout.ms: "500"}
  plan: followers-cut-off
  time: 20s
  must-not: [lost-write, weak-ack-lie]
  cases:
  - {case: weakly, availability: [acknowledged = 0 during partition after 2s, weak > 0 during partition after 2s]}
  - {case: or refuses to, set: {on-timeout: refuse}, availability: [acknowledged = 0 during partition after 2s, weak = 0 during partition after 2s]}
  - {case: or does without them, set: {on-timeout: degrade}, availability: [acknowledged > 0 during partition after 2s]}
  - {case: which is lost with its disk, set: {on-timeout: degrade}, plan: degraded-leader, must: [lost-write], must-not: [weak-ack-lie]}

- id: VMS-13
  # SYNC_MASTER as in 5.x, inSyncReplicas=1. Fault: wipe:leader, promote. Acknowledged messages:
  # lost, after SEND_OK. It shows that the default is asynchronous. Source: MS fact 8 (code, docs).
  what: a synchronous leader whose own copy is enough is asynchronous, and does not say so
  nodes: 2
  clients: 40
  set: {replication: sync, acks: "1"}
  nemesis: slow:follower,wipe:leader,promote
  time: 30s
  must: [lost-write]

- id: VMS-14
  # Sync as in 5.x, inSyncReplicas=2. Fault: the slave is down. Acknowledged messages: kept: none
  # ends ok. Writes end weak after 3 s. RocketMQ shows them to consumers. The reference broker does
  # not before they are copied, unless visible=appended. Source: MS fact 8, 13 (code).
  what: while a follower that is needed is down, acknowledgements are weak
  nodes: 2
  set: {replication: sync, replication.timeout.ms: "500"}
  time: 20s
  cases:
  - {case: consumers see copied messages only, plan: follower-down, must-not: [rolled-back-read], availability: [acknowledged = 0 during kill after 2s, weak > 0 during kill after 2s]}
  - {case: consumers see all, plan: weak-and-lost, set: {visible: appended}, must: [rolled-back-read], may: [inconsistent-offsets, nonlinearizable], availability: [weak > 0 during partition after 2s],
     in: {linux: {may: [inconsistent-offsets, nonlinearizable, duplicate]}}} # one that was read, and whose answer went with the disk, is sent again

- id: VMS-15
  # Any. Fault: a client cannot reach the master, the slave can. Acknowledged messages: kept. The
  # client uses another group. A message may be in two queues; only the application can tell.
  # Source: MS fact 14 (code).
  what: a message whose answer was lost is sent again to another group, and may be there twice
  workload: keyed
  nodes: 4
  set: {groups: "2"}
  nemesis: drop:leader/produced
  time: 20s
  interval: 5s
  must: [duplicate]
  may: [nonmonotonic-key]

- id: VMS-16
  # Any, slaves answer readers. Fault: a consumer moves to a slave that is behind. Acknowledged
  # messages: kept. Readers go on. They see the beginning of the log, as old as may be. No offset is
  # reset, nothing is skipped. Source: MS fact 15, 16, 17 (code).
  what: a follower that lags shows less than the leader, and nothing else
  set: {replication: sync, follower-read: "true", read-from: follower}
  nemesis: slow:follower,kill:leader
  time: 20s
  must-not: [poll-skip, nonmonotonic-poll, rolled-back-read]
  needs: [stalest_poll_messages > 0]

- id: VMS-17
  # Classic: offsets are not copied back. Fault: the master is down for two minutes, a group
  # consumes from the slave, the master returns. Acknowledged messages: kept. The group's offsets go
  # back, and it gets messages again. Source: MS fact 18 (docs, issue). The leader stops cleanly:
  # after a kill, offsets would go back already when the follower takes over, also in VMS-18.
  what: without a way back for the offsets of consumer groups, a leader that returns sets them back
  workload: group
  set: {offsets: side, follower-read: "true", read-from: follower}
  plan: leader-stops-and-returns
  time: 15s
  rate: 60
  must: [offset-regress, reprocessed]
  may: [two-owners, stale-commit]

- id: VMS-18
  # Slaves act for the master, and copy offsets back. Fault: as VMS-17. Acknowledged messages: kept.
  # The group's offsets do not go back. Source: MS fact 18 (docs).
  what: with a way back for the offsets of consumer groups, a leader that returns does not set them back
  workload: group
  set: {offsets: side, reverse-sync: "true", follower-read: "true", read-from: follower}
  plan: leader-stops-and-returns
  time: 15s
  rate: 60
  must-not: [offset-regress, reprocessed]
  needs: [coordinators > 1]

- id: VMS-19
  # An empty slave joins, then the master is gone. Fault: a consumer with an old offset.
  # Acknowledged messages: kept on the master. The slave lacks the beginning. A client that moves to
  # the first offset there skips messages, and must say so: poll-skip. Source: MS fact 4 (code).
  what: an emptied follower copies the whole log before it answers readers
  set: {follower-read: "true", read-from: follower, segment.bytes: "4096", retention.bytes: "20000"}
  nemesis: wipe:follower,kill:leader
  time: 20s
  cases:
  - {case: the broker, must-not: [poll-skip, wrong-list-offset]}
  - {case: one that skips what is gone, mutant: reads-on-at-the-start, must: [poll-skip]}

- id: VMS-20
  # Keys are hashed over the queues of two groups. Fault: kill of one master. Acknowledged messages:
  # kept. Order by key breaks when another group takes the writes. Order in each queue stays.
  # Source: MS fact 1, 14 (derived, unchecked).
  what: keys that go to another group lose their order, and each partition keeps its own
  workload: keyed
  nodes: 4
  set: {groups: "2"}
  plan: leader-down
  time: 20s
  must: [nonmonotonic-key]
  may: [duplicate]
  availability: [longest gap < 3s, longest partition gap > 10s, longest_key_wait_ms < 4000]
  in: {docker: {availability: [longest partition gap > 10s]}}

- id: VMS-21
  # Strictly ordered consumption. Fault: kill:leader. Acknowledged messages: kept. Queues that are
  # locked stop, since locks need the master. Order stays. Source: MS fact 19 (docs).
  what: keys that wait for the leader of their group keep their order
  workload: keyed
  nodes: 4
  set: {groups: "2", order: strict}
  plan: leader-down
  time: 20s
  must-not: [nonmonotonic-key, duplicate]
  needs: [longest partition gap > 10s]
  availability: [longest gap < 3s, longest_key_wait_ms > 8000]
  in: {docker: {availability: [longest_key_wait_ms > 8000]}}

- id: VMS-22
  # Any. Fault: pause:leader for a minute. Acknowledged messages: kept. The group stands still.
  # There can be no second writer, unlike in the other modes. Source: MS fact 14 (code).
  what: a leader that stands still for longer than all timeouts stops its group, and nobody else writes
  nemesis: pause:leader
  time: 20s
  must-not: [lost-write, inconsistent-offsets]
  needs: [longest gap > 1s]

- id: VMS-23
  # Sync flush. Fault: fsync:leader. Acknowledged messages: refused. The group should take no more
  # writes. RocketMQ up to 5.3.1 acknowledges all the same. Source: MS fact 12 (code).
  what: a leader whose fsync fails acknowledges nothing more
  set: {flush: sync}
  time: 20s
  cases:
  - {case: the broker, nemesis: "fsync:leader,power:leader", must-not: [lost-write, weak-ack-lie], may: [stall], availability: ["acknowledged = 0 during fsync:leader after 1s"]}
  - {case: one that tries again, mutant: ST-01, nemesis: "fsync:leader,power:leader", must: [invariant]}

- id: VMS-24
  # A slave is longer than its master (after VMS-02), and that is checked. Fault: new writes.
  # Acknowledged messages: kept. All end weak. Copying is refused, and somebody is told. Source:
  # MS fact 20 (code, derived).
  what: a follower that has more than its leader is refused, and does not count as a copy
  nodes: 2
  set: {replication: sync, flush: async, replication.timeout.ms: "500"}
  nemesis: power:leader
  interval: 4s
  time: 20s
  cases:
  - {case: the broker, must-not: [weak-ack-lie], may: [lost-write, unseen], needs: [weak > 0]}
  - {case: one that counts it, mutant: MS-01, must: [invariant]}

- id: VMS-25
  # The name server is down. Fault: none; the clients know the routes. Acknowledged messages: kept.
  # Nothing changes until a route does. Source: MS fact 14 (code, unchecked).
  what: when those who say who leads are down, known leaders go on taking writes
  set: {failover: controller, controllers: "3"}
  plan: controllers-down
  time: 20s
  must-not: [lost-write]
  availability: [longest gap < 3s]
  in: {docker: {availability: [longest gap < 10s]}}

# Master-slave with controllers, which replace leaders.

- id: VCT-01
  # All of the set acknowledge, at least 2 of 3. Fault: kill:leader or partition:leader.
  # Acknowledged messages: kept; weak ones may be lost. Another master leads after 10 to 15 s. The
  # old one cuts off the end of its log. Source: MS fact 24, 25, 27 (code, docs).
  what: with two in sync, the death or isolation of a master loses nothing
  set: {failover: controller, all-ack: "true", min-in-sync: "2"}
  must-not: [lost-write]
  cases:
  - {case: for moments, nemesis: "kill:leader,partition:leader/alone", time: 30s}
  - {case: for long, plan: leader-down, time: 20s, needs: [longest partition gap > 1s], availability: [longest partition gap < 10s]}

- id: VCT-02
  # All acknowledge, at least 1; only the master is left in the set. Fault: partition, then
  # wipe:leader. Acknowledged messages: lost; refused while the master is only down. Nobody else
  # leads until the master returns. Source: MS fact 24, 25 (code).
  what: the last one in sync takes everything with its disk, and while it is only down nobody else leads
  set: {failover: controller, all-ack: "true"}
  time: 20s
  cases:
  - {case: its disk is lost, plan: last-in-sync, must: [lost-write], in: {linux: {plan: left-alone-and-wiped, set: {controllers: "3"}}}}
  - {case: it is down, plan: unclean-election, must-not: [lost-write], availability: [longest partition gap > 5s], in: {linux: {plan: left-alone-and-killed, set: {controllers: "3"}}}}

- id: VCT-03
  # All acknowledge, at least 1, just after an election. Fault: wipe of the new master. Acknowledged
  # messages: lost. The set has only the new master then. Source: MS fact 24, 25 (code, derived).
  what: a new master is the only one in sync, and its disk takes what it has acknowledged alone
  set: {failover: controller, all-ack: "true"}
  plan: new-master-alone
  time: 15s
  must: [lost-write]
  may: [duplicate] # a message that was read, and whose answer went with the master, is sent again

- id: VCT-04
  # As VCT-03, at least 2. Fault: as VCT-03. Acknowledged messages: kept. Writes are refused until a
  # slave is back in the set. Source: MS fact 24, 25 (code).
  what: with two in sync, a new master refuses writes until somebody has caught up
  set: {failover: controller, all-ack: "true", min-in-sync: "2"}
  plan: new-master-alone
  time: 15s
  must-not: [lost-write]
  availability: [refused > 0]

- id: VCT-05
  # The master alone acknowledges. Fault: the master is cut off from the controllers, and clients
  # reach it. Acknowledged messages: lost. Two masters for a while. Their logs differ until the end
  # of the fault; then one is cut. Source: MS fact 28 (issue).
  what: a master that is cut off from the controllers goes on acknowledging what is given up later
  set: {failover: controller}
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must: [lost-write, rolled-back-read]

- id: VCT-06
  # Unclean elections. Fault: everybody in the set is down. Acknowledged messages: lost. It goes on.
  # Offsets of consumers may be beyond the end of the log, so that they skip messages: poll-skip.
  # Source: MS fact 24, 27 (code, issue).
  what: a master from outside the list of those in sync gives up what it lacks
  set: {failover: controller, all-ack: "true", unclean: "true"}
  plan: unclean-election
  in: {linux: {plan: left-alone-and-killed, set: {controllers: "3"}}}
  time: 20s
  must: [lost-write]

# Raft: the commit log is the log of the consensus.

- id: VRF-01
  # Log and votes are flushed. Fault: kill:minority, again and again. Acknowledged messages: kept. A
  # gap of one election: 1 to 3 s with hashicorp/raft's defaults, 6 to 9 s with DLedger's. One order
  # for all. No duplicates, unless a client sends again. Source: RF fact 7, 12, 14 (code).
  what: kills of minorities lose nothing, and keep writes waiting for an election only
  mode: dledger
  must-not: [lost-write, duplicate, nonmonotonic-send, unseen]
  cases:
  - {case: for moments, nemesis: "kill:minority,kill:leader", time: 30s}
  - {case: while a follower lags, nemesis: "slow:follower,kill:leader", time: 30s}
  - {case: for long, plan: leader-down, time: 20s, availability: [longest gap < 4s], in: {docker: {availability: [longest gap < 10s]}}}

- id: VRF-02
  # Flushed. Fault: power:all. Acknowledged messages: kept. It works again when two nodes are up.
  # Source: RF fact 11, 12 (code).
  what: flushed copies survive a loss of power everywhere
  mode: dledger
  set: {segment.bytes: "10000"}
  nemesis: power:all
  time: 20s
  must-not: [lost-write]

- id: VRF-03
  # Not flushed, as in DLedger. Fault: power:all. Acknowledged messages: lost. Other messages take
  # their offsets: inconsistent-offsets. Source: RF fact 6 (code, derived).
  what: copies that are not flushed are lost when power fails everywhere
  mode: dledger
  set: {flush: async}
  nemesis: power:all
  time: 20s
  must: [lost-write, inconsistent-offsets]

- id: VRF-04
  # Not flushed. Fault: power of one node, while others stand still, so that it decides the
  # election. Acknowledged messages: lost. One node's power is enough. Source: RF fact 6; RF-13
  # (issue).
  what: without flushes the power of one node is enough, if it then elects a leader that lacks the messages
  mode: dledger
  plan: one-power-loss
  time: 20s
  cases:
  # The new leader's log ends before offsets that were acknowledged, which readers see as stale.
  - {case: not flushed, set: {flush: async}, must: [lost-write], may: [stale-read]}
  - {case: flushed, must-not: [lost-write]}

- id: VRF-05
  # Flushed. Fault: the leader is in the minority, with clients. Acknowledged messages: kept. The
  # minority refuses writes once it has noticed. What was info may survive or not. Source:
  # RF fact 12, 14 (code).
  what: a leader in a minority acknowledges nothing
  mode: dledger
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must-not: [lost-write]
  needs: [unanswered > 0]
  availability: [acknowledged by struck nodes = 0 during partition after 100ms]

- id: VRF-06
  # The leader answers readers from what it has. Fault: as VRF-05, or pause:leader. Acknowledged
  # messages: kept. Readers get old data: stale-read. Source: RF fact 14 (code).
  what: a leader that is cut off answers readers with old data if it does not ask the others
  mode: dledger
  clients: 40
  set: {read: local}
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must: [stale-read]
  may: [nonlinearizable, wrong-list-offset]

- id: VRF-07
  # The leader asks a majority before it answers readers. Fault: as VRF-06. Acknowledged messages:
  # kept. No old data. In the minority, readers wait. Source: RF fact 14 (code).
  what: a leader that is cut off gives no old data if it asks a majority, or relies on its lease
  mode: dledger
  clients: 40
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must-not: [stale-read]
  cases:
  - {case: quorum}
  - {case: lease, set: {read: lease}}

- id: VRF-08
  # A new leader answers readers before it has committed anything. Fault: kill:leader. Acknowledged
  # messages: kept. Readers get old data, or none, unless it first commits an entry of its own term.
  # Source: RF fact 12; RF-19 (issue).
  what: a new leader answers nobody before it has committed something of its own term
  mode: dledger
  nemesis: kill:leader
  interval: 4s
  time: 20s
  cases:
  - {case: the broker, must-not: [stale-read, unseen]}
  - {case: one that answers at once, mutant: RF-19, must: [stale-read]}

- id: VRF-09
  # Leadership is handed over, again and again. Fault: none. Acknowledged messages: kept. Writes are
  # refused for one election each time, at most. Nothing acknowledged is taken back. Source:
  # RF fact 16 (commit).
  what: handing the leadership over again and again loses nothing, and stops writes for moments only
  mode: dledger
  nemesis: transfer
  interval: 3s
  time: 20s
  must-not: [lost-write, rolled-back-read]
  availability: [longest gap < 3s]
  in: {docker: {availability: [longest gap < 10s]}}

- id: VRF-10
  # A node loses its disk, and is back under the same name. Fault: then kill of another one.
  # Acknowledged messages: lost, possibly. It has forgotten votes and messages. So the old name must
  # be refused; with a new name, all is kept. Source: RF fact 6, 13 (derived, unchecked).
  what: a node that has lost its disk is another node, and is refused under its old name
  mode: dledger
  plan: emptied-voter
  time: 20s
  cases:
  - {case: the broker, must-not: [lost-write]}
  - {case: one that takes it back, mutant: emptied-node-keeps-its-name, must: [lost-write]}

- id: VRF-11
  # Members change one at a time, after the leader has committed an entry of its own term. Fault:
  # partition and kill. Acknowledged messages: kept. Source: RF fact 17; RF-27 (code, page).
  what: members change one at a time, under faults too, and nothing is lost
  mode: dledger
  nemesis: remove,add,kill,partition
  interval: 5s
  time: 40s
  must-not: [lost-write]

- id: VRF-12
  # Two members change at once, or one before that entry. Fault: partition. Acknowledged messages:
  # lost. Two leaders can commit, and two messages at one place. Source: RF fact 17; RF-27 (page).
  what: members that change before the last change is committed can make two majorities
  mode: dledger
  nodes: 4
  clients: 40
  plan: two-majorities
  time: 20s
  cases:
  - {case: the broker, must-not: [lost-write, inconsistent-offsets]}
  - {case: one that does not wait, mutant: RF-27, must: [lost-write, inconsistent-offsets]}

- id: VRF-13
  # A follower gets a snapshot. Fault: kill or power of it meanwhile. Acknowledged messages: kept.
  # It starts, or gets the snapshot again. Its state is that of the log. Source: RF-31 (commit).
  what: a follower that goes down while it gets a snapshot has the same log as the others in the end
  mode: dledger
  set: {heartbeat.ms: "100", election.ms: "100", lease.ms: "100", segment.bytes: "10000", retention.bytes: "30000"}
  time: 20s
  must-not: [replica-divergence]
  cases:
  - {case: killed, plan: killed-during-a-snapshot}
  - {case: without power, plan: power-lost-during-a-snapshot}

- id: VRF-14
  # The log has checksums. Fault: corrupt:minority. Acknowledged messages: kept. The node stops, or
  # is repaired from the others. It never votes with a log that became shorter. Source: ST-03
  # (issue).
  what: a damaged log is found and copied again, and its node does not vote with what is left
  mode: dledger
  nemesis: corrupt:follower,kill:leader
  time: 20s
  cases:
  - {case: the broker, must-not: [lost-write]}
  - {case: with a lost end it could decide an election, plan: damaged-voter, nemesis: "", must-not: [lost-write]}
  - {case: with a flipped bit it could lead, plan: flipped-voter, nemesis: "", clients: 40, must-not: [lost-write, phantom]}
  - {case: one that votes, mutant: shortened-log-votes, must: [invariant]}

- id: VRF-15
  # Any. Fault: pause:leader for longer than its lease, then it goes on. Acknowledged messages:
  # kept. A gap. The old leader acknowledges nothing when it wakes up. Source: RF fact 12, 14
  # (code).
  what: a leader that stood still for longer than its lease acknowledges nothing when it wakes up
  mode: dledger
  nemesis: pause:leader
  time: 20s
  must-not: [lost-write, stale-read]
  cases:
  - {case: quorum}
  - {case: lease, set: {read: lease}}
  in: {sim: {nemesis: "", plan: zombie-leader, time: 15s, clients: 40, set: {heartbeat.ms: "2000", election.ms: "2000", lease.ms: "2000"}}} # a simulated pause does not stop timers

- id: VRF-16
  # As DLedger 0.4: a new leader writes no entry of its own. Fault: kill:leader, and nobody writes.
  # Acknowledged messages: kept. What is acknowledged stays invisible until somebody writes: unseen.
  # Source: RF fact 4 (code).
  what: a leader finds out what is committed without waiting for the next write
  mode: dledger
  plan: missing-no-op
  time: 12s
  cases:
  - {case: the broker, must-not: [unseen]}
  - {case: one that waits, mutant: no-first-entry, must: [stall]}

- id: VRF-17
  # DLedger, an append takes too long. Fault: a short partition. The client gets an error, and the
  # message may be committed later: info. Source: RF fact 2; results (code).
  what: a message whose acknowledgement did not come may be stored later, and nobody promised anything
  mode: dledger
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must-not: [aborted-read, lost-write]
  needs: [unanswered > 0]

- id: VRF-18
  # A majority lost its disks, and one node is told to go on alone. Fault: wipe:majority, an
  # operator. Acknowledged messages: lost. It needs an operator. Source: RF fact 3 (code,
  # unchecked).
  what: an operator who goes on with a minority gives up what only the others had
  mode: dledger
  nodes: 5
  plan: three-disks-of-five
  time: 20s
  must: [lost-write]
  may: [stale-read]

- id: VRF-19
  # Any. Fault: a clock jumps on any node. Acknowledged messages: kept. One election at most. Leases
  # go by elapsed time, and not by the clock on the wall. Source: RF fact 14 (code, derived).
  what: a clock that jumps costs an election at most
  todo: no environment can set the clock of a single node

- id: VRF-20
  # Offsets of consumer groups are not in the log. Fault: kill:leader. Acknowledged messages: kept.
  # Offsets go back, as with DLedger. With offsets in the log they do not. Source: RF fact 10
  # (issue).
  what: offsets of consumer groups that are not in the log go back after a failover
  mode: dledger
  workload: group
  nemesis: kill:leader
  time: 15s
  rate: 60
  cases:
  - {case: beside the log, set: {offsets: side}, must: [offset-regress, reprocessed], may: [two-owners, stale-commit]}
  - {case: in the log, must-not: [offset-regress, reprocessed], needs: [coordinators > 1]}

# Replicas in sync: Kafka's way.

- id: VKF-01
  # acks=all, at least 2 in sync, no unclean elections, idempotent producers. Fault: kill of any
  # one. Acknowledged messages: kept. A gap of one broker session at most: 9 s with KRaft, 18 s with
  # ZooKeeper (unchecked). No duplicates; order stays with up to 5 requests in flight. Source:
  # IS fact 5, 9, 11 (code).
  what: with two replicas in sync, a kill of any one node loses nothing and stores nothing twice
  mode: isr
  set: {min.insync.replicas: "2"}
  time: 20s
  must-not: [lost-write, duplicate, nonmonotonic-send]
  cases:
  - {case: for moments, nemesis: kill}
  - {case: while a follower lags, nemesis: "slow:follower,kill:leader", interval: 4s, clients: 40}
  - {case: for long, plan: leader-down, needs: [longest partition gap > 1s], availability: [longest partition gap < 9s]}

- id: VKF-02
  # acks=1. Fault: kill or partition of the leader before followers have fetched. Acknowledged
  # messages: lost. Nobody has read what is lost, since it was never below the high watermark.
  # Source: IS fact 5, 12 (code).
  what: acks=1 loses what followers had not copied, but consumers had not seen it
  mode: isr
  clients: 40
  set: {acks: "1"}
  nemesis: slow:follower,wipe:leader
  time: 20s
  must: [lost-write]
  must-not: [rolled-back-read]

- id: VKF-03
  # acks=0. Fault: a connection breaks. Acknowledged messages: lost, without any crash. Every send
  # is info. Source: IS fact 5 (code, unchecked).
  what: with acks=0 a lost connection loses messages, and nobody is told
  mode: isr
  set: {acks: "0"}
  nemesis: loss:leader/connections
  in: {linux: {nemesis: partition:leader/alone/with-clients}} # a real connection survives lost packets
  time: 20s
  unknown: true
  availability: [info_lost > 0]

- id: VKF-04
  # acks=all, at least 1, and only the leader is left in the ISR. Fault: wipe:leader, or unclean
  # elections. Acknowledged messages: lost. What Jepsen found in 2013: IS-25. Source: IS fact 1, 5
  # (code, page).
  what: once the others have fallen behind, acks=all is on one disk, unless two replicas in sync are required
  mode: isr
  plan: last-in-sync
  in: {linux: {plan: left-alone-and-wiped, set: {controllers: "3"}}}
  time: 20s
  cases:
  - {case: one is enough, must: [lost-write]}
  - {case: two are required, set: {min.insync.replicas: "2"}, must-not: [lost-write]}

- id: VKF-05
  # As VKF-04, no unclean elections. Fault: kill:leader, which returns with its disk. Acknowledged
  # messages: kept; refused until it returns. Nobody else leads. Source: IS fact 10 (code).
  what: while the last replica in sync is only down, nobody else leads, and nothing is lost
  mode: isr
  plan: unclean-election
  in: {linux: {plan: left-alone-and-killed, set: {controllers: "3"}}}
  time: 20s
  must-not: [lost-write]
  availability: [longest partition gap > 5s]

- id: VKF-06
  # acks=all, at least 2, no eligible leader replicas; the ISR shrinks from 3 to 1. Fault: power of
  # the last one. Acknowledged messages: lost. Followers cut off good copies: IS-14. Source:
  # IS fact 5, 10 (page).
  what: the last replica in sync loses power, leads on, and the others give up good copies
  mode: isr
  set: {min.insync.replicas: "2"}
  plan: last-replica-standing
  in: {linux: {plan: left-alone-without-power, set: {controllers: "3"}}}
  time: 20s
  must: [lost-write]
  may: [duplicate]

- id: VKF-07
  # As VKF-06, with eligible leader replicas. Fault: as VKF-06. Acknowledged messages: kept. There
  # may be no leader for a while. Source: IS fact 4, 10 (code, page).
  what: with eligible leader replicas one of the others leads
  mode: isr
  set: {min.insync.replicas: "2", eligible.leader.replicas.enable: "true"}
  time: 20s
  must-not: [lost-write]
  cases:
  - {case: the others are up, plan: last-replica-standing}
  - {case: it is back alone, plan: last-replica-alone, set: {controllers: "3"}, in: {linux: {plan: left-alone-without-power}}}

- id: VKF-08
  # The defaults: nothing is flushed. Fault: power:all. Acknowledged messages: lost. Source:
  # IS fact 5 (code, page).
  what: by default copies are not flushed, and power that fails everywhere takes them
  mode: isr
  nemesis: power:all
  time: 20s
  must: [lost-write]

- id: VKF-09
  # Every message is flushed. Fault: power:all. Acknowledged messages: kept. It is slow. Source:
  # IS fact 5 (code).
  what: flushed copies survive a loss of power everywhere
  mode: isr
  set: {flush.messages: "1", segment.bytes: "10000"}
  nemesis: power:all
  time: 20s
  must-not: [lost-write]

- id: VKF-10
  # Unclean elections. Fault: everybody in the ISR is down, and a replica that is behind is up.
  # Acknowledged messages: lost. It goes on. Other messages take the offsets: inconsistent-offsets.
  # Consumers are told that they are out of range, or where the logs part. Source: IS fact 6, 10
  # (code).
  what: an unclean election gives up what the new leader lacks, and its offsets get other messages
  mode: isr
  set: {unclean.leader.election.enable: "true"}
  plan: unclean-election
  in: {linux: {plan: left-alone-and-killed, set: {controllers: "3"}}}
  time: 20s
  must: [lost-write, inconsistent-offsets]
  may: [duplicate]

- id: VKF-11
  # acks=all. Fault: the leader is cut off from controllers and followers, with clients.
  # Acknowledged messages: kept: the high watermark cannot move. Sends time out. With acks=1: lost.
  # Source: IS fact 4, 5, 7 (code).
  what: a leader that is cut off with its clients acknowledges nothing that needs all replicas in sync
  mode: isr
  clients: 40
  nemesis: partition:leader/alone/with-clients
  time: 20s
  cases:
  - {case: acks=all, must-not: [lost-write], needs: [unanswered > 0], availability: [acknowledged by struck nodes = 0 during partition after 100ms]}
  - {case: acks=1, set: {acks: "1"}, must: [lost-write], availability: [acknowledged by struck nodes > 0 during partition after 100ms]}

- id: VKF-12
  # Producers are not idempotent. Fault: answers to sends are lost. Acknowledged messages: kept.
  # Duplicates. With idempotent producers none. Source: IS fact 11 (code).
  what: without idempotence a lost answer stores a message twice
  mode: isr
  set: {resend: blind}
  nemesis: drop/produced
  time: 20s
  cases:
  - {case: without, set: {idempotence: "false"}, must: [duplicate], may: [nonmonotonic-send]}
  - {case: with, must-not: [duplicate]}

- id: VKF-13
  # Producers are not idempotent, with 5 requests in flight. Fault: errors that pass. Acknowledged
  # messages: kept. Order breaks: nonmonotonic-send. With idempotent producers it stays. Source:
  # IS fact 11 (code, unchecked).
  what: without idempotence what was refused comes after later messages
  mode: isr
  set: {resend: blind}
  nemesis: drop/produced,transfer
  time: 30s
  cases:
  - {case: without, set: {idempotence: "false"}, must: [nonmonotonic-send], may: [duplicate]}
  - {case: with, must-not: [nonmonotonic-send]}

- id: VKF-14
  # At least 2 in sync. Fault: two of three replicas are down. Acknowledged messages: refused with
  # acks=all. Readers get what is below the high watermark. acks=1 is accepted, and invisible until
  # two are in sync again (before 3.7: visible). Source: IS fact 4, 5 (code).
  what: with too few replicas in sync, acks=all is refused; acks=1 is not, and consumers see it later
  mode: isr
  set: {min.insync.replicas: "2", controllers: "3"}
  plan: two-followers-down
  time: 20s
  cases:
  - {case: acks=all, must-not: [lost-write], availability: [acknowledged = 0 during kill after 5s, refused > 0, longest read gap < 8s]}
  - {case: acks=1, set: {acks: "1"}, must-not: [uncommitted-read], may: [lost-write], availability: [acknowledged > 0 during kill after 5s, longest read gap < 8s]}

- id: VKF-15
  # The ISR becomes too small after the append. Fault: slow or partition. The client gets an error,
  # and the message is in the log: info. Without idempotence the retry is a duplicate. Source:
  # IS fact 5 (code).
  what: a follower leaves while a batch waits for it, and without idempotence the retry is stored again
  mode: isr
  set: {min.insync.replicas: "3", replica.lag.time.max.ms: "1500", resend: blind}
  clients: 40
  plan: follower-leaves-during-a-write
  time: 10s
  in: {docker: &whole {plan: "", nemesis: "pause:follower,kill:follower", time: 30s}, linux: *whole}
  cases:
  - {case: without idempotence, set: {idempotence: "false"}, must: [duplicate], may: [nonmonotonic-send], availability: [unanswered > 0]}
  - {case: with it, must-not: [duplicate]}

- id: VKF-16
  # Followers answer readers. Fault: slow:follower. Acknowledged messages: kept. Never beyond the
  # high watermark. Old data is allowed. Readers leave a follower that is dead. Source: IS fact 12
  # (code, commit).
  what: a follower that answers consumers shows less than the leader, and nothing that is not committed
  mode: isr
  set: {replica.selector.class: RackAwareReplicaSelector, read-from: follower}
  nemesis: slow:follower,pause:follower
  time: 20s
  must-not: [uncommitted-read, rolled-back-read, poll-skip]

- id: VKF-17
  # Two leaders follow each other fast, and write little. Fault: kill, kill. Acknowledged messages:
  # kept. When the faults are over, all logs are equal to the byte. Source: IS fact 6 (commit).
  what: after two fast failovers with little data all replicas have the same log
  mode: isr
  clients: 40
  rate: 400
  set: {min.insync.replicas: "2", partitions: "1"}
  plan: two-fast-failovers
  time: 20s
  cases:
  - {case: the broker, must-not: [replica-divergence]}
  - {case: one that compares only where epochs end, mutant: IS-03, seeds: 60, must: [invariant]}

- id: VKF-18
  # A broker loses its disk, and is back at once under the same name. Fault: wipe. Acknowledged
  # messages: kept. It must not be in the ISR by the word of its former life. Source: IS fact 2
  # (commit).
  what: a broker that comes back fast with an empty disk is not in sync until it has copied everything
  mode: isr
  plan: same-node-empty-disk
  time: 20s
  cases:
  - {case: the broker, must-not: [lost-write]}
  - {case: one that forgets the disk, mutant: process-unnoticed, must: [invariant]}
  in: {docker: {plan: "", nemesis: "wipe:follower,kill:leader"}}

- id: VKF-19
  # Another controller takes over, and the old one wakes up. Fault: pause:controller. Acknowledged
  # messages: kept. What the old one writes is refused. Source: IS fact 9 (commit).
  what: a controller that stood still decides nothing when it wakes up
  mode: isr
  must-not: [lost-write]
  time: 20s
  clients: 40
  cases:
  - {case: it stood still, set: {min.insync.replicas: "2"}, nemesis: pause:controller, in: {sim: {nemesis: "", plan: zombie-controller, time: 25s}}}
  - {case: it is cut off with a leader, set: {controllers: "3", replica.lag.time.max.ms: "1000"}, plan: controller-cut-off}

- id: VKF-20
  # A follower stands still for longer than the lag time. Fault: slow:follower. Acknowledged
  # messages: kept. acks=all waits for the lag time, 30 s at most, and goes on with one replica
  # less. Source: IS fact 1 (code).
  what: a follower that falls behind keeps acks=all waiting until it has left the replicas in sync
  mode: isr
  nemesis: pause:follower
  time: 20s
  must-not: [lost-write]
  needs: [longest gap > 1s]
  availability: [longest gap < 5s]
  in: {docker: {availability: [longest gap < 10s]}}

- id: VKF-21
  # A consumer group commits, and its coordinator fails. Fault: kill. Acknowledged messages: kept.
  # Offsets that were committed do not go back. With at least 1 in sync and wipe they do. Source:
  # IS fact 13 (code, issue).
  what: offsets of consumer groups are as durable as messages
  mode: isr
  workload: group
  time: 15s
  rate: 60
  cases:
  - {case: the coordinator is killed, set: {min.insync.replicas: "2"}, nemesis: kill:coordinator, must-not: [offset-regress, reprocessed], needs: [coordinators > 1]}
  - case: the only replica in sync loses its disk
    plan: last-in-sync
    must: [offset-regress, lost-write]
    may: [reprocessed, two-owners, stale-commit, skipped-message]
    in: {linux: {plan: left-alone-and-wiped, set: {controllers: "3"}}}

- id: VKF-22
  # A consumer is beyond the end of a log that was cut. Fault: as VKF-10. It must be told, by the
  # epochs. To skip messages in silence is a bug. Source: IS fact 6, 7 (page).
  what: a consumer that was ahead of an unclean election is told
  mode: isr
  clients: 40
  rate: 400
  set: {unclean.leader.election.enable: "true"}
  plan: unclean-election
  in: {linux: {plan: left-alone-and-killed, set: {controllers: "3"}}}
  time: 20s
  must: [rolled-back-read]
  availability: [truncations told > 0]
  may: [lost-write, duplicate]
  must-not: [poll-skip]

- id: VKF-23
  # acks=all, at least 2. Fault: the leader's clock jumps. Acknowledged messages: kept. A short gap.
  # A follower may leave the ISR without need. Source: IS fact 1 (derived).
  what: a clock that jumps may shrink the list of replicas in sync, and loses nothing
  todo: no environment can set the clock of a single node

- id: VKF-24
  # A bit flips in an old file that was flushed long ago. Fault: corrupt, after power. Acknowledged
  # messages: kept, if it is copied again from the others. Kafka's recovery does not notice. The
  # checksum must be looked at when the message is read. Source: IS fact 14 (code).
  what: a flipped bit is noticed when it is read, and the replica is copied again
  mode: isr
  clients: 40
  set: {min.insync.replicas: "2", segment.bytes: "10000", replica.selector.class: RackAwareReplicaSelector, read-from: follower}
  nemesis: corrupt
  time: 20s
  must-not: [lost-write, phantom, poll-skip]
