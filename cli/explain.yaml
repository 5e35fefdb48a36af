# The anomaly classes for `assay explain`. docs/anomalies.md has the exact definitions.
classes:
  lost-write: An acknowledged message is missing from the final log.
  unseen: An acknowledged message is in the leader's log, but no consumer could read it.
  duplicate: A message is stored more than once, often because the producer retried after a late response.
  phantom: A consumer read a message that was never sent, or a corrupt message.
  aborted-read: A consumer read a message whose send was rejected, or whose transaction was aborted.
  inconsistent-offsets: Two different messages were seen at the same offset. After data loss, a new leader reuses the lost offsets.
  nonmonotonic-send: Two messages from one producer were stored out of order, or a FIFO queue delivered two out of order.
  nonmonotonic-key: Two messages with the same key were stored or read out of order.
  nonmonotonic-poll: The offsets in a fetch response go backwards or repeat.
  poll-skip: A fetch response skips a message.
  uncommitted-read: A fetch response contradicts the high watermark that it reports.
  rolled-back-read: A consumer read a message that is missing from the final log.
  stale-read: A read missed a write that was acknowledged before the read began, often because a former leader served it.
  nonlinearizable: No order of the operations is consistent with both real time and their results. This usually follows from another anomaly.
  wrong-list-offset: An offset lookup (earliest, latest or by timestamp) contradicts acknowledged messages.
  replica-divergence: A replica's final log differs from its leader's.
  early-ack: A message was acknowledged, or served to a consumer, before it had the copies that the configuration guarantees.
  weak-ack-lie: At the end of the run, an acknowledged message is on fewer replicas than the configuration guarantees.
  stall: The cluster was unavailable for longer than the injected faults explain.
  invariant: A node panicked, sent an impossible response, or violated a replication rule. Clients may not have been affected.
  skipped-message: A consumer group committed past a message that no member had processed, or whose transaction left no output.
  offset-regress: A consumer group's committed offset moved backwards.
  phantom-offset: A consumer group has an offset that no member committed.
  reprocessed: A consumer group reprocessed messages whose offsets it had already committed.
  two-owners: Two members of a consumer group owned the same partition at the same time.
  stale-commit: An offset commit was accepted from a group member that had been replaced.
  stuck-group: A consumer group was unavailable for too long, or never caught up.
  lost-transaction: A commit was acknowledged, but none of the transaction's records or offsets took effect.
  torn-transaction: Some records or offsets of a transaction took effect, and others did not.
  hanging-transaction: A transaction stays open, and blocks read_committed consumers, a consumer offset or its transactional ID.
  precommitted-read: A read_committed consumer read a record before its transaction requested the commit.
  duplicate-processing: Two committed transactions processed the same input record, which violates exactly-once processing.
  fenced-commit: A producer committed a transaction after a newer producer with the same transactional id had started.
  G0: The records of transactions interleave, so each wrote before the other. Kafka allows this, because it does not isolate writers.
  G1c: Transactions depend on each other in a cycle that includes a read. Kafka allows this unless every dependency is a read.
  out-of-bounds: A counter read is outside the range that the additions allow.
  wrong-total: The account balances of a bank do not add up to the expected total.
  negative-balance: A bank account has a negative balance.
aliases:
  aborted-read: G1a
