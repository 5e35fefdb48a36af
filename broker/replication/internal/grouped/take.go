package grouped

import (
	"fmt"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/coded"
	"github.com/assay-project/assay/broker/replication/internal/waiting"
)

// MaxPartitions is the largest number of partitions of all topics together. Each one costs memory
// on every node, and time at every start.
const MaxPartitions = 1 << 16

// take appends what a request needs. A new topic takes the name of an existing one only if replaces
// names that one. The waiter is nil if there is nothing to wait for.
func (s *Topics) take(l Leadership, r Request, replaces uuid.UUID) (Answer, *waiting.Waiter, error) {
	if r.Name == "" || len(r.Name) > partitions.MaxTopicName {
		return Answer{}, nil, coded.Errorf(kerr.InvalidTopicException, "bad topic name (want 1 to %d bytes)", partitions.MaxTopicName)
	}
	old := l.Machine().TopicByName(r.Name)
	switch r.Op {
	case Delete:
		return s.takeDelete(l, old, r)
	case Create:
		return s.takeCreate(l, old, r, replaces)
	case Grow:
		return s.takeGrow(l, old, r)
	case Configure:
		return s.takeConfigure(l, old, r)
	}
	return Answer{}, nil, coded.Errorf(kerr.InvalidRequest, "unknown operation %q on topic %q", r.Op, r.Name)
}

func (s *Topics) takeCreate(l Leadership, old *partitions.Topic, r Request, replaces uuid.UUID) (Answer, *waiting.Waiter, error) {
	id := uuid.Nil
	if r.ID != "" {
		var err error
		if id, err = uuid.Parse(r.ID); err != nil {
			return Answer{}, nil, coded.Errorf(kerr.InvalidRequest, "bad topic id %q: %v", r.ID, err)
		}
	}
	if old != nil && id == old.ID && r.Partitions > old.Partitions && s.Group != 0 { // this group was not told that it has grown
		return s.takeGrow(l, old, r)
	}
	if old != nil && (id == uuid.Nil || id == old.ID || s.Group == 0) { // group 0 decides, so nobody may tell it
		return Answer{ID: old.ID.String(), Partitions: old.Partitions, Configs: old.Configs}, l.Await(old.End), nil
	}
	configs, err := Changed(r.Name, nil, replication.Settings{Set: r.Set})
	if err != nil {
		return Answer{}, nil, err
	}
	if other := l.Machine().Alike(r.Name); id == uuid.Nil && other != nil {
		return Answer{}, nil, coded.Errorf(kerr.InvalidTopicException, "topic %q collides with topic %q (names must differ in more than . and _)", r.Name, other.Name)
	}
	count := r.Partitions
	if count == 0 {
		count = s.Usual
	}
	if count < 1 || count > partitions.MaxPartitions {
		return Answer{}, nil, coded.Errorf(kerr.InvalidPartitions, "bad number of partitions (want 1 to %d)", partitions.MaxPartitions)
	}
	if id == uuid.Nil {
		id = partitions.NewID(s.Rand)
	}
	out := Answer{ID: id.String(), Partitions: count, Created: true, Configs: configs}
	if r.Validate {
		return out, nil, nil
	}
	if err := roomFor(l.Machine(), count); err != nil {
		return Answer{}, nil, err
	}
	if old != nil && old.ID != replaces {
		return Answer{}, nil, coded.TimedOut(fmt.Sprintf("topic %q was created again meanwhile", r.Name))
	}
	if old != nil && !s.empty(old) {
		return Answer{}, nil, coded.TimedOut(fmt.Sprintf("group %d has records of another topic %q, which group 0 does not know: delete the topic and create it again", s.Group, r.Name))
	}
	if old != nil {
		// Group 0 has deleted the topic that had this name, and this group was not told.
		if _, err := l.Append(removal(old)); err != nil {
			return Answer{}, nil, err
		}
	}
	w, err := l.Append(partitions.TopicPayload{ID: id, Partitions: count, Name: r.Name, Configs: configs})
	return out, w, err
}

func (s *Topics) takeGrow(l Leadership, old *partitions.Topic, r Request) (Answer, *waiting.Waiter, error) {
	switch {
	case old == nil && s.Group == 0:
		return Answer{}, nil, coded.Errorf(kerr.UnknownTopicOrPartition, "unknown topic %q", r.Name)
	case old == nil || r.ID != "" && old.ID.String() != r.ID:
		return Answer{}, nil, coded.TimedOut(fmt.Sprintf("group %d does not have this topic %q; create it again", s.Group, r.Name))
	case r.Partitions < old.Partitions && s.Group == 0:
		return Answer{}, nil, coded.Errorf(kerr.InvalidPartitions, "topic %q already has %d partitions, and cannot have fewer", r.Name, old.Partitions)
	case r.Partitions > partitions.MaxPartitions:
		return Answer{}, nil, coded.Errorf(kerr.InvalidPartitions, "bad number of partitions (want 1 to %d)", partitions.MaxPartitions)
	case r.Partitions <= old.Partitions: // this group was told already; the others may not have been
		return Answer{ID: old.ID.String(), Partitions: old.Partitions, Configs: old.Configs}, l.Await(old.End), nil
	}
	out := Answer{ID: old.ID.String(), Partitions: r.Partitions, Created: true, Configs: old.Configs}
	if r.Validate {
		return out, nil, nil
	}
	if err := roomFor(l.Machine(), r.Partitions-old.Partitions); err != nil {
		return Answer{}, nil, err
	}
	w, err := l.Append(partitions.TopicPayload{Grow: true, ID: old.ID, Partitions: r.Partitions, Name: old.Name})
	return out, w, err
}

func removal(t *partitions.Topic) partitions.TopicPayload {
	return partitions.TopicPayload{Delete: true, ID: t.ID, Partitions: t.Partitions, Name: t.Name}
}

func roomFor(m *partitions.Machine, count int32) error {
	have := int32(0)
	for _, t := range m.Topics() {
		have += t.Partitions
	}
	if have > MaxPartitions-count {
		return coded.Errorf(kerr.InvalidPartitions, "there are already %d partitions, so %d more are too many (want at most %d in all); delete topics", have, count, MaxPartitions)
	}
	return nil
}

func (s *Topics) takeDelete(l Leadership, old *partitions.Topic, r Request) (Answer, *waiting.Waiter, error) {
	if old == nil || r.ID != "" && old.ID.String() != r.ID {
		if s.Group != 0 {
			return Answer{}, nil, nil // this group was told already, or never
		}
		return Answer{}, nil, coded.Errorf(kerr.UnknownTopicOrPartition, "unknown topic %q", r.Name)
	}
	w, err := l.Append(removal(old))
	return Answer{ID: old.ID.String(), Partitions: old.Partitions}, w, err
}
