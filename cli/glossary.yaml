# The terms that `assay explain` prints. Those with "page: true" are also in docs/glossary.md:
# go test ./cli -run TestGlossaryPage -update. A text is Markdown, with links relative to docs/.
# The details have the format of explain.yaml.
- title: Experiments
  terms:
    - names: [canary]
      text: A run that checks an existing cluster continuously.
    - names: [drill]
      text: A run against an existing cluster, during which you cause the failures.
    - names: [environment]
      text: Where the nodes run, such as a simulation or containers.
    - names: [event log]
      text: The record of the disk operations and replication decisions of the reference broker's nodes.
    - names: [experiment, run]
      text: An experiment combines a target, a workload and faults. A run is one execution of it.
    - names: [history]
      text: The ordered record of a run's operations and faults.
    - names: [standard test]
      page: true
      text: What a run without stated faults does, which is to [attack each promise](guarantees.md#the-standard-test) of the guarantee.
    - names: [closing crash]
      page: true
      text: The [crash of all nodes](plans.md#the-closing-crash) that follows a run's named faults.
    - names: [decisive episodes]
      page: true
      text: A [short list of episodes](plans.md#decisive-episodes) in which no healthy replica can repair the damage before a client sees it.
    - names: [hunt]
      text: A search for bugs with the decisive episodes and many random runs, within a time budget.
    - names: [manifest]
      text: The file that stores a run's configuration, seed and plan.
    - names: [mode]
      text: A target's replication scheme, such as `master-slave`, `dledger` or `isr`.
    - names: [mutant]
      text: A deliberate bug in the broker or a checker, used to test that assay detects it.
    - names: [real system]
      text: A target other than the reference broker, such as Apache Kafka.
    - names: [real time, virtual time]
      text: A simulation runs in virtual time, which skips all waiting. Every other environment runs in real time.
    - names: [reference broker]
      text: The Kafka-compatible broker that is part of assay.
    - names: [seed]
      text: The number from which all random choices of a run are derived.
    - names: [shrink]
      text: To reduce a failing run to a smaller one that still fails.
    - names: [simulation]
      text: The environment in which all nodes, disks and the network run in one process, in virtual time.
    - names: [swarm]
      text: Testing in which each seed chooses its own configuration and faults.
    - names: [target]
      text: The system under test.
    - names: [workload]
      text: The operations that the clients perform, such as producing and consuming.
    - names: [assay's disk]
      text: The file system that assay puts under a node's data directory. It sees each write and fsync, and can lose power or fail like a real disk.
    - names: [control, control run]
      text: A brief run without faults, with which a hunt begins each mode. A failure in it is often a mistake in the client.
    - names: [crash steps]
      text: A series of runs that learns the kinds of disk operation that a server performs, and crashes the server at each kind (`--nemesis swarm/crash-steps`).
    - names: [list, the list]
      text: "The fixed part of a hunt: for each mode, a control run and then the decisive episodes. The command `assay list` is unrelated."
    - names: [recovery]
      text: The phase after the workload, in which assay waits for the cluster to become healthy.
      details: |
        After the workload ends, assay waits up to a minute until every replication group has an available
        leader and all members have caught up. If a group makes no progress for 5 s, assay intervenes once as an
        operator would: it promotes a node, or lets nodes rejoin. It forces the promotion only if a safe one is
        no longer possible, or if the configuration allows replica-divergence. Finally, it sends a probe message
        to every partition and reads it back.

        A node may stay down only if a fault damaged that node and explains the error that it reports. For
        example, a node may report a corrupt log after a bit flip, but not after a power loss alone.
- title: Operations
  terms:
    - names: [ok, acknowledged]
      page: true
      text: The operation was acknowledged. Guarantees apply only to this outcome.
    - names: [weak, weakly acknowledged]
      page: true
      text: The system reported that it stored the write, but on too few replicas or without flushing it.
    - names: [fail]
      page: true
      text: The operation definitely did not take effect.
    - names: [info, indeterminate]
      page: true
      text: The operation may or may not have taken effect, for example after a timeout.
    - names: [process]
      text: A logical client that performs one operation at a time. It is replaced after an `info` outcome.
    - names: [send]
      text: An operation that produces a message, whose value is unique within the run.
    - names: [poll]
      text: An operation that fetches from a given offset while the workload runs.
    - names: [final read]
      text: A read of a whole partition, up to its high watermark, after all faults are healed.
    - names: [scan]
      text: A read of one replica's log, at the end of a run or between faults.
    - names: [final log contents]
      text: The messages in a partition at the end of a run, against which the history is checked.
      details: |
        Every message has a unique value. The checkers compare its send with the polls, final reads and scans of
        the run.

        The final log contents of a partition are the union of its complete final reads or, if there are none,
        the scan of its leader. Without either, the verdict is UNKNOWN. In a cluster that has not recovered, the
        leader may have a stale high watermark. If the scan then has more messages than the final read, the scan
        counts as the final log contents. The final read is treated as a poll that was made during the last
        fault.

        Corruption and deleted topics change what counts as lost:
        - Corrupt logs. If a bit flip makes the leader's log unreadable, the other replicas are used instead. A
          message that none of them has counts as lost only if a second replica was guaranteed and no fault
          affected those replicas. Otherwise the verdict is UNKNOWN.
        - Deleted topics. The log workload reads a topic to its end before deleting it, which replaces the final
          read. If a message is missing, the topic is kept. A topic counts as deleted from the first deletion
          request that is not rejected, and a send that overlaps the deletion is indeterminate. Only an
          indeterminate send may appear in a recreated topic.
    - names: [outcome]
      page: true
      text: An outcome covers all attempts of an operation. It is `ok` if the last was acknowledged, `fail` if all were rejected before the append, and `weak` if one was weakly acknowledged and none was indeterminate. Anything else is `info`, except that a read without a response is `fail`.
    - names: [rejected, refused]
      text: The system answered that it did not perform the operation, so the outcome is `fail`.
    - names: [survived, stored]
      text: The final read returned the message, or a queue delivered it. If the workload deletes a topic, it reads the topic just before.
    - names: [never read back, undetermined]
      text: The message's partition was not read to the end, or it may have been removed or dequeued unnoticed. It is not checked for loss.
    - names: [missing]
      text: The message was lost or never stored. That includes a committed record that is treated as aborted. Only an acknowledged message that is missing is a lost write.
    - names: [retention, removed]
      text: A broker removes messages on purpose through retention, compaction or a DeleteRecords request. Such a message is not lost.
      details: |
        Retention, compaction and DeleteRecords excuse only that a message is missing from a later read. Every
        earlier response is still checked. Where the final read cannot show an offset, acknowledgements and
        polls decide: a message is lost if another one took its offset, or if a poll skipped it after it was
        last seen. If two leaders used one offset, the message of the log that lasted longer counts as the
        survivor.

        The log start offset must not pass a message that neither the age limit nor the size limit allows to
        expire. Depending on the operation that reported the offset, this is a lost-write, poll-skip,
        wrong-list-offset or replica-divergence. A read may begin after its fetch offset only if it reports that
        log start offset. If that node later serves a lower offset, without a restart or a leader change, that
        is an invariant anomaly.

        A DeleteRecords request allows the log start offset to advance to the requested offset. If a later
        DeleteRecords response reports a lower one, that is an invariant anomaly, unless a fault that can
        destroy data occurred in between.
- title: Faults
  terms:
    - names: [episode]
      page: true
      text: A [short group of faults](plans.md#episodes), after which assay waits for the cluster to recover.
    - names: [fault]
      text: A crash, outage or administrative action that assay injects.
    - names: [heal]
      text: To end a fault, for example by restarting the node or restoring the network.
    - names: [impact]
      text: The data that a fault can destroy.
    - names: [nemesis]
      text: The component that injects and heals faults.
    - names: [one-shot, sustained]
      text: A one-shot fault, such as `kill`, is a single event. A sustained fault, such as `partition`, acts until it is healed.
    - names: [plan, scenario]
      page: true
      text: A plan is a schedule of fault injections. A scenario is a named plan.
    - names: [role]
      text: "The selector for the nodes that a fault affects: `leader` in `kill:leader`."
    - names: [trait]
      text: A recorded property of a fault, such as crashing its node. Checkers use traits instead of fault names.
    - names: [trigger]
      text: "A node event that starts a fault: `led` in `kill@led`."
    - names: [variant]
      text: "A form of a fault: `oneway` in `partition/oneway`."
- title: Results
  terms:
    - names: [anomaly]
      text: Behaviour that an ideal system would not show, such as a lost write. Each anomaly has a class.
      details: |
        Each anomaly lists its messages ("values" in JSON) and the operations that prove it ("witnesses"). The
        likely root anomaly comes first, before its consequences. Every anomaly is counted and compared with the
        guarantee, but a verdict lists at most 1,000 for each class and ruling, and 50 for each invariant.
        Beyond the 1,000, it adds examples, so that every forbidden incident has one of each class and form in
        each partition.
    - names: [allowed]
      text: An anomaly is allowed if an exemption covers it. A run with only allowed anomalies is PERMITTED.
    - names: [cause]
      text: The sequence of events that led to an anomaly.
      details: |
        An incident's cause describes its anomalies of one class and ruling, such as its allowed lost writes. It
        says so if some of them have another cause, or no proven one. Only the first 32 incidents get a location
        and a server log line.

        For the reference broker, the cause comes from the nodes' event logs. For other systems, and where a
        real-time log may lack an event that matters, assay infers it from observations. A loss can then have
        only one of these causes: never-copied, never-flushed, cut-off, all-copies-destroyed, lost-in-recovery,
        split-brain, removed-replica-elected, topic-gone, consumer-offline, not-redelivered or early-ack. Writes
        to registers and queues have no offsets, so they need other evidence that a leader lacked them. The
        cause of a queue's loss says if the messages were sent with no consumer connected.

        If the cause of a loss speaks of a retry, it describes that attempt alone: a disk also shows an earlier
        one.

        Observations are samples. A leader term that falls between two samples and acknowledges no writes can go
        unnoticed. If the epochs and faults suggest one, the messages that it may have lost get no cause.
        Otherwise its losses count toward the incident of the next failover.
    - names: [checker]
      text: A component that searches a history for anomalies.
    - names: [exemption]
      page: true
      text: A [documented exception](exemptions.md) to a guarantee, such as data loss after an unclean leader election.
      details: |
        An exemption that names a mechanism covers only the messages that this mechanism can destroy. assay
        explain --target NAME prints the exemptions of one target.

        In the simulation, an acknowledged message may be lost only in the cases that assay explain event-log/
        prints. There, a bit flip at the end of a log is indistinguishable from a torn write, so it is treated
        like a power loss, and an exemption ends when the replicas are in sync again.
    - names: [failure]
      page: true
      text: An incident that the guarantee forbids, or a failed gate. It makes a run INVALID.
    - names: [failure group, symptom]
      text: A hunt puts failures that look alike into one group, with one ID and one report. The symptom is what they share, such as the anomaly class and the cause.
    - names: [finding]
      page: true
      text: A [known bug](findings.md) of a real system. In `verdict.json` and in the output of `assay service`, it means a reported anomaly.
    - names: [forbidden, violation]
      text: An anomaly is forbidden, and is called a violation, if no exemption covers it. It makes a run INVALID.
    - names: [gate]
      page: true
      text: "[Your own pass conditions](guarantees.md#require-more-than-the-guarantee), such as `--fail-on lost`. They apply whatever the guarantee allows."
    - names: [guarantee]
      page: true
      text: The anomalies that a configuration [must prevent](guarantees.md).
    - names: [incident]
      page: true
      text: One event with all the anomalies that it caused, such as a failover and the messages that it lost.
      details: |
        Every anomaly belongs to exactly one incident. Anomalies are joined only on evidence, so one event can
        appear as several incidents. A forbidden anomaly is never listed as the consequence of an allowed one.
        Incidents and causes do not affect the verdict.

        All views, and --json, number the forbidden incidents first, then the unspecified and the allowed ones,
        each in order of time.
    - names: [invariant]
      text: A property that must always hold, even if no client would notice its violation.
    - names: [linearizable, linearizability]
      text: Every operation appears to take effect at one instant between its invocation and its completion. Most brokers do not guarantee that for reads. `--fail-on nonlinearizable` requires it.
    - names: [problem]
      text: A failure, or a run without a verdict, as a nightly run tracks it from one night to the next.
    - names: [strength, protected]
      page: true
      text: How many of the acknowledged messages were protected. A message is protected if losing it would violate the guarantee, given the faults of this run. If few were, a VALID verdict [proves little](guarantees.md#how-much-a-pass-proves).
    - names: [ruling]
      page: true
      text: "The decision on one anomaly: *allowed*, *forbidden*, or *unspecified* if the guarantee or the evidence leaves it open."
    - names: [UNKNOWN at best]
      page: true
      text: The run cannot be VALID or PERMITTED. A violation still makes it INVALID.
    - names: [unspecified]
      text: An anomaly is unspecified if the guarantee or the evidence leaves open whether it is allowed. The run is then UNKNOWN at best.
    - names: [witness]
      text: An operation that proves an anomaly.
    - names: [verdict]
      text: "The result of a run: VALID, PERMITTED, INVALID or UNKNOWN."
    - names: [consequence]
      text: An anomaly that another one explains, such as the reuse of a lost message's offset.
      details: |
        An anomaly that a loss explains gets the same ruling as the loss. The entry of each anomaly class states
        the loss that it requires, and the order of events must fit too. No loss explains any other built-in
        class, a self-contradictory response, or a replica that merely lacks messages. checker/judge/README.md
        has the special cases.

        A violation is a consequence of a forbidden loss only if that loss would explain it had it been allowed.
        A response from before the loss is independent, even if its messages were lost later. So is damage to
        the messages that took the lost offsets. In a workload without sends, the violation must name a lost
        write.

        A violation is also a consequence if a more serious one, which no loss explains, names the same message.
        For example, a skipped message also makes the history nonlinearizable. But a message that a reader
        missed explains no duplicate or reordering, nor the reverse. A response that contradicts its node's log
        is a consequence of the violation that clients see in it, and never of a loss. An early-ack is no
        consequence, and has none in this sense. A report calls a class a consequence only if all its anomalies
        are.
    - names: [copies, copied]
      text: The replicas that have a message, including the leader. A copy is written if it is in a file, and synced if it would survive a power loss. `copies=2` requires two, and `never-copied` means never replicated.
    - names: [exposed]
      text: A transaction's record or consumer offset is exposed if a loss may have removed the marker or the coordinator state that decides its outcome.
    - names: [fate]
      text: "What became of a message on one node's disk: `not-recognized`, `never-written`, `intact`, `not-synced`, `name-lost` (a power loss dropped its file's directory entry), `destroyed` by a fault, or `truncated`, `deleted` or `overwritten` by the node."
    - names: [first evidence]
      text: The earliest observation of a failure. A report gives it in place of the cause if no cause is proven.
    - names: [last seen intact, first seen wrong]
      text: The last observation in which the data was still right, and the first in which it was wrong. The faulty step lies between them. For a message, both concern the affected node. If that node was never seen with it, the first is its send.
    - names: [key steps]
      text: The most relevant steps of an anomaly's timeline, which a report shows first.
      details: |
        They are the evidence on either side of the failure, the faults that were active then, an error that a
        server kept repeating, the acknowledgements, the faults that the cause cites (or else the last ones),
        the nearest terms, truncations, recoveries and exits, and rare log lines that name the affected
        partition or node. assay show and a hunt's report add a line that a finding's signature looks for. There
        are about ten key steps, and 60 steps in all. A timeline omits those that are furthest from a key step.

        The key steps of a stall name its node, its start, and that node's first error. An error that the node
        logged before the first fault does not count, even if it recurs. One without an active fault is
        preferred. If no node is singled out, as when a partition has no leader, the stall has neither node nor
        error.
    - names: [location]
      text: Where and when a failure first became visible. assay reports it even without a known cause.
      details: |
        The location is the part of the timeline that a verdict stores ("location" in --json). An allowed
        anomaly that a simulation's event logs explain has a timeline, but no location.
    - names: [promise, promises]
      page: true
      text: One part of a guarantee that a fault can test, such as `fsync` or `fresh-reads`.
      details: |
        In Target.Promise and not_promised, the word means the whole guarantee.
    - names: [tested, not tested]
      text: Whether a fault of the run put a part of the guarantee at risk. In the standard test, an untested one makes the verdict UNKNOWN, unless `--waive` names it.
    - names: [untested]
      text: Not put at risk by any fault of the run.
    - names: [fsync]
      text: "A part of a guarantee, which `--waive fsync` waives: a message is synced before it is acknowledged."
    - names: [group-commit]
      text: "A part of a guarantee, which `--waive group-commit` waives: a message that arrives during the sync of another is synced too before it is acknowledged."
    - names: [failed-sync, a failed fsync]
      text: "A part of a guarantee, which `--waive failed-sync` waives: a message whose sync failed is not acknowledged."
    - names: [write, writing before the acknowledgement]
      text: "A part of a guarantee, which `--waive write` waives: replicas that need not sync a message have written it to a file."
    - names: [replication]
      text: "A part of a guarantee, which `--waive replication` waives: several nodes have an acknowledged message."
    - names: [crash, crash recovery]
      text: "A part of a guarantee, which `--waive crash` waives: a message survives a crash of its leader."
    - names: [shutdown, a clean shutdown]
      text: "A part of a guarantee, which `--waive shutdown` waives: a message survives a clean shutdown of all nodes."
    - names: [restart, restarting after a power loss]
      text: "A part of a guarantee, which `--waive restart` waives: a node starts after a power loss, although that may lose messages."
    - names: [commits, durable commits]
      text: "A part of a guarantee, which `--waive commits` waives: the commit of an offset or a transaction survives a crash."
    - names: [fresh-reads, reads from a deposed leader]
      text: "A part of a guarantee, which `--waive fresh-reads` waives: a leader that has been replaced serves no stale reads."
    - names: [snapshots, recovery from a snapshot]
      text: "A part of a guarantee, which `--waive snapshots` waives: a node recovers from a snapshot that its client requested."
    - names: [outage]
      text: The longest time in which clients tried an operation, such as a send, and none succeeded.
    - names: [evidence]
      text: The saved files of a run, which `assay show` presents.
    - names: [remedy]
      text: Settings that together prevent a loss, though not necessarily other losses. A report prints them after "Remedy" or "preventable with".
      details: |
        The remedy for a loss omits settings that are already in effect. If the server's version lacks a
        setting, the remedy includes a newer version. It advises a minimum ISR only if assay knows the current
        one.

        A forbidden anomaly gets no remedy, because the settings should already have prevented it. The exception
        is the cause late-request.

        A remedy is not a procedure. The line "caution" names the hazards of moving a live system to those
        settings, each with a link to the vendor's guide.
    - names: [signature]
      text: A pattern in a finding that selects the failures which resemble that known bug, by their anomaly class and their evidence.
    - names: [timeline]
      text: "The steps of the whole run that concern an anomaly's subject: a transaction, a key or an offset, or else a partition or a node."
      details: |
        For an incident, the anomaly is the example in its cause. A timeline has these kinds of step:
        - op: The witnesses, the operations that may have used the key, and the requests of the transaction and
          its producer. Each is listed at the time of its response.
        - seen: Each acknowledgement at the offset, each node's reads of it when their result changes, and the
          log ends that replicas reported after a truncation or a restart.
        - fault, leader: The faults on the partition's replicas, and its elections, ISR changes and
          reassignments.
        - disk: The first write and sync of the messages on each disk, a lost message's removal, and the first
          write after a removal, if the run has a disk trace.
        - event: Each copy of the offset, and each truncation and restart, if the run has event logs.
        - log: Server log entries about a truncation, a recovery or the offset, the affected nodes' errors, and
          unusual entries near the failure. They are chosen by their words, so some may be irrelevant or
          missing.
    - names: [unanalyzed]
      text: An incident is unanalyzed if its anomalies were not traced to an event.
      details: |
        That happens in three cases:
        - The analysis ran out of time. It gets what the checkers left of --check-timeout, but at least 5 s
          unless that flag is lower.
        - A canary saw the anomalies in a window other than the one that its report shows.
        - The stored verdict has no incidents, and the run cannot be checked again. The stored verdict and
          counts then stay.
- title: Replication
  terms:
    - names: [auxiliary node]
      text: A node that is not a broker, such as a dedicated controller or a RocketMQ name server. It stores no messages, unless a target file has the guarantee `auxiliary`.
    - names: [controller]
      text: A node that elects partition leaders and records the ISR.
    - names: [degraded leader]
      text: A `master-slave` leader that has stopped waiting for its followers (`on-timeout=degrade`).
    - names: [DLedger]
      text: RocketMQ's Raft-based commit log.
    - names: [eligible leader replica]
      text: A replica outside the ISR that is known to have all committed records (KIP-966).
    - names: [epoch, term]
      text: A number that increases with each change of leader.
    - names: [fence]
      text: To reject further requests from a replaced leader, transactional producer or consumer group member.
    - names: [flush]
      text: To write data from the page cache to disk with fsync. Unflushed data survives a process crash, but may not survive a power loss.
    - names: [high watermark]
      text: The offset after the last committed record. Consumers read only below it.
    - names: [ISR, in-sync]
      text: "The in-sync replicas: the leader, and the followers for which an `acks=all` write waits."
    - names: [log start offset, log end offset]
      text: The first offset of a log, and the offset after its last record.
    - names: [promotion]
      text: A manual failover in `master-slave` mode. A forced promotion can lose acknowledged messages.
    - names: [replication group]
      text: A set of nodes that replicate one log. It is unrelated to a consumer group.
    - names: [torn write]
      text: A write that reached the disk only in part before a power loss.
    - names: [truncate]
      text: To remove records from the end of a log, usually because the new leader lacks them.
    - names: [unclean leader election]
      text: The election of a replica outside the ISR, which can lose committed records.
    - names: [unsafe recovery]
      text: Forcing a single-node quorum after a majority is permanently lost.
- title: Transactions
  terms:
    - names: [last stable offset, LSO]
      text: The first offset of the oldest open transaction, or else the high watermark.
    - names: [marker]
      text: The control record that commits or aborts a producer's open transaction in one partition.
    - names: [producer epoch]
      text: A number that increases when a transactional ID is initialized. In protocol v2 (KIP-890), it also increases after each transaction.
    - names: [read_committed]
      text: The isolation level that skips aborted records and stops at the last stable offset.
    - names: [transaction coordinator]
      text: The broker that stores a transaction's state in `__transaction_state` and sends its markers.
    - names: [transactional ID]
      text: The name that identifies a transactional producer across restarts.
    - names: [zombie]
      text: A producer that keeps running after a successor has taken over its transactional ID.
- title: Names in flags, JSON and Go
  terms:
    - names: [accident, risk]
      text: In JSON (`accident`, `risks`), a failure scenario and the data that it can lose.
    - names: [calm, patient]
      text: In a manifest, `calm` is the quiet periods of swarm, and `patient` means waiting for the cluster to recover.
    - names: [contract]
      text: In `assay contract` and `checker/contract`, a configuration's guarantee.
    - names: [cut]
      text: In `kill@cut`, a truncation of the log.
    - names: [cut-off]
      text: The name of the cause refers to the truncation of a log. In plan names such as `controller-cut-off`, it means network isolation.
    - names: [doubtful]
      text: "In JSON, unspecified: the guarantee neither allows nor forbids the anomaly."
    - names: [drawn, pick]
      text: In a manifest, `drawn` has the settings that swarm chose at random, and `pick` is the seed of one fault injection.
    - names: [floor]
      text: In `floor_msgs_per_s`, a benchmark's baseline.
    - names: [group]
      text: In `groups=2` and `--group`, a replication group. The `group` workload and options whose names begin with `group.` concern consumer groups. In a hunt's output, it is a failure group.
    - names: [harm]
      text: In `event.harm`, a fault's impact.
    - names: [helper]
      text: In `kill:helper`, an auxiliary node.
    - names: [in doubt, in_doubt]
      text: In JSON, indeterminate.
    - names: [instant]
      text: In `event.instant` and `nemesis.Instant`, a one-shot fault.
    - names: [judge]
      text: The code in `checker/judge`, which turns anomalies and guarantees into a verdict.
    - names: [operator]
      text: In `--operator`, your fault injection script for an existing cluster. In Go, `Operator` in `harness/target` is a target's admin client.
    - names: [part]
      text: In a history, a topic partition. The `partition` fault is a network partition.
    - names: [patience]
      text: In `--patience`, a timeout.
    - names: [permitted]
      text: In `--permitted` and in JSON, allowed by an exemption.
    - names: [refuse]
      text: In `on-timeout=refuse`, to reject.
    - names: [remake]
      text: The option that deletes and recreates a topic.
    - names: [resend]
      text: In `resend=blind`, producer retries.
    - names: [rush]
      text: In `rush_ns`, a request burst just before a fault.
    - names: [silent]
      text: In JSON (`silent`, `silent_why`), inconclusive runs.
    - names: [store]
      text: In `--store`, the directory in which runs are saved.
    - names: [strike]
      text: In a plan's `strikes` and in `event.strike`, one fault injection.
    - names: [trim]
      text: In the `trims` option, a DeleteRecords request.
    - names: [victim]
      text: In `nemesis.Victims`, a node that a fault affects.
