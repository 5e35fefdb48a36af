# Figure 8 of the Raft paper (Ongaro and Ousterhout, In Search of an Understandable Consensus
# Algorithm). Leader n1 replicates an entry only to n2. The nodes that lack it elect n5, which
# appends a different entry but does not replicate it. n1 is elected again and replicates its old
# entry to a majority. That does not commit the entry: n5 can still be elected and overwrite it.
# Large messages limit each request to one entry.
#
# assay run --mode dledger --nodes 5 --time 14s --rate 10 --set size=600000-700000 --seed 1 --plan nemesis/plans/figure-8.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/append, nodes: n1, to: [n3, n4, n5], after: 1, at: 2s, for: 5s, until: led n5}
  - {fault: hold/vote, nodes: [n2, n3, n4], after: 2, at: 0s, for: 8s, until: led n5}
  - {fault: kill, nodes: n1, after: 2, at: 0s, when: copied n2, for: 4s, until: led n5}
  - {fault: hold/append, nodes: n5, after: 4, at: 0s, for: 8s, until: led n1}
  - {fault: kill, nodes: n5, after: 5, at: 0s, when: proposed n5, for: 4s, until: copied n3}
  - {fault: hold/vote, nodes: [n2, n3, n4], after: 6, at: 0s, for: 5s, until: led n1}
  # n1 replicates its old entry, but entries from its new term reach only n2.
  - {fault: hold/append, nodes: n1, to: n3, after: 6, at: 0s, when: copied n3, for: 1s}
  - {fault: hold/append, nodes: n1, to: n4, after: 6, at: 0s, when: copied n4, for: 1s}
  - {fault: hold/append, nodes: n1, to: n5, after: 6, at: 0s, for: 4s}
  - {fault: kill, nodes: n1, after: 8, at: 500ms, for: 3s}
  - {fault: hold/vote, nodes: [n2, n3, n4], after: 11, at: 0s, for: 5s, until: led n5}
