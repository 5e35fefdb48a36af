title: A KV Update succeeds on a revision that is replaced
kind: bug
source: https://github.com/nats-io/nats-server/pull/4319
run: --workload register --nemesis none --time 6s --rate 400 --clients 10
shows: [nonlinearizable]
symptom: stale Update wins
bad: {target: nats@2.9.16, seen: 10/10}
# The repair is in 2.9.21 already. This version is one that other findings build too.
fixed: {target: nats@2.10.19, seen: 0/10}
why: >-
  The leader checks the expected revision before it proposes a write, and nobody checks it again.
  So the check misses each write that is proposed and not yet applied.
taught: >-
  Some bugs need no fault, only clients that race.
