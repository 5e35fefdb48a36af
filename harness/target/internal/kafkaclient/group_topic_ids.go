package kafkaclient

import (
	"slices"
	"sync"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// assignedTopicIDs remembers the topic ID under which each KIP-848 member received its partitions.
// A topic that is lost and created again has several IDs, and a coordinator takes a partition that is
// reported under another one as revoked. A member outlives its clients, so they share this value.
type assignedTopicIDs struct {
	mu  sync.Mutex
	ids map[memberPartition]uuid.UUID
}

type memberPartition struct {
	member string
	index  int32
}

// record keeps the IDs of earlier assignments too: a member owns a partition until it has revoked it.
func (a *assignedTopicIDs) record(member string, assignment *kmsg.ConsumerGroupHeartbeatResponseAssignment) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ids == nil {
		a.ids = make(map[memberPartition]uuid.UUID)
	}
	for _, t := range assignment.Topics {
		for _, index := range t.Partitions {
			a.ids[memberPartition{member, index}] = t.TopicID
		}
	}
}

// ownedTopics lists a member's partitions for a heartbeat.
func (a *assignedTopicIDs) ownedTopics(member string, indexes []int32) (topics []kmsg.ConsumerGroupHeartbeatRequestTopic) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, index := range indexes {
		id := a.ids[memberPartition{member, index}]
		i := slices.IndexFunc(topics, func(t kmsg.ConsumerGroupHeartbeatRequestTopic) bool { return t.TopicID == id })
		if i < 0 {
			i = len(topics)
			topics = append(topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: id})
		}
		topics[i].Partitions = append(topics[i].Partitions, index)
	}
	return topics
}
