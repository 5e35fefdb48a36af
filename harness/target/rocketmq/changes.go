package rocketmq

import (
	"strconv"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/internal/remedy"
)

const (
	brokerGuide     = "https://github.com/apache/rocketmq/blob/develop/docs/en/Operations_Broker.md"
	controllerGuide = "https://github.com/apache/rocketmq/blob/develop/docs/en/controller/deploy.md"
	deploymentGuide = "https://github.com/apache/rocketmq/blob/develop/docs/en/Deployment.md"
	dledgerGuide    = "https://github.com/apache/rocketmq/blob/develop/docs/en/dledger/deploy_guide.md"
	quorumGuide     = "https://github.com/apache/rocketmq/blob/develop/docs/en/QuorumACK.md"

	// An empty slave starts at the master's last file: see WriteSocketService in DefaultHAConnection.
	newSlaveHazard = "Without controllers, a new slave copies only the master's last commit log file (1 GiB by default), " +
		"and not the older ones. It then looks caught up, but promoting it loses the older messages."

	// See CommitLog.asyncPutMessage and GroupTransferService.doWaitTransfer.
	minInSyncHazard = "The minimum is checked only before the append, so the master alone acknowledges the sends that " +
		"are waiting when its slaves leave the SyncStateSet. Since 5.4.0, one network partition can lose those " +
		"messages (rocketmq-acks-alone)."
)

// changeTable lists the configuration changes that reduce the risk of data loss.
func changeTable(c target.Config) remedy.Table {
	t := remedy.Table{
		Config: c,
		Restart: remedy.Restart("Sends to a master fail while it restarts. A new slave may lack older messages, "+
			"so it is not a backup.", deploymentGuide),
	}
	if c.Mode == modeDLedger { // DLedger always waits for a majority, and never for a flush
		t.Rows = []*remedy.Change{{
			Target: "A DLedger group of three brokers.",
			Hazard: "A new group has none of the old messages, and DLedger does not replicate a commit log that was " +
				"written without it.",
			Link:  dledgerGuide,
			Nodes: 3, Restarts: true,
		}}
		return t
	}
	addSlave := &remedy.Change{
		Target: "A slave on another machine.", Hazard: newSlaveHazard, Link: deploymentGuide, Nodes: 2,
	}
	if !isBeforeV5(c.Options) {
		addSlave.Target = "A slave on another machine, and " + keyTotalReplicas + "=2 in broker.conf."
		addSlave.Set = fields{optInSync: c.Options[optInSync]} // assay's default depends on the number of nodes
		addSlave.Restarts = true
	}
	set := func(key, value string, kind remedy.Kind, hazard, link string, needs ...*remedy.Change) *remedy.Change {
		return &remedy.Change{
			Target: key + "=" + value + " in the broker.conf of every broker of the group.", Hazard: hazard, Link: link,
			Set: fields{key: value}, Needs: needs, Restarts: true, Kind: kind,
		}
	}
	const needsSlave = "Sends fail while no slave is in sync, so with only one slave they fail while it is down."
	twoReplicas := func(key string, kind remedy.Kind, hazard, link string) *remedy.Change {
		current := intOption(c.Options, key)
		if current >= 2 {
			kind = 0
		}
		return set(key, strconv.Itoa(max(current, 2)), kind, hazard, link, addSlave)
	}
	flush := set(optFlush, syncFlush, remedy.Flush, "Every send then waits for the disk, which lowers throughput.",
		brokerGuide)
	if c.Mode != modeMasterSlave {
		addSlave.Hazard = "With syncFromLastFile=true, a new slave copies only the master's last commit log file, and not the older ones."
		addSlave.Link = controllerGuide
		clean := set(optUncleanElection, "false", remedy.Election,
			"A group then has no master while all its in-sync replicas are down.", controllerGuide)
		clean.Target = optUncleanElection + "=false on every controller."
		allAck := set(optAllAck, "true", remedy.Ack,
			"Sends then wait for the slowest in-sync slave. "+keyDuplication+" disables the wait.", controllerGuide)
		minInSync := twoReplicas(optMinInSync, remedy.MinISR, needsSlave+" "+minInSyncHazard, controllerGuide)
		t.Rows = []*remedy.Change{clean, allAck, addSlave, minInSync, flush}
		return t
	}
	syncRole := set(optRole, syncMaster, remedy.Ack, needsSlave+" "+keyDuplication+" disables the wait. A slave that was added "+
		"later lacks the older commit log files. A master without its disk must not restart before a slave is promoted.",
		deploymentGuide, addSlave)
	syncRole.Target = optRole + "=" + syncMaster + " in the master's broker.conf."
	t.Rows = []*remedy.Change{addSlave, syncRole}
	if !isBeforeV5(c.Options) {
		t.Rows = append(t.Rows, twoReplicas(optInSync, remedy.Ack, needsSlave+" "+keyAutoInSync+" can lower the number.",
			quorumGuide))
	}
	t.Rows = append(t.Rows, flush)
	return t
}

// persistentStorage removes the exposure of ephemeral storage.
func persistentStorage() *remedy.Change {
	return remedy.PersistentStorage("The store of every broker", newSlaveHazard, deploymentGuide)
}

// noTransientStorePool removes the exposure of messages that are only in the broker's memory.
func noTransientStorePool() *remedy.Change {
	return &remedy.Change{
		Target: keyTransientStorePool + "=false in the broker.conf of every broker.",
		Hazard: "It needs a restart. A broker that is killed, and not shut down, loses the messages that are still in the pool.",
		Link:   brokerGuide,
	}
}
