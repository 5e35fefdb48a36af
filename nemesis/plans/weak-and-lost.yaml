# A follower is cut off, so that the leader's acknowledgements are weak. Then the leader's disk is lost, and the follower is
# promoted. What was acknowledged weakly is gone, as the system had said; nothing else is.
# Matrix rows: VMS-06
#
# assay run --nodes 2 --time 20s --seed 1 --set replication=sync --set replication.timeout.ms=500 --plan nemesis/plans/weak-and-lost.yaml
strikes:
  - {fault: partition/alone, nodes: n2, at: 3s, for: 5s}
  - {fault: wipe, nodes: n1, at: 7s, for: 6s}
  - {fault: promote, nodes: n2, at: 10s, for: 1s}
