// This file decides, for each real target, every field of contract.Promise. rules_test.go compares
// the decisions with the targets' guarantees, and generates the "Rules" section of their pages.

package systems_test

// decisions lists each target's decisions, besides commonDecisions.
var decisions = map[string][]decision{
	"kafka": {
		{fields: "Acked", status: checked, basis: "The required replicas have written it, and synced it with `flush.messages=1`."},
		{fields: "Visible", status: checked, without: "kraft eligible.leader.replicas.version=0",
			basis: "With eligible leader replicas, the high watermark needs `min.insync.replicas` (`Partition.maybeIncrementLeaderHW`)."},
		{fields: "Copies", status: checked, with: "kraft min.insync.replicas=2", without: "kraft min.insync.replicas=2 acks=1",
			basis: "`min.insync.replicas`, with `acks=all` (`Partition.checkEnoughReplicasReachOffset`)."},
		{fields: "AckersServe", status: checked, without: "kraft acks=1",
			basis: "With `acks=all`. A new leader rejects lookups of the latest offset until its high watermark has " +
				"reached its own epoch (KIP-207, `Partition.fetchOffsetForTimestamp`)."},
		{fields: "StableLeaderReads", status: checked, without: "kraft acks=1",
			basis: "With `acks=all`, an acknowledgement waits for the high watermark (`Partition.checkEnoughReplicasReachOffset`)."},
		{fields: "Silences Offsets.Silences", status: checked,
			basis: "While enough replicas and controllers run ([design](https://kafka.apache.org/documentation/#replication))."},
		{fields: "Retention.Bytes Retention.Age", status: checked, without: "kraft",
			with: "kraft retention.bytes=100000000 retention.ms=3600000",
			basis: "The topic's `retention.bytes`, and its `retention.ms` less 30 s for old timestamps " +
				"(`UnifiedLog.deleteOldSegments`). Limits that `--set log.retention.*` gives allow any removal."},
		{fields: "LinearReads", status: notGuaranteed,
			basis: "Followers, deposed leaders and new leaders serve fetches with their own high watermark (`Partition.readRecords`)."},
		{fields: "StepsDown", status: notGuaranteed, basis: "A partition leader keeps its role until it hears from the controller."},
		{fields: "CommittedScans", status: notApplicable,
			basis: "assay scans up to the log end offset, and infers the committed prefix from acknowledgements."},
		{fields: "TwoLeaders", status: used,
			basis: "A deposed leader or coordinator may respond around faults, and after 3 minutes, when Kafka may rebalance leaders."},
		{fields: "Replaces Restarts NeedsHelpers", status: used,
			basis: "A failover may take the session or lag timeout plus 5 s, and needs the controllers. A restart may take 30 s."},
		{fields: "Offsets.Checkpoints", status: notApplicable, basis: "Offsets are in a replicated log."},
		{fields: "Offsets.InLog Offsets.Log TxnLog", status: used, basis: "The internal topics have the exemptions of `acks=all`."},
		{fields: "NoAcks Transactional", status: used, with: "kraft acks=0", without: "kraft",
			basis: "They follow `acks`. Transactions always use `acks=all`."},
		{fields: "Resends", status: used, without: "kraft enable.idempotence=false", basis: "With idempotence or `retries`."},
		{fields: "Retention.Removes Retention.Repeats Compacts TxnExpiry Offsets.Retention", status: used, without: "kraft",
			with: "kraft cleanup.policy=compact,delete retention.bytes=1 retention.ms=1 enable.idempotence=false retries=1 " +
				"offsets.retention.minutes=1 transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
			basis: "They follow the topic's and the brokers' properties."},
		{fields: "Groups Unflushed", status: used, basis: "All brokers form one group. Linux writes back within about 30 s."},
		{fields: "Holes Promoted Unsafe SnapshotsOnly", status: notApplicable,
			basis: "Replicas append to a log without gaps, and leaders are elected."},
		mayPanic,
	},
	"rocketmq": {
		{fields: "Acked", status: checked, with: "master-slave flushDiskType=SYNC_FLUSH", without: "dledger",
			basis: "One synced copy with `SYNC_FLUSH`, except in `dledger`. Unsynced copies are in mapped files, and cannot be counted."},
		{fields: "Visible", status: checked, with: "master-slave flushDiskType=SYNC_FLUSH", without: "controller flushDiskType=SYNC_FLUSH",
			basis: "See [the table of modes](docs/targets/rocketmq.md#what-an-acknowledgement-means) (`CommitLog.getConfirmOffset`)."},
		{fields: "Copies", status: checked, with: "dledger", without: "master-slave brokerRole=ASYNC_MASTER",
			basis: "See [the table of modes](docs/targets/rocketmq.md#what-an-acknowledgement-means)."},
		{fields: "AckersServe", status: checked, with: "controller", without: "master-slave",
			basis: "A master serves pulls (`PullMessageProcessor`). Not in `master-slave`, where a master that lost data " +
				"may keep an unreadable queue. assay looks up no offsets."},
		{fields: "Silences Offsets.Silences", status: checked, with: "dledger", without: "controller",
			basis: "In `dledger`, while a majority runs ([guide](https://github.com/apache/rocketmq/blob/develop/docs/en/dledger/deploy_guide.md)). In the other modes, that " +
				"depends on an operator or on the SyncStateSet, so any fault allows an outage."},
		{fields: "StepsDown", status: checked, with: "dledger", without: "controller",
			basis: "In `dledger`, within 45 s (`DLedgerLeaderElector`). Other masters need no majority."},
		{fields: "CommittedScans", status: checked, with: "dledger", without: "controller",
			basis: "In `dledger` (`DLedgerCommitLog.getData`). Other brokers can serve unreplicated messages (`CommitLog.getConfirmOffset`)."},
		{fields: "LinearReads StableLeaderReads", status: notGuaranteed,
			basis: "A background thread makes messages readable after their acknowledgement (`ReputMessageService`)."},
		{fields: "Replaces", status: used, basis: "A failover may take one minute."},
		{fields: "NeedsHelpers", status: used, with: "dledger", without: "controller",
			basis: "A fault on a name server allows an outage."},
		{fields: "Promoted Unflushed", status: used, with: "master-slave", without: "dledger",
			basis: "Failover is manual in `master-slave`. Outside `dledger`, a broker flushes at least every 10 s."},
		{fields: "Offsets.InLog Offsets.Log Offsets.Retention", status: notApplicable,
			basis: "Offsets are not in the log."},
		{fields: "Offsets.Checkpoints", status: used,
			basis: "The [flush and replication intervals](docs/targets/rocketmq.md#consumer-groups) limit `rocketmq/unfenced-offsets`."},
		{fields: "Groups TwoLeaders Resends Holes Unsafe Restarts SnapshotsOnly", status: notApplicable, basis: notNeeded},
		noKafkaFeatures, noRetention,
		mayPanic,
	},
	"nats": {
		{fields: "Acked Visible", status: checked, basis: "[A majority][docs] has written it, and synced it with `sync_interval=always`."},
		{fields: "Copies", status: checked, basis: "[A majority][docs]."},
		{fields: "Silences", status: checked, basis: "While [a majority][docs] runs."},
		{fields: "StepsDown", status: checked, basis: "Within 30 s (`server/raft.go`)."},
		{fields: "CommittedScans", status: checked, basis: "A stream stores a message when Raft has committed it."},
		{fields: "LinearReads", status: notGuaranteed, basis: "[The documentation][docs] does not guarantee read-your-writes."},
		{fields: "AckersServe StableLeaderReads", status: notObservable,
			basis: "An acknowledgement does not name the server that sent it."},
		{fields: "Groups Replaces Unflushed", status: used,
			basis: "All servers form one group. A failover may take two elections. Linux writes back within about 30 s."},
		{fields: "Holes Resends", status: used, basis: "After an allowed loss, a replica may have a gap, or a message a duplicate."},
		{fields: "TwoLeaders NeedsHelpers Restarts Promoted Unsafe SnapshotsOnly", status: notApplicable, basis: notNeeded},
		noKafkaFeatures, noRetention, noConsumerGroups,
		mayPanic,
	},
	"etcd": {
		{fields: "Acked Visible", status: checked, without: "raft unsafe-no-fsync=true", basis: "[A majority][api] has synced it."},
		{fields: "Copies", status: checked, basis: "[A majority][api]."},
		{fields: "LinearReads AckersServe", status: checked, without: "raft consistency=serializable",
			basis: "With [linearizable reads][api], which need the same quorum as writes."},
		{fields: "Silences", status: checked, basis: "While a majority runs."},
		{fields: "StepsDown", status: checked,
			basis: "Within two election timeouts plus 10 s (`CheckQuorum` in `server/etcdserver/bootstrap.go`). " +
				"assay sees a violation only once the leader has a successor."},
		{fields: "CommittedScans", status: checked, basis: "A member applies only committed entries."},
		{fields: "StableLeaderReads", status: notApplicable, basis: "`LinearReads` is stronger. Other reads go to any member."},
		{fields: "Groups Replaces Holes", status: used,
			basis: "All members form one group. A failover may take four election timeouts plus 5 s. An allowed loss may leave a gap."},
		{fields: "TwoLeaders Resends NeedsHelpers Restarts Promoted Unsafe Unflushed SnapshotsOnly", status: notApplicable, basis: notNeeded},
		noKafkaFeatures, noRetention, noConsumerGroups,
		mayPanic,
	},
	"redis": {
		{fields: "Acked", status: checked, with: "replication appendonly=yes appendfsync=always", without: "replication appendfsync=no",
			basis: "With `appendfsync=always` or [`waitaof`][waitaof]."},
		{fields: "Visible", status: notGuaranteed, basis: "[`waitaof`][waitaof] blocks only the writer."},
		{fields: "Copies", status: checked, with: "replication wait=1", without: "replication",
			basis: "With [`wait`][wait] or [`waitaof`][waitaof]."},
		{fields: "LinearReads AckersServe", status: checked, basis: "The master executes all reads and writes, one at a time."},
		{fields: "Silences", status: checked,
			basis: "[Replication does not block the master](https://redis.io/docs/latest/operate/oss_and_stack/management/replication/), " +
				"unless `wait`, `waitaof` or `min-replicas-to-write` needs a replica."},
		{fields: "StepsDown CommittedScans", status: notGuaranteed, basis: "Replication has neither a quorum nor a commit point."},
		{fields: "StableLeaderReads", status: notApplicable, basis: "`LinearReads` is stronger."},
		{fields: "Groups Promoted Unsafe TwoLeaders", status: used,
			basis: "One master fails over manually. Reads may be stale around a forced promotion."},
		{fields: "Resends Unflushed", status: used, basis: "A lost LREM causes a redelivery. `appendfsync` limits the unflushed writes."},
		{fields: "SnapshotsOnly", status: used, with: "replication appendonly=no", without: "replication", basis: "With `appendonly=no`."},
		{fields: "Holes NeedsHelpers Restarts Replaces", status: notApplicable, basis: notNeeded},
		noKafkaFeatures, noRetention, noConsumerGroups,
		mayPanic,
	},
	"rabbitmq": {
		{fields: "Acked", status: checked, basis: "A majority has written it. In a quorum queue, it has synced it too."},
		{fields: "Visible", status: notGuaranteed, basis: "assay applies the documented guarantee only to publisher confirms."},
		{fields: "Copies", status: checked, with: "stream",
			basis: "[A majority](https://www.rabbitmq.com/docs/streams#data-safety). Only a stream's replicas can be read."},
		{fields: "LinearReads StableLeaderReads AckersServe", status: notGuaranteed,
			basis: "Any node forwards a publish, but a stream consumer reads the local replica, which may lag or be down " +
				"(`rabbit_stream_queue`)."},
		{fields: "Silences StepsDown Replaces", status: notGuaranteed, basis: "The documentation gives no time limit for a failover."},
		{fields: "CommittedScans", status: notObservable, basis: "Publisher confirms carry no offset to compare a scan with."},
		{fields: "Groups Restarts", status: used, basis: "All nodes form one group. A restart may take 3 minutes."},
		{fields: "TwoLeaders Resends Holes NeedsHelpers Promoted Unsafe Unflushed SnapshotsOnly", status: notApplicable, basis: notNeeded},
		noKafkaFeatures, noRetention, noConsumerGroups,
		mayPanic,
	},
}

