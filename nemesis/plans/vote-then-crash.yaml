# A follower votes and loses power before the election ends. After restarting, it gets another vote
# request for the same or a later term. If it did not persist its vote, two leaders can be elected
# in one term.
#
# assay run --mode dledger --time 15s --seed 1 --plan nemesis/plans/vote-then-crash.yaml
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: kill, nodes: n1, after: 1, at: 2s, for: 4s}
  # Each remaining node loses power after persisting a vote, just before or after sending it.
  - {fault: power, nodes: n2, after: 2, at: 0s, when: recorded n2, for: 200ms}
  - {fault: power, nodes: n3, after: 2, at: 0s, when: recorded n3, for: 200ms}
  - {fault: power, nodes: n2, after: 3, at: 300ms, when: recorded n2, for: 200ms}
  - {fault: power, nodes: n3, after: 4, at: 300ms, when: recorded n3, for: 200ms}
