# The followers leave the ISR. The last in-sync replica then loses power and its unflushed records,
# including fully replicated ones. It becomes leader again, and the followers truncate those records
# (KIP-966). With eligible leader replicas, a follower can be elected instead, because nothing was
# committed after it left the ISR.
#
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --set min.insync.replicas=2 --plan nemesis/plans/last-replica-standing.yaml (exit 4)
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --set min.insync.replicas=2 --set eligible.leader.replicas.enable=true --plan nemesis/plans/last-replica-standing.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/appended, nodes: [n2, n3], to: n1, after: 1, at: 500ms, for: 8s}
  - {fault: power, nodes: n1, after: 2, at: 0s, when: alone n1 1s, for: 500ms}
