# The verification matrix: what each configuration promises under which fault, and what it loses.
# docs/spec/matrix.md says where each row comes from. `assay matrix` runs them.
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
  what: kill -9 of a leader loses nothing, since the page cache survives
  clients: 40
  set: {replication: async}
  time: 20s
  must-not: [lost-write]
  cases:
  - {case: other groups take the writes, plan: leader-down, nodes: 4, set: {groups: "2"}, needs: [longest partition gap > 10s], availability: [longest gap < 3s], in: {docker: {availability: []}}}
  - {case: followers answer readers, plan: leader-down, set: {follower-read: "true", read-from: follower}, needs: [longest gap > 10s], availability: [longest read gap < 3s], in: {docker: {availability: [longest read gap < 10s]}}}

- id: VMS-02
  what: a leader that loses power comes back without what it had not flushed
  set: {replication: async, flush: async}
  nemesis: power:leader
  time: 20s
  must: [lost-write]
  may: [unseen]

- id: VMS-03
  what: what was flushed before it was acknowledged survives a power loss
  set: {replication: async, flush: sync, segment.bytes: "10000"}
  nemesis: power:leader
  time: 20s
  must-not: [lost-write]

- id: VMS-04
  what: the disk of an asynchronous leader takes with it what nobody had copied
  nodes: 2
  clients: 40
  set: {replication: async}
  nemesis: slow:follower,wipe:leader,promote
  time: 30s
  must: [lost-write, rolled-back-read]

- id: VMS-05
  what: with synchronous copies, too, kill -9 of a leader loses nothing
  set: {replication: sync, flush: async}
  nemesis: kill:leader
  time: 20s
  must-not: [lost-write]

- id: VMS-06
  what: a synchronous follower has all that was acknowledged when the leader's disk is gone
  nodes: 2
  set: {replication: sync}
  must-not: [lost-write]
  cases:
  - {case: acknowledged, clients: 40, nemesis: "slow:follower,wipe:leader,promote", time: 30s}
  - {case: acknowledged weakly, plan: weak-and-lost, time: 20s, set: {replication.timeout.ms: "500"}, availability: [weak_lost > 0]}

- id: VMS-07
  what: an acknowledgement does not say which follower has the message, so the wrong one loses it
  set: {replication: sync, copies: "2"}
  plan: wrong-follower
  time: 20s
  must: [lost-write]

- id: VMS-08
  what: a leader that comes back from a power loss without its tail is not confirmed by followers that have more
  set: {replication: sync, flush: async}
  time: 20s
  cases:
  - {case: the broker, nemesis: "partition:follower/alone,power:leader", must: [lost-write], may: [unseen], must-not: [weak-ack-lie]}
  - {case: one whose copies count all the same, mutant: MS-01, nemesis: "power:leader", must: [lost-write]}

- id: VMS-09
  what: copies in page caches are lost together when power fails everywhere
  set: {replication: sync, flush: async}
  nemesis: power:all
  time: 20s
  must: [lost-write]
  may: [unseen]

- id: VMS-10
  what: with a leader that flushes before it acknowledges, power may fail everywhere
  set: {replication: sync, flush: leader, segment.bytes: "10000"}
  nemesis: power:all
  time: 20s
  must-not: [lost-write]

- id: VMS-11
  what: a follower's copy is not flushed, so power on one side and a lost disk on the other lose it
  nodes: 2
  set: {replication: sync, flush: leader}
  plan: power-and-disk
  time: 20s
  must: [lost-write]

- id: VMS-12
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
  what: a synchronous leader whose own copy is enough is asynchronous, and does not say so
  nodes: 2
  clients: 40
  set: {replication: sync, acks: "1"}
  nemesis: slow:follower,wipe:leader,promote
  time: 30s
  must: [lost-write]

