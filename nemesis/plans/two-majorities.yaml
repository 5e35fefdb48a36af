# Two leaders change the members of a group of four, and neither knows of the other's change. n1 takes n4 out, which
# nobody else learns: for n1, two of n1, n2 and n3 are a majority now. n2 leads next, and takes n3 out: two of n1, n2 and n4.
# Then n1 and n3 are cut off from n2 and n4, and both pairs could commit. So n2 may change nothing before an entry of its own
# term is committed (Ongaro, bug in single-server membership changes, raft-dev, 2015).
# Matrix rows: VRF-12
#
# assay run --mode dledger --nodes 4 --time 20s --clients 40 --seed 1 --plan nemesis/plans/two-majorities.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/append, nodes: n1, after: 1, at: 1s, for: 8s, until: led n2}
  - {fault: remove, nodes: n4, after: 2, at: 50ms, for: 12s}
  # n1 does not answer the operator, who gives up after 5 s. Otherwise he would have n2 do the same.
  - {fault: partition/alone/with-clients, nodes: n1, after: 3, at: 50ms, for: 4s}
  - {fault: hold/vote, nodes: [n3, n4], after: 4, at: 0s, for: 8s, until: led n2}
  - {fault: hold/append, nodes: n2, to: n3, after: 4, at: 0s, for: 12s}
  - {fault: remove, nodes: n3, after: 5, at: 0s, when: led n2, for: 10s}
  - {fault: partition/halves, nodes: [n1, n3], after: 4, at: 4s, for: 6s}
