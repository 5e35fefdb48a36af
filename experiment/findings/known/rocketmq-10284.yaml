title: Slaves never copy the offsets of consumer groups
kind: bug
source: https://github.com/apache/rocketmq/issues/10284
run: --mode controller --nodes 2 --workload group --rate 20 --time 24s
plan:
  # A slave asks for the offsets every 12 s. In the gap it has the time to get the last ones.
  load: [{at: 0s, for: 4s}, {at: 20s, for: 4s}]
  strikes: [{fault: "kill:leader", at: 19s, for: 1s}]
shows: [offset-regress]
# No page says when slaves have the offsets, so the verdict is permitted. The makers call it a bug.
permitted: true
symptom: offsets gone
bad: {target: rocketmq@5.5.0, seen: 1/1}
fixed: {target: rocketmq@5.3.3, seen: 0/1}
why: >-
  Once a consumer has pulled, the master sends its offsets as JSON that the slave cannot parse. After
  a failover the group has no offsets, and processes every message again.
taught: >-
  "At least once" permits any step back. Only a comparison of two versions shows that this one is a
  defect.
