# ISR membership and leader eligibility. hold:all/appended delays fetch requests, so followers leave
# the ISR while the controller still gets their heartbeats. It cannot affect a node that is down, so
# hold:all/append delays the fetch responses to keep a restarted node out of the ISR.
---
name: last-isr-member-loses-power
why: The last in-sync replica loses unflushed records that the eligible leader replicas still have.
needs: [eligible, unflushed]
weight: 2
targeted: true
lossy: true
strikes:
  - {fault: "hold:all/appended", at: 0s, for: 1.5 lag + 2s}
  - {fault: "power:leader", at: 1.5 lag + 1s, for: 500ms}
---
name: power-loss-as-isr-shrinks
why: After an earlier clean restart, a leader loses power just as it becomes the last in-sync
  replica.
needs: [eligible, unflushed]
weight: 2
targeted: true
lossy: true
strikes:
  - {fault: "restart:leader", at: 0s, for: 100ms}
  - {fault: "hold:all/appended", at: 2s, for: 1.5 lag + 1s}
  - {fault: power@alone, at: 2s, for: 500ms}
---
name: last-isr-member-returns-first
why: The last in-sync replica loses unflushed records and returns before the eligible leader replica
  that has them.
needs: [eligible, unflushed]
weight: 2
targeted: true
lossy: true
strikes:
  - {fault: "restart:follower", at: 0s, for: 1.5s}
  - {fault: "restart:follower", at: 1s, for: 6s}
  - {fault: "hold:all/append", at: 1.3s, for: 5.5s}
  - {fault: "power:leader", at: 3.5s, for: 250ms}
---
name: eligible-replica-wiped
why: An eligible leader replica loses its disk, and then the leader crashes. The empty replica must
  not be elected.
needs: [eligible, three-nodes]
weight: 1
targeted: true
default_timeouts: {election: 2s}
strikes:
  - {fault: "hold:all/appended", at: 0s, for: election + 1.5 lag + 2.5s}
  - {fault: "wipe:follower", at: 1.5 lag + 500ms, for: 200ms}
  - {fault: "kill:leader", at: 1.5 lag + 2.5s, for: election + 1s}
---
name: eligible-replica-loses-power
why: An eligible leader replica loses its unflushed tail, and then the leader crashes.
needs: [eligible, three-nodes]
weight: 1
targeted: true
default_timeouts: {election: 2s}
strikes:
  - {fault: "hold:all/appended", at: 0s, for: election + 1.5 lag + 1.5s}
  - {fault: "power:follower", at: 1.5 lag + 500ms, for: 200ms}
  - {fault: "kill:leader", at: 1.5 lag + 1.5s, for: election + 1s}
---
name: unclean-election-after-isr-shrink
why: The last in-sync replica crashes, so only an unclean election can replace it.
needs: [unclean]
weight: 1
targeted: true
default_timeouts: {election: 2s}
strikes:
  - {fault: "hold:all/appended", at: 0s, for: 1.5 lag + 2.5s}
  - {fault: "kill:leader", at: 1.5 lag + 1s, for: election + 2s}
---
name: crash-as-isr-shrinks
why: A leader crashes just as it becomes the last in-sync replica.
needs: [isr]
weight: 1
targeted: true
default_timeouts: {election: 2s}
strikes:
  - {fault: "hold:all/appended", at: 0s, for: 1.5 lag + 1s}
  - {fault: kill@alone, at: 0s, for: election + 2s}
---
name: last-isr-member-wiped
why: The last in-sync replica returns with an empty disk after the controller has fenced it.
needs: [isr]
weight: 1
targeted: true
default_timeouts: {election: 2s}
strikes:
  - {fault: "hold:all/appended", at: 0s, for: 1.5 lag + 1.5s}
  - {fault: "wipe:leader", at: 1.5 lag, for: election + 1.5s}
---
name: follower-fetches-with-full-disk
why: A follower keeps fetching but cannot store the records. It must leave the ISR.
needs: [isr]
weight: 1
targeted: true
strikes:
  - {fault: "full:follower", at: 0s, for: 1.5 lag + 3.5s}
