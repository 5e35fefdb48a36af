# Both followers are isolated and leave the ISR. Then the leader is killed. This is the real-time
# version of unclean-election: it uses network partitions and no triggers, and needs dedicated
# controller nodes.
#
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --set controllers=3 --set unclean.leader.election.enable=true --plan nemesis/plans/left-alone-and-killed.yaml (exit 4)
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --set controllers=3 --plan nemesis/plans/left-alone-and-killed.yaml
strikes:
  - {fault: partition/alone, nodes: [n2, n3], at: 2s, for: 9s}
  - {fault: kill, nodes: n1, after: 1, at: 8s, for: 7s}
