title: A KV bucket reverts to old values after a kill
kind: bug
source: https://github.com/nats-io/nats-server/issues/5644
run: --workload register --set put=create --clients 1 --time 16s --rate 60
# The first fault protects the new stream from nats-6888, which both versions have.
plan:
  strikes:
    - {fault: "restart:controller", at: 200ms, for: 100ms}
    - {fault: "kill:all", at: 15500ms, for: 100ms}
shows: [lost-write]
symptom: old values return
signatures:
  - {class: lost-write, after: [restart], workload: register, set: {put: create}, needs: [rejected-write, crash]}
bad: {target: nats@2.10.18, seen: 9/10}
fixed: {target: nats@2.10.19, seen: 0/10}
affects:
  before: 2.10.19
  min_nodes: 2
  scenarios: [leader-dies, leader-loses-power, all-lose-power]
  needs: a replicated KV bucket
why: >-
  A rejected Create uses a Raft log entry but no sequence number. A killed server loses its count of
  these rejections, and reapplies that many of its last entries. Since pull request 5794, the leader
  rejects such a Create before appending it to the log.
taught: >-
  A workload should include failing requests, because they can also change state.
