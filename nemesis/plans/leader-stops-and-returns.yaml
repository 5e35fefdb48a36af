# The leader shuts down cleanly, a consumer group continues on a follower, and the leader returns
# with stale committed offsets.
# Matrix rows: VMS-17, VMS-18
#
# assay run --workload group --time 15s --seed 1 --set preset=vendor --set offsets=side --set follower-read=true --set read-from=follower --plan nemesis/plans/leader-stops-and-returns.yaml (exit 4)
strikes:
  - {fault: "restart:leader", at: 5s, for: 6s}
