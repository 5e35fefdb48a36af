# Both followers are down until they are out of sync. Then the leader loses its disk.
#
# assay run --mode isr --time 25s --clients 40 --seed 1 --set preset=vendor --set partitions=1 --set topics=1 --set controllers=1 --plan nemesis/plans/leader-alone-of-3.yaml (exit 4)
strikes:
  - {fault: "kill:follower", at: 3s, for: 10s}
  - {fault: "kill:follower", after: 1, at: 100ms, for: 10s}
  - {fault: "wipe:leader", after: 1, at: 8s, for: 6s}