- id: VMS-14
  what: while a follower that is needed is down, acknowledgements are weak
  nodes: 2
  set: {replication: sync, replication.timeout.ms: "500"}
  time: 20s
  cases:
  - {case: consumers see copied messages only, plan: follower-down, must-not: [rolled-back-read], availability: [acknowledged = 0 during kill after 2s, weak > 0 during kill after 2s]}
  - {case: consumers see all, plan: weak-and-lost, set: {visible: appended}, must: [rolled-back-read], may: [inconsistent-offsets, nonlinearizable], availability: [weak > 0 during partition after 2s]}

- id: VMS-15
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
  what: a follower that lags shows less than the leader, and nothing else
  set: {replication: sync, follower-read: "true", read-from: follower}
  nemesis: slow:follower,kill:leader
  time: 20s
  must-not: [poll-skip, nonmonotonic-poll, rolled-back-read]
  needs: [stalest_poll_messages > 0]

- id: VMS-17
  what: without a way back for the offsets of consumer groups, a leader that returns sets them back
  todo: the broker has no consumer groups

- id: VMS-18
  what: with a way back for the offsets of consumer groups, a leader that returns does not set them back
  todo: the broker has no consumer groups

- id: VMS-19
  what: an emptied follower copies the whole log before it answers readers
  set: {follower-read: "true", read-from: follower, segment.bytes: "4096", retention.bytes: "20000"}
  nemesis: wipe:follower,kill:leader
  time: 20s
  cases:
  - {case: the broker, must-not: [poll-skip, wrong-list-offset]}
  - {case: one that skips what is gone, mutant: reads-on-at-the-start, must: [poll-skip]}

- id: VMS-20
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
  what: a leader that stands still for longer than all timeouts stops its group, and nobody else writes
  nemesis: pause:leader
  time: 20s
  must-not: [lost-write, inconsistent-offsets]
  needs: [longest gap > 1s]

- id: VMS-23
  what: a leader whose fsync fails acknowledges nothing more
  set: {flush: sync}
  time: 20s
  cases:
  - {case: the broker, nemesis: "fsync:leader,power:leader", must-not: [lost-write, weak-ack-lie], may: [stall], availability: ["acknowledged = 0 during fsync:leader after 1s"]}
  - {case: one that tries again, mutant: ST-01, nemesis: "fsync:leader,power:leader", must: [invariant]}

- id: VMS-24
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
  what: when those who say who leads are down, known leaders go on taking writes
  set: {failover: controller, controllers: "3"}
  plan: controllers-down
  time: 20s
  must-not: [lost-write]
  availability: [longest gap < 3s]
  in: {docker: {availability: [longest gap < 10s]}}

# Master-slave with controllers, which replace leaders.

- id: VCT-01
  what: with two in sync, the death or isolation of a master loses nothing
  set: {failover: controller, all-ack: "true", min-in-sync: "2"}
  must-not: [lost-write]
  cases:
  - {case: for moments, nemesis: "kill:leader,partition:leader/alone", time: 30s}
  - {case: for long, plan: leader-down, time: 20s, needs: [longest partition gap > 1s], availability: [longest partition gap < 10s]}

- id: VCT-02
  what: the last one in sync takes everything with its disk, and while it is only down nobody else leads
  set: {failover: controller, all-ack: "true"}
  time: 20s
  cases:
  - {case: its disk is lost, plan: last-in-sync, must: [lost-write]}
  - {case: it is down, plan: unclean-election, must-not: [lost-write], availability: [longest partition gap > 5s]}

- id: VCT-03
  what: a new master is the only one in sync, and its disk takes what it has acknowledged alone
  set: {failover: controller, all-ack: "true"}
  plan: new-master-alone
  time: 15s
  must: [lost-write]

- id: VCT-04
  what: with two in sync, a new master refuses writes until somebody has caught up
  set: {failover: controller, all-ack: "true", min-in-sync: "2"}
  plan: new-master-alone
  time: 15s
  must-not: [lost-write]
  availability: [refused > 0]

- id: VCT-05
  what: a master that is cut off from the controllers goes on acknowledging what is given up later
  set: {failover: controller}
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must: [lost-write, rolled-back-read]

