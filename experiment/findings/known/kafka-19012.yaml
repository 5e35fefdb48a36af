title: The Java producer writes messages to the wrong partition
kind: bug
source: https://issues.apache.org/jira/browse/KAFKA-19012
# Each message fills one buffer of a small pool, so freed buffers are reused quickly. Idempotence is
# off, because sequence numbers would let the broker reject the wrong batch.
run: >-
  --nodes 2 --time 11s --rate 80 --clients 100 --set replication.factor=1 --set topics=1
  --set partitions=12 --set batch=1 --set size=14000 --set deaths=0 --set enable.idempotence=false
  --set java.buffer.memory=900000 --set java.send.buffer.bytes=8192
  --set java.delivery.timeout.ms=2500 --set java.request.timeout.ms=2500
plan:
  strikes: [{fault: "slow:one", at: 2s, for: 9s}]
shows: [duplicate, phantom]
symptom: messages misplaced
signatures:
  - {class: duplicate, set: {producer: java@4.1.1}, needs: [wrong-partition]}
  - {class: phantom, set: {producer: java@4.1.1}, needs: [wrong-partition]}
bad: {target: kafka@4.4.0, run: --set producer=java@4.1.1, label: producer 4.1.1, seen: 3/5}
fixed: {target: kafka@4.4.0, run: --set producer=java@4.1.2, label: producer 4.1.2, seen: 0/5}
why: >-
  A batch expires while its request waits for socket buffer space, and the producer reuses its
  buffer for a batch to another broker. The pending request then sends that batch. The checksum is
  valid because it covers neither topic nor partition.
taught: >-
  The client library is part of the system, because correct brokers store whatever it sends.
tried: >-
  The bug reproduces, but in fewer than 8 of 10 runs. With one slow broker, producer 4.1.1 wrote
  messages to a second partition in 3 of 5 runs, and 4.1.2 in 0 of 5. Two plans with an 18 s fault
  reproduced it in 6 of 11 runs. These rates come from an overloaded machine, where the producer
  itself was often too slow.
