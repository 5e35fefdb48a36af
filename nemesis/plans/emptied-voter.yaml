# A node loses its disk while another one stands still, and then the leader is gone. If it came back under its old name, it
# would elect a leader together with the one that never had the latest messages. So the others refuse it, and it joins as a
# new member when a majority is there again.
# Matrix rows: VRF-10
#
# assay run --mode dledger --time 20s --seed 1 --plan nemesis/plans/emptied-voter.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: pause, nodes: n3, after: 1, at: 2s, for: 6s}
  - {fault: wipe, nodes: n2, after: 2, at: 2s, for: 200ms}
  - {fault: kill, nodes: n1, after: 3, at: 0s, for: 8s}
