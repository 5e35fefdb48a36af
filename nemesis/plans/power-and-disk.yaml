# The only follower loses power, and with it records that it had acknowledged but not flushed. The
# leader loses its disk before the follower catches up, so both replicas of those records are lost.
# Matrix rows: VMS-11
#
# assay run --nodes 2 --time 20s --seed 1 --set replication=sync --set flush=leader --plan nemesis/plans/power-and-disk.yaml (exit 4)
strikes:
  - {fault: power, nodes: n2, at: 5s, for: 1s}
  - {fault: wipe, nodes: n1, at: 5500ms, for: 6s}
  - {fault: "promote:follower", at: 9s, for: 1s}
