title: New streams disappear when all nodes are killed
kind: bug
source: https://github.com/nats-io/nats-server/issues/6888
run: --time 1s --rate 100 --set topics=1 --set partitions=1
plan:
  strikes: [{fault: "kill:all", at: 700ms, for: 100ms}]
shows: [lost-write]
symptom: stream gone
signatures:
  - {class: lost-write, detail: [log-start], after: [restart], needs: [all-crashed]}
bad: {target: nats@2.10.20, seen: 10/10}
fixed: {target: nats@2.10.23, seen: 0/10}
affects:
  before: 2.10.23
  scenarios: [all-lose-power]
  needs: a new stream in a cluster
why: >-
  After the restart, no server knows that the last entry of the metadata is committed. The new
  leader sends a snapshot without that entry, and all servers delete the stream that it created.
  Pull request 5700 removed that snapshot.
taught: >-
  Replicated messages are only as durable as their stream's metadata.
