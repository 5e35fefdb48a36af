title: A killed DLedger broker indexes entries that are later truncated
kind: bug
run: --mode dledger --rate 20 --time 18s
plan:
  strikes:
    # Some clients still reach the leader, which appends entries that it cannot commit.
    - {fault: "partition:leader/alone/with-clients", at: 2s, for: 14s}
    - {fault: "kill:leader", after: 1, at: 1s, for: 1s}
shows: [phantom, replica-divergence]
symptom: wrong messages in a queue
signatures:
  - {class: phantom, mode: dledger, log: this is usually happened on the old leader}
  - {class: replica-divergence, after: [restart, power-loss], mode: dledger, log: this is usually happened on the old leader}
bad: {target: rocketmq@5.5.0, seen: 1/1}
fixed: {target: rocketmq@5.1.4, seen: 0/1}
affects:
  since: 5.2.0
  set: {mode: dledger}
  min_nodes: 2
  scenarios: [leader-dies, leader-loses-power]
  needs: a leader that fails with uncommitted entries
why: >-
  Crash recovery adds every log entry to the consume queues, including uncommitted ones. The new leader
  then replaces those entries, but the queues keep their positions. The broker serves whatever is stored
  there, such as another queue's message, in place of acknowledged messages.
taught: >-
  An index of a Raft log must stop at the commit index, or be truncated with the log.
