title: A master acknowledges unreplicated messages, and its slave is elected
kind: bug
run: --mode controller --nodes 2 --rate 20 --time 14s
plan:
  strikes:
    - {fault: "kill:controller", at: 1s, for: 4s}
    - {fault: "kill:follower", after: 1, at: 0s, for: 4s}
    # It stays down until the slave is elected.
    - {fault: "kill:leader", after: 2, at: 2s, for: 10s}
shows: [lost-write]
symptom: messages lost
signatures:
  # The master shrank its set to itself before it acknowledged, and no controller accepted that.
  - class: lost-write
    mode: controller
    log_before_ack: 'Notify the syncStateSet has been changed into \[\d+\]'
    not_followed_by: SyncStateSet changed from
  # Two slaves left at once, and the controller accepted only the first change.
  - class: lost-write
    mode: controller
    log_before_ack: 'Error happen when change SyncStateSet.* oldSyncStateSet:\[\d+,.* newSyncStateSet:\[\d+\]'
    not_followed_by: SyncStateSet changed from
  # One of two slaves left, no controller accepted that, and the controller elected the removed slave.
  - class: lost-write
    mode: controller
    log_before_ack: 'Error happen when change SyncStateSet.* oldSyncStateSet:\[\d+, \d+, \d+\], newSyncStateSet:\[\d+, \d+\]'
    not_followed_by: SyncStateSet changed from
  # With minInSyncReplicas=2, the smaller set releases the sends that were already waiting.
  - class: early-ack
    detail: [too-few-copies]
    mode: controller
    log: Error happen when change SyncStateSet
    log_during: Notify the syncStateSet has been changed
bad: {target: rocketmq@5.5.0, seen: 10/10}
fixed: {target: rocketmq@5.3.3, seen: 0/10}
affects:
  since: 5.4.0
  set: {mode: controller}
  min_nodes: 2
  scenarios: [leader-alone]
  needs: >-
    only a brief network partition of the master, or an unreachable controller; minInSyncReplicas=2
    and SYNC_FLUSH do not prevent the loss
why: >-
  When a slave's connection closes, the master removes it from the SyncStateSet before the
  controller agrees, and acknowledges messages without replication. The controller still has the old
  set, and elects that slave. The bug was introduced after 5.3.3.
taught: >-
  The ISR may shrink only after the controller has persisted the change.
