# The only follower loses power, and with it what it had confirmed and not flushed. Before it has caught up, the leader's disk
# is lost. Each message was on two nodes, and is on none.
# Matrix rows: VMS-11
#
# assay run --nodes 2 --time 20s --seed 1 --set replication=sync --set flush=leader --plan nemesis/plans/power-and-disk.yaml (exit 4)
strikes:
  - {fault: power, nodes: n2, at: 5s, for: 1s}
  - {fault: wipe, nodes: n1, at: 5500ms, for: 6s}
  - {fault: "promote:follower", at: 9s, for: 1s}
