title: A former leader discards its uncommitted entries very slowly
kind: bug
run: >-
  --time 21s --rate 100 --clients 100 --set sync_interval=always --set topics=1 --set partitions=1
  --set in-flight=5 --set loop=open
plan:
  # The stream is idle when the former leader returns.
  load: [{at: 0s, for: 18s}]
  strikes:
    - {fault: "partition:leader/alone", at: 1s, for: 19s}
    - {fault: "kill:leader", at: 4s, for: 16s}
shows: [stall]
symptom: replica stays behind
signatures:
  # The line also appears in recoveries that succeed.
  - {class: stall, detail: [no-recovery], recent_log: Expected first catchup entry to be a snapshot}
bad: {target: nats@2.15.3, label: isolated and killed, seen: 4/4}
fixed:
  target: nats@2.15.3
  label: only killed
  seen: 0/4
  plan:
    load: [{at: 0s, for: 18s}]
    strikes: [{fault: "kill:leader", at: 4s, for: 16s}]
affects:
  min_nodes: 3
  needs: a replicated stream whose leader accepts writes while it is isolated
why: >-
  A follower whose last entry conflicts with the leader's log deletes only that entry, and cancels its
  catch-up. The next attempt waits for a timeout of two seconds and a heartbeat.
taught: >-
  Skip a whole conflicting term at once, or recovery time grows with the uncommitted tail.
