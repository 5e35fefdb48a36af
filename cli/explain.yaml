# The anomaly classes and the observed invariants, for `assay explain`. A class's text is also its row
# in docs/anomalies.md (make generate), and its details are the exact definition that the checkers
# implement. In details, a blank line starts a paragraph, and "- " starts a list item.
classes:
  - id: lost-write
    text: An acknowledged message is missing from the final log.
    details: |
      Definition: An acknowledged message is in neither the final log contents nor the leader's scan.

      In the queue workload: No consumer took an acknowledged message, and the queue stayed empty for the
      guarantee's redelivery timeout plus 3 s at the end of the run. A subscription that the broker does not
      confirm must then deliver a new message, or it is a stall. An indeterminate dequeue accounts for one
      message that was sent before all nodes next restarted.

      In the register workload: An acknowledged write is lost if a later operation observed an older value, and
      nothing shows that the newer state survived. The entry stale-read lists the exceptions.

      The entries final-log-contents and retention say how corruption and deliberate deletions change what
      counts as lost.
  - id: unseen
    text: An acknowledged message is in the leader's log, but no consumer could read it.
    details: |
      Definition: A message is stored, but consumers cannot read it. There are three cases:
      - The leader's log has an acknowledged message that a complete final read did not return.
      - No final read reached the high watermark, although the cluster recovered and its disks are intact.
      - The probe message that assay sends after recovery could not be read within 10 s.

      If the cluster did not recover, an incomplete final read is reported as part of the stall.
  - id: duplicate
    text: A message is stored more than once, often because the producer retried after a late response.
    details: |
      Definition: A message is stored at two offsets or in two partitions. This includes a message that was read
      at one offset and acknowledged at another that no read covered. In the keyed workload, it means that the
      final log contents have several attempts of one message.

      In the queue workload: A message was delivered after its confirmed removal. That is allowed if a fault in
      between may lose messages. A subscription that predates the removal may have prefetched the message, so it
      must confirm a removal too, within any redelivery timeout.
  - id: phantom
    text: A consumer read a message that was never sent, or a corrupt message.
    details: |
      Definition: A read or scan returned a message that was never sent to the partition, or was sent only after
      the read. A message or register value that differs in any byte from what was sent is also a phantom, and
      the report quotes up to 80 of its bytes.
  - id: aborted-read
    alias: G1a
    text: A consumer read a message whose send was rejected, or whose transaction was aborted.
    details: |
      Definition: A read or scan returned a message whose send had the outcome "fail", or whose transaction
      aborted.

      With transactions: A read_committed read or an offset fetch returned an effect of an aborted transaction
      (G1a).
  - id: inconsistent-offsets
    text: Two different messages were seen at the same offset. After data loss, a new leader reuses the lost offsets.
    details: |
      Definition: Acknowledgements, polls and final reads place two different messages at one offset. The class
      also covers a message that was found only at other offsets than the acknowledged one, although that offset
      was read. A weak acknowledgement does not reserve its offset.
  - id: nonmonotonic-send
    text: Two messages from one producer were stored out of order, or a FIFO queue delivered two out of order.
    details: |
      Definition: Two acknowledged messages from one process, producer or batch are stored out of order: the
      later message does not have the higher offset. Lost messages are ignored.

      In the queue workload: With "order: fifo", a message was first delivered after one that was sent after its
      acknowledgement. A note counts the messages that are not checked because a consumer that failed or
      disconnected may have held them. If none is checked, the result is UNKNOWN. Concurrent subscriptions are
      not compared with each other. --fail-on reordered applies this to any queue.
  - id: nonmonotonic-key
    text: Two messages with the same key were stored or read out of order.
    details: |
      Definition: Two acknowledged messages with the same key are out of order, although the first was
      acknowledged before the second was sent. Either one partition stores them in reverse order, or a consumer
      received them in reverse order from two partitions. The second case is always allowed, because neither
      Kafka nor RocketMQ orders messages across partitions.
  - id: nonmonotonic-poll
    text: The offsets in a fetch response go backwards or repeat.
    details: |
      Definition: A read returned an offset below the requested one, or the offsets within its response do not
      increase.
  - id: poll-skip
    text: A fetch response skips a message.
    details: |
      Definition: A read skipped an offset that holds a message, according to an acknowledgement or another
      read. An offset with no known message may be a legitimate gap, as in Kafka's logs.
  - id: uncommitted-read
    text: A fetch response contradicts the high watermark that it reports.
    details: |
      Definition: A response is inconsistent with its high watermark. There are three cases:
      - A read returned a message at or above the high watermark that it reported.
      - Three polls returned no messages, although they fetched below the reported high watermark.
      - A node's high watermark decreased within one leader term.
  - id: rolled-back-read
    text: A consumer read a message that is missing from the final log.
    details: |
      Definition: A read returned a message that is missing from the final log contents, regardless of the
      outcome of its send.
  - id: stale-read
    text: A read missed a write that was acknowledged before the read began, often because a former leader served it.
    details: |
      Definition: A poll missed messages that were acknowledged or read before it began, or reported a high
      watermark below them.

      In the register workload, an operation that observed an older value than an acknowledged write shows a
      stale read, and not a lost write, in these cases:
      - The newer value reappeared, or a value that compare-and-set derived from it.
      - Another node had the newer value, and no fault can have removed it before a put replaced it.
      - Samples show that another node led throughout, without a crash or a disk fault, and the read is not a
        final one.
      - Healthy other nodes, a majority, had synced it. The read is neither final nor the current leader's, and
        no loss is allowed.
      - The newer value was acknowledged only after the read began.
      - One node acknowledged two concurrent writes, and only other nodes still returned the one that did not
        last. No fault destroyed data meanwhile.

      A compare-and-set that fails with a mismatch is a read: it found a value other than the one that it
      expected. If the register must have held that value, the mismatch is a lost write or a stale read by the
      same rules. It is nonlinearizable if the run proves a wrong comparison. Where reads may be stale, so may a
      mismatch, unless its node had already returned the value. Every tenth operation is a compare-and-set that
      must fail.
  - id: nonlinearizable
    text: No order of the operations is consistent with both real time and their results. This usually follows from another anomaly.
    details: |
      Definition: No ordering of the operations that respects real time explains their results (Herlihy and
      Wing, 1990), and the anomaly is not a stale-read. Each partition is modelled as an append-only log:
      - An acknowledged send appends its message atomically between its invocation and its completion. An
        indeterminate or weakly acknowledged send counts only if a read returned its message.
      - A poll observes a log whose length is exactly the high watermark that it reports.
      - Final reads are included, except in a cluster that has not recovered. A poll can cause an anomaly only
        if the configuration guarantees linearizable reads.

      The result that a run prints beside its verdict covers the other polls too.

      In the register workload, all operations that show neither a lost write nor a stale read must be
      linearizable. Reads during the workload are included only if the configuration guarantees linearizable
      reads.
  - id: wrong-list-offset
    text: An offset lookup (earliest, latest or by timestamp) contradicts acknowledged messages.
    details: |
      Definition: An offset lookup (ListOffsets) contradicts acknowledged messages that were not lost:
      - The earliest offset is above such a message.
      - The latest offset is above a message that was sent after the lookup.
      - A lookup by timestamp skips a message at or after that time, or returns an older message.

      If reads are linearizable, latest-offset and timestamp lookups must also agree with the surrounding
      acknowledgements and polls. Lookups are checked only while at most one leader could have responded. On
      Kafka, all these rules also apply to a stable leader (harness/target/rules.md).
  - id: replica-divergence
    text: A replica's final log differs from its leader's.
    details: |
      Definition: A replica and its leader have different messages at an offset, or the replica has a gap in its
      log. The class also covers a log end offset that differs from the leader's after recovery, unless
      indeterminate sends that arrived late explain the difference. In the register workload, it means that a
      replica lacks a register's final value although it has a later write. Only an allowed loss in that same
      register can excuse it.

      A wipe or a catch-up can erase a divergence, so assay also scans running replicas during the load (interim
      scans), except in the simulation and on existing clusters. A committed log diverges if it has a gap or
      another message at an offset that was fully acknowledged before the scan. Only an earlier fault or loss
      can allow that. Lag, retention and compaction do not count. A long run may miss temporary damage to old
      messages.
  - id: early-ack
    text: A message was acknowledged, or served to a consumer, before it had the copies that the configuration guarantees.
    details: |
      Definition: A message was acknowledged while it had fewer copies than the guarantee requires, whether or
      not it was lost afterwards. Where the guarantee covers reads, this includes a message that a consumer saw
      that early. The evidence is the nodes' disks, or a fault that isolated the responding node
      (docs/acknowledgements.md). A send that a partition took for a retry, because two producers had the same
      epoch, falls under the exemption judge/reused-producer-epoch.

      In the queue workload, the class also covers a removal that was confirmed too early.
  - id: weak-ack-lie
    text: At the end of the run, an acknowledged message is on fewer replicas than the configuration guarantees.
    details: |
      Definition: At the end of the run, an acknowledged message is on fewer replicas than the configuration
      guarantees. This is checked only for messages sent after the last fault that could destroy a replica's
      data. A replica that was not scanned is assumed to have the message.
  - id: stall
    text: The cluster was unavailable for longer than the injected faults explain.
    details: |
      Definition: The cluster was unavailable for longer than the injected faults explain. There are five cases:
      - The cluster did not recover in time (see the entry recovery), or acknowledged no write within 30 s after
        recovery.
      - A partition acknowledged no write for 10 s, although at least 10 sends were attempted, or sends waited
        that long without a fault. The 10 s need not be consecutive. The clock stops during any fault that can
        make the replication group unavailable, and for 2 s after it. Those are faults that isolate clients,
        leave too few members, or affect a leader that needs a manual failover. Sends to an isolated leader do
        not count while its successor is available.
      - A partition was unavailable for too long during a single fault. Let T be the configured timeout after
        which the cluster continues without a node. Sends may wait for a follower for 2T + 2 s or 5 s, whichever
        is longer. They may fail for T + 4 s after a leader is killed, is paused or loses power. A disk failure
        adds 3 s in isr mode and 5 s in dledger mode.
      - One partition never acknowledged a write, while another did.
      - A node with a readable disk rejected polls for more than 10 s while it acknowledged sends, or deferred
        scans for more than 10 s after recovery.

      The time between an outage's last failed send and the next attempt does not count: the partition may have
      been available while all clients were blocked on another one. A client's first NOT_LEADER error from a
      former leader is no such failure: it shows only stale metadata. A write that assay did not send is no
      attempt. If a node spent 3 s of the outage in assay's disk, the result is UNKNOWN and names the file.
      It is also UNKNOWN if the test machine had at least 10 runnable threads per CPU for most of the outage.
      assay measures that on Linux, for clusters that it starts in real time.

      In the queue workload: Enqueues stalled as above, or consumers asked for 10 s and got nothing, although a
      message that was delivered later was waiting, or got only errors while enqueues succeeded. The clock stops
      during faults and recovery, while consumers are offline, and while another consumer may hold the messages.

      After the recovery in the txn workload, producers must initialize and commit, and the group must commit an
      offset. If the producers keep failing for 15 s, that is a stall. If the group keeps failing for 15 s plus
      one session timeout, that is a stuck-group. The run is UNKNOWN instead if a fault may have had lasting
      effects, such as damaged data.
  - id: invariant
    text: A node panicked, sent an impossible response, or violated a replication rule. Clients may not have been affected.
    details: |
      It makes a run INVALID even if no client lost data. Only some exits of a node have exemptions
      (docs/anomalies.md).

      Each invariant has an entry of its own. Those that assay explain lists as "an invariant" use observations
      from the clients and the environment.

      In the simulation, assay also checks each node's decisions against the replication rules, such as election
      safety and log matching. In the other environments, the reference broker is checked against a subset of
      them (checker/invariants/README.md).
  - id: skipped-message
    text: A consumer group committed past a message that no member had processed, or whose transaction left no output.
    details: |
      Definition: The committed offset passed a message that is in the final log contents and that no member
      processed.

      With transactions: The group's offset passed an input record for which no transaction left output.
  - id: offset-regress
    text: A consumer group's committed offset moved backwards.
    details: |
      Definition: A fetched offset is lower than a commit that was acknowledged or observed before the request.
      An indeterminate commit may take effect late, until its generation is fenced.

      A former coordinator may return a stale offset while two leaders are possible. Offsets may expire whenever
      the group could be empty. Kafka and the reference broker store offsets as messages, so an allowed loss can
      explain the anomalies of a consumer group.
  - id: phantom-offset
    text: A consumer group has an offset that no member committed.
    details: |
      Definition: A fetched offset was never committed, or its commit was rejected.
  - id: reprocessed
    text: A consumer group reprocessed messages whose offsets it had already committed.
    details: |
      Definition: After an offset-regress, a member processed committed messages again. Other redeliveries are
      only counted.
  - id: two-owners
    text: Two members of a consumer group owned the same partition at the same time.
    details: |
      Definition: A partition was assigned to two members in one generation. With KIP-848, it was assigned while
      another live member still owned it.
  - id: stale-commit
    text: An offset commit was accepted from a group member that had been replaced.
    details: |
      Definition: A commit was accepted after a later generation, owner or static member had replaced its
      sender.
  - id: stuck-group
    text: A consumer group was unavailable for too long, or never caught up.
    details: |
      Definition: The group's requests failed for longer than the failover time plus three session timeouts plus
      10 s, excluding periods when a fault could make it unavailable. The class also covers a group that had not
      caught up 20 s plus five session timeouts after the final reads.

      An allowed stall also allows stuck-group.

      After the recovery in the txn workload, producers must initialize and commit, and the group must commit an
      offset. If the producers keep failing for 15 s, that is a stall. If the group keeps failing for 15 s plus
      one session timeout, that is a stuck-group. The run is UNKNOWN instead if a fault may have had lasting
      effects, such as damaged data.
  - id: lost-transaction
    text: A commit was acknowledged, but none of the transaction's records or offsets took effect.
    details: |
      Definition: A transaction committed, and none of its effects is known to remain.
  - id: torn-transaction
    text: Some records or offsets of a transaction took effect, and others did not.
    details: |
      Definition: Some effects of a committed transaction remain, and others are missing or aborted.
  - id: hanging-transaction
    text: A transaction stays open, and blocks read_committed consumers, a consumer offset or its transactional ID.
    details: |
      Definition: In a healthy cluster, 15 s after a transaction ended or expired, it still blocks the last
      stable offset, a consumer offset or its transactional ID.

      A partition counts as healthy after a fault once another transaction commits in it. If the transaction
      still hangs at the end of the run, it is enough that the cluster has recovered.
  - id: precommitted-read
    text: A read_committed consumer read a record before its transaction requested the commit.
    details: |
      Definition: A read_committed read or an offset fetch returned an effect before its commit was requested.
  - id: duplicate-processing
    text: Two committed transactions processed the same input record, which violates exactly-once processing.
    details: |
      Definition: Two committed transactions processed the same input record.
  - id: fenced-commit
    text: A producer committed a transaction after a newer producer with the same transactional ID had started.
    details: |
      Definition: A commit took effect, although it was requested after a successor had initialized the same
      transactional ID.
  - id: G0
    text: The records of transactions interleave, so each wrote before the other. Kafka allows this, because it does not isolate writers.
    details: |
      Definition: Transactions form a cycle in which each wrote after the previous one. Kafka allows this.

      The cycles that Kafka allows do not affect --fail-on. Cycles that share a transaction count as one.
  - id: G1c
    text: Transactions depend on each other in a cycle that includes a read. Kafka allows this unless every dependency is a read.
    details: |
      Definition: Transactions form a cycle in which at least one read from the previous one. Kafka allows this
      unless every dependency is a read.

      The cycles that Kafka allows do not affect --fail-on. Cycles that share a transaction count as one.
  - id: out-of-bounds
    text: A counter read is outside the range that the additions allow.
  - id: wrong-total
    text: The account balances of a bank do not add up to the expected total.
  - id: negative-balance
    text: A bank account has a negative balance.
