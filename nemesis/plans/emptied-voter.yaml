# One follower loses its disk while the other is paused, and then the leader crashes. If the empty
# node kept its identity, the two followers could elect a leader that lacks the latest messages. The
# other nodes therefore reject it, and it joins as a new member once a majority is available.
# Matrix rows: VRF-10
#
# assay run --mode dledger --time 20s --seed 1 --plan nemesis/plans/emptied-voter.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: pause, nodes: n3, after: 1, at: 2s, for: 6s}
  - {fault: wipe, nodes: n2, after: 2, at: 2s, for: 200ms}
  - {fault: kill, nodes: n1, after: 3, at: 0s, for: 8s}
