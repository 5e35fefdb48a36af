# Two successive leaders make conflicting membership changes in a group of four. n1 removes n4 but
# does not replicate the change. n2 is elected and removes n3. A network partition then separates n1
# and n3 from n2 and n4, and each pair is a majority of its own configuration. n2 must therefore
# commit an entry from its own term before it changes the membership (Ongaro, bug in single-server
# membership changes, raft-dev, 2015).
# Matrix rows: VRF-12
#
# assay run --mode dledger --nodes 4 --time 20s --clients 40 --seed 1 --plan nemesis/plans/two-majorities.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/append, nodes: n1, after: 1, at: 1s, for: 8s, until: led n2}
  - {fault: remove, nodes: n4, after: 2, at: 50ms, for: 12s}
  # The admin client times out on n1 after 5 s. Otherwise it would retry the removal on n2.
  - {fault: partition/alone/with-clients, nodes: n1, after: 3, at: 50ms, for: 4s}
  - {fault: hold/vote, nodes: [n3, n4], after: 4, at: 0s, for: 8s, until: led n2}
  - {fault: hold/append, nodes: n2, to: n3, after: 4, at: 0s, for: 12s}
  - {fault: remove, nodes: n3, after: 5, at: 0s, when: led n2, for: 10s}
  - {fault: partition/halves, nodes: [n1, n3], after: 4, at: 4s, for: 6s}
