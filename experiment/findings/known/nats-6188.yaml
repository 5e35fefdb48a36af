title: Streams are deleted as orphans after a power loss
kind: bug
source: https://github.com/nats-io/nats-server/issues/6188
# A server looks for orphans 30 s after its start.
run: --time 40s --rate 10 --set topics=1 --set partitions=1 --set sync_interval=always
plan:
  strikes:
    - {fault: "restart:all", at: 2s, for: 100ms}
    - {fault: "power:all", after: 1, at: 1s, for: 100ms}
shows: [lost-write]
symptom: stream deleted
bad: {target: nats@2.10.20, seen: 8/10}
fixed: {target: nats@2.10.23, seen: 0/10}
why: >-
  A server that stops writes a snapshot of the metadata without a sync, and drops the log before it.
  After a power loss it logs "Snapshot corrupt, too short", and knows no streams. So it deletes the
  ones on its disk, though sync_interval=always has saved their messages.
taught: >-
  A clean-up that trusts the metadata turns the loss of a small file into the loss of everything.
