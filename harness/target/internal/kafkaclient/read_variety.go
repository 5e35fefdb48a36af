package kafkaclient

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fetchStyle is a set of Fetch features. None of them may change what a poll returns, so the
// checkers need not know which were used.
type fetchStyle uint8

const (
	styleCommitted fetchStyle = 1 << iota // isolation.level=read_committed
	styleSession                          // in a fetch session (KIP-227)
	styleMulti                            // with a second partition, if the broker leads one
	styleOwnFirst                         // the polled partition precedes the second one
	styleCount
)

// vary chooses the features of a poll.
func (c *Client) vary(f *fetch) {
	c.polls++
	f.style = fetchStyle(pick(int64(c.polls)<<32+f.from, int(styleCount)))
	if len(c.cfg.Topics.transactionalIDs()) > 0 { // the op chooses the isolation level
		f.style &^= styleCommitted
	}
	if len(f.at) != 1 {
		return
	}
	key := sessionKey{f.addr, f.at[0].name, f.at[0].topic}
	recent := c.recent[key]
	if recent[0].at != nil && recent[0].part != f.part {
		recent[1] = recent[0]
	}
	recent[0] = *f
	c.recent[key] = recent
	if other := recent[1]; f.style&styleMulti != 0 && other.at != nil {
		other.bytes = 1 // at most one batch
		f.beside = &other
	}
}

// sessionKey identifies a topic on a broker. A client has one fetch session for each.
type sessionKey struct {
	addr, name string
	topic      uuid.UUID
}

// session is the client's side of a fetch session. It holds the partitions of the last request.
type session struct {
	id    int32                                      // 0: the broker has not created one
	epoch int32                                      // of the next request; 0 asks for a new session
	parts map[int32]kmsg.FetchResponseTopicPartition // their last reported offsets
	conn  *pipe                                      // of the last request
}

// on returns the session for a request on a connection. A new connection replaces the session,
// because a restarted broker may have given its id to another client.
func (s session) on(conn *pipe) session {
	if s.conn != conn || !conn.alive() {
		return session{id: s.id}
	}
	return s
}

// sendFetch sends a request for one topic, in a session if the fetch asks for that. It restores
// the partitions that an incremental response omits because they are unchanged.
func (c *Client) sendFetch(ctx context.Context, f *fetch, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	if f.style&styleSession == 0 {
		return c.askFetch(ctx, f, req)
	}
	key := sessionKey{f.addr, req.Topics[0].Topic, req.Topics[0].TopicID}
	s := c.sessions[key].on(c.readers[f.addr])
	c.sessions[key] = session{id: s.id} // after a failure, the next request replaces the session
	resp, err := c.askFetch(ctx, f, s.request(*req))
	if errors.Is(err, kerr.FetchSessionIDNotFound) || errors.Is(err, kerr.InvalidFetchSessionEpoch) {
		delete(c.sessions, key) // a broker may evict a session at any time
		return c.askFetch(ctx, f, req)
	}
	if err != nil {
		return nil, err
	}
	s = s.advance(req, resp)
	s.conn = c.readers[f.addr]
	c.sessions[key] = s
	return resp, nil
}

// request returns req as the session's next request, which removes all other partitions from it.
func (s session) request(req kmsg.FetchRequest) *kmsg.FetchRequest {
	req.SessionID, req.SessionEpoch = s.id, s.epoch
	topic, others := req.Topics[0], maps.Clone(s.parts)
	for _, p := range topic.Partitions {
		delete(others, p.Partition)
	}
	if len(others) > 0 {
		req.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{
			{Topic: topic.Topic, TopicID: topic.TopicID, Partitions: slices.Sorted(maps.Keys(others))},
		}
	}
	return &req
}

// advance completes a response, and returns the state of the session after it. A response with
// records is left as it is: it may omit a partition for lack of space, whose offsets are then stale.
func (s session) advance(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) session {
	if len(resp.Topics) == 0 {
		resp.Topics = make([]kmsg.FetchResponseTopic, 1)
	}
	topic := &resp.Topics[0]
	all := slices.Clone(topic.Partitions)
	for _, p := range req.Topics[0].Partitions {
		if cached, ok := s.parts[p.Partition]; ok && fetched(topic, p.Partition) == nil {
			all = append(all, cached)
		}
	}
	if !slices.ContainsFunc(all, hasRecords) {
		topic.Partitions = all
	}
	if len(all) != len(req.Topics[0].Partitions) {
		return session{id: resp.SessionID}
	}
	next := session{id: resp.SessionID, epoch: s.epoch + 1, parts: make(map[int32]kmsg.FetchResponseTopicPartition)}
	for _, p := range all {
		if resp.SessionID == 0 || p.ErrorCode != 0 || p.DivergingEpoch.EndOffset >= 0 {
			return session{id: resp.SessionID}
		}
		p.RecordBatches = nil
		next.parts[p.Partition] = p
	}
	return next
}

// fetched returns a partition of a response, or nil.
func fetched(topic *kmsg.FetchResponseTopic, index int32) *kmsg.FetchResponseTopicPartition {
	for i := range topic.Partitions {
		if topic.Partitions[i].Partition == index {
			return &topic.Partitions[i]
		}
	}
	return nil
}
