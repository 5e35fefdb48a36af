# Two of the three controllers (n4 to n6) are down for 10 s, so no leader can be elected. The
# brokers continue with their current leader.
# Matrix rows: VMS-25
#
# assay run --mode master-slave --time 20s --seed 1 --set preset=vendor --set failover=controller --set controllers=3 --plan nemesis/plans/controllers-down.yaml
strikes:
  - {fault: kill, nodes: [n4, n5], at: 3s, for: 10s}
