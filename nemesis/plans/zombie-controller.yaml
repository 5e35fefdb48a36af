# The active controller and a partition leader are each paused and replaced. When they resume, the
# old controller must not commit metadata changes, and the old leader must not acknowledge writes or
# change the ISR.
# Matrix rows: VKF-19
#
# assay run --mode isr --time 25s --clients 40 --seed 1 --set preset=vendor --set min.insync.replicas=2 --plan nemesis/plans/zombie-controller.yaml
# assay run --mode isr --nodes 3 --set preset=vendor --set controllers=3 --time 25s --clients 40 --seed 1 --set min.insync.replicas=2 --plan nemesis/plans/zombie-controller.yaml
strikes:
  - {fault: "pause:controller", at: 2s, for: 4s}
  - {fault: "pause:leader", at: 9s, for: 4s}
  - {fault: "pause:controller", at: 16s, for: 4s}
  - {fault: "kill:leader", at: 17s, for: 2s}
