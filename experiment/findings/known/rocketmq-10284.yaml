title: Slaves never replicate consumer offsets
kind: bug
source: https://github.com/apache/rocketmq/issues/10284
run: --mode controller --nodes 2 --workload group --rate 20 --time 40s
plan:
  # In the gap, the slave is due to copy the committed offsets.
  load: [{at: 0s, for: 4s}, {at: 26s, for: 14s}]
  strikes: [{fault: "kill:leader", at: 25s, for: 1s}]
shows: [offset-regress]
symptom: offsets reset
signatures:
  - {class: offset-regress, log: not support unquoted name, since: 5.5.0, before: 5.5.1}
  - {class: reprocessed, log: not support unquoted name, since: 5.5.0, before: 5.5.1}
bad: {target: rocketmq@5.5.0, seen: 1/1}
fixed: {target: rocketmq@5.1.4, seen: 0/1}
affects:
  since: 5.5.0
  before: 5.5.1
  min_nodes: 2
  unless: {mode: dledger}
why: >-
  A slave cannot parse its master's offset table, so it never copies a committed offset. After a
  failover, every consumer group starts again.
taught: >-
  Asynchronous replication excuses the loss of recent commits only.
