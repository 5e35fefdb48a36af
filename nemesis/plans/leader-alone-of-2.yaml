# The only follower is down until it is out of sync. Then the leader loses its disk.
#
# assay run --nodes 2 --time 25s --clients 40 --seed 1 --set preset=vendor --set partitions=1 --set topics=1 --set replication=async --plan nemesis/plans/leader-alone-of-2.yaml (exit 4)
strikes:
  - {fault: "kill:follower", at: 3s, for: 10s}
  - {fault: "wipe:leader", after: 1, at: 8s, for: 6s}
