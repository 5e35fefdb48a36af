# Two of three replicas are down for 12 s while the controllers stay up.
# Matrix rows: VKF-14
#
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --set min.insync.replicas=2 --set controllers=3 --plan nemesis/plans/two-followers-down.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: kill, nodes: [n2, n3], after: 1, at: 1s, for: 12s}
