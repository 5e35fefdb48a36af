package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafka is the mode of a cluster that is Apache Kafka itself, to see what clients do there.
const kafka = "kafka"

// kafkaSettings make a small Kafka that notices a dead node after six seconds. Three JVMs on a busy
// machine need that long to be heard. The arguments are how many replicas there are, and in sync.
const kafkaSettings = `process.roles=broker,controller
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
broker.session.timeout.ms=6000
broker.heartbeat.interval.ms=1000
default.replication.factor=%[1]d
min.insync.replicas=%[2]d
offsets.topic.replication.factor=%[1]d
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=%[2]d
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
group.initial.rebalance.delay.ms=0
group.consumer.migration.policy=disabled
group.consumer.min.heartbeat.interval.ms=500
group.consumer.heartbeat.interval.ms=500
group.consumer.max.session.timeout.ms=900000
group.consumer.session.timeout.ms=900000
log.cleaner.dedupe.buffer.size=4194304
`

// groupOptions are those of the settings above that the broker needs too. All groups have the same
// coordinator, members of KIP-848 learn of a change soon, and a slow machine ends no session.
const groupOptions = `offsets.topic.num.partitions: "1", group.initial.rebalance.delay.ms: "0", ` +
	`group.consumer.heartbeat.interval.ms: "500", group.consumer.session.timeout.ms: "900000"`

// startKafka starts n nodes of Kafka, each a broker and a controller.
func startKafka(t *testing.T, jars string, n int) *processes {
	t.Helper()
	free := freeAddresses(t, 2*n)
	c := &processes{t: t, mode: kafka, kafka: free[:n], peers: free[n:], procs: make([]*exec.Cmd, n)}
	var voters []string
	for i, peer := range c.peers {
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, peer))
	}
	dir := t.TempDir()
	for i := range n {
		data := filepath.Join(dir, fmt.Sprintf("data%d", i+1))
		require.NoError(t, os.Mkdir(data, 0o755))
		id := fmt.Sprintf("version=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\nnode.id=%d\n", i+1)
		require.NoError(t, os.WriteFile(filepath.Join(data, "meta.properties"), []byte(id), 0o644))
		own := fmt.Sprintf("node.id=%d\ncontroller.quorum.voters=%s\nlisteners=PLAINTEXT://%s,CONTROLLER://%s\nlog.dirs=%s\n",
			i+1, strings.Join(voters, ","), c.kafka[i], c.peers[i], data)
		file := filepath.Join(dir, fmt.Sprintf("n%d.properties", i+1))
		require.NoError(t, os.WriteFile(file, []byte(fmt.Sprintf(kafkaSettings, n, min(n, 2))+own), 0o644))
		c.commands = append(c.commands, append(slices.Clone(jvm), filepath.Join(jars, "*"), "kafka.Kafka", file))
	}
	for i := range n {
		c.launch(i)
	}
	for i := range n {
		c.listens(i)
	}
	c.enableKIP848()
	return c
}

// enableKIP848 does what kafka-storage would have done, which takes a JVM for each node.
func (c *processes) enableKIP848() {
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.kafka...))
	require.NoError(c.t, err)
	defer cl.Close()
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "group.version", MaxVersionLevel: 1, UpgradeType: 1}}
	require.True(c.t, until(2*soon, func() bool {
		resp, err := req.RequestWith(within(c.t, soon), cl)
		return err == nil && resp.ErrorCode == 0
	}), "no group.version")
}
