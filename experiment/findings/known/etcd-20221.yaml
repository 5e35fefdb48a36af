title: A watch receives events from before its start revision
kind: bug
source: https://github.com/etcd-io/etcd/issues/20221
# The log is kept so short that a new leader must send its slow follower a snapshot.
run: >-
  --time 18s --clients 10 --set consistency=watch --set partitions=1 --set batch=1 --set size=1
  --set snapshot-count=2 --set experimental-snapshot-catchup-entries=1
plan:
  strikes: # nodes are named, because a role could make the slow member leader
    - {fault: transfer, nodes: n1, at: 100ms, for: 1s}
    - {fault: slowdisk, nodes: n3, after: 1, at: 1s, for: 16s}
    - {fault: transfer, nodes: n2, after: 2, at: 100ms, for: 2500ms}
    - {fault: transfer, nodes: n1, after: 3, at: 2600ms, for: 2500ms}
    - {fault: transfer, nodes: n2, after: 4, at: 2600ms, for: 2500ms}
shows: [nonmonotonic-poll]
symptom: old events
signatures:
  - {class: nonmonotonic-poll, set: {consistency: watch}, log: applied snapshot}
bad: {target: etcd@3.5.21, seen: 8/10}
fixed: {target: etcd@3.5.22, seen: 0/10}
affects:
  before: 3.5.22
  min_nodes: 2
  needs: a watch on a lagging member
why: >-
  A client switches to a lagging member, so its watch starts at a revision that the member has not
  reached. When the member restores a snapshot, it resets every watch to its own revision, even if
  that is earlier.
taught: >-
  A client that changes members can be ahead of its server.
