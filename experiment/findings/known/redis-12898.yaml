title: A consumer group's lag is wrong after a failover
kind: bug
source: https://github.com/redis/redis/pull/12898
run: --mode stream --nodes 2 --time 2s
plan:
  strikes: [{fault: promote, at: 1s, for: 500ms}]
shows: [invariant]
symptom: wrong lag
signatures:
  - {class: invariant, detail: [consistent-response], mode: stream, needs: [promotion]}
bad: {target: redis@7.2.11, seen: 10/10}
fixed: {target: redis@7.4.0, seen: 0/10}
affects:
  since: 7.0.0
  before: 7.4.0
  min_nodes: 2
  needs: a stream with a consumer group
why: >-
  XREADGROUP reaches replicas as XCLAIM, which moves the group's last id but not its count of
  entries read. A promoted replica computes the lag from the old count. No message is lost.
taught: >-
  Replicas with identical messages can still differ in derived state.
