# A follower loses its disk and falls behind retention. It then loses power while installing a
# snapshot, so the unflushed part of the snapshot is lost. See also killed-during-a-snapshot.
# Matrix rows: VRF-13
#
# assay run --mode dledger --time 20s --seed 1 --set heartbeat.ms=100 --set election.ms=100 --set lease.ms=100 --set segment.bytes=10000 --set retention.bytes=30000 --plan nemesis/plans/power-lost-during-a-snapshot.yaml
strikes:
  - {fault: wipe, nodes: n3, at: 2s, for: 9s}
  - {fault: kill, nodes: n1, at: 7s, for: 500ms}
  - {fault: kill, nodes: n2, at: 9s, for: 500ms}
  - {fault: power, nodes: n3, after: 1, at: 8s, when: begun n3, for: 1s}
