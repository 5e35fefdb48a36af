title: A KV replica rejects updates after catching up from a snapshot
kind: bug
source: https://github.com/nats-io/nats-server/issues/5205
run: --workload register --set put=update --set debug=true --nodes 5 --clients 1 --time 21s --rate 50
# The new leader takes a snapshot, which the follower needs. Its debug log shows each rejection.
plan:
  strikes:
    - {fault: "restart:follower", at: 8s, for: 11s}
    - {fault: "restart:leader", after: 1, at: 2s, for: 100ms}
shows: [stall]
symptom: replica stays behind
signatures:
  - {class: stall, detail: [no-recovery], after: [restart], workload: register, set: {put: update}, log: Catchup for stream}
bad: {target: nats@2.10.18, seen: 10/10}
fixed: {target: nats@2.10.19, seen: 0/10}
affects:
  before: 2.10.19
  min_nodes: 2
  needs: a replicated KV bucket
why: >-
  A follower that catches up from a snapshot does not receive values that have since been
  overwritten. It then replays an update that expects such a value, and rejects it although the
  leader acknowledged it. Its sequence numbers are then wrong, so it rejects every later update.
taught: >-
  A replica that re-evaluates a condition can reach a different result than its leader.
