# Figure 8 of the Raft paper with three nodes: replicating an entry from an older term to a majority
# does not commit it. Leaders n1 and n3 crash in turn, each with an unreplicated entry. n1 returns
# and replicates its entry to n2. If it committed by counting replicas, it would acknowledge an
# entry that n3 then overwrites.
#
# assay run --mode dledger --time 14s --rate 10 --set size=600000-700000 --seed 1 --plan nemesis/plans/older-term.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: hold/append, nodes: n1, after: 1, at: 2s, for: 5s, until: led n3}
  - {fault: hold/vote, nodes: n2, after: 2, at: 0s, for: 8s, until: led n3}
  - {fault: kill, nodes: n1, after: 2, at: 0s, when: proposed n1, for: 4s, until: led n3}
  - {fault: hold/append, nodes: n3, after: 4, at: 0s, for: 8s, until: led n1}
  - {fault: kill, nodes: n3, after: 5, at: 0s, when: proposed n3, for: 4s, until: copied n2}
  - {fault: hold/vote, nodes: n2, after: 6, at: 0s, for: 5s, until: led n1}
  - {fault: hold/append, nodes: n1, to: n3, after: 6, at: 0s, for: 4s}
  - {fault: hold/append, nodes: n1, to: n2, after: 6, at: 0s, when: copied n2, for: 1s}
  - {fault: kill, nodes: n1, after: 9, at: 500ms, for: 3s}
  - {fault: hold/vote, nodes: n2, after: 10, at: 0s, for: 5s, until: led n3}
