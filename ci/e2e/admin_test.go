package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
)

// TestSaramaAdmin uses sarama's admin client to create a topic, alter its configs, reassign its
// partitions, elect the preferred leader and delete the topic. It verifies the result of each step.
func TestSaramaAdmin(t *testing.T) {
	c := startCluster(t, 3, "isr", "preset: vendor")
	admin, err := sarama.NewClusterAdmin(c.brokers, saramaConfig())
	require.NoError(t, err)
	defer func() { require.NoError(t, admin.Close()) }()
	const topic = "administered"
	ptr := func(s string) *string { return &s }
	require.NoError(t, admin.CreateTopic(topic, &sarama.TopicDetail{
		NumPartitions: 2, ReplicationFactor: 2,
		ConfigEntries: map[string]*string{"min.insync.replicas": ptr("2"), "flush.messages": ptr("1"), "cleanup.policy": ptr("delete")},
	}, false))
	require.ErrorIs(t, admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1}, false), sarama.ErrTopicAlreadyExists)
	compacted := &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1, ConfigEntries: map[string]*string{"cleanup.policy": ptr("compact")}}
	require.NoError(t, admin.CreateTopic("compacted", compacted, true))
	compacted.ConfigEntries["cleanup.policy"] = ptr("squeeze")
	require.ErrorIs(t, admin.CreateTopic("compacted", compacted, false), sarama.ErrInvalidConfig)

	firstPartition := func() *sarama.PartitionMetadata { return describeFirstPartition(admin, topic) }
	require.Len(t, firstPartition().Replicas, 2)
	require.Eventually(t, func() bool { return len(firstPartition().Isr) == 2 }, 30*time.Second, 20*time.Millisecond)

	// The client may query any broker, and as in Kafka, a change reaches the brokers at different
	// times.
	requireConfigs := func(want map[string]string) {
		t.Helper()
		require.Eventually(t, func() bool {
			resources := []*sarama.ConfigResource{{Type: sarama.TopicResource, Name: topic}}
			described, err := admin.DescribeConfigs(resources, sarama.DescribeConfigsOptions{})
			if err != nil || len(described) != 1 {
				return false
			}
			matched := 0
			for _, e := range described[0].Configs {
				if v, wanted := want[e.Name]; wanted && v == e.Value {
					matched++
				}
			}
			return matched == len(want)
		}, 10*time.Second, 10*time.Millisecond, "%v", want)
	}
	requireConfigs(map[string]string{"min.insync.replicas": "2", "flush.messages": "1", "cleanup.policy": "delete", "retention.ms": "-1"})
	alter := func(entries map[string]sarama.IncrementalAlterConfigsEntry) error {
		return admin.IncrementalAlterConfig(sarama.TopicResource, topic, entries, false)
	}
	require.NoError(t, alter(map[string]sarama.IncrementalAlterConfigsEntry{
		"flush.messages": {Operation: sarama.IncrementalAlterConfigsOperationDelete},
		"retention.ms":   {Operation: sarama.IncrementalAlterConfigsOperationSet, Value: ptr("3600000")},
	}))
	require.Error(t, alter(map[string]sarama.IncrementalAlterConfigsEntry{"flush.messages": {Value: ptr("0")}}))
	requireConfigs(map[string]string{"min.insync.replicas": "2", "flush.messages": "9223372036854775807", "retention.ms": "3600000"})
	require.NoError(t, admin.AlterConfig(sarama.TopicResource, topic, map[string]*string{"min.insync.replicas": ptr("1")}, false))
	requireConfigs(map[string]string{"min.insync.replicas": "1", "retention.ms": "-1"})

	require.Eventually(t, func() bool { // fails until all brokers have registered
		return admin.AlterPartitionReassignments(topic, [][]int32{{3, 1}, {1, 2}}) == nil
	}, 10*time.Second, 20*time.Millisecond)
	require.Eventually(t, func() bool {
		reassignments, err := admin.ListPartitionReassignments(topic, []int32{0, 1})
		return err == nil && len(reassignments[topic]) == 0 && slices.Equal(firstPartition().Replicas, []int32{3, 1}) && len(firstPartition().Isr) == 2
	}, 30*time.Second, 50*time.Millisecond)

	require.Eventually(t, func() bool { // the node may not know yet that it is in the ISR
		_, err := c.runAssay("admin", "transfer", "--config", c.nodes[0].Config(), "--node", "1")
		return err == nil && firstPartition().Leader == 1
	}, 10*time.Second, 20*time.Millisecond)
	elected, err := admin.ElectLeaders(sarama.PreferredElection, map[string][]int32{topic: {0}})
	require.NoError(t, err)
	require.Equal(t, sarama.ErrNoError, elected[topic][0].ErrorCode)
	require.Eventually(t, func() bool { return firstPartition().Leader == 3 }, 10*time.Second, 20*time.Millisecond)

	require.NoError(t, admin.DeleteTopic(topic))
	require.Eventually(t, func() bool {
		topics, err := admin.ListTopics()
		return err == nil && len(topics) == 0
	}, 10*time.Second, 20*time.Millisecond)
}

func saramaConfig() *sarama.Config {
	cfg := sarama.NewConfig()
	cfg.Version = sarama.V2_8_0_0
	cfg.Metadata.Retry.Max = 100
	return cfg
}

// describeFirstPartition returns the metadata of partition 0 of a two-partition topic. The result
// is empty unless the response includes both partitions.
func describeFirstPartition(admin sarama.ClusterAdmin, topic string) *sarama.PartitionMetadata {
	described, err := admin.DescribeTopics([]string{topic})
	if err == nil && len(described[0].Partitions) == 2 {
		for _, p := range described[0].Partitions {
			if p.ID == 0 {
				return p
			}
		}
	}
	return &sarama.PartitionMetadata{}
}
