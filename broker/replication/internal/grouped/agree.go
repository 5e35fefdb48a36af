package grouped

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"maps"
	"slices"

	"github.com/google/uuid"

	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/coded"
)

// AgreeGap is the time between two calls of Agreement.Look. A change of a topic that is under way
// reaches all groups within it.
const AgreeGap = 5e9

// maxListed bounds one answer to List, so that it fits into a message.
const maxListed = 1000

// Listed is a topic in the answer to List.
type Listed struct {
	ID         string            `json:"id"`
	Name       string            `json:"name"`
	Partitions int32             `json:"partitions"`
	Configs    map[string]string `json:"configs,omitempty"`
}

// Agreement makes a group's topics the same as those of group 0 again. They differ after one
// of them has lost the end of its log, or after a request that reached only some groups. Only the
// leader of a group other than 0 does anything. One goroutine uses it.
type Agreement struct {
	Topics *Topics
	Logger *slog.Logger
	odd    map[uuid.UUID]int // topics that differed at the last check, and for how many checks in a row
}

// sayAgain is the number of checks after which a lasting conflict is logged again.
const sayAgain = 60

// Look compares the topics, and repairs those that differed at the previous call too.
//
//   - A topic that this group lacks is created here.
//   - A topic that group 0 lacks is created there again if this group has records of it.
//     Otherwise it is deleted here: then it is gone everywhere, and can be created again.
//   - Two topics of one name stay if this group has records of its own one. An operator decides.
func (a *Agreement) Look(ctx context.Context) error {
	s := a.Topics
	before := a.odd
	a.odd = nil
	own, leading := s.Log.Machine()
	if s.Group == 0 || !leading {
		return nil
	}
	there, same, err := s.list(ctx, own)
	if err != nil || same {
		return err
	}
	// A delete reaches group 0 last. So if this node still leads, a topic that somebody deleted
	// there was deleted here first.
	if !s.leads(ctx) {
		return nil
	}
	own, _ = s.Log.Machine()
	a.odd = make(map[uuid.UUID]int)
	var errs []error
	settled := func(id uuid.UUID) bool {
		a.odd[id] = before[id] + 1
		return before[id] > 0
	}
	names := make(map[string]bool, len(there))
	for _, t := range there {
		names[t.Name] = true
		if id, err := uuid.Parse(t.ID); err == nil && !t.equals(own.TopicByID(id)) && settled(id) {
			errs = append(errs, a.take(ctx, own, t))
		}
	}
	for _, t := range own.Topics() {
		if !names[t.Name] && settled(t.ID) {
			errs = append(errs, a.restore(ctx, t))
		}
	}
	return errors.Join(errs...)
}

// take makes a topic match group 0, which may have forgotten that the topic has grown.
func (a *Agreement) take(ctx context.Context, own *partitions.Machine, t Listed) error {
	s := a.Topics
	old := own.TopicByName(t.Name)
	switch same := old != nil && old.ID.String() == t.ID; {
	case same && old.Partitions > t.Partitions:
		_, err := s.GrowTopic(ctx, replication.TopicSpec{Name: t.Name, Partitions: old.Partitions})
		return err
	case old != nil && !same && !s.empty(old):
		if a.odd[uuid.MustParse(t.ID)]%sayAgain == 2 {
			a.Logger.Error("group 0 has a different topic with this name, and this group's topic has records: "+
				"delete the topic and recreate it",
				"group", s.Group, "topic", t.Name, "id", old.ID, "id_in_group_0", t.ID)
		}
		return nil
	}
	a.Logger.Warn("adopting a topic from group 0: it is missing or different in this group",
		"group", s.Group, "topic", t.Name, "id", t.ID)
	answer := s.Answer(ctx, Request{Op: Create, Name: t.Name, ID: t.ID, Partitions: t.Partitions, Set: all(t.Configs)})
	if answer.Error == "" && !maps.Equal(answer.Configs, t.Configs) {
		answer = s.Answer(ctx, Request{Op: Configure, Name: t.Name, ID: t.ID, Set: all(t.Configs), Replace: true})
	}
	if answer.Error != "" {
		return errors.New(answer.Error)
	}
	return nil
}

// restore is for a topic that group 0 does not have.
func (a *Agreement) restore(ctx context.Context, t *partitions.Topic) error {
	s := a.Topics
	if !s.empty(t) {
		a.Logger.Warn("restoring a topic that group 0 has lost", "group", s.Group, "topic", t.Name, "id", t.ID)
		_, _, err := s.CreateTopic(ctx, replication.TopicSpec{Name: t.Name, Partitions: t.Partitions, Configs: t.Configs})
		return err
	}
	return s.Log.Lead(ctx, func(l Leadership) error {
		now := l.Machine().TopicByID(t.ID)
		if now == nil || !s.empty(now) {
			return nil
		}
		a.Logger.Warn("deleting a topic that group 0 does not have, and that has no records", "group", s.Group, "topic", t.Name, "id", t.ID)
		_, err := l.Append(removal(now))
		return err
	})
}

// empty says that this group never had a record of a topic.
func (s *Topics) empty(t *partitions.Topic) bool {
	for i := s.Group; i < t.Partitions; i += s.Groups {
		if p := t.Local(i, s.Groups); p != nil && p.LogEnd() > 0 {
			return false
		}
	}
	return true
}

func (l Listed) equals(t *partitions.Topic) bool {
	return t != nil && t.Name == l.Name && t.Partitions == l.Partitions && maps.Equal(t.Configs, l.Configs)
}

// list returns the topics of group 0, or same=true if they equal the machine's.
func (s *Topics) list(ctx context.Context, own *partitions.Machine) (all []Listed, same bool, err error) {
	req := Request{Op: List, ID: digest(own)}
	for {
		a, err := s.ask(ctx, 0, req)
		if err != nil || a.ID == digest(own) {
			return nil, err == nil, err
		}
		all = append(all, a.Topics...)
		if len(a.Topics) < maxListed {
			return all, false, nil
		}
		req.Name = all[len(all)-1].Name
	}
}

// listed answers List with the digest of all topics. If the request has another digest, it adds the
// topics after a name.
func (s *Topics) listed(ctx context.Context, r Request) Answer {
	m, leading := s.Log.Machine()
	out := Answer{ID: digest(m)}
	if leading && out.ID == r.ID {
		return out
	}
	if !leading || !s.leads(ctx) {
		return answerTo(coded.TimedOut(fmt.Sprintf("another node may lead group %d", s.Group)))
	}
	topics := m.Topics()
	from, _ := slices.BinarySearchFunc(topics, r.Name, func(t *partitions.Topic, name string) int {
		if t.Name <= name && name != "" {
			return -1
		}
		return 1
	})
	for _, t := range topics[from:min(len(topics), from+maxListed)] {
		out.Topics = append(out.Topics, Listed{ID: t.ID.String(), Name: t.Name, Partitions: t.Partitions, Configs: t.Configs})
	}
	return out
}

// digest is the same for the same topics.
func digest(m *partitions.Machine) string {
	sum := uint64(0)
	for _, t := range m.Topics() {
		h := fnv.New64a()
		_, _ = fmt.Fprint(h, t.ID, t.Partitions, t.Configs) // a hash never fails; maps are printed in key order
		sum = sum*31 + h.Sum64()
	}
	return fmt.Sprintf("%x", binary.BigEndian.AppendUint64(nil, sum))
}