invariants:
  - id: no-panic
    text: >-
      Violation: A node panics, exits or fails to start or, in the simulation, busy-loops, hangs on shutdown,
      shuts down without flushing, or marks an intact or merely full disk as failed. The report has its last log
      lines.
  - id: consistent-response
    text: >-
      Violation: A response contradicts itself, or reports a high watermark above the log end offset. The
      reference broker must also report correctly where a reader's last epoch ended (KIP-320).
  - id: isolated-leader-steps-down
    text: >-
      Violation: A NATS, etcd or DLedger node still claims to lead after a network partition took away its
      majority for longer than its target allows (Raft dissertation, chapter 6).
  - id: leader-term-monotonic
    text: >-
      Violation: With your own client and a majority-flushed or majority-written guarantee, a node's Status has
      it leading in a lower term than before, although no fault was allowed to destroy its data.
  - id: split-brain-ends
    text: >-
      Violation: In a system without terms, two leaders still acknowledge writes 10 s after the last fault. If
      the load ends sooner and no Status shows a recovery, the run is UNKNOWN.
  - id: retry-recognized
    text: >-
      Violation: A retry of one of a producer's last five batches is rejected as out of order. Or a deliberate
      retry, which the serve fault sends, is acknowledged at another offset, or is rejected as out of order
      although it is its producer's last batch, or one of the last five that the same leader has just
      acknowledged.
    details: &proof |
      A deposed leader may give stale responses, so this rule needs proof that the node had the message. Either
      it acknowledged or served the message itself, or the sampled leader epochs show that it had the message
      when it was elected, or that no other node led until it acknowledged a later one. Where the epochs were
      not observed, the node must have acknowledged the next message of the final log, and within 300 ms if a
      fault may have hidden its successor from it. A former leader that samples do not yet find in the new epoch
      may be stale, even after the fault has healed.
  - id: sequence-gap-justified
    text: >-
      Violation: A producer's next batch is rejected as out of order.
    details: *proof
  - id: latest-offset-complete
    text: >-
      Violation: A leader's latest offset hides a message that was read or, with acks=all, acknowledged before
      the request, and still exists (KIP-207).
    details: *proof
  - id: offset-in-range
    text: >-
      Violation: A node rejects an existing offset as out of range, although its simulated event log shows the
      offset, the sampled epochs show that it still led, or no fault has been active since the send.
    details: *proof
  - id: end-offset-from-leader
    text: >-
      Violation: A follower reports where a partition ends. This check needs a simulation's event logs.
  - id: log-start-monotonic
    text: >-
      Violation: A node's log start offset falls, although its log was neither replaced nor damaged. This check
      needs a simulation's event logs.
  - id: storage-error-justified
    text: >-
      Violation: A node keeps returning storage errors without a disk fault. This check needs a simulation's
      event logs.
