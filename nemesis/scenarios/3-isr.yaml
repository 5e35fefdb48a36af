# Faults during ISR changes, and delays between a leader and the controller.
---
name: isr-change-on-slow-network
why: A follower leaves and rejoins the ISR while all requests are slow.
needs: [isr]
weight: 1
boost: isr
strikes:
  - {fault: "slow:all", at: 0s, for: 1.5 lag + 7.5s}
  - {fault: "pause:follower", at: 1s, for: 1.5 lag + 1.5s}
---
name: leader-crash-during-isr-expansion
why: The leader crashes while a follower rejoins the ISR over slow links.
needs: [isr]
weight: 1
boost: isr
default_timeouts: {election: 2s}
strikes:
  - {fault: "slow:all", at: 0s, for: election + 1.5 lag + 7.5s}
  - {fault: "pause:follower", at: 1s, for: 1.5 lag + 1.5s}
  - {fault: "kill:leader", at: 1.5 lag + 3.5s, for: election + 1s}
---
name: isr-expansion-with-slow-controller
why: The leader crashes while its request to expand the ISR is in flight to a slow controller.
needs: [isr]
weight: 1
boost: isr
default_timeouts: {election: 2s}
strikes:
  - {fault: "slow:controller", at: 0s, for: election + 1.5 lag + 5.5s}
  - {fault: "partition:follower/alone", at: 1s, for: 1.5 lag + 1.5s}
  - {fault: "kill:leader", at: 1.5 lag + 3s, for: election + 1s}
---
name: controller-crash-during-isr-expansion
why: The controller crashes just as a follower starts to rejoin the ISR of a slow leader.
needs: [isr]
weight: 1
boost: isr
strikes:
  - {fault: "slow:leader", at: 0s, for: 1.5 lag + 7.5s}
  - {fault: "pause:follower", at: 1s, for: 1.5 lag + 1.5s}
  - {fault: "kill:controller", at: 1.5 lag + 2.5s, for: 2s}
---
name: preferred-election-after-restart
why: A preferred leader election is requested just after the preferred leader has restarted.
needs: [isr]
weight: 1
boost: isr
strikes:
  - {fault: "restart:leader", at: 0s, for: 1s}
  - {fault: elect, at: 1.2s, for: 500ms}
---
name: preferred-election-after-isolation
why: A preferred leader election is requested just after the preferred leader has returned from
  isolation.
needs: [isr]
weight: 1
boost: isr
default_timeouts: {election: 2s}
strikes:
  - {fault: "partition:leader/alone", at: 0s, for: election + 1s}
  - {fault: elect, at: election + 1.2s, for: 500ms}
---
name: short-epochs-on-slow-network
why: Leaders crash in quick succession, each with a few records that the others lack.
needs: [isr]
weight: 1
boost: isr
default_timeouts: {election: 2s}
strikes:
  - {fault: "slow:all", at: 0s, for: 0.75 election + 8.5s}
  - {fault: "kill:leader", at: 1s, for: 0.75 election}
  - {fault: kill@led, at: 1s, for: 1.5s}
  - {fault: kill@led, at: 0.75 election + 1.5s, for: 1.5s}
---
name: successor-of-isolated-leader-crashes
why: An isolated leader's successor crashes as soon as it is elected, so the logs diverge in two
  epochs.
needs: [isr]
weight: 1
boost: isr
default_timeouts: {election: 2s}
strikes:
  - {fault: "partition:leader/alone", at: 0s, for: election + 2s}
  - {fault: kill@led, at: 1s, for: election + 2s}
  - {fault: transfer, at: election + 5s, for: 1s}
---
name: two-transfers-then-leader-crash
why: Two quick leadership transfers and a crash leave short epochs that slow links have not
  replicated.
needs: [isr]
weight: 1
boost: isr
strikes:
  - {fault: "slow:all", at: 0s, for: 6s}
  - {fault: transfer, at: 1s, for: 1s}
  - {fault: transfer, at: 1.5s, for: 1s}
  - {fault: "kill:leader", at: 2s, for: 2s}
---
name: stale-leader-serves-fetches
why: A paused leader is replaced, and resumes while followers may still fetch from it. Then a leader
  crashes.
needs: [isr]
weight: 1
boost: isr
default_timeouts: {election: 2s}
strikes:
  - {fault: "pause:leader", at: 0s, for: election + 1s}
  - {fault: "slow:all", at: election, for: election + 3s}
  - {fault: "kill:leader", at: election + 2s, for: election}
---
name: transfer-during-one-way-partition
why: Leadership is transferred while the leader's links work in only one direction.
needs: [isr]
weight: 1
boost: isr
default_timeouts: {election: 2s}
strikes:
  - {fault: "partition:leader/oneway", at: 0s, for: election + 3s}
  - {fault: transfer, at: 1s, for: 2s}
---
name: controller-and-leader-paused
why: The controller and a leader are paused at overlapping times, and both resume with stale state.
needs: [isr]
weight: 1
boost: isr
default_timeouts: {election: 2s}
strikes:
  - {fault: "pause:controller", at: 0s, for: 3s}
  - {fault: "pause:leader", at: 1s, for: election + 2s}
---
name: leader-crash-with-isolated-controller
why: A leader crashes while the active controller is isolated.
needs: [isr]
weight: 1
boost: isr
default_timeouts: {election: 2s}
strikes:
  - {fault: "partition:controller/alone", at: 0s, for: election + 2s}
  - {fault: "kill:leader", at: 1s, for: election}
---
name: isr-crashes-while-follower-lags
why: All in-sync replicas crash, and only a follower outside the ISR is left.
needs: [isr]
weight: 1
boost: isr
default_timeouts: {election: 2s}
strikes:
  - {fault: "pause:follower", at: 0s, for: 1.5 lag + 3.5s}
  - {fault: "kill:isr", at: 1.5 lag + 2.5s, for: election + 2s}
---
name: isr-loses-power-while-follower-lags
why: All in-sync replicas lose power while a follower is outside the ISR.
needs: [isr]
weight: 1
boost: isr
strikes:
  - {fault: "partition:follower/alone", at: 0s, for: 1.5 lag + 3.5s}
  - {fault: "power:isr", at: 1.5 lag + 2.5s, for: 500ms}
---
name: isr-crashes-while-old-leader-isolated
why: All in-sync replicas crash, and only the former leader with its divergent log is left.
needs: [isr]
weight: 1
boost: isr
default_timeouts: {election: 2s}
strikes:
  - {fault: "partition:leader/alone", at: 0s, for: election + 6s}
  - {fault: "kill:isr", at: election + 4s, for: 3s}
---
name: successive-leaders-lose-power
why: A leader and its successor lose power while slow disks have a backlog of unflushed writes.
needs: [isr]
weight: 1
boost: isr
strikes:
  - {fault: "slowdisk:all", at: 0s, for: 8s}
  - {fault: "power:leader", at: 2s, for: 1s}
  - {fault: power@led, at: 2s, for: 1s}
---
name: follower-power-loss-during-failover
why: A follower with a slow disk loses its unflushed writes while the leader is being replaced.
needs: [isr]
weight: 1
boost: isr
default_timeouts: {election: 2s}
strikes:
  - {fault: "slowdisk:follower", at: 0s, for: election + 6s}
  - {fault: "kill:leader", at: 3s, for: election}
  - {fault: "power:follower", at: 0.5 election + 3s, for: 0.25 election}
