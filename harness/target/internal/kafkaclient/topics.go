package kafkaclient

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/assay-project/assay/harness"
)

// Topics has the topics of a run, for all clients and the operator of a cluster. A topic that is
// deleted and created again has new partition numbers in the run, and another id in the brokers.
// The zero value is ready. Set its fields before the first use.
// It may be used by several goroutines.
type Topics struct {
	// Rename returns the name under which brokers know a life of a topic. nil: its own.
	Rename func(harness.Topic) string
	// Replicas is the replication factor of new topics. 0: the brokers' default.
	Replicas int16
	// Configs are the settings of new topics.
	Configs map[string]string
	// Group names the consumer group, which then consumes the first topic. Empty: see group.
	Group string

	grown atomic.Int32 // the most partitions that were asked for the oldest topic

	mu     sync.Mutex // guards the rest; held for its access only
	lives  []*life    // in the order in which they began
	txnIDs []string   // in the order of their last initialization
}

// life is one life of a topic.
type life struct {
	harness.Topic
	ended bool // somebody has asked for it to be deleted
	// ids are those under which brokers know it, the latest last. An operator who makes a topic again
	// that was lost with its disks gives it another id, and not another life.
	ids []uuid.UUID
}

// Name returns the name under which brokers know a life of a topic.
func (t *Topics) Name(topic harness.Topic) string {
	if t.Rename == nil {
		return topic.Name
	}
	return t.Rename(topic)
}

// after is the number after that of the topic's last partition.
func after(t harness.Topic) int32 { return t.First + int32(t.Partitions) }

// begin notes a life that begins now, or has begun. What clients learn of the topic's name from now
// on is about this life.
func (t *Topics) begin(topic harness.Topic) error {
	if topic.Name == "" || topic.First < 0 || topic.Partitions < 1 {
		return fmt.Errorf("a topic needs a name and partitions, not %+v", topic)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.lives {
		if l.Topic == topic {
			return nil
		}
		if topic.First < after(l.Topic) && l.First < after(topic) {
			return fmt.Errorf("topic %s needs partitions %d to %d, which overlap those of topic %s",
				topic.Name, topic.First, after(topic)-1, l.Name)
		}
	}
	t.lives = append(t.lives, &life{Topic: topic})
	return nil
}

// end notes that somebody asks for the topic to be deleted.
func (t *Topics) end(topic harness.Topic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.lives {
		l.ended = l.ended || l.Topic == topic
	}
}

// present is the latest life of a name; nil for none. The caller holds the lock.
func (t *Topics) present(name string) *life {
	for _, l := range slices.Backward(t.lives) {
		if l.Name == name {
			return l
		}
	}
	return nil
}

// of returns the life to which a partition belongs, with the ids that are known.
func (t *Topics) of(part int32) (topic harness.Topic, ids []uuid.UUID, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range slices.Backward(t.lives) {
		if part >= l.First && part < after(l.Topic) {
			return l.Topic, slices.Clone(l.ids), true
		}
	}
	return harness.Topic{}, nil, false
}

// latest says whether a partition belongs to the latest life of its topic.
func (t *Topics) latest(part int32) bool {
	topic, _, ok := t.of(part)
	t.mu.Lock()
	defer t.mu.Unlock()
	return ok && t.present(topic.Name).Topic == topic
}

// remade says whether brokers have known an earlier life of a partition's topic by the same name.
func (t *Topics) remade(part int32) bool {
	topic, _, _ := t.of(part)
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.lives, func(l *life) bool { return l.First < topic.First && t.Name(l.Topic) == t.Name(topic) })
}

// learn says whether an id, under which a broker knows a topic of that name, is one of this life.
// An id that nobody has seen yet belongs to the latest life, unless somebody has asked for that to
// be deleted: then a late request has made the topic again, for whoever creates it next.
func (t *Topics) learn(topic harness.Topic, id uuid.UUID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.lives {
		if slices.Contains(l.ids, id) {
			return l.Topic == topic
		}
	}
	l := t.present(topic.Name)
	if l == nil || l.ended || l.Topic != topic {
		return false
	}
	l.ids = append(l.ids, id)
	return true
}

// Number returns the number within the run of a partition that a broker names.
func (t *Topics) Number(id uuid.UUID, partition int32) (int32, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.lives {
		if slices.Contains(l.ids, id) && int(partition) < l.Partitions {
			return l.First + partition, true
		}
	}
	return 0, false
}

// Living returns the topics that should be there: the latest life of each name, unless somebody has
// asked for it to be deleted.
func (t *Topics) Living() []harness.Topic { return t.newest(false) }

// newest returns the latest life of each name. With ended, it also returns one whose deletion was
// asked for: that may have failed.
func (t *Topics) newest(ended bool) (all []harness.Topic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.lives {
		if (ended || !l.ended) && t.present(l.Name) == l {
			all = append(all, l.Topic)
		}
	}
	return all
}

// Names returns the names of all topics, as brokers know them, the oldest first.
func (t *Topics) Names() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []string
	for _, l := range t.lives {
		if name := t.Name(l.Topic); !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}

// Recreated returns the topics that brokers have known under more than one id.
func (t *Topics) Recreated() (all []harness.Topic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.lives {
		ids := len(l.ids)
		if slices.Contains(l.ids, uuid.Nil) { // from a response without ids
			ids--
		}
		if ids > 1 {
			all = append(all, l.Topic)
		}
	}
	return all
}
