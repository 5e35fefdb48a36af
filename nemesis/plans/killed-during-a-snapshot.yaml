# A follower loses its disk and stays down until retention has deleted old messages on the other
# nodes, which are restarted to clear their caches. The follower therefore needs a snapshot, and is
# killed while installing it. Its log must still converge. The heartbeat interval is short because a
# leader delays retention by 20 heartbeats for a missing follower.
#
# assay run --mode dledger --time 20s --seed 1 --set heartbeat.ms=100 --set election.ms=100 --set lease.ms=100 --set segment.bytes=10000 --set retention.bytes=30000 --plan nemesis/plans/killed-during-a-snapshot.yaml
strikes:
  - {fault: wipe, nodes: n3, at: 2s, for: 9s}
  - {fault: kill, nodes: n1, at: 7s, for: 500ms}
  - {fault: kill, nodes: n2, at: 9s, for: 500ms}
  - {fault: kill, nodes: n3, after: 1, at: 8s, when: begun n3, for: 1s}
