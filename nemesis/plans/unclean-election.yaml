# The followers cannot fetch and leave the ISR. Then the leader is killed. By default the partition
# is unavailable until it returns, and nothing is lost. With unclean leader election, a follower is
# elected without the writes acknowledged since it fell behind, and consumers see different messages
# at offsets that they have already read.
#
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --set unclean.leader.election.enable=true --plan nemesis/plans/unclean-election.yaml (exit 4)
# assay run --mode isr --time 20s --seed 1 --set preset=vendor --plan nemesis/plans/unclean-election.yaml
# assay run --mode master-slave --time 20s --seed 1 --set preset=vendor --set failover=controller --set all-ack=true --set unclean=true --plan nemesis/plans/unclean-election.yaml (exit 4)
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/appended, nodes: [n2, n3], to: n1, after: 1, at: 500ms, for: 8s}
  - {fault: kill, nodes: n1, after: 2, at: 0s, when: alone n1 1s, for: 6s}
