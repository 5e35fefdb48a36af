title: A former leader keeps uncommitted messages
kind: bug
source: https://github.com/nats-io/nats-server/pull/6027
run: --time 19s --rate 40 --clients 20 --set topics=1 --set partitions=1
# The network partition lasts until TCP backs off, so the killed leader's packets are not delivered.
plan:
  strikes:
    - {fault: "partition:leader/alone", at: 500ms, for: 17s}
    - {fault: "kill:leader", at: 1500ms, for: 16s}
shows: [replica-divergence]
symptom: replicas differ
signatures:
  - {class: replica-divergence, detail: [displaced], after: [restart, no-restart], needs: [uncommitted-entry]}
  - {class: lost-write, detail: [displaced], after: [restart, no-restart], needs: [uncommitted-entry]}
  - {class: duplicate, detail: [displaced], after: [restart, no-restart], needs: [uncommitted-entry]}
bad: {target: nats@2.10.20, seen: 10/10}
fixed: {target: nats@2.10.23, seen: 0/10}
affects:
  before: 2.10.23
  min_nodes: 2
  scenarios: [leader-dies, leader-loses-power]
  needs: a replicated stream whose leader fails with uncommitted entries
why: >-
  An isolated leader appends entries that are never committed. When it catches up as a follower, it
  compares its last entry's index but not its term, so it keeps those entries in place of
  acknowledged ones. Pull request 5957 is part of the fix.
taught: >-
  Read every replica, because clients notice nothing until the divergent one becomes leader.
