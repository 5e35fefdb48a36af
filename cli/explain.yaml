# The anomaly classes for `assay explain`. docs/anomalies.md has the exact definitions.
classes:
  lost-write: A message was acknowledged, and in the end it is gone.
  unseen: An acknowledged message is in the leader's log, but no consumer could read it.
  duplicate: One message is stored twice. Often its answer was late, and the client sent it again.
  phantom: A consumer read a message that nobody sent, or a damaged one.
  aborted-read: A consumer read a message whose send was refused.
  inconsistent-offsets: Two messages were seen at one offset. After a loss, a new leader uses the lost offsets again.
  nonmonotonic-send: Two messages of one producer are stored in another order than they were sent.
  nonmonotonic-key: Two messages with one key were stored or read in another order than they were sent.
  nonmonotonic-poll: An answer to a consumer goes backwards, or has a message twice.
  poll-skip: An answer to a consumer passes over a message.
  uncommitted-read: An answer to a consumer contradicts the committed end that it states.
  rolled-back-read: A consumer read a message that is gone in the end.
  stale-read: A read missed what had been acknowledged before it began. Often a former leader answered.
  nonlinearizable: No order of the operations that respects real time explains their answers. It usually follows from another anomaly.
  wrong-list-offset: A look-up of the first offset, of the end or of a time contradicts acknowledged messages.
  replica-divergence: In the end, a replica holds other messages than its leader.
  weak-ack-lie: In the end, fewer replicas hold an acknowledged message than the configuration promises.
  stall: The cluster was unavailable for longer than the injected faults explain.
  invariant: A node panicked, gave an impossible answer, or broke a rule of replication. No client need have noticed.
  skipped-message: A consumer group committed past a message that no member had processed.
  offset-regress: The committed offset of a consumer group went back.
  phantom-offset: A consumer group has an offset that nobody committed.
  reprocessed: A consumer group processed messages again that it had committed.
  two-owners: Two members of a consumer group had one partition at the same time.
  stale-commit: A commit was accepted from a member that had been replaced.
  stuck-group: A consumer group was not served for too long, or never caught up.
  out-of-bounds: A counter was read lower or higher than its additions allow.
  wrong-total: The accounts of a bank do not add up.
  negative-balance: An account of a bank is overdrawn.
