# The leader of all partitions requests an ISR shrink and is immediately partitioned from the
# cluster, together with the active controller, n4. That controller has lost its quorum and must not
# commit the change, so the leader must not acknowledge writes without its followers.
# Matrix rows: VKF-19
#
# assay run --mode isr --time 20s --clients 40 --seed 1 --set preset=vendor --set controllers=3 --set replica.lag.time.max.ms=1000 --plan nemesis/plans/controller-cut-off.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/appended, nodes: [n2, n3], to: n1, after: 1, at: 500ms, for: 9s}
  - {fault: partition/halves, nodes: [n1, n4], after: 2, at: 0s, when: asked n1, for: 7s}
