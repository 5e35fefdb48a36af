# Settings that an operator changes under load.
---
name: topic-forbids-unclean-election
why: The topic disables unclean elections. The last in-sync replica crashes while a follower lacks
  committed records.
needs: [isr]
weight: 1
targeted: true
default_timeouts: {election: 2s}
strikes:
  - {fault: configure/election, at: 0s, for: election + 1.5 lag + 2.5s}
  - {fault: "restart:follower", at: 200ms, for: 1.5s}
  - {fault: "hold:all/append", at: 1.4s, for: election + 1.5 lag + 500ms}
  - {fault: "kill:leader", at: 1.5 lag + 1.7s, for: election + 1s}
---
name: topic-forbids-unclean-election-isr-down
why: The topic disables unclean elections. The whole ISR crashes while a follower lacks committed
  records.
needs: [isr]
weight: 1
targeted: true
default_timeouts: {election: 2s}
strikes:
  - {fault: configure/election, at: 0s, for: election + 5s}
  - {fault: "restart:follower", at: 200ms, for: 1.5s}
  - {fault: "hold:all/append", at: 1.4s, for: election + 3s}
  - {fault: "kill:isr", at: 2.5s, for: election + 2s}
---
name: min-isr-raised-after-shrink
why: min.insync.replicas is raised long after the ISR has shrunk. It must take effect without
  another ISR change.
needs: [isr]
weight: 1
targeted: true
strikes:
  - {fault: "kill:follower", at: 0s, for: 1.5 lag + 4.5s}
  - {fault: configure/quorum, at: 1.5 lag + 2.5s, for: 1.5s}
---
name: preferred-leader-lags
why: A preferred leader election is requested while the preferred leader lags.
needs: [isr]
weight: 1
targeted: true
strikes:
  - {fault: transfer, at: 0s, for: 500ms}
  - {fault: "hold:all/appended", at: 500ms, for: 1.5 lag + 2s}
  - {fault: elect, at: lag + 500ms, for: 500ms}
  - {fault: elect, at: 1.5 lag + 1.5s, for: 500ms}
---
name: flush-enabled-on-slow-disks
why: A topic starts to flush every record while the disks are slow, and then leadership moves.
needs: [isr, unflushed]
weight: 2
targeted: true
lossy: true
strikes:
  - {fault: configure/flush, at: 0s, for: 8s}
  - {fault: "slowdisk:all", at: 1s, for: 4s}
  - {fault: transfer, at: 6s, for: 1s}
---
name: flush-enabled-for-one-topic
why: One topic starts to flush every record. Followers lose power, and only the other topics may
  lose their tails.
needs: [isr, unflushed]
weight: 2
targeted: true
lossy: true
strikes:
  - {fault: configure/flush, at: 0s, for: 6s}
  - {fault: "power:follower", at: 2s, for: 250ms}
  - {fault: "power:follower", at: 4s, for: 250ms}
