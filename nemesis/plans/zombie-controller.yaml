# The active controller stands still, and so does a leader. Others are elected in both places. When they wake up, the old
# controller decides nothing any more, and the old leader neither acknowledges nor changes who is in sync.
# Matrix rows: VKF-19
#
# assay run --mode isr --time 25s --clients 40 --seed 1 --set min.insync.replicas=2 --plan nemesis/plans/zombie-controller.yaml
# assay run --mode isr --nodes 3 --set controllers=3 --time 25s --clients 40 --seed 1 --set min.insync.replicas=2 --plan nemesis/plans/zombie-controller.yaml
strikes:
  - {fault: "pause:controller", at: 2s, for: 4s}
  - {fault: "pause:leader", at: 9s, for: 4s}
  - {fault: "pause:controller", at: 16s, for: 4s}
  - {fault: "kill:leader", at: 17s, for: 2s}
