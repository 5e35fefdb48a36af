package assess_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker/contract"
	"github.com/assay-project/assay/cli/internal/assess"
	"github.com/assay-project/assay/experiment"
	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/internal/testing/trials"
	"github.com/assay-project/assay/systems"
)

// combinations expands "a,b k=1,2" to "a k=1", "a k=2", "b k=1" and "b k=2".
func combinations(space string) []string {
	all := []string{""}
	for word := range strings.FieldsSeq(space) {
		key := word[:strings.Index(word, "=")+1]
		var extended []string
		for value := range strings.SplitSeq(word[len(key):], ",") {
			for _, prefix := range all {
				extended = append(extended, prefix+" "+key+value)
			}
		}
		all = extended
	}
	return all
}

// lossSizes returns the size of the predicted loss in all five failure scenarios. For a single
// node, it fills in the two missing scenarios from their equivalents.
func lossSizes(t *testing.T, c experiment.Catalog, s experiment.Spec) map[string]contract.Size {
	r, err := assess.Of(c, s)
	require.NoError(t, err)
	sizes := make(map[string]contract.Size)
	for _, risk := range r.Risks {
		sizes[risk.Scenario] = risk.Size
	}
	if r.Nodes == 1 {
		sizes[contract.LeaderAlone], sizes[contract.LeaderLosesPower] = sizes[contract.LeaderLosesDisk], sizes[contract.AllLosePower]
	}
	return sizes
}

// applyRemedy applies the changes one by one. It returns the final loss sizes, and a description of
// each step that increased a loss.
func applyRemedy(t *testing.T, c experiment.Catalog, s experiment.Spec, changes []assess.RemedyChange) (sizes map[string]contract.Size, increases []string) {
	sizes = lossSizes(t, c, s)
	for _, change := range changes {
		s = change.Apply(s)
		for scenario, size := range lossSizes(t, c, s) {
			if size > sizes[scenario] {
				increases = append(increases, fmt.Sprint(scenario, change.Steps))
			}
			sizes[scenario] = size
		}
	}
	return sizes, increases
}

func TestRemedyStepsNeverIncreaseLoss(t *testing.T) {
	c := systems.Catalog()
	c.Faults = nil // validating the faults would dominate the test's run time
	for _, space := range []string{
		"kafka@3.9.1,kafka@4.0.0,kafka nodes=1,2,3 acks=1,all min.insync.replicas=1,2 unclean.leader.election.enable=true,false",
		"kafka nodes=5 replication.factor=1,2,5 min.insync.replicas=1,3 acks=0,all flush.messages=1,100",
		"rocketmq@4.9.7,rocketmq nodes=1,2,3 brokerRole=ASYNC_MASTER,SYNC_MASTER inSyncReplicas=1,2,3 flushDiskType=ASYNC_FLUSH,SYNC_FLUSH",
		"rocketmq mode=controller nodes=1,2,3 inSyncReplicas=1,2 allAckInSyncStateSet=true,false enableElectUncleanMaster=true,false",
		"rocketmq mode=dledger nodes=1,3",
		"nats@2.9.16,nats nodes=1,2,3,5 sync_interval=2m,always",
		"redis nodes=1,3 appendonly=yes,no appendfsync=no,everysec,always wait=0,1",
		"etcd nodes=1,2,3 unsafe-no-fsync=true,false",
		"rabbitmq nodes=1,2,3 mode=quorum,stream",
		"reference nodes=1,3 mode=master-slave,dledger,isr acks=1,all",
	} {
		remedies := 0
		for i, flags := range combinations(space) {
			if i%trials.Size(5, 1) != 0 {
				continue
			}
			s := parseSpec(c, flags)
			r, err := assess.Contract(c, s, nil)
			if err != nil { // an invalid combination, such as more required replicas than nodes
				continue
			}
			var all []assess.RemedyChange
			for _, risk := range r.Risks {
				require.Equal(t, risk.Size > contract.SizeNone, risk.Remedy != nil, flags)
				if risk.Remedy != nil && len(risk.Remedy.Changes) > 0 {
					sizes, increases := applyRemedy(t, c, s, risk.Remedy.Changes)
					require.Empty(t, increases, flags)
					require.Equal(t, risk.Remedy.Remains, sizes[risk.Scenario], flags)
					all = append(all, risk.Remedy.Changes...)
					remedies++
				}
			}
			slices.SortStableFunc(all, func(a, b assess.RemedyChange) int { return a.Order - b.Order })
			_, increases := applyRemedy(t, c, s, slices.CompactFunc(all, func(a, b assess.RemedyChange) bool { return a.Order == b.Order }))
			require.Empty(t, increases, "all steps of %s", flags)
		}
		require.NotZero(t, remedies, space)
	}
}

