title: With flush.messages=1, a power loss makes retention delete a new segment
kind: bug
# Segments roll, and the recovery point is checkpointed, before the power loss. They are smaller than
# index.interval.bytes, so real ext4 would lose their index entries too.
run: >-
  --time 8s --rate 20 --set min.insync.replicas=2 --set flush.messages=1 --set topics=1 --set partitions=6
  --set batch=1 --set vary=false --set log.roll.ms=2000 --set log.flush.offset.checkpoint.interval.ms=500
  --set log.initial.task.delay.ms=500 --set log.retention.check.interval.ms=500
plan:
  strikes: [{fault: "power:all", at: 6s, for: 500ms}]
shows: [lost-write]
symptom: messages lost
signatures:
  - class: lost-write
    detail: [log-start]
    set: {flush.messages: "1"}
    log: largestRecordTimestamp=0) due to log retention time
  # The replica that deleted the segment has not led since.
  - class: replica-divergence
    set: {flush.messages: "1"}
    log: largestRecordTimestamp=0) due to log retention time
  # A lookup by timestamp skips the segment.
  - class: wrong-list-offset
    set: {flush.messages: "1"}
    dropped: data/*/*.timeindex
    needs: [skipping-lookup]
bad: {target: kafka@4.4.0, label: default retention, seen: 1/1}
fixed: {target: kafka@4.4.0, run: --set retention.ms=-1, label: retention.ms=-1, seen: 0/1}
affects:
  set: {flush.messages: "1"}
  scenarios: [leader-loses-power, all-lose-power]
  needs: time-based retention, and a power loss soon after a segment rolls
why: >-
  A roll appends a last entry to the segment's time index. The flush after the roll is skipped, because
  all records are already flushed. After a power loss, that entry reads as timestamp 0, so retention
  considers the segment expired.
taught: A recovery point must cover every file that recovery trusts, including the indexes.