- id: VCT-06
  what: a master from outside the list of those in sync gives up what it lacks
  set: {failover: controller, all-ack: "true", unclean: "true"}
  plan: unclean-election
  time: 20s
  must: [lost-write]

# Raft: the commit log is the log of the consensus.

- id: VRF-01
  what: kills of minorities lose nothing, and keep writes waiting for an election only
  mode: dledger
  must-not: [lost-write, duplicate, nonmonotonic-send, unseen]
  cases:
  - {case: for moments, nemesis: "kill:minority,kill:leader", time: 30s}
  - {case: while a follower lags, nemesis: "slow:follower,kill:leader", time: 30s}
  - {case: for long, plan: leader-down, time: 20s, availability: [longest gap < 4s], in: {docker: {availability: [longest gap < 10s]}}}

- id: VRF-02
  what: flushed copies survive a loss of power everywhere
  mode: dledger
  set: {segment.bytes: "10000"}
  nemesis: power:all
  time: 20s
  must-not: [lost-write]

- id: VRF-03
  what: copies that are not flushed are lost when power fails everywhere
  mode: dledger
  set: {flush: async}
  nemesis: power:all
  time: 20s
  must: [lost-write, inconsistent-offsets]

- id: VRF-04
  what: without flushes the power of one node is enough, if it then elects a leader that lacks the messages
  mode: dledger
  plan: one-power-loss
  time: 20s
  cases:
  - {case: not flushed, set: {flush: async}, must: [lost-write]}
  - {case: flushed, must-not: [lost-write]}

- id: VRF-05
  what: a leader in a minority acknowledges nothing
  mode: dledger
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must-not: [lost-write]
  needs: [unanswered > 0]
  availability: [acknowledged by struck nodes = 0 during partition after 100ms]

- id: VRF-06
  what: a leader that is cut off answers readers with old data if it does not ask the others
  mode: dledger
  clients: 40
  set: {read: local}
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must: [stale-read]
  may: [nonlinearizable, wrong-list-offset]

- id: VRF-07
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
  what: a new leader answers nobody before it has committed something of its own term
  mode: dledger
  nemesis: kill:leader
  interval: 4s
  time: 20s
  cases:
  - {case: the broker, must-not: [stale-read, unseen]}
  - {case: one that answers at once, mutant: RF-19, must: [stale-read]}

- id: VRF-09
  what: handing the leadership over again and again loses nothing, and stops writes for moments only
  mode: dledger
  nemesis: transfer
  interval: 3s
  time: 20s
  must-not: [lost-write, rolled-back-read]
  availability: [longest gap < 3s]
  in: {docker: {availability: [longest gap < 10s]}}

- id: VRF-10
  what: a node that has lost its disk is another node, and is refused under its old name
  mode: dledger
  plan: emptied-voter
  time: 20s
  cases:
  - {case: the broker, must-not: [lost-write]}
  - {case: one that takes it back, mutant: emptied-node-keeps-its-name, must: [lost-write]}

- id: VRF-11
  what: members change one at a time, under faults too, and nothing is lost
  mode: dledger
  nemesis: remove,add,kill,partition
  interval: 5s
  time: 40s
  must-not: [lost-write]

- id: VRF-12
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
  what: a follower that goes down while it gets a snapshot has the same log as the others in the end
  mode: dledger
  set: {heartbeat.ms: "100", election.ms: "100", lease.ms: "100", segment.bytes: "10000", retention.bytes: "30000"}
  time: 20s
  must-not: [replica-divergence]
  cases:
  - {case: killed, plan: killed-during-a-snapshot}
  - {case: without power, plan: power-lost-during-a-snapshot}

- id: VRF-14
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
  what: a leader finds out what is committed without waiting for the next write
  mode: dledger
  plan: missing-no-op
  time: 12s
  cases:
  - {case: the broker, must-not: [unseen]}
  - {case: one that waits, mutant: no-first-entry, must: [stall]}

- id: VRF-17
  what: a message whose acknowledgement did not come may be stored later, and nobody promised anything
  mode: dledger
  nemesis: partition:leader/alone/with-clients
  time: 20s
  must-not: [aborted-read, lost-write]
  needs: [unanswered > 0]

