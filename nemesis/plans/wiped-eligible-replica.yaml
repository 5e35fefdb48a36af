# Two of three controllers lose their disks, and the operator forces a single-node quorum. Long
# after recovery, the followers leave the ISR, and an eligible leader replica loses its disk. Then
# the leader is killed. The empty replica must not be elected, and the earlier controller failure
# does not justify any data loss.
#
# assay run --mode isr --time 40s --seed 1 --set preset=vendor --set controllers=3 --set min.insync.replicas=3 --set eligible.leader.replicas.enable=true --plan nemesis/plans/wiped-eligible-replica.yaml
strikes:
  - {fault: wipe, nodes: [n4, n5], at: 1s, for: 1s}
  - {fault: transfer, nodes: n1, after: 1, at: 15s, for: 1s}
  - {fault: hold/appended, nodes: [n2, n3], to: n1, after: 2, at: 500ms, for: 12s}
  - {fault: wipe, nodes: n2, after: 3, at: 0s, when: alone n1 1s, for: 500ms}
  - {fault: kill, nodes: n1, after: 4, at: 3s, for: 4s}
