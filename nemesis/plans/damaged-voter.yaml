# A follower's log has lost its end, and it could decide an election: n3 stands still meanwhile and lacks the latest messages, and
# the leader dies. With the vote of n2, n3 would lead. So n2 must not vote before it has a whole log again.
# Matrix rows: VRF-14
#
# assay run --mode dledger --time 20s --seed 1 --plan nemesis/plans/damaged-voter.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: pause, nodes: n3, after: 1, at: 2s, for: 6s}
  - {fault: corrupt, nodes: n2, after: 2, at: 2s, for: 9s, pick: 2}
  - {fault: kill, nodes: n1, after: 3, at: 0s, for: 8s}
