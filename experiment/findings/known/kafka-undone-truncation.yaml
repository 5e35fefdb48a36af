title: A power loss undoes a truncation, which a roll had left unsynced
kind: bug
# The isolated broker leads three partitions, because not every truncation is followed by a roll, or undone.
# Retention is off to avoid kafka-unsynced-time-index.
run: >-
  --time 22s --rate 90 --clients 20 --set min.insync.replicas=2 --set flush.messages=1 --set topics=1 --set partitions=9
  --set batch=1 --set vary=false --set controllers=1 --set disk=posix --set disk.writeback=never
  --set retention.ms=-1
plan:
  strikes:
    - {fault: "partition:leader/alone", at: 2s, for: 8s}
    # The broker can take 6 s to rejoin.
    - {fault: "power:all", at: 20s, for: 500ms}
shows: [replica-divergence, lost-write]
symptom: truncated messages return
signatures:
  - {class: replica-divergence, set: {disk: posix}, log: Truncating to offset, needs: [undone-truncation]}
  - {class: lost-write, set: {disk: posix}, log: Truncating to offset, needs: [undone-truncation]}
bad: {target: kafka@4.4.0, run: --set log.roll.ms=2000, label: roll after truncation, seen: 1/4}
fixed: {target: kafka@4.4.0, label: no roll, seen: 0/1}
why: >-
  A follower does not sync a truncation. If its next append rolls the segment, the flush of the old segment
  is skipped, because the recovery point is already at its end. After a power loss, that segment has its
  uncommitted records again, and they hide the committed records at the same offsets.
taught: A truncation is a write, and must be durable before the recovery point passes it.
tried: >-
  The bug reproduces, but in fewer than 8 of 10 runs. With this plan, truncated messages returned in 1 of 4 runs
  on an overloaded machine, and in 0 of 1 without the roll.
