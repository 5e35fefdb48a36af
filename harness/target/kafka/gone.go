// The evidence that a cluster has lost a topic.

package kafka

import (
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
)

var _, _ harness.TopicTracker = (*operator)(nil), compatible{}

// RecreatedTopics implements harness.TopicTracker.
func (o *operator) RecreatedTopics() []harness.Topic { return o.config.Topics.Recreated() }

// RecreatedTopics implements harness.TopicTracker.
func (c compatible) RecreatedTopics() []harness.Topic { return c.admin.RecreatedTopics() }

// lostPartitions returns target.View.Missing and Replaced for a topic that had the given id. A
// partition is in both if the new topic is too small to have it, as after automatic creation.
func (v *view) lostPartitions(topic harness.Topic, id uuid.UUID) (missing, replaced []int32) {
	isMissing, isReplaced := v.topicMissing(topic.Name), v.topicReplaced(topic.Name, id)
	for part := range int32(topic.Partitions) {
		tooSmall := func(t kmsg.MetadataResponseTopic) bool { return len(t.Partitions) <= int(part) }
		if isMissing || isReplaced && v.agreeOn(topic.Name, tooSmall) {
			missing = append(missing, part)
		}
		if isReplaced {
			replaced = append(replaced, part)
		}
	}
	return missing, replaced
}

// topicMissing reports whether the brokers agree that a topic does not exist.
func (v *view) topicMissing(name string) bool {
	return v.agreeOn(name, func(t kmsg.MetadataResponseTopic) bool {
		return t.ErrorCode == kerr.UnknownTopicOrPartition.Code
	})
}

// topicReplaced reports whether the brokers agree that a topic no longer has the given id.
func (v *view) topicReplaced(name string, id uuid.UUID) bool {
	return id != uuid.Nil && v.agreeOn(name, func(t kmsg.MetadataResponseTopic) bool {
		return t.ErrorCode == 0 && t.TopicID != uuid.Nil && t.TopicID != id
	})
}

// topicDisputed reports whether any broker fails to confirm the topic with the given id.
func (v *view) topicDisputed(name string, id uuid.UUID) bool {
	confirms := func(t kmsg.MetadataResponseTopic) bool {
		return t.Topic != nil && *t.Topic == name && t.ErrorCode == 0 && (id == uuid.Nil || t.TopicID == id)
	}
	for _, m := range v.brokers {
		if !slices.ContainsFunc(m.Topics, confirms) {
			return true
		}
	}
	return false
}

// agreeOn reports whether every broker's metadata of a topic matches. The brokers that responded
// must be exactly those that each of them lists: a starting or isolated broker has stale metadata.
func (v *view) agreeOn(name string, match func(kmsg.MetadataResponseTopic) bool) bool {
	matches := func(t kmsg.MetadataResponseTopic) bool { return t.Topic != nil && *t.Topic == name && match(t) }
	silent := func(b kmsg.MetadataResponseBroker) bool { return v.brokers[kafkaclient.NodeName(b.NodeID)] == nil }
	for _, m := range v.brokers {
		if !slices.ContainsFunc(m.Topics, matches) || len(m.Brokers) != len(v.brokers) || slices.ContainsFunc(m.Brokers, silent) {
			return false
		}
	}
	return len(v.brokers) > 0
}
