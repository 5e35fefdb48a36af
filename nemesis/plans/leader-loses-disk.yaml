# The leader is a second ahead of its followers when it loses its disk.
#
# assay run --time 25s --clients 40 --seed 1 --set preset=vendor --set partitions=1 --set topics=1 --set replication=async --plan nemesis/plans/leader-loses-disk.yaml (exit 4)
strikes:
  - {fault: "partition:leader/alone", at: 5s, for: 2s}
  - {fault: "wipe:leader", after: 1, at: 1s, for: 8s}
