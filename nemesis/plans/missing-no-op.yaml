# The leader crashes after the producers have stopped. The new leader learns the commit index only
# by committing an entry from its own term. Without Raft's no-op entry, which DLedger 0.4 lacked,
# acknowledged messages stay invisible until the next write.
#
# assay run --mode dledger --time 12s --seed 1 --plan nemesis/plans/missing-no-op.yaml
load:
  - {at: 0s, for: 5s}
strikes:
  - {fault: transfer, nodes: n1, at: 1s, for: 1s}
  - {fault: kill, nodes: n1, at: 8s, for: 2s}