- id: VRF-18
  what: an operator who goes on with a minority gives up what only the others had
  mode: dledger
  nodes: 5
  plan: three-disks-of-five
  time: 20s
  must: [lost-write]
  may: [stale-read]

- id: VRF-19
  what: a clock that jumps costs an election at most
  todo: no environment can set the clock of a single node

- id: VRF-20
  what: offsets of consumer groups that are not in the log go back after a failover
  todo: the broker has no consumer groups

# Replicas in sync: Kafka's way.

- id: VKF-01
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
  what: acks=1 loses what followers had not copied, but consumers had not seen it
  mode: isr
  clients: 40
  set: {acks: "1"}
  nemesis: slow:follower,wipe:leader
  time: 20s
  must: [lost-write]
  must-not: [rolled-back-read]

- id: VKF-03
  what: with acks=0 a lost connection loses messages, and nobody is told
  mode: isr
  set: {acks: "0"}
  nemesis: loss:leader/connections
  time: 20s
  unknown: true
  availability: [info_lost > 0]

- id: VKF-04
  what: once the others have fallen behind, acks=all is on one disk, unless two replicas in sync are required
  mode: isr
  plan: last-in-sync
  time: 20s
  cases:
  - {case: one is enough, must: [lost-write]}
  - {case: two are required, set: {min.insync.replicas: "2"}, must-not: [lost-write]}

- id: VKF-05
  what: while the last replica in sync is only down, nobody else leads, and nothing is lost
  mode: isr
  plan: unclean-election
  time: 20s
  must-not: [lost-write]
  availability: [longest partition gap > 5s]

- id: VKF-06
  what: the last replica in sync loses power, leads on, and the others give up good copies
  mode: isr
  set: {min.insync.replicas: "2"}
  plan: last-replica-standing
  time: 20s
  must: [lost-write]
  may: [duplicate]

- id: VKF-07
  what: with eligible leader replicas one of the others leads
  mode: isr
  set: {min.insync.replicas: "2", eligible.leader.replicas.enable: "true"}
  time: 20s
  must-not: [lost-write]
  cases:
  - {case: the others are up, plan: last-replica-standing}
  - {case: it is back alone, plan: last-replica-alone, set: {controllers: "3"}}

- id: VKF-08
  what: by default copies are not flushed, and power that fails everywhere takes them
  mode: isr
  nemesis: power:all
  time: 20s
  must: [lost-write]

- id: VKF-09
  what: flushed copies survive a loss of power everywhere
  mode: isr
  set: {flush.messages: "1", segment.bytes: "10000"}
  nemesis: power:all
  time: 20s
  must-not: [lost-write]

- id: VKF-10
  what: an unclean election gives up what the new leader lacks, and its offsets get other messages
  mode: isr
  set: {unclean.leader.election.enable: "true"}
  plan: unclean-election
  time: 20s
  must: [lost-write, inconsistent-offsets]
  may: [duplicate]

- id: VKF-11
  what: a leader that is cut off with its clients acknowledges nothing that needs all replicas in sync
  mode: isr
  clients: 40
  nemesis: partition:leader/alone/with-clients
  time: 20s
  cases:
  - {case: acks=all, must-not: [lost-write], needs: [unanswered > 0], availability: [acknowledged by struck nodes = 0 during partition after 100ms]}
  - {case: acks=1, set: {acks: "1"}, must: [lost-write], availability: [acknowledged by struck nodes > 0 during partition after 100ms]}

- id: VKF-12
  what: without idempotence a lost answer stores a message twice
  mode: isr
  set: {resend: blind}
  nemesis: drop/produced
  time: 20s
  cases:
  - {case: without, set: {idempotence: "false"}, must: [duplicate], may: [nonmonotonic-send]}
  - {case: with, must-not: [duplicate]}

