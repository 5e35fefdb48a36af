# Two of five nodes are down for 9 s, and writes continue. Later, three are down for 4 s, and the
# cluster is unavailable for writes.
#
# assay run --mode dledger --nodes 5 --time 20s --seed 1 --plan nemesis/plans/two-and-three-of-five-down.yaml
strikes:
  - {fault: kill, nodes: [n4, n5], at: 1s, for: 9s}
  - {fault: kill, nodes: [n3, n4, n5], at: 13s, for: 4s}