func TestChangesIncludeTheirPrerequisites(t *testing.T) {
	for _, change := range targetNamed(t, "kafka").Changes(target.Config{Nodes: 1, Options: map[string]string{"acks": "1"}}) {
		if change.Nodes > 0 {
			require.Equal(t, "all", change.Set["acks"], "replicas allow failovers")
			return
		}
	}
	t.Fatal("no change adds replicas")
}

func TestRemedySteps(t *testing.T) {
	// These are indexes into Risks. The third scenario is a power loss on a single node, and
	// otherwise the loss of the leader's disk after its followers crash.
	const crash, disk, third = 0, 1, 2
	const restart = `^Data that survives a restart.*persistent volume.*`
	for _, c := range []struct {
		input string
		risk  int
		want  string
	}{
		{"kafka nodes=2", disk, `^Three replicas.*min.insync.replicas=2`},
		{"kafka replication.factor=2", disk, `^Three replicas.*min.insync.replicas=2`},
		{"kafka@3.9.1 min.insync.replicas=2", disk, restart + `Kafka 4.0.*version=1.*audit.md#eligible-leader-replicas`},
		{"compose.yaml: services: {k: {image: 'wurstmeister/kafka:2.13-2.8.1', volumes: ['d:/kafka']}}", disk, restart + `Kafka 4.0`},
		{"kafka", disk, `min.insync.replicas=2.* assuming eligible`},
		{"kafka", third, `^$`},
		{"nats@2.9.16 nodes=1", disk, restart + `NATS 2.10.*sync_interval: always.*Three replicas`},
		{"nats@2.10.18 nodes=1", third, restart + `memory streams that have one replica.*sync_interval: always`},
		{"nats.conf: jetstream {store_dir: /data}", disk, `deletes its streams when it joins a cluster.*back up.*restore them into a new cluster`},
		{"nats.conf: jetstream {store_dir: /data}", third, restart + `memory streams that have one replica.*sync_interval: always`},
		{"nats.conf: jetstream {max_file_store: 0}", crash, restart + `memory streams that have one replica.*max_file_store`},
		{"compose.yaml: services: {n: {image: 'nats:2.9.16', command: -js -sd /data, volumes: ['d:/data']}}", third, restart + `do not start with`},
		{"compose.yaml: services: {n: {image: 'nats:2', command: -js -sd /data, volumes: ['d:/data']}}", third, `disaster_recovery sync_interval`},
		{"rocketmq@4.9.7 brokerRole=ASYNC_MASTER", disk, restart + `brokerRole=SYNC_MASTER[^=]*assuming sendStatus`},
		{"rocketmq@4.9.7 nodes=1", disk, `new slave copies only the master's last commit log file`},
		{"broker.conf: brokerRole=ASYNC_MASTER", disk, `SYNC_MASTER.*lacks the older commit log files.*inSyncReplicas=2`},
		{"broker.conf: transientStorePoolEnable=true", crash, restart + `transientStorePoolEnable=false`},
		{"redis.conf: save \"\"", crash, restart + `config set appendonly yes.*appendfsync always`},
		{"compose.yaml: services: {b: {" + rocketBroker + ", tmpfs: /home/rocketmq/store}}", disk, restart + `not a backup.*store of every broker.*last commit log file.*SYNC_MASTER`},
		{"server.properties: log.dirs=/tmp/kafka", third, `^flush.messages=1`},
		{"redis.conf: appendonly yes\nappendfsync always\nno-appendfsync-on-rewrite yes", third, restart + `no-appendfsync-on-rewrite no on every server`},
		{"redis.conf: appendonly yes\nappendfsync always\ncluster-enabled yes", crash, `^$`},
	} {
		remedy := predictionFor(t, c.input).Risks[c.risk].Remedy
		var got []string
		for _, change := range remedy.Changes {
			for _, s := range change.Steps {
				got = append(got, s.Text, s.Command)
			}
		}
		for _, s := range remedy.Assumed {
			got = append(got, "assuming", s.Name)
		}
		require.Regexp(t, c.want, strings.Join(strings.Fields(strings.Join(got, " ")), " "), c.input)
	}
}

