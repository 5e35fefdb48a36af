# As last-replica-standing, but the others stand still when n1 is back without what it had not flushed. With eligible leader
# replicas, the controllers know from its unclean restart that it may lack messages, and nobody leads until the others wake up
# (KIP-966).
# Matrix rows: VKF-07
#
# assay run --mode isr --time 20s --seed 1 --set controllers=3 --set min.insync.replicas=2 --set eligible.leader.replicas.enable=true --plan nemesis/plans/last-replica-alone.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/appended, nodes: [n2, n3], to: n1, after: 1, at: 500ms, for: 8s}
  - {fault: power, nodes: n1, after: 2, at: 0s, when: alone n1 1s, for: 500ms}
  - {fault: pause, nodes: [n2, n3], after: 3, at: 0s, for: 5s}
