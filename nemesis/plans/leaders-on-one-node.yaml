# One node becomes the leader of all partitions and then crashes, so they all become unavailable at
# once. With balanced leadership, only some of them would.
#
# assay run --mode isr --time 10s --seed 1 --set preset=vendor --set partitions=6 --set topics=1 --plan nemesis/plans/leaders-on-one-node.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: kill, nodes: n1, after: 1, at: 1s, for: 3s}