---
name: rapid-transfers-without-replication
why: Leadership moves several times within a second, and each leader writes records that no follower
  gets (KIP-279).
needs: [isr]
weight: 1
targeted: true
strikes:
  - {fault: "hold:all/append", at: 0s, for: 900ms}
  - {fault: transfer, at: 200ms, for: 500ms}
  - {fault: transfer, at: 500ms, for: 500ms}
  - {fault: transfer, at: 800ms, for: 500ms}
  - {fault: transfer, at: 2s, for: 1s}
---
name: new-leader-never-fetched-from
why: A new leader must remove followers from the ISR that have never fetched from it.
needs: [isr]
weight: 1
targeted: true
strikes:
  - {fault: "hold:all/appended", at: 0s, for: 1.5 lag + 4s}
  - {fault: transfer, at: 100ms, for: 500ms}
---
name: new-leader-wiped-before-first-fetch
why: A new leader loses its disk before any follower has fetched from it.
needs: [isr]
weight: 1
targeted: true
strikes:
  - {fault: "hold:all/appended", at: 0s, for: 1s}
  - {fault: transfer, at: 100ms, for: 500ms}
  - {fault: "wipe:leader", at: 700ms, for: 2s}
---
name: leader-paused-during-isr-change
why: A leader requests an ISR change, gets no response, and is paused.
needs: [isr]
weight: 1
targeted: true
default_timeouts: {election: 2s}
strikes:
  - {fault: "pause:follower", at: 0s, for: 0.95 lag + 150ms}
  - {fault: "drop:all/decided", at: 0s, for: lag + 2s}
  - {fault: pause@asked, at: 0.8 lag + 100ms, for: election + 1s}
---
name: isr-change-response-lost
why: A leader requests an ISR change as a follower returns, and the controller's response is lost.
needs: [isr]
weight: 1
targeted: true
strikes:
  - {fault: "pause:follower", at: 0s, for: 0.9 lag + 300ms}
  - {fault: "drop:all/decided", at: 0.9 lag + 200ms, for: 2s}
---
name: broker-registrations-reordered
why: A broker restarts twice, and its first registration reaches the controller after its second.
needs: [isr]
weight: 1
targeted: true
default_timeouts: {election: 2s}
strikes:
  - {fault: "hold:all/rare", at: 0s, for: election + 4s}
  - {fault: "restart:follower", at: 100ms, for: 100ms}
  - {fault: "restart:follower", at: election + 600ms, for: 100ms}
---
name: leader-crash-during-reassignment
why: A leader crashes just after a partition reassignment has changed direction.
needs: [isr]
weight: 1
targeted: true
strikes:
  - {fault: "reassign:leader/swap", at: 0s, for: 5s}
  - {fault: "kill:leader", at: 2.55s, for: 2s}
---
name: leader-wiped-during-reassignment
why: A leader loses its disk during a reassignment, while the new replicas cannot fetch.
needs: [isr]
weight: 1
targeted: true
strikes:
  - {fault: reassign/swap, at: 0s, for: 6s}
  - {fault: "hold:all/appended", at: 2.8s, for: 1.5s}
  - {fault: "wipe:leader", at: 3.6s, for: 1s}
---
name: cluster-crash-during-reassignment
why: Partitions are reassigned while a follower is out of sync, and all nodes crash as they move
  back.
needs: [isr]
weight: 1
targeted: true
strikes:
  - {fault: "pause:follower", at: 0s, for: lag + 1s}
  - {fault: "reassign:leader", at: lag, for: 2s}
  - {fault: "kill:all", at: lag + 2.1s, for: 500ms}
---
name: min-isr-changes-while-follower-lags
why: min.insync.replicas is raised and lowered while a follower is out of sync, and then the leader
  crashes.
needs: [isr]
weight: 1
targeted: true
default_timeouts: {election: 2s}
strikes:
  - {fault: configure/quorum, at: 0s, for: lag + 1s}
  - {fault: "pause:follower", at: 500ms, for: lag + 2s}
  - {fault: "kill:leader", at: lag + 2.4s, for: 0.9 election + 200ms}
