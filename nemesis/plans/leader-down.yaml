# The leader is killed and stays down for longer than a failover should take.
# Matrix rows: VRF-01, VCT-01, VKF-01
#
# assay run --mode dledger --time 20s --seed 1 --plan nemesis/plans/leader-down.yaml
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --set min.insync.replicas=2 --plan nemesis/plans/leader-down.yaml
strikes:
  - {fault: "kill:leader", at: 3s, for: 12s}
