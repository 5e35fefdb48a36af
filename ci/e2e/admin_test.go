package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
)

// TestSaramaAdmin: sarama's admin client makes a topic where it wants it, changes its settings,
// moves it, has leaders elected and deletes it, and is told what has become of that.
func TestSaramaAdmin(t *testing.T) {
	c := startProcesses(t, 3, "isr", "")
	admin, err := sarama.NewClusterAdmin(c.kafka, saramaConfig())
	require.NoError(t, err)
	defer func() { require.NoError(t, admin.Close()) }()
	const topic = "administered"
	text := func(s string) *string { return &s }
	require.NoError(t, admin.CreateTopic(topic, &sarama.TopicDetail{
		NumPartitions: 2, ReplicationFactor: 2,
		ConfigEntries: map[string]*string{"min.insync.replicas": text("2"), "flush.messages": text("1"), "cleanup.policy": text("delete")},
	}, false))
	require.ErrorIs(t, admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1}, false), sarama.ErrTopicAlreadyExists)
	compacted := &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1, ConfigEntries: map[string]*string{"cleanup.policy": text("compact")}}
	require.NoError(t, admin.CreateTopic("compacted", compacted, true))
	compacted.ConfigEntries["cleanup.policy"] = text("squeeze")
	require.ErrorIs(t, admin.CreateTopic("compacted", compacted, false), sarama.ErrInvalidConfig)

	first := func() *sarama.PartitionMetadata { return firstOf(admin, topic) }
	require.Len(t, first().Replicas, 2)
	require.Eventually(t, func() bool { return len(first().Isr) == 2 }, 30*time.Second, 20*time.Millisecond)

	// It asks any broker, as in Kafka, and one may hear later of a change than another.
	shows := func(want map[string]string) {
		t.Helper()
		require.Eventually(t, func() bool {
			about := []*sarama.ConfigResource{{Type: sarama.TopicResource, Name: topic}}
			described, err := admin.DescribeConfigs(about, sarama.DescribeConfigsOptions{})
			if err != nil || len(described) != 1 {
				return false
			}
			same := 0
			for _, e := range described[0].Configs {
				if v, asked := want[e.Name]; asked && v == e.Value {
					same++
				}
			}
			return same == len(want)
		}, 10*time.Second, 10*time.Millisecond, "%v", want)
	}
	shows(map[string]string{"min.insync.replicas": "2", "flush.messages": "1", "cleanup.policy": "delete", "retention.ms": "-1"})
	alter := func(entries map[string]sarama.IncrementalAlterConfigsEntry) error {
		return admin.IncrementalAlterConfig(sarama.TopicResource, topic, entries, false)
	}
	require.NoError(t, alter(map[string]sarama.IncrementalAlterConfigsEntry{
		"flush.messages": {Operation: sarama.IncrementalAlterConfigsOperationDelete},
		"retention.ms":   {Operation: sarama.IncrementalAlterConfigsOperationSet, Value: text("3600000")},
	}))
	require.Error(t, alter(map[string]sarama.IncrementalAlterConfigsEntry{"flush.messages": {Value: text("0")}}))
	shows(map[string]string{"min.insync.replicas": "2", "flush.messages": "9223372036854775807", "retention.ms": "3600000"})
	require.NoError(t, admin.AlterConfig(sarama.TopicResource, topic, map[string]*string{"min.insync.replicas": text("1")}, false))
	shows(map[string]string{"min.insync.replicas": "1", "retention.ms": "-1"})

	require.Eventually(t, func() bool { // every broker has to have registered
		return admin.AlterPartitionReassignments(topic, [][]int32{{3, 1}, {1, 2}}) == nil
	}, 10*time.Second, 20*time.Millisecond)
	require.Eventually(t, func() bool {
		moving, err := admin.ListPartitionReassignments(topic, []int32{0, 1})
		return err == nil && len(moving[topic]) == 0 && slices.Equal(first().Replicas, []int32{3, 1}) && len(first().Isr) == 2
	}, 30*time.Second, 50*time.Millisecond)

	require.Eventually(t, func() bool { // it may not have heard yet that it is in sync
		_, err := c.run("admin", "transfer", "--config", c.nodes[0].Config(), "--node", "1")
		return err == nil && first().Leader == 1
	}, 10*time.Second, 20*time.Millisecond)
	elected, err := admin.ElectLeaders(sarama.PreferredElection, map[string][]int32{topic: {0}})
	require.NoError(t, err)
	require.Equal(t, sarama.ErrNoError, elected[topic][0].ErrorCode)
	require.Eventually(t, func() bool { return first().Leader == 3 }, 10*time.Second, 20*time.Millisecond)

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

// firstOf returns partition 0 of a topic that has two; an empty one if it is not told of both.
func firstOf(admin sarama.ClusterAdmin, topic string) *sarama.PartitionMetadata {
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
