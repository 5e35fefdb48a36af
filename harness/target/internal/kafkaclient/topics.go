package kafkaclient

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
)

// Topics is the registry of a run's topics, shared by a cluster's data and admin clients.
//
// Partitions have run-wide numbers: each topic owns a range that starts at Topic.First. A topic
// that is deleted and recreated is a new incarnation, with a new range and a new topic id.
//
// The zero value is ready to use. Set the fields before the first use. The methods are safe for
// concurrent use.
type Topics struct {
	// Rename returns the broker-side name of a topic incarnation. If it is nil, Topic.Name is used.
	Rename func(harness.Topic) string
	// Replicas is the replication factor of new topics. Zero selects the brokers' default.
	Replicas int16
	// Configs are the settings of new topics.
	Configs map[string]string
	// Group is the id of the consumer group, which then consumes the first topic. If it is empty,
	// consumerGroup derives an id.
	Group string

	requestedPartitions atomic.Int32 // the partition count that Grow requested for the oldest topic
	assignments         assignedTopicIDs

	mu           sync.Mutex     // guards the fields below; never held while blocking
	incarnations []*incarnation // in registration order
	txnIDs       []string       // in the order of their last initialization
}

// incarnation is a topic from its creation to its deletion.
type incarnation struct {
	harness.Topic
	deleteRequested bool
	// ids are the topic ids that brokers have reported, oldest first. If the operator recreates a
	// topic that was lost with its disks, the topic gets a new id but remains the same incarnation.
	ids []uuid.UUID
}

// Name returns the broker-side name of a topic incarnation.
func (t *Topics) Name(topic harness.Topic) string {
	if t.Rename == nil {
		return topic.Name
	}
	return t.Rename(topic)
}

// partitionRangeEnd returns the exclusive end of a topic's range of run-wide partition numbers.
func partitionRangeEnd(t harness.Topic) int32 { return t.First + int32(t.Partitions) }

// register adds an incarnation, unless it is already registered. From then on, new topic ids for
// its name are attributed to it.
func (t *Topics) register(topic harness.Topic) error {
	if topic.Name == "" || topic.First < 0 || topic.Partitions < 1 {
		return fmt.Errorf("a topic needs a name and partitions, not %+v", topic)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, inc := range t.incarnations {
		if inc.Topic == topic {
			return nil
		}
		if topic.First < partitionRangeEnd(inc.Topic) && inc.First < partitionRangeEnd(topic) {
			return fmt.Errorf("topic %s needs partitions %d to %d, which overlap those of topic %s",
				topic.Name, topic.First, partitionRangeEnd(topic)-1, inc.Name)
		}
	}
	t.incarnations = append(t.incarnations, &incarnation{Topic: topic})
	return nil
}

// markDeleteRequested records that a client is about to delete the topic.
func (t *Topics) markDeleteRequested(topic harness.Topic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, inc := range t.incarnations {
		inc.deleteRequested = inc.deleteRequested || inc.Topic == topic
	}
}

// latestIncarnation returns the latest incarnation with the given name, or nil. The caller holds
// t.mu.
func (t *Topics) latestIncarnation(name string) *incarnation {
	for _, inc := range slices.Backward(t.incarnations) {
		if inc.Name == name {
			return inc
		}
	}
	return nil
}

// lookUpPartition returns the incarnation that owns a run-wide partition number, and its known
// topic ids.
func (t *Topics) lookUpPartition(part int32) (topic harness.Topic, ids []uuid.UUID, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, inc := range slices.Backward(t.incarnations) {
		if part >= inc.First && part < partitionRangeEnd(inc.Topic) {
			return inc.Topic, slices.Clone(inc.ids), true
		}
	}
	return harness.Topic{}, nil, false
}

// isLatestIncarnation reports whether a partition belongs to the latest incarnation of its topic.
func (t *Topics) isLatestIncarnation(part int32) bool {
	topic, _, ok := t.lookUpPartition(part)
	t.mu.Lock()
	defer t.mu.Unlock()
	return ok && t.latestIncarnation(topic.Name).Topic == topic
}

// isNameReused reports whether an earlier incarnation of a partition's topic had the same
// broker-side name.
func (t *Topics) isNameReused(part int32) bool {
	topic, _, _ := t.lookUpPartition(part)
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.incarnations, func(inc *incarnation) bool {
		return inc.First < topic.First && t.Name(inc.Topic) == t.Name(topic)
	})
}

// bindID reports whether a topic id from a broker belongs to the given incarnation, and records the
// id if it is new. A new id belongs to the latest incarnation, unless its deletion was requested.
// In that case a delayed request has recreated the topic, and the id is left for the next
// incarnation.
func (t *Topics) bindID(topic harness.Topic, id uuid.UUID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, inc := range t.incarnations {
		if slices.Contains(inc.ids, id) && t.Name(inc.Topic) == t.Name(topic) { // topics without an id share uuid.Nil
			return inc.Topic == topic
		}
	}
	inc := t.latestIncarnation(topic.Name)
	if inc == nil || inc.deleteRequested || inc.Topic != topic {
		return false
	}
	inc.ids = append(inc.ids, id)
	return true
}

// Number converts a topic id and partition index to a run-wide partition number.
func (t *Topics) Number(id uuid.UUID, partition int32) (int32, bool) {
	return t.NumberIn(kmsg.MetadataResponseTopic{TopicID: id}, partition)
}

// NumberIn is like Number, for a topic in a Metadata response. Its name identifies it if it has no id.
func (t *Topics) NumberIn(topic kmsg.MetadataResponseTopic, partition int32) (int32, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, inc := range t.incarnations {
		hasOtherName := topic.Topic != nil && *topic.Topic != t.Name(inc.Topic)
		if slices.Contains(inc.ids, topic.TopicID) && !hasOtherName && int(partition) < inc.Partitions {
			return inc.First + partition, true
		}
	}
	return 0, false
}

// Living returns the topics that should exist: the latest incarnation of each name, unless its
// deletion was requested.
func (t *Topics) Living() []harness.Topic { return t.latestTopics(false) }

// latestTopics returns the latest incarnation of each name. With includeDeleted, it also returns
// those whose deletion was requested, because the deletion may have failed.
func (t *Topics) latestTopics(includeDeleted bool) (all []harness.Topic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, inc := range t.incarnations {
		if (includeDeleted || !inc.deleteRequested) && t.latestIncarnation(inc.Name) == inc {
			all = append(all, inc.Topic)
		}
	}
	return all
}

// Names returns the broker-side names of all topics, oldest first.
func (t *Topics) Names() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []string
	for _, inc := range t.incarnations {
		if name := t.Name(inc.Topic); !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}

// Recreated returns the incarnations for which brokers have reported more than one topic id.
func (t *Topics) Recreated() (all []harness.Topic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, inc := range t.incarnations {
		ids := len(inc.ids)
		if slices.Contains(inc.ids, uuid.Nil) { // from a response without ids
			ids--
		}
		if ids > 1 {
			all = append(all, inc.Topic)
		}
	}
	return all
}
