# Both followers are isolated and leave the ISR. The leader loses power and restarts before they
# return. This is the real-time version of last-replica-standing: it uses network partitions and no
# triggers, and needs dedicated controller nodes.
#
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --set controllers=3 --set min.insync.replicas=2 --plan nemesis/plans/left-alone-without-power.yaml (exit 4)
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --set controllers=3 --set min.insync.replicas=2 --set eligible.leader.replicas.enable=true --plan nemesis/plans/left-alone-without-power.yaml
strikes:
  - {fault: partition/alone, nodes: [n2, n3], at: 2s, for: 11s}
  - {fault: power, nodes: n1, after: 1, at: 7s, for: 500ms}
