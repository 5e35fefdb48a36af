# Bits are flipped in the log of n2 while n3 is paused, and then the leader crashes. Only n2 has the
# latest messages, so it could win the election. It must detect the corruption first.
# Matrix rows: VRF-14
#
# assay run --mode dledger --time 20s --clients 40 --seed 1 --plan nemesis/plans/flipped-voter.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: pause, nodes: n3, after: 1, at: 2s, for: 6s}
  - {fault: corrupt, nodes: n2, after: 2, at: 2s, for: 9s, pick: 3}
  - {fault: kill, nodes: n1, after: 3, at: 0s, for: 8s}
