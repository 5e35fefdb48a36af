# A leader stops cleanly, a consumer group goes on at a follower, and the leader returns with its old offsets.
# Matrix rows: VMS-17, VMS-18
#
# assay run --workload group --time 15s --seed 1 --set offsets=side --set follower-read=true --set read-from=follower --plan nemesis/plans/leader-stops-and-returns.yaml (exit 4)
strikes:
  - {fault: "restart:leader", at: 5s, for: 6s}
