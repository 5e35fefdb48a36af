title: A master acknowledges alone, and its slave is elected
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
bad: {target: rocketmq@5.5.0, seen: 10/10}
fixed: {target: rocketmq@5.3.3, seen: 0/10}
why: >-
  When a slave's connection closes, the master drops it from the SyncStateSet before the controller
  agrees, and acknowledges alone. The controller still has the old set, and elects that slave. The
  bug is newer than 5.3.3.
taught: >-
  A set of replicas in sync may shrink only after whoever elects from it has stored the change.
