title: A new consumer leader redelivers messages before AckWait expires
kind: bug
run: --workload queue --time 14s --rate 40 --clients 10 --set sync_interval=always
plan:
  strikes:
    - {fault: restart, nodes: [n1], at: 5s, for: 100ms}
    - {fault: restart, nodes: [n2], at: 6500ms, for: 100ms}
    - {fault: restart, nodes: [n3], at: 8s, for: 100ms}
    - {fault: restart, nodes: [n1], at: 9500ms, for: 100ms}
    - {fault: restart, nodes: [n2], at: 11s, for: 100ms}
    - {fault: restart, nodes: [n3], at: 12500ms, for: 100ms}
shows: [duplicate]
symptom: two workers hold one message
signatures:
  - {class: duplicate, detail: [overlapping], workload: queue, log_during: new consumer leader}
bad: {target: nats@2.15.3, label: ack after 2 s, run: --set hold=25, seen: 9/10}
fixed: {target: nats@2.15.3, label: ack at once, run: --set hold=0, seen: 0/10}
affects:
  min_nodes: 2
  needs: a replicated consumer whose leader changes
why: >-
  The leader times a pending message from its delivery, but replicates the time of its publication.
  For the next leader, every pending message that is older than AckWait has expired.
taught: >-
  A leader's memory can hide wrong replicated state until a failover.
