# Each write waits for one of the two followers. n3 is isolated, so n2 is the only follower with all
# acknowledged writes. The leader then loses its disk, and the operator promotes n3 while n2 is
# down.
# Matrix rows: VMS-07
#
# assay run --time 20s --seed 1 --set preset=vendor --set replication=sync --set copies=2 --plan nemesis/plans/wrong-follower.yaml (exit 4)
strikes:
  - {fault: partition/alone, nodes: n3, at: 3s, for: 5s}
  - {fault: wipe, nodes: n1, at: 7s, for: 6s}
  - {fault: kill, nodes: n2, at: 7500ms, for: 5s}
  - {fault: "promote:follower", at: 9s, for: 1s}
