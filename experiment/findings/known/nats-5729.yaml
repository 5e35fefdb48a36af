title: A power loss hides streams despite sync_interval=always
kind: bug
source: https://github.com/nats-io/nats-server/pull/5729
# The time is longer than a failover may take.
run: --nodes 1 --time 32s --rate 20 --set sync_interval=always
plan:
  strikes: [{fault: "power:all", at: 500ms, for: 100ms}]
shows: [stall]
symptom: stream unknown
bad: {target: nats@2.10.18, seen: 10/10}
fixed: {target: nats@2.10.19, seen: 0/10}
why: >-
  The server syncs each message, but not the files that describe the stream. After the power loss
  it logs "checksums do not match" and skips the stream. The messages return only if somebody
  creates the stream again.
taught: >-
  A synced message is of no use while the file that leads to it is not synced.