- id: VKF-13
  what: without idempotence what was refused comes after later messages
  mode: isr
  set: {resend: blind}
  nemesis: drop/produced,transfer
  time: 30s
  cases:
  - {case: without, set: {idempotence: "false"}, must: [nonmonotonic-send], may: [duplicate]}
  - {case: with, must-not: [nonmonotonic-send]}

- id: VKF-14
  what: with too few replicas in sync, acks=all is refused; acks=1 is not, and consumers see it later
  mode: isr
  set: {min.insync.replicas: "2", controllers: "3"}
  plan: two-followers-down
  time: 20s
  cases:
  - {case: acks=all, must-not: [lost-write], availability: [acknowledged = 0 during kill after 5s, refused > 0, longest read gap < 8s]}
  - {case: acks=1, set: {acks: "1"}, must-not: [uncommitted-read], may: [lost-write], availability: [acknowledged > 0 during kill after 5s, longest read gap < 8s]}

- id: VKF-15
  what: a follower leaves while a batch waits for it, and without idempotence the retry is stored again
  mode: isr
  set: {min.insync.replicas: "3", replica.lag.time.max.ms: "1500", resend: blind}
  clients: 40
  plan: follower-leaves-during-a-write
  time: 10s
  in: {docker: {plan: "", nemesis: "pause:follower,kill:follower", time: 30s}}
  cases:
  - {case: without idempotence, set: {idempotence: "false"}, must: [duplicate], may: [nonmonotonic-send], availability: [unanswered > 0]}
  - {case: with it, must-not: [duplicate]}

- id: VKF-16
  what: a follower that answers consumers shows less than the leader, and nothing that is not committed
  mode: isr
  set: {replica.selector.class: RackAwareReplicaSelector, read-from: follower}
  nemesis: slow:follower,pause:follower
  time: 20s
  must-not: [uncommitted-read, rolled-back-read, poll-skip]

- id: VKF-17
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
  what: a broker that comes back fast with an empty disk is not in sync until it has copied everything
  mode: isr
  plan: same-node-empty-disk
  time: 20s
  cases:
  - {case: the broker, must-not: [lost-write]}
  - {case: one that forgets the disk, mutant: process-unnoticed, must: [invariant]}
  in: {docker: {plan: "", nemesis: "wipe:follower,kill:leader"}}

- id: VKF-19
  what: a controller that stood still decides nothing when it wakes up
  mode: isr
  must-not: [lost-write]
  time: 20s
  clients: 40
  cases:
  - {case: it stood still, set: {min.insync.replicas: "2"}, nemesis: pause:controller, in: {sim: {nemesis: "", plan: zombie-controller, time: 25s}}}
  - {case: it is cut off with a leader, set: {controllers: "3", replica.lag.time.max.ms: "1000"}, plan: controller-cut-off}

- id: VKF-20
  what: a follower that falls behind keeps acks=all waiting until it has left the replicas in sync
  mode: isr
  nemesis: pause:follower
  time: 20s
  must-not: [lost-write]
  needs: [longest gap > 1s]
  availability: [longest gap < 5s]
  in: {docker: {availability: [longest gap < 10s]}}

- id: VKF-21
  what: offsets of consumer groups are as durable as messages
  todo: the broker has no consumer groups

- id: VKF-22
  what: a consumer that was ahead of an unclean election is told
  mode: isr
  clients: 40
  rate: 400
  set: {unclean.leader.election.enable: "true"}
  plan: unclean-election
  time: 20s
  must: [rolled-back-read]
  availability: [truncations told > 0]
  may: [lost-write, duplicate]
  must-not: [poll-skip]

- id: VKF-23
  what: a clock that jumps may shrink the list of replicas in sync, and loses nothing
  todo: no environment can set the clock of a single node

- id: VKF-24
  what: a flipped bit is noticed when it is read, and the replica is copied again
  mode: isr
  clients: 40
  set: {min.insync.replicas: "2", segment.bytes: "10000", replica.selector.class: RackAwareReplicaSelector, read-from: follower}
  nemesis: corrupt
  time: 20s
  must-not: [lost-write, phantom, poll-skip]
