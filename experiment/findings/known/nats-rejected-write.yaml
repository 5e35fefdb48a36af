title: A deposed leader rejects a KV Update that the new leader commits
kind: bug
run: --workload register --set put=update --time 64s --clients 40 --rate 100
plan:
  # The clients are idle for most of each partition. Their routes then work as soon as it heals,
  # while the route that carries Raft waits for a TCP retransmission.
  load: [{at: 0s, for: 1s}, {at: 9600ms, for: 5s}, {at: 25600ms, for: 5s}, {at: 41600ms, for: 5s}, {at: 57600ms, for: 5s}]
  strikes:
    - {fault: "partition:leader/alone", at: 2s, for: 7800ms}
    - {fault: "partition:leader/alone", at: 18s, for: 7800ms}
    - {fault: "partition:leader/alone", at: 34s, for: 7800ms}
    - {fault: "partition:leader/alone", at: 50s, for: 7800ms}
shows: [aborted-read]
symptom: rejected writes applied
signatures:
  # The deposed leader logs one of these when it steps down.
  - {class: aborted-read, workload: register, log: Detected another leader with higher term}
  - {class: aborted-read, workload: register, log: "has NO quorum, stalled"}
bad: {target: nats@2.15.3, label: leader isolated, seen: 3/3}
fixed:
  target: nats@2.15.3
  label: leader killed
  seen: 0/3
  plan:
    load: [{at: 0s, for: 1s}, {at: 9600ms, for: 5s}, {at: 25600ms, for: 5s}, {at: 41600ms, for: 5s}, {at: 57600ms, for: 5s}]
    strikes:
      - {fault: "kill:leader", at: 2s, for: 7800ms}
      - {fault: "kill:leader", at: 18s, for: 7800ms}
      - {fault: "kill:leader", at: 34s, for: 7800ms}
      - {fault: "kill:leader", at: 50s, for: 7800ms}
affects:
  min_nodes: 3
  needs: conditional writes, such as KV Create or Update, and a partition that isolates the leader
why: >-
  Until a deposed leader steps down, both leaders receive each publish. The deposed one checks the
  expected revision against its stale state, and rejects the write without a quorum. The client takes
  that first response, and the new leader commits the write.
taught: >-
  A rejection is definite only if no other server can have received the request.
