# The only follower is isolated for 10 s. The leader keeps storing messages and reports that they
# are under-replicated.
# Matrix rows: VMS-12
#
# assay run --nodes 2 --time 20s --seed 1 --set preset=vendor --set replication=sync --set replication.timeout.ms=500 --plan nemesis/plans/followers-cut-off.yaml
strikes:
  - {fault: partition/alone, nodes: n2, at: 4s, for: 10s}
