# The only follower is down for 10 s.
# Matrix rows: VMS-14
#
# assay run --nodes 2 --time 20s --seed 1 --set preset=vendor --set replication=sync --set replication.timeout.ms=500 --plan nemesis/plans/follower-down.yaml
strikes:
  - {fault: kill, nodes: n2, at: 4s, for: 10s}
