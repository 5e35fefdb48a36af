# The details and examples that `assay explain` adds to each cause of cause.Meanings. The details have
# the format of explain.yaml. Tests check that each command produces its example:
# go test ./ci/mutants -run TestPlansCatchTheirMutants/cause-examples -update.
never-copied:
  command: run --nodes 2 --time 8s --interval 4s --set preset=vendor --nemesis slow:follower,wipe:leader --seed 1
  example: >-
    26 messages were lost, 16 of them as follows: after n1 was slowed at 5.3 s, n2 acknowledged them
    with one copy (replication=async) at 5.6 s, its disk was wiped at 5.6 s, and n1, promoted by
    force at 7.1 s, never had them.
never-flushed:
  details: |
    The report says if only their directory entry was unflushed, or if a queue had them only in memory when
    it was killed.
  command: run --time 6s --interval 4s --set preset=vendor --nemesis power:leader --seed 1
  example: >-
    36 messages were lost: n1 acknowledged them from 1.2 s to 1.4 s, lost power at 1.4 s before they
    were flushed (flush=async), and became leader again without them at 3.6 s, although n2 and n3
    still had them.
cut-off:
  details: |
    If samples show the new leader before the acknowledgement, the report calls the former one deposed. If an
    unacknowledged message was first read after its leader had restarted, the report names that restart.

    With --bootstrap, assay cannot see server logs or disks. A failover to a replica that lacks the messages
    then has this cause, even if the former leader also lost its disk.
  command: run --mode isr --time 6s --interval 4s --set preset=vendor --set acks=1 --nemesis partition:leader/alone --seed 1
  example: >-
    110 messages were lost, 57 of them as follows: after n2 was partitioned at 2.4 s, n2
    acknowledged them with one copy (acks=1) from 2.5 s to 5.3 s, n1, elected at 4.1 s, never had
    them, and n2 truncated them at 6.0 s.
all-copies-destroyed:
  command: run --mode dledger --time 6s --interval 4s --nemesis wipe:all --seed 1
  example: >-
    181 messages were lost: n1 acknowledged them from 1.0 s to 2.1 s, the disks of n1, n2 and n3
    were wiped at 2.1 s, and n1 became leader again without them at 5.1 s.
lost-in-recovery:
  details: |
    This cause needs a disk trace that shows the messages.

    A recovery often stops at the hole that a failed sync or a torn write left, or trusts an index that was not
    synced. The report names such a fault or file. A queue's own removals do not count.
  example: >-
    2 messages were lost: after fsync calls on n1 began to fail at 0.5 s, n1 acknowledged them at
    1.0 s, lost power at 2.0 s after they were synced, truncated them at 2.9 s, and restarted
    without them by 4.0 s.
split-brain:
  details: |
    This explains the messages that one of them discarded or kept from the drain, those that both delivered, and
    a failed recovery in which both still claim to lead.

    assay show and its --topology report every split brain, even a harmless one. During a fault, only
    its damage decides the verdict. Afterwards it is a violation in itself (split-brain-ends). A follower that
    forwards writes, or a system without a leader, does not count as a split brain.
  example: >-
    4 messages were lost: after n1 was partitioned at 2.0 s, n1 acknowledged them from 3.0 s to 3.8
    s, and n2 also acted as the leader from 3.1 s on; the drain did not reach n1, which may still
    have them.
removed-replica-elected:
  command: findings run kafka-empty-eligible-replica --seeds 1
overwritten:
  example: >-
    1 message was lost: n1 acknowledged it at 1.0 s, and wrote other messages in its place at 2.0 s,
    without an election.
topic-gone:
  details: |
    On an existing cluster, assay cannot tell a loss from a deletion by another client.
removed-by-retention:
  mutant: age-in-seconds
  command: run --mode isr --set preset=vendor --nemesis none --time 10s --set retention.ms=3600000 --seed 1
  example: >-
    971 messages were lost, 333 of them as follows: n2 acknowledged them from 1.3 s to 7.3 s, and by
    11.3 s n2 had moved the log start offset past them, which neither retention
    (retention.ms=3600000) nor a DeleteRecords request allowed.
consumer-offline:
  details: |
    All such losses are one incident. If the queue kept a similar number of messages each time, look for a
    length limit.
  example: >-
    20 messages were lost: n1 acknowledged them, with no consumer connected, at 2.0 s, and never
    delivered them; the consumers had disconnected at 1.0 s, and the queue kept 10 messages that
    waited before the first lost one.
not-redelivered:
  details: |
    Look for a broker that removes a message on delivery, a limit on delivery attempts, or a redelivery timeout
    that the target does not declare.
  example: >-
    2 messages were lost: n1 delivered them at 1.5 s; the consumer disconnected without
    acknowledging them, and no consumer received them again before the drain ended.
answered-before-stored:
  mutant: CL-06
  command: run --time 8s --interval 4s --set preset=vendor --set deaths=0.1 --set retries=3 --set batch=1 --nemesis power:leader --seed 1
  example: >-
    8 messages were lost: n1 acknowledged them from 4.9 s to 5.6 s without writing them, and gave
    the producer the offsets of older messages; the first invariant violation: at 4.9 s n1
    acknowledged message 20000213 at offset 7 of partition 2, where its log had message 20000024
    (violating the invariant that each acknowledgement, read and offset lookup agrees with the log
    of the node that responded).
