title: A member panics when a reader has given up
kind: bug
source: https://github.com/etcd-io/etcd/issues/14110
run: --nodes 1 --time 20s --clients 100 --set consistency=serializable --set size=1
plan:
  strikes:
    - {fault: pause, at: 1s, for: 6s} # clients give up after 5 s
    - {fault: kill, after: 1, at: 8s, for: 100ms} # starts a member that has panicked again
    - {fault: pause, after: 2, at: 2s, for: 6s}
    - {fault: kill, after: 3, at: 8s, for: 100ms}
shows: [invariant]
symptom: member panics
bad: {target: etcd@3.5.4, seen: 10/10}
fixed: {target: etcd@3.5.7, seen: 0/10}
why: >-
  A read-only transaction runs with the context of its client. When that was canceled, the range
  failed, and etcd took any failure in a transaction for a reason to panic. 3.5.5 mends this, but
  has etcd-14891 in its place.
taught: >-
  After a pause, a server meets many requests whose clients are gone.
