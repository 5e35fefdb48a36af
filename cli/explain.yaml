# What `assay explain` says of anomalies and rules. docs/anomalies.md has the exact definitions.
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
  stall: The cluster did not serve for too long, though no fault kept it from that.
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
rules:
  - {numbers: [1], holds: "One node leads, commits and writes in an epoch."}
  - {numbers: [2, 29], holds: "A node never takes back an epoch or a vote that it recorded."}
  - {numbers: [3], holds: "Logs with an entry of one epoch at one position are equal before it."}
  - {numbers: [4], holds: "A committed entry has its copies, flushed if the configuration says so."}
  - {numbers: [5], holds: "A leader has every committed entry, unless faults destroyed all its copies, or an operator or an unclean election gave them up."}
  - {numbers: [6, 7], holds: "A leader is in sync by the controllers' one decision, and counts whoever may be."}
  - {numbers: [8], holds: "Nothing is written after the disk refused a write or a sync."}
  - {numbers: [9, 14], holds: "Consumers and producers hear only of committed entries."}
  - {numbers: [11, 15], holds: "A producer's batches, and a partition's offsets, follow each other without gap or repeat."}
  - {numbers: [12], holds: "With flush=sync, a follower has nothing that its leader has not flushed."}
  - {numbers: [13], holds: "A log comes back whole after a kill, and with all that was flushed after a power loss. A cut tail never returns over later entries."}
  - {numbers: [16, 30], holds: "A follower cuts off only what its leader lacks, and nothing that is committed."}
  - {numbers: [17], holds: "A promote that calls itself safe leaves nothing behind."}
  - {numbers: [18, 19], holds: "A leader begins once, with all that it stated, and serves nobody before that is committed."}
  - {numbers: [20, 26], holds: "A node that lost a part of its log counts again only after it has joined anew."}
  - {numbers: [21, 24], holds: "A promote is refused only for a reason, and then leaves the group its leader."}
  - {numbers: [22], holds: "A follower serves only what its leader has, and nothing while it joins."}
  - {numbers: [23], holds: "A topic is deleted only if a client asked for that."}
  - {numbers: [25], holds: "Every node knows who leads the other groups."}
  - {numbers: [27], holds: "A leader stops when another node has entries of its epoch that it lost."}
  - {numbers: [28], holds: "Retention removes only committed entries. Their age and size are checked too."}
  - {numbers: [31, 32], holds: "A leader has the votes of a majority, and changes the members one at a time."}
  - {numbers: [33], holds: "A leader answers consumers only while a majority can confirm that it leads."}
  - {numbers: [34, 35], holds: "A leader does without its followers only after its timeout, and only until they are back."}
  - {numbers: [36], holds: "A forced promote or a recovery that names nobody takes the best log that answered."}
  - {numbers: [37], holds: "A replica stays in sync unless its leader drops it, a fault strikes it, or a move leaves enough others. Not checked while faults may delay heartbeats."}
  - {numbers: [38], holds: "A restarted leader asks its peers before it leads on."}
  - {numbers: [39], holds: "A replica joins those in sync only if its leader asks, also after an unclean election."}
  - {numbers: [40], holds: "Commits keep to the min.insync.replicas and flush.messages that configure set in a quiet cluster."}
  - {numbers: [41], holds: "A leader waits for a follower only until its timeout."}
  - {numbers: [42], holds: "Replicas in sync, and eligible ones, have every committed entry."}
  - {numbers: [43], holds: "A restarted node calls its log complete only if it has what it confirmed."}
  - {numbers: [44], holds: "A copy that is confirmed or counted is there, flushed if need be. A sample is checked."}
  - {numbers: [45], holds: "A leader reports a sequence gap only if others confirm that it leads. In dledger, see 33."}
  - {numbers: [46], holds: "A safe promote that reports success has made a leader."}
  - {numbers: [47], holds: "Only a leader writes."}
  - {numbers: [48], holds: "Only a replica in sync serves consumers."}
  - {numbers: [49], holds: "A new leader's end hides no older message. In master-slave, followers hide nothing once shown."}
  - {numbers: [50], holds: "A log that begins anew gives up no committed entry."}
  - {numbers: [51], holds: "Nobody votes for an older log."}
