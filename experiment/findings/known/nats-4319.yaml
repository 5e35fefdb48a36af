title: A KV Update succeeds with an outdated revision
kind: bug
source: https://github.com/nats-io/nats-server/pull/4319
run: --workload register --nemesis none --time 6s --rate 400 --clients 10
shows: [nonlinearizable]
symptom: stale Update wins
signatures:
  - {class: nonlinearizable, workload: register, before: 2.9.21, needs: [concurrent-cas]}
bad: {target: nats@2.9.16, seen: 10/10}
# The fix is already in 2.9.21. Using 2.10.19 shares a build with other findings.
fixed: {target: nats@2.10.19, seen: 0/10}
affects:
  before: 2.9.21
  needs: concurrent updates of a KV bucket
why: >-
  The leader checks the expected revision only before it proposes a write. The check therefore
  misses writes that are proposed but not yet applied.
taught: >-
  Some bugs need only concurrent clients, and no fault.
