title: A single member acknowledges writes before syncing them
kind: bug
source: https://github.com/etcd-io/etcd/issues/14370
# Infrequent backend commits leave the disk to the log. Short timeouts speed up restarts.
run: >-
  --nodes 1 --time 11s --rate 100 --clients 30 --set partitions=10 --set size=1
  --set backend-batch-interval=1m --set election-timeout=200 --set heartbeat-interval=20
plan:
  strikes: # pick 2 selects sync delays of up to 330 ms
    - {fault: slowdisk, pick: 2, at: 300ms, for: 1800ms}
    - {fault: power, after: 1, at: 400ms, for: 10ms}
    - {fault: slowdisk, pick: 2, after: 2, at: 2500ms, for: 1800ms}
    - {fault: power, after: 3, at: 400ms, for: 10ms}
    - {fault: slowdisk, pick: 2, after: 4, at: 2500ms, for: 1800ms}
    - {fault: power, after: 5, at: 400ms, for: 10ms}
    - {fault: slowdisk, pick: 2, after: 6, at: 2500ms, for: 1800ms}
    - {fault: power, after: 7, at: 400ms, for: 10ms}
shows: [lost-write]
symptom: writes lost
signatures:
  - {class: lost-write, set: {nodes: "1"}, needs: [crash]}
  - {class: early-ack, set: {nodes: "1"}, needs: [syncs-promptly]}
bad: {target: etcd@3.5.4, seen: 9/10}
fixed: {target: etcd@3.5.5, seen: 0/10}
affects:
  before: 3.5.5
  max_nodes: 1
  scenarios: [leader-dies, all-lose-power]
why: >-
  With one member, Raft marks an entry as committed before it is persisted. etcd applies and
  acknowledges the entry while the log write is still in progress.
taught: >-
  A single-node cluster has its own code path, and a slow disk widens a millisecond race window.
