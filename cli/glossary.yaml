# The glossary. `assay explain` prints these terms, and docs/glossary.md is generated from them:
# go test ./cli -run TestGlossaryPage -update. The texts are Markdown, with links relative to docs/.
- title: Experiments
  terms:
    - names: [canary]
      text: A run that [checks an existing cluster continuously](canary.md).
    - names: [drill]
      text: A run against an existing cluster, during which [you cause the failures](../docs/targets/running-cluster.md#drills).
    - names: [environment]
      text: "[Where the nodes run](environments.md), such as a simulation or containers."
    - names: [event log]
      text: The record of the disk operations and replication decisions of the reference broker's nodes.
    - names: [experiment, run]
      text: An experiment combines a target, a workload and faults. A run is one execution of it.
    - names: [history]
      text: The [ordered record](history-format.md) of a run's operations and faults.
    - names: [standard test]
      text: What a run without stated faults does, which is to [attack each promise](guarantees.md#the-standard-test) of the guarantee.
    - names: [closing crash]
      text: The [crash of all nodes](plans.md#the-closing-crash) that follows a run's named faults.
    - names: [decisive episodes]
      text: A [short list of episodes](plans.md#decisive-episodes) in which no healthy replica can repair the damage before a client sees it.
    - names: [hunt]
      text: A [search for bugs](hunt.md) with the decisive episodes and many random runs, within a time budget.
    - names: [manifest]
      text: The file that stores a run's configuration, seed and plan.
    - names: [mode]
      text: A target's replication scheme, such as `master-slave`, `dledger` or `isr`.
    - names: [mutant]
      text: A deliberate bug in the broker or a checker, used to test that assay [detects it](mutants.md).
    - names: [real system]
      text: A target other than the reference broker, such as Apache Kafka.
    - names: [real time, virtual time]
      text: A simulation runs in virtual time, which skips all waiting. Every other environment runs in real time.
    - names: [reference broker]
      text: The Kafka-compatible [broker](broker.md) that is part of assay.
    - names: [seed]
      text: The number from which all random choices of a run are derived.
    - names: [shrink]
      text: To reduce a failing run to a smaller one that still fails.
    - names: [swarm]
      text: "[Testing](plans.md#swarm) in which each seed chooses its own configuration and faults."
    - names: [target]
      text: The system under test.
    - names: [workload]
      text: The operations that the clients perform, such as producing and consuming.
- title: Operations
  note: "An outcome covers all attempts of an operation. It is `ok` if the last was acknowledged, `fail` if all were rejected before the append, and `weak` if one was weakly acknowledged and none was indeterminate. Anything else is `info`, except that a read without a response is `fail`."
  terms:
    - names: [ok]
      text: The operation was acknowledged. Guarantees apply only to this outcome.
    - names: [weak]
      text: The system reported that it stored the write, but on too few replicas or without flushing it.
    - names: [fail]
      text: The operation definitely did not take effect.
    - names: [info, indeterminate]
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
      text: A read of one replica's log, at the end of a run or [between faults](anomalies.md#interim-scans).
    - names: [final log contents]
      text: "The messages in a partition at the end of a run, against which [the history is checked](anomalies.md#what-is-checked)."
- title: Faults
  terms:
    - names: [episode]
      text: A [short group of faults](plans.md#episodes), after which assay waits for the cluster to recover.
    - names: [fault]
      text: "A crash, outage or administrative action that assay [injects](faults.md)."
    - names: [heal]
      text: To end a fault, for example by restarting the node or restoring the network.
    - names: [impact]
      text: The data that a fault can destroy.
    - names: [nemesis]
      text: The component that injects and heals faults.
    - names: [one-shot, sustained]
      text: A one-shot fault, such as `kill`, is a single event. A sustained fault, such as `partition`, acts until it is healed.
    - names: [plan, scenario]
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
      text: "Behaviour that an ideal system would not show, such as a lost write. Each anomaly has a [class](anomalies.md)."
    - names: [allowed]
      text: "An anomaly is allowed if an exemption covers it. A run with only allowed anomalies is PERMITTED."
    - names: [cause]
      text: The sequence of events that led to an anomaly.
    - names: [checker]
      text: A component that searches a history for anomalies.
    - names: [exemption]
      text: "A [documented exception](exemptions.md) to a guarantee, such as data loss after an unclean leader election."
    - names: [failure]
      text: "An incident that the guarantee forbids, or a failed gate. It makes a run INVALID."
    - names: [failure group, symptom]
      text: "A hunt puts failures that look alike into one [group](hunt.md#groups), with one ID and one report. The symptom is what they share, such as the anomaly class and the cause."
    - names: [finding]
      text: "A [known bug](findings.md) of a real system. In `verdict.json` and in the output of `assay service`, it means a reported anomaly."
    - names: [forbidden, violation]
      text: "An anomaly is forbidden, and is called a violation, if no exemption covers it. It makes a run INVALID."
    - names: [gate]
      text: "[Your own pass conditions](guarantees.md#require-more-than-the-guarantee), such as `--fail-on lost`. They apply whatever the guarantee allows."
    - names: [guarantee]
      text: "The anomalies that a configuration [must prevent](guarantees.md)."
    - names: [incident]
      text: "One event with all the anomalies that it caused, such as a failover and the messages that it lost."
    - names: [invariant]
      text: A property that must always hold, even if no client would notice its violation.
    - names: [linearizable, linearizability]
      text: "Every operation appears to take effect at one instant between its invocation and its completion. Most brokers do not guarantee that for reads. `--fail-on nonlinearizable` [requires it](guarantees.md#linearizability)."
    - names: [problem]
      text: "A failure, or a run without a verdict, as a nightly run tracks it [from one night to the next](hunt.md#failure-history)."
    - names: [strength, protected]
      text: "How many of the acknowledged messages were protected. A message is protected if losing it would violate the guarantee, given the faults of this run. If few were, a VALID verdict [proves little](guarantees.md#how-much-a-pass-proves)."
    - names: [ruling]
      text: "The decision on one anomaly: *allowed*, *forbidden*, or *unspecified* if the guarantee or the evidence leaves it open."
    - names: [UNKNOWN at best]
      text: The run cannot be VALID or PERMITTED. A violation still makes it INVALID.
    - names: [unspecified]
      text: "An anomaly is unspecified if the guarantee or the evidence leaves open whether it is allowed. The run is then UNKNOWN at best."
    - names: [witness]
      text: An operation that proves an anomaly.
    - names: [verdict]
      text: "The [result of a run](guarantees.md): VALID, PERMITTED, INVALID or UNKNOWN."
- title: Replication
  terms:
    - names: [auxiliary node]
      text: A node that stores no messages, such as a dedicated controller or a RocketMQ name server.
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
    - names: [ISR]
      text: "The in-sync replicas: the leader, and the followers for which an `acks=all` write waits."
    - names: [log start offset, log end offset]
      text: The first offset of a log, and the offset after its last record.
    - names: [promotion]
      text: A [manual failover](broker.md#promotion) in `master-slave` mode. A forced promotion can lose acknowledged messages.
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
      text: The broker that stores a [transaction's](transactions.md) state in `__transaction_state` and sends its markers.
    - names: [transactional ID]
      text: The name that identifies a transactional producer across restarts.
    - names: [zombie]
      text: A producer that keeps running after a successor has taken over its transactional ID.
