# Two of three nodes are down for 8 s. Later, all nodes lose power. Each replication mode handles
# one of these failures well, but none handles both; examples/questions.md compares them.
#
# assay run --mode dledger --time 20s --seed 7 --plan nemesis/plans/majority-down-then-power.yaml
strikes:
  - {fault: kill, nodes: [n2, n3], at: 2s, for: 8s}
  - {fault: power, nodes: [n1, n2, n3], at: 14s, for: 1s}