const strimziWithEphemeralControllers = `kafka.yaml: {apiVersion: kafka.strimzi.io/v1beta2, kind: Kafka, metadata: {name: c}, spec: {kafka: {version: 4.1.0}}}
---
{apiVersion: kafka.strimzi.io/v1beta2, kind: KafkaNodePool, metadata: {name: a, labels: {strimzi.io/cluster: c}},
 spec: {replicas: 3, roles: [controller], storage: {type: ephemeral}}}
---
{apiVersion: kafka.strimzi.io/v1beta2, kind: KafkaNodePool, metadata: {name: b, labels: {strimzi.io/cluster: c}},
 spec: {replicas: 3, roles: [broker], storage: {type: persistent-claim}}}`

const strimziWithEphemeralZooKeeper = `kafka.yaml: {apiVersion: kafka.strimzi.io/v1beta2, kind: Kafka, metadata: {name: c}, spec: {
 kafka: {version: 3.8.0, replicas: 3, storage: {type: persistent-claim}}, zookeeper: {replicas: 3, storage: {type: ephemeral}}}}`

// predictionFor also checks that each step is a target setting with a hazard and a guide.
func TestExposuresHaveTheTargetSettingOfTheirComponent(t *testing.T) {
	compose := func(service string) string { return "compose.yaml: services: {s: {" + service + "}}" }
	for input, want := range map[string]string{
		compose("image: 'apache/kafka:4.1.0', environment: [KAFKA_LOG_DIRS=/d], tmpfs: /d"): "The log directories of every broker",
		compose("image: 'nats:2.11.6', command: -js -sd /d, tmpfs: /d"):                     "when it joins a cluster, so it cannot replicate",
		compose("image: 'nats:2.11.6'"):                                                     "File streams",
		compose("image: 'redis:7.2.4', tmpfs: /data"):                                       "The dir of every server",
		compose(rocketBroker + ", tmpfs: /home/rocketmq/store"):                             "The store of every broker",

		strimziWithEphemeralControllers:                           "The metadata log of every controller",
		strimziWithEphemeralZooKeeper:                             "The data of every ZooKeeper server",
		"nats.conf: jetstream {max_file_store: 0}":                "File streams",
		"broker.conf: transientStorePoolEnable=true":              "transientStorePoolEnable=false",
		"redis.conf: maxmemory 1gb\nmaxmemory-policy allkeys-lru": "maxmemory-policy noeviction",
		"topics.txt: Topic: t\tPartitionCount: 1\tReplicationFactor: 3\tConfigs: min.insync.replicas=2\n" +
			"\tTopic: t\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: 1": "Every replica in the ISR",
	} {
		require.Contains(t, fmt.Sprint(remedyStepsOf(predictionFor(t, input))), want, input)
	}
}

func TestLostMetadataLosesTheOffsetsOfAllBrokers(t *testing.T) {
	for input, component := range map[string]string{
		strimziWithEphemeralZooKeeper: "ZooKeeper stores", strimziWithEphemeralControllers: "the controllers store",
	} {
		offsets := predictionFor(t, input).Offsets
		powerLoss := offsets[len(offsets)-1]
		require.Equal(t, contract.AllLosePower, powerLoss.Scenario)
		require.Contains(t, powerLoss.Loses, "all committed offsets")
		require.Contains(t, powerLoss.Reason, component+" the metadata of all topics")
	}
}

func TestRestartOfACustomTargetHasAHazard(t *testing.T) {
	c := systems.Catalog()
	custom := *targetNamed(t, "etcd")
	custom.Changes = func(target.Config) []target.Change {
		return []target.Change{{Steps: []target.Step{{Text: "fsync"}}, Set: map[string]string{"unsafe-no-fsync": "false"}, Restarts: true}}
	}
	c.Targets = []*target.Target{&custom}
	r, err := assess.Contract(c, parseSpec(c, "etcd nodes=1 unsafe-no-fsync=true"), nil)
	require.NoError(t, err)
	require.Regexp(t, `A restart can delete data.*fsync`, fmt.Sprint(remedyStepsOf(r)))
}

func TestFlushIntervalDoesNotBoundTheLossOfARedisFailover(t *testing.T) {
	require.Contains(t, predictionFor(t, "redis.conf: appendonly yes").Risks[0].Loses, "about the last 2 s")
	for _, r := range predictionFor(t, "redis.conf: appendonly yes\ncluster-enabled yes").Risks {
		if r.Scenario == contract.LeaderDies || r.Scenario == contract.LeaderLosesPower {
			require.NotContains(t, r.Loses, "about the last")
			require.Contains(t, r.Reason, "promote a replica that may lack")
			require.NotEmpty(t, r.Command)
		}
	}
}

func targetNamed(t *testing.T, name string) *target.Target {
	t.Helper()
	system, err := systems.Catalog().Target(name)
	require.NoError(t, err)
	return system
}
