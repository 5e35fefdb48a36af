# A follower loses its disk and restarts with the same ID before its failure is detected. It must
# not count as in sync until it has replicated the whole log, even if the leader crashes immediately
# afterwards (KIP-903).
# Matrix rows: VKF-18
#
# assay run --mode isr --time 20s --clients 40 --seed 1 --set preset=vendor --set min.insync.replicas=2 --plan nemesis/plans/same-node-empty-disk.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: wipe, nodes: n2, at: 4s, for: 100ms}
  - {fault: kill, nodes: n1, at: 4200ms, for: 4s}
  - {fault: wipe, nodes: n3, at: 12s, for: 100ms}
  - {fault: "kill:leader", at: 12200ms, for: 4s}
