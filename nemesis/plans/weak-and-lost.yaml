# The follower is isolated, so the leader returns weak acknowledgements. The leader then loses its
# disk, and the follower is promoted. Only the weakly acknowledged writes are lost, which the
# guarantee allows.
# Matrix rows: VMS-06
#
# assay run --nodes 2 --time 20s --seed 1 --set preset=vendor --set replication=sync --set replication.timeout.ms=500 --plan nemesis/plans/weak-and-lost.yaml
strikes:
  - {fault: partition/alone, nodes: n2, at: 3s, for: 5s}
  - {fault: wipe, nodes: n1, at: 7s, for: 6s}
  - {fault: promote, nodes: n2, at: 10s, for: 1s}
