# Acknowledgements wait for one follower of two. n3 is cut off, so that n2 has them all. Then the leader's disk is lost, and
# the operator promotes n3, while n2 is down.
# Matrix rows: VMS-07
#
# assay run --time 20s --seed 1 --set replication=sync --set copies=2 --plan nemesis/plans/wrong-follower.yaml (exit 4)
strikes:
  - {fault: partition/alone, nodes: n3, at: 3s, for: 5s}
  - {fault: wipe, nodes: n1, at: 7s, for: 6s}
  - {fault: kill, nodes: n2, at: 7500ms, for: 5s}
  - {fault: "promote:follower", at: 9s, for: 1s}
