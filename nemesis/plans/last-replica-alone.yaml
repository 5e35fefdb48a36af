# The last in-sync replica, n1, loses power and restarts without its unflushed records while the
# other replicas are paused. With eligible leader replicas, the controllers detect the unclean
# shutdown and elect no leader until the others resume (KIP-966).
# Matrix rows: VKF-07
#
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --set controllers=3 --set min.insync.replicas=2 --set eligible.leader.replicas.enable=true --plan nemesis/plans/last-replica-alone.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/appended, nodes: [n2, n3], to: n1, after: 1, at: 500ms, for: 8s}
  - {fault: power, nodes: n1, after: 2, at: 0s, when: alone n1 1s, for: 500ms}
  - {fault: pause, nodes: [n2, n3], after: 3, at: 0s, for: 5s}
