title: An isolated leader does not step down after its clock jumps back
kind: bug
source: https://github.com/nats-io/nats-server/pull/6999
run: --time 38s --rate 20 --set topics=1 --set partitions=1
plan:
  strikes:
    - {fault: "partition:leader/alone", at: 1s, for: 36s}
    - {fault: "clock:all/back", after: 1, at: 1s, for: 35s}
shows: [invariant]
symptom: two leaders
signatures:
  - {class: invariant, detail: [isolated-leader-steps-down], needs: [clock-set-back]}
bad: {target: nats@2.11.4, seen: 3/3}
fixed: {target: nats@2.11.5, seen: 0/3}
affects:
  before: 2.11.5
  min_nodes: 2
  needs: a replicated stream, a network partition and a clock jump
why: >-
  The leader records the wall time of each follower's last response. After the clock jumps back, these
  responses look recent until the clock catches up, so the leader believes that it has a quorum. It
  cannot commit, and no message is lost. The fix uses monotonic time.
taught: >-
  Measure elapsed time with a monotonic clock.
