# Follower n2 loses the tail of its log while n3 is paused and lacks the latest messages. Then the
# leader crashes. A vote from n2 would elect n3, so n2 must not vote until its log is complete
# again.
# Matrix rows: VRF-14
#
# assay run --mode dledger --time 20s --seed 1 --plan nemesis/plans/damaged-voter.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: pause, nodes: n3, after: 1, at: 2s, for: 6s}
  - {fault: corrupt, nodes: n2, after: 2, at: 2s, for: 9s, pick: 2}
  - {fault: kill, nodes: n1, after: 3, at: 0s, for: 8s}
