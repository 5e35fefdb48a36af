# Two of five nodes are isolated, and the other three acknowledge writes without them. Two of those
# three then lose their disks. The third has every write, so nothing is lost. Compare
# three-disks-of-five.
#
# assay run --mode dledger --nodes 5 --time 20s --seed 1 --plan nemesis/plans/two-disks-of-five.yaml
strikes:
  - {fault: partition/alone, nodes: [n4, n5], at: 1s, for: 9s}
  - {fault: wipe, nodes: [n1, n2], at: 8s, for: 3s}
