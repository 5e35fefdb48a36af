title: A restarted master assigns queue offsets twice
kind: bug
source: https://github.com/apache/rocketmq/issues/7689
run: --mode controller --nodes 2 --rate 20 --time 24s
plan:
  strikes:
    # Fail over first. In the first epoch, the slave would never rejoin (rocketmq-same-epoch).
    - {fault: "kill:leader", at: 1s, for: 1s}
    # This only waits until the former master is back.
    - {fault: "pause:follower", after: 1, at: 1s, for: 10ms}
    # The master stores messages that stay unconfirmed, and no other broker can be elected.
    - {fault: "pause:follower", after: 2, at: 4s, for: 16s}
    - {fault: "kill:controller", after: 3, at: 1s, for: 1s}
    - {fault: "kill:leader", after: 4, at: 0s, for: 1s}
shows: [lost-write]
symptom: messages lost
signatures:
  - {class: lost-write, after: [restart], mode: controller, needs: [acked-after-crash]}
bad: {target: rocketmq@5.1.4, seen: 10/10}
fixed: {target: rocketmq@5.2.0, seen: 0/10}
affects:
  before: 5.2.0
  set: {mode: controller}
  scenarios: [leader-dies, leader-loses-power, all-lose-power]
  needs: a master that restarts before another is elected
why: >-
  A master that restarts within the same epoch counts only the confirmed messages of each queue. New
  messages reuse the offsets of the unconfirmed ones, and are acknowledged but never appear in a
  consume queue.
taught: >-
  Kill the controller together with the master, because an election would hide restart bugs.
