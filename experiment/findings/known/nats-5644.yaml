title: A KV bucket returns to old values after a kill
kind: bug
source: https://github.com/nats-io/nats-server/issues/5644
run: --workload register --set put=create --clients 1 --time 16s --rate 60
# The first strike makes the stream's creation safe from nats-6888, which both versions have.
plan:
  strikes:
    - {fault: "restart:controller", at: 200ms, for: 100ms}
    - {fault: "kill:all", at: 15500ms, for: 100ms}
shows: [lost-write]
symptom: old values return
bad: {target: nats@2.10.18, seen: 9/10}
fixed: {target: nats@2.10.19, seen: 0/10}
why: >-
  A refused Create takes an entry of the Raft log, but no sequence number. A killed server forgets
  how many there were, and applies as many of its last entries again. Since pull request 5794 the
  leader refuses such a Create before it enters the log.
taught: >-
  Requests that fail belong in a load: they can leave state behind, too.
