# As damaged-voter, but some bits of the log of n2 are flipped. Only n2 has the latest messages when the leader dies, so it could
# lead. It has to find the damage first.
# Matrix rows: VRF-14
#
# assay run --mode dledger --time 20s --clients 40 --seed 1 --plan nemesis/plans/flipped-voter.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: pause, nodes: n3, after: 1, at: 2s, for: 6s}
  - {fault: corrupt, nodes: n2, after: 2, at: 2s, for: 9s, pick: 3}
  - {fault: kill, nodes: n1, after: 3, at: 0s, for: 8s}
