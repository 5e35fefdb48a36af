# Both followers are isolated and leave the ISR. Then the leader loses its disk. This is the
# real-time version of last-in-sync: it uses network partitions and no triggers, and needs dedicated
# controller nodes.
#
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --set controllers=3 --plan nemesis/plans/left-alone-and-wiped.yaml (exit 4)
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --set controllers=3 --set min.insync.replicas=2 --plan nemesis/plans/left-alone-and-wiped.yaml
strikes:
  - {fault: partition/alone, nodes: [n2, n3], at: 2s, for: 9s}
  - {fault: wipe, nodes: n1, after: 1, at: 8s, for: 2s}
