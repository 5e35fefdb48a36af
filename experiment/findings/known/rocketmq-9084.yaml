title: A killed DLedger broker truncates its consume queues
kind: bug
source: https://github.com/apache/rocketmq/issues/9084
# The setting saves a minute's wait for the checkpoint of the queues.
run: --mode dledger --nodes 1 --rate 40 --time 8s --set flushConsumeQueueThoroughInterval=1000
plan:
  # In the gap, the checkpoints reach the end of this short log.
  load: [{at: 0s, for: 2s}, {at: 6500ms, for: 1500ms}]
  strikes: [{fault: "kill:all", at: 6s, for: 1s}]
shows: [lost-write]
symptom: messages lost
signatures:
  - {class: lost-write, detail: [later-offsets, displaced], mode: dledger, log: dledger maxPhyOffsetOfConsumeQueue}
  - {class: duplicate, mode: dledger, log: dledger maxPhyOffsetOfConsumeQueue}
  - {class: replica-divergence, detail: [displaced], mode: dledger, log: dledger maxPhyOffsetOfConsumeQueue}
  # Consumers and scans both read through the queues.
  - {class: poll-skip, mode: dledger, needs: [earlier-crash], log: dledger maxPhyOffsetOfConsumeQueue}
  - {class: uncommitted-read, detail: [across-responses], mode: dledger, needs: [earlier-crash], log: dledger maxPhyOffsetOfConsumeQueue}
  - {class: inconsistent-offsets, mode: dledger, needs: [earlier-crash], log: dledger maxPhyOffsetOfConsumeQueue}
  - {class: weak-ack-lie, mode: dledger, needs: [earlier-crash], log: dledger maxPhyOffsetOfConsumeQueue}
  # After a posix-power-loss, the other forms may be rocketmq-unsynced-directory.
  - class: lost-write
    after: [restart, no-restart, power-loss, membership, disk-fault]
    mode: dledger
    log: dledger maxPhyOffsetOfConsumeQueue
  - class: replica-divergence
    after: [restart, no-restart, power-loss, membership, disk-fault]
    mode: dledger
    log: dledger maxPhyOffsetOfConsumeQueue
bad: {target: rocketmq@5.5.0, seen: 10/10}
fixed: {target: rocketmq@5.1.4, seen: 0/10}
affects:
  since: 5.2.0
  set: {mode: dledger}
  scenarios: [leader-dies, leader-alone, leader-loses-power, all-lose-power]
why: >-
  During crash recovery, the broker sums its message sizes without the 48-byte DLedger headers, and
  truncates its consume queues at that position. Indexing resumes at the committed position, so the
  messages in between are in no queue. The fix for issue 7355 introduced this bug in 5.2.0.
taught: >-
  A log that has every message is not enough: read them back as a consumer does.
