title: A killed DLedger broker drops the end of its queues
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
bad: {target: rocketmq@5.5.0, seen: 10/10}
fixed: {target: rocketmq@5.1.4, seen: 0/10}
why: >-
  After a kill the broker adds up its messages without the 48 bytes of each DLedger header, and cuts
  its queues at that sum. Indexing goes on at the committed position, so what lies between is in no
  queue. It came in 5.2.0, with the fix of issue 7355.
taught: >-
  A log that has every message is not enough: read them back as a consumer does.
