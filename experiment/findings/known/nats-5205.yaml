title: A KV replica stays short after it has caught up
kind: bug
source: https://github.com/nats-io/nats-server/issues/5205
run: --workload register --set put=update --set debug=true --nodes 5 --clients 1 --time 21s --rate 50
# The new leader takes a snapshot, which the follower needs. Its debug log names each refusal.
plan:
  strikes:
    - {fault: "restart:follower", at: 8s, for: 11s}
    - {fault: "restart:leader", after: 1, at: 2s, for: 100ms}
shows: [stall]
symptom: replica stays short
bad: {target: nats@2.10.18, seen: 10/10}
fixed: {target: nats@2.10.19, seen: 0/10}
why: >-
  A follower that catches up from a snapshot does not get values that were replaced since. It then
  replays an update that expects such a value, and refuses it, though the leader has acknowledged
  it. From there on its sequence numbers are off, and it refuses every update.
taught: >-
  A replica that checks a condition again may decide otherwise than its leader did.
