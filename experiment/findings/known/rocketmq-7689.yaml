title: A restarted master gives out queue offsets twice
kind: bug
source: https://github.com/apache/rocketmq/issues/7689
run: --mode controller --nodes 2 --rate 20 --time 24s
plan:
  strikes:
    # A failover first. In its first epoch the slave would never return: rocketmq-same-epoch.
    - {fault: "kill:leader", at: 1s, for: 1s}
    # This only waits until the former master is back.
    - {fault: "pause:follower", after: 1, at: 1s, for: 10ms}
    # The master stores messages that stay unconfirmed, and no other broker can be elected.
    - {fault: "pause:follower", after: 2, at: 4s, for: 16s}
    - {fault: "kill:controller", after: 3, at: 1s, for: 1s}
    - {fault: "kill:leader", after: 4, at: 0s, for: 1s}
shows: [lost-write]
symptom: messages lost
bad: {target: rocketmq@5.1.4, seen: 10/10}
fixed: {target: rocketmq@5.2.0, seen: 0/10}
why: >-
  A master that returns within its epoch counts only the confirmed messages of each queue. New
  messages get the offsets of the unconfirmed ones. They are acknowledged, and no queue has them.
taught: >-
  Kill the controller with the master, or an election hides what a restart gets wrong.
