title: Crash recovery corrupts a block of a compressed stream
kind: bug
run: >-
  --time 22s --rate 30 --set sync_interval=always --set topics=1 --set partitions=1
  --set block_size=32000 --set size=2000
plan:
  strikes:
    # A clean shutdown takes a snapshot. The block with its last message then fills up.
    - {fault: "restart:all", at: 3s, for: 100ms}
    - {fault: "kill:all", at: 20s, for: 100ms}
shows: [stall]
symptom: stream unavailable
signatures:
  - {class: stall, set: {compression: s2}, log: "smb.truncate: error reading compression reader"}
  - {class: weak-ack-lie, set: {compression: s2}, log: "smb.truncate: error reading compression reader"}
bad: {target: nats@2.15.3, label: compression=s2, run: --set compression=s2, seen: 1/1}
fixed: {target: nats@2.15.3, label: compression=none, run: --set compression=none, seen: 0/1}
affects:
  since: 2.15.0
  min_nodes: 2
  set: {sync_interval: always}
  # Each stream sets its own compression, so a server's configuration cannot rule it out.
  needs: a replicated stream with S2 compression, and a crash
why: >-
  After a crash, a replica truncates its stream to the last snapshot. It has forgotten that the block is
  compressed, and resizes the file to a position in the uncompressed data.
taught: >-
  Recovery must restore every property of a file that later writes depend on.
