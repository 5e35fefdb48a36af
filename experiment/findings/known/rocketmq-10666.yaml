title: A killed slave recovers the messages that it had truncated
kind: bug
source: https://github.com/apache/rocketmq/issues/10666
# These messages have one size. The short slaveTimeout lets the isolated master store many of them.
run: --mode controller --nodes 2 --workload keyed --rate 30 --set slaveTimeout=100 --set syncBrokerMetadataPeriod=1000
shows: [replica-divergence, phantom]
symptom: wrong messages on a replica
signatures:
  - {class: replica-divergence, mode: controller, truncated_tail: true}
  - {class: phantom, mode: controller, truncated_tail: true}
  # These follow if the broker is elected again.
  - {class: lost-write, mode: controller, truncated_tail: true}
  - {class: duplicate, mode: controller, truncated_tail: true}
  - {class: inconsistent-offsets, mode: controller, truncated_tail: true}
  - {class: uncommitted-read, mode: controller, truncated_tail: true}
  - {class: poll-skip, mode: controller, truncated_tail: true}
bad:
  target: rocketmq@5.5.0
  label: killed after rejoining
  seen: 2/2
  plan:
    strikes:
      - {episode: 1, fault: "partition:leader/alone", at: 1s, for: 1s, heal_when: new-leader of 1 1s}
      - {episode: 1, fault: kill, nodes_of: 1, at: 2100ms, when: caught-up of 1 500ms, for: 1s}
fixed:
  target: rocketmq@5.5.0
  label: killed 25 s later
  seen: 0/2
  plan:
    strikes:
      - {episode: 1, fault: "partition:leader/alone", at: 1s, for: 1s, heal_when: new-leader of 1 1s}
      # By then, replication has overwritten all truncated messages.
      - {episode: 1, fault: kill, nodes_of: 1, at: 2100ms, when: caught-up of 1 25s, for: 1s}
affects:
  set: {mode: controller}
  min_nodes: 2
  needs: a former master that crashes soon after it rejoins, before new messages have overwritten those that it truncated
why: >-
  A truncation only moves the write position, and leaves the discarded messages in the file. If new
  messages end where an old one begins, crash recovery takes the rest for messages of the new epoch.
  The broker keeps them in place of acknowledged messages, and rejoins the SyncStateSet. No fixed
  version is known.
taught: >-
  A truncation must reach the disk before the log records a new epoch.