const notNeeded = "The target needs none of these allowances and parameters."

var (
	mayPanic        = decision{fields: "NeverPanics", status: notGuaranteed, basis: "A node may stop in any way when its disk fails."}
	noKafkaFeatures = decision{fields: "NoAcks Transactional TxnLog TxnExpiry Compacts", status: notApplicable,
		basis: "assay's client always waits for an acknowledgement, and has no `txn` or `compacted` workload."}
	noRetention = decision{fields: "Retention.Removes Retention.Bytes Retention.Age Retention.Repeats", status: notApplicable,
		basis: "No message may be removed."}
	noConsumerGroups = decision{fields: "Offsets.Silences Offsets.InLog Offsets.Log Offsets.Retention Offsets.Checkpoints", status: notApplicable,
		basis: "The target has no `group` workload."}
)

// commonDecisions apply to every real target, and are listed in harness/target/rules.md.
var commonDecisions = []decision{
	{fields: "Permitted", status: used, basis: "Each target's page lists its exemptions."},
	{fields: "Invariants", status: notObservable, basis: "Only the reference broker writes event logs."},
	{fields: "FencesWiped", status: notApplicable,
		basis: "It affects no verdict. Where a wipe allows a loss, `assay contract` predicts that of the whole log."},
	{fields: "Endures", status: notApplicable, basis: "A failing disk already allows an outage for as long as it fails."},
	{fields: "MayFailStop", status: notApplicable, basis: "Only the server of a target file has an unknown design."},
	{fields: "Offsets.Beside Offsets.Moves", status: notApplicable, basis: "They only allow more anomalies of consumer groups."},
	{fields: "Assumed Retention.Verify Retention.Doubt", status: notApplicable,
		basis: "They are set from the evidence of a run on an existing cluster."},
	{fields: "Retention.OffsetFetchesAppend", status: notApplicable, basis: "Only the reference broker writes read barriers to its message log."},
	{fields: "SingleNode Unknown", status: notApplicable, basis: "They are set from a run's manifest, or the lack of one."},
	{fields: "WritesEpoch SyncsEpoch", status: notObservable, basis: "Only a user's own client reports each node's own term."},
	{fields: "Buffered Queue.Redelivery Queue.SingleConsumer Queue.FIFO Queue.Subscribes Queue.DurableRemovals", status: notApplicable,
		basis: "Only a target file or a Go target declares them."},
	{fields: "Observers", status: notApplicable, basis: "Only target files declare observers."},
}
