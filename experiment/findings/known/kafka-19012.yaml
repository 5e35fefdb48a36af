title: The Java producer puts messages in other partitions
kind: bug
source: https://issues.apache.org/jira/browse/KAFKA-19012
# Each message fills one pooled buffer, and the pool is small, so a free buffer is soon taken again.
# Without idempotence, no sequence number gives the wrong batch away.
run: >-
  --nodes 2 --time 11s --rate 80 --clients 100 --set replication.factor=1 --set topics=1
  --set partitions=12 --set batch=1 --set size=14000 --set deaths=0 --set enable.idempotence=false
  --set java.buffer.memory=900000 --set java.send.buffer.bytes=8192
  --set java.delivery.timeout.ms=2500 --set java.request.timeout.ms=2500
plan:
  strikes: [{fault: "slow:one", at: 2s, for: 9s}]
shows: [duplicate, phantom]
symptom: messages misplaced
bad: {target: kafka@4.4.0, run: --set producer=java@4.1.1, label: producer 4.1.1, seen: 3/5}
fixed: {target: kafka@4.4.0, run: --set producer=java@4.1.2, label: producer 4.1.2, seen: 0/5}
why: >-
  A batch expires while its request waits for room in the socket, and the producer gives its buffer
  to a batch for another broker. The request then carries that batch. Its checksum is right, because
  it covers neither topic nor partition.
taught: >-
  The client library is a part of the system: sound brokers store whatever it sends.
tried: >-
  It shows, but too rarely. With these flags and one slow broker, producer 4.1.1 stored messages in
  a second partition in 3 of 5 runs, and 4.1.2 in 0 of 5. Two plans with 18 s of the fault showed it
  in 6 of 11. All ran on an overloaded machine, where the producer itself was often too slow.
