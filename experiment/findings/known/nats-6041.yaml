title: The Raft log is not synced despite sync_interval=always
kind: bug
source: https://github.com/nats-io/nats-server/pull/6041
run: --nemesis none --time 4s --rate 100 --set sync_interval=always
shows: [early-ack]
symptom: acknowledged early
signatures:
  - {class: early-ack, detail: [unsynced, read], set: {sync_interval: always}, unless: {nodes: "1"}, needs: [syncs-promptly]}
bad: {target: nats@2.10.20, seen: 3/3}
fixed: {target: nats@2.10.23, seen: 0/3}
affects:
  before: 2.10.23
  set: {sync_interval: always}
  min_nodes: 2
  scenarios: [all-lose-power]
why: >-
  The setting applies to a stream's store, but not to its Raft log. A follower syncs a message only
  when it applies the committed entry, and the leader acknowledges the message without waiting for that.
taught: >-
  Counting the synced copies at each acknowledgement finds a window that a power loss rarely hits.
