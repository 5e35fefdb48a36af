package isr

import (
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/broker/peer"
)

// These are Kafka's incremental fetch sessions (KIP-227): requests and answers name only partitions
// that have changed. A session lives as long as its connection, so both sides always remember the
// same one. Requests are numbered from 0, like Kafka's session epochs. Request 0 names everything.

// told is what a follower has said on its connection.
type told struct {
	number int32 // of the next request
	parts  map[key]kmsg.FetchRequestTopicPartition
	spare  map[key]kmsg.FetchRequestTopicPartition // those of the request before, to be used again
}

// reduce cuts a full request down to what the leader does not know yet.
func (s *told) reduce(req *kmsg.FetchRequest) {
	now := s.spare
	if clear(now); now == nil {
		now = make(map[key]kmsg.FetchRequestTopicPartition)
	}
	for i := range req.Topics {
		t := &req.Topics[i]
		changed := t.Partitions[:0]
		for _, p := range t.Partitions {
			k := key{t.TopicID, p.Partition}
			if old, ok := s.parts[k]; !ok || !samePlace(&old, &p) {
				changed = append(changed, p)
			}
			now[k] = p
		}
		t.Partitions = changed
	}
	req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.FetchRequestTopic) bool { return len(t.Partitions) == 0 })
	gone := make(map[uuid.UUID][]int32)
	for k := range s.parts {
		if _, ok := now[k]; !ok {
			gone[k.topic] = append(gone[k.topic], k.partition)
		}
	}
	for topic, parts := range gone {
		f := kmsg.NewFetchRequestForgottenTopic()
		f.TopicID, f.Partitions = topic, parts
		req.ForgottenTopics = append(req.ForgottenTopics, f)
	}
	req.SessionEpoch = s.number
	s.number, s.parts, s.spare = s.number+1, now, s.parts
}

func samePlace(a, b *kmsg.FetchRequestTopicPartition) bool {
	return a.CurrentLeaderEpoch == b.CurrentLeaderEpoch && a.FetchOffset == b.FetchOffset && a.LastFetchedEpoch == b.LastFetchedEpoch &&
		a.LogStartOffset == b.LogStartOffset && a.HighWatermark == b.HighWatermark
}

// session is what a leader has heard on a connection of a follower.
type session struct {
	number int32 // of the next request
	order  []key // in the order of arrival, to be deterministic
	parts  map[key]*wanted
}

// wanted is a partition that a follower asks for.
type wanted struct {
	kmsg.FetchRequestTopicPartition
	news bool // the latest request has said something of it
}

// extend takes the next request.
func (s *session) extend(req *kmsg.FetchRequest) error {
	if req.SessionEpoch == 0 {
		*s = session{parts: make(map[key]*wanted)}
	}
	if req.SessionEpoch != s.number || s.parts == nil {
		return fmt.Errorf("%w: fetch %d of a session (want %d)", peer.ErrProtocol, req.SessionEpoch, s.number)
	}
	s.number++
	for _, p := range s.parts {
		p.news = false
	}
	for i := range req.ForgottenTopics {
		for _, p := range req.ForgottenTopics[i].Partitions {
			delete(s.parts, key{req.ForgottenTopics[i].TopicID, p})
		}
	}
	if len(req.ForgottenTopics) > 0 {
		s.order = slices.DeleteFunc(s.order, func(k key) bool { return s.parts[k] == nil })
	}
	for i := range req.Topics {
		for _, p := range req.Topics[i].Partitions {
			k := key{req.Topics[i].TopicID, p.Partition}
			if s.parts[k] == nil {
				s.order, s.parts[k] = append(s.order, k), new(wanted)
			}
			*s.parts[k] = wanted{p, true}
		}
	}
	return nil
}
