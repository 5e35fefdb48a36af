title: A replaced coordinator acknowledges lost commits
kind: bug
source: https://issues.apache.org/jira/browse/KAFKA-20634
# The window is the time that a broker needs to start its fetchers. Each partition gets one of its
# own.
run: >-
  --workload group --nodes 2 --time 9s --rate 40 --clients 40 --set controllers=1 --set partitions=48
  --set members=4 --set churn=never --set idle=never --set num.replica.fetchers=1000
  --set broker.session.timeout.ms=1000 --set group.consumer.session.timeout.ms=1000
  --set group.coordinator.append.linger.ms=0
# The cut leaves commits with the coordinator alone. The pause lasts until its successor has written
# a record, and ends while the members still wait.
plan:
  strikes:
    - {fault: "partition:coordinator/alone", at: 5s, for: 1800ms}
    - {fault: "pause:coordinator", after: 1, at: 400ms, for: 2400ms}
shows: [offset-regress]
symptom: commit lost
bad: {target: kafka@4.3.0}
fixed: {target: kafka@4.4.0}
why: >-
  A broker that becomes a follower of __consumer_offsets cuts off its tail, and copies the new
  leader's records. Its coordinator is unloaded only later. Until then it takes the rising high
  watermark for that of its own records, and acknowledges them.
taught: >-
  An offset names a record only together with its epoch.
tried: >-
  It showed once: after a cut and a pause of the coordinator, 4.3.0 acknowledged two commits that it
  had just cut off, and the group's offset went back. Four runs with 917 fetchers lost nothing, though
  one logged the issue's "HighWatermarkUpdate failed". The others proved nothing, because the machine
  was too busy for sessions of 1 s. 4.4.0 was not run.