early-ack:
  details: |
    All early acknowledgements of one kind are one incident, together with the losses that they caused and the
    invariant violations that event logs show for them. Without a loss, it names a fault only if the proof
    depends on that fault.

    A loss keeps its own cause and incident if a proper acknowledgement would not have prevented it:
    - The message got the missing copies before it was lost.
    - It lacked only syncs, and no fault dropped unsynced data.
    - Retention removed it, or faults destroyed more copies than the guarantee covers.
skipped-by-reader:
  details: |
    A response has this cause only if the message was in the log at that time: it had been sent, and was
    acknowledged or read before any fault could have rolled the log back.
  command: run --workload group --set preset=vendor --nemesis none --time 15s --set commit=before --seed 1
  example: >-
    6 messages were never processed: consumer group members committed offsets past them
    (commit=before) at 10.6 s, although the log has them and no member had processed them.
sent-again:
  command: run --time 10s --set preset=vendor --set idempotence=false --set resend=blind --nemesis drop/produced --seed 1
  example: >-
    7 messages were duplicated: n1 stored them from 3.2 s to 3.3 s, and n1 stored the producer's
    retry as well, with no sequence number for deduplication (idempotence=false).
removal-undone:
  details: |
    If several crashes can have undone the removal, the report names them all.
  example: >-
    2 messages were duplicated: n1 confirmed their removal at 1.5 s, and lost power at 2.0 s; n1
    then delivered them again.
former-leader:
  details: |
    Without event logs, this needs a sampled successor, and a partition or pause of the former leader that
    lasted until the successor's write. The cause then names that write. Without terms, a resumed leader's claim
    to lead is no election while its successor also leads.
  command: run --mode dledger --time 10s --clients 40 --set read=local --nemesis partition:leader/alone/with-clients --seed 1
  example: >-
    5 responses were stale: n1 still served consumers (read=local) from 5.4 s to 5.6 s, although n3
    had taken over at 4.9 s, after n1 was partitioned at 3.9 s.
lagging-replica:
  details: |
    The report calls the node a follower only if samples show one other leader before and after the read. Only a
    follower has this cause for missing a write that was read, but not yet acknowledged. Runs with a
    simulation's event logs do not have this cause.
wrong-comparison:
  details: |
    A false mismatch needs a node that had the value before, no fault, and a later operation that still found
    the value. A false match needs an expected value that was never written or read. After one such proof, the
    run's other impossible results of that kind have this cause too. If you wrote the client, check first that
    it returns false only for a mismatch.
late-request:
  details: |
    This cause needs a hold fault. It is the only one that has a remedy although its anomaly is forbidden. The
    remedy always names both the brokers' transaction.version=2 and the clients' transaction.protocol=v2, even
    if one of them is in effect.
  command: run --workload txn --time 8s --set preset=vendor --set transaction.protocol=v1 --set members=0 --nemesis hold/EndTxn --seed 1
  example: >-
    An aborted transaction was read: the EndTxn request of an earlier transaction was delayed at 3.2
    s, arrived at 4.3 s, and committed the writes of transaction 54 up to then. The old transaction
    protocol cannot tell a producer's transactions apart (KAFKA-17754).
lost-marker:
  command: run --workload txn --time 15s --interval 2s --set preset=vendor --nemesis power:all --seed 2
  example: >-
    A committed transaction was lost: partition 0 lost its tail from a record written at 4.6 s (n1,
    n2 and n3 lost power at 4.8 s), which left the record of transaction 19 without its marker.
lost-coordinator-state:
  details: |
    This cause needs a simulation's event logs.
  command: run --workload txn --nodes 4 --set preset=vendor --set groups=2 --set members=4 --time 20s --interval 2s --nemesis power:coordinator --seed 2
  example: >-
    A transaction took effect only in part: the offsets topic lost its tail from a record written at
    3.0 s (n1 lost power at 3.2 s), so the group coordinator had an outdated state for transaction
    30.
broken-rule:
  mutant: degraded-at-once
  command: run --nodes 2 --time 6s --set preset=vendor --set replication=sync --set on-timeout=degrade --nemesis kill:follower --seed 1
  example: >-
    An invariant was violated: at 3.1 s n1 stopped waiting for replication of the entry at position
    128794 after 0s; the timeout is 3s (violating the invariant that a leader stops waiting for its
    followers only after the replication timeout).
node-down:
  details: |
    The report quotes the node's last line, or the error before its shutdown, and names the files that had lost data.
    If the exit is itself an anomaly, the stall belongs to that incident.
not-known:
  command: run --workload keyed --time 6s --nodes 4 --set preset=vendor --set groups=2 --nemesis kill:leader --seed 1
  example: >-
    Process 2 read message 11 of key 2 (20000308) from partition 2 at 3.397s, and message 10
    (20000270) from partition 1 only at 5.133s, although message 10 was acknowledged at 2.94s,
    before message 11 was sent; the cause could not be determined.
