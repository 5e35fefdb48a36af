title: A former leader keeps messages that nobody else has
kind: bug
source: https://github.com/nats-io/nats-server/pull/6027
run: --time 19s --rate 40 --clients 20 --set topics=1 --set partitions=1
# The cut lasts until TCP has given up for a while, so that the dead leader's packets stay away.
plan:
  strikes:
    - {fault: "partition:leader/alone", at: 500ms, for: 17s}
    - {fault: "kill:leader", at: 1500ms, for: 16s}
shows: [replica-divergence]
symptom: replicas differ
bad: {target: nats@2.10.20, seen: 10/10}
fixed: {target: nats@2.10.23, seen: 0/10}
why: >-
  A leader that is cut off appends entries that never commit. When it catches up as a follower, it
  compares the index of its last entry, but not the term. So it keeps those entries, in the place
  of acknowledged ones. Pull request 5957 is a part of the repair.
taught: >-
  Read every replica: clients see nothing wrong until the bad one leads.
