# Two of five nodes are isolated, and the other three acknowledge writes without them. Those three
# then lose their disks, so the writes are lost. Without the network partition, the two remaining
# nodes would have had them.
#
# assay run --mode dledger --nodes 5 --time 20s --seed 1 --plan nemesis/plans/three-disks-of-five.yaml (exit 4)
strikes:
  - {fault: partition/alone, nodes: [n4, n5], at: 1s, for: 9s}
  - {fault: wipe, nodes: [n1, n2, n3], at: 8s, for: 3s}
