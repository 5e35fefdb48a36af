package coordinator

import (
	"cmp"
	"context"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// mostSubscription bounds what a member says of itself, in bytes. Its record must fit into a write,
// or it would end the term for all groups of its shard.
const mostSubscription = 512 << 10

// beat is a ConsumerGroupHeartbeat request that was checked.
type beat struct {
	*kmsg.ConsumerGroupHeartbeatRequest
	from    Client
	pattern *regexp.Regexp
	owned   share // nil: as in its last request
	topics  catalog
	// badPattern is the error of the regular expression. Kafka reports it after those of the member.
	badPattern error
}

// consumerHeartbeat answers ConsumerGroupHeartbeat, by which a member of KIP-848 joins, stays,
// reports and gets partitions, and leaves.
func (c *Coordinator) consumerHeartbeat(ctx context.Context, from Client, req *kmsg.ConsumerGroupHeartbeatRequest) kmsg.Response {
	resp := &kmsg.ConsumerGroupHeartbeatResponse{}
	b, err := checkBeat(req)
	var s *shard
	if err == nil {
		s, err = c.shardOf(ctx, req.Group)
	}
	if err == nil { // before its term, the node may have known few topics, or none
		b.from, b.topics = from, c.cfg.Topics(ctx)
		err = s.do(ctx, func() error {
			g, err := s.consumers(b)
			if err != nil {
				return err
			}
			defer g.save()
			return g.heartbeat(b, resp)
		})
	}
	if err != nil {
		resp = &kmsg.ConsumerGroupHeartbeatResponse{}
		resp.ErrorCode, resp.ErrorMessage = explained(err)
	}
	resp.Version = req.Version
	return resp
}

// checkBeat makes the checks that need no group, in Kafka's order.
func checkBeat(req *kmsg.ConsumerGroupHeartbeatRequest) (b beat, err error) {
	empty := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	joins, why := req.MemberEpoch == epochJoin, ""
	switch {
	case empty(&req.MemberID) && (req.Version >= 1 || !joins):
		why = "empty member id"
	case len(req.MemberID) > math.MaxInt16:
		why = "the member id is too long"
	case empty(&req.Group) || empty(req.InstanceID) || empty(req.RackID):
		why = "empty group id, instance id or rack id"
	case joins && req.RebalanceTimeoutMillis < 0:
		why = "a member that joins needs a rebalance timeout"
	case joins && (req.Topics == nil || len(req.Topics) > 0):
		why = "a member that joins must say that it has no partitions"
	case joins && req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
		why = "a member that joins needs topics or a regular expression"
	case len(deref(req.InstanceID))+len(deref(req.RackID))+len(deref(req.SubscribedTopicRegex))+len(asJSON(req.SubscribedTopicNames)) > mostSubscription:
		why = "the subscription is too large"
	case req.MemberEpoch < epochAway || req.MemberEpoch == epochAway && req.InstanceID == nil:
		why = "bad member epoch"
	case req.ServerAssignor != nil && *req.ServerAssignor != assignorUniform && *req.ServerAssignor != assignorRange:
		return b, refuse(kerr.UnsupportedAssignor, "unknown assignor %q (want %s or %s)", *req.ServerAssignor, assignorUniform, assignorRange)
	}
	if why != "" {
		return b, refuse(kerr.InvalidRequest, "%s", why)
	}
	b.ConsumerGroupHeartbeatRequest = req
	if b.pattern, err = compile(deref(req.SubscribedTopicRegex)); err != nil {
		b.badPattern = refuse(kerr.InvalidRegularExpression, "%v", err)
	}
	if req.Topics != nil {
		b.owned = share{}
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				b.owned = append(b.owned, partition{t.TopicID, p})
			}
		}
		slices.SortFunc(b.owned, partition.compare)
	}
	return b, nil
}

// consumers returns the group of a heartbeat. A member that joins creates it, or takes over an
// empty classic one with its offsets.
func (s *shard) consumers(b beat) (*consumers, error) {
	g := s.groups[b.Group]
	switch {
	case b.MemberEpoch == epochJoin && b.badPattern != nil: // before anything is made for it
		return nil, b.badPattern
	case g != nil && g.consumers != nil:
		return g.consumers, nil
	case g != nil && !g.empty():
		return nil, refuse(kerr.GroupIDNotFound, "group %q has members of the classic protocol; stop them first", b.Group)
	case b.MemberEpoch != epochJoin: // it joins again, whereas GROUP_ID_NOT_FOUND would end it
		return nil, refuse(kerr.UnknownMemberID, "%q is no member of group %q", b.MemberID, b.Group)
	}
	if g = s.group(b.Group); g.classic.stored != nil {
		if err := s.write(Record{Key: classicKey(g.name)}); err != nil {
			return nil, err
		}
	}
	g.becomeConsumers()
	return g.consumers, nil
}

func (c *consumers) heartbeat(b beat, resp *kmsg.ConsumerGroupHeartbeatResponse) error {
	now := time.Now()
	m, fresh, err := c.sender(b)
	if err = cmp.Or(err, b.badPattern); err != nil {
		return err
	}
	m.heard, c.dirty[m.id] = now, true
	resp.MemberID, resp.MemberEpoch = new(m.id), b.MemberEpoch
	if b.MemberEpoch == epochAway {
		c.release(m.Revoking)
		m.Previous, m.Epoch, m.Revoking = m.Epoch, epochAway, nil
		return nil
	}
	if b.MemberEpoch == epochLeave {
		c.drop(m, now)
		return nil
	}
	before := m.Assigned
	c.retarget(b.topics, m.update(b) || fresh, now)
	if b.MemberEpoch == epochJoin { // it has nothing, so there is nothing to wait for
		c.release(m.Assigned.without(m.Target))
		m.Assigned = m.Assigned.without(m.Assigned.without(m.Target))
	}
	c.reconcile(m, b.owned, now)
	resp.MemberEpoch, resp.HeartbeatIntervalMillis = m.Epoch, int32(c.s.c.cfg.Options.Heartbeat.Milliseconds())
	// A client sends all fields after an error, when it may have missed an answer.
	full := b.RebalanceTimeoutMillis != -1 && b.owned != nil
	if full || b.MemberEpoch != m.Epoch || !slices.Equal(before, m.Assigned) {
		resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
		for id, numbers := range m.Assigned.byTopic() {
			resp.Assignment.Topics = append(resp.Assignment.Topics, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: id, Partitions: numbers})
		}
	}
	return nil
}

// sender returns the member of a heartbeat. fresh says that the group has one member more.
func (c *consumers) sender(b beat) (m *consumer, fresh bool, err error) {
	if b.MemberEpoch != epochJoin {
		if m, err = c.find(b.MemberID, b.InstanceID); err != nil || b.MemberEpoch < 0 {
			return m, false, err
		}
		// The previous epoch will do if the answer with the present one may have been lost.
		lost := m.Epoch != epochAway && b.MemberEpoch == m.Previous && b.owned != nil && len(b.owned.without(m.Assigned)) == 0
		if b.MemberEpoch != m.Epoch && !lost {
			return nil, false, refuse(kerr.FencedMemberEpoch, "member epoch %d (want %d): give up all partitions, and join again", b.MemberEpoch, m.Epoch)
		}
		return m, false, nil
	}
	id := b.MemberID
	if id == "" {
		id = c.s.c.memberID(b.from.ID)
	}
	m = c.members[id]
	if m != nil && deref(m.Instance) != deref(b.InstanceID) {
		return nil, false, refuse(kerr.InvalidRequest, "member %q has joined with another instance id", id)
	}
	if m != nil {
		return m, false, nil
	}
	m = &consumer{id: id, consumerState: consumerState{Instance: b.InstanceID}}
	old := c.static[deref(b.InstanceID)]
	if old != nil && old.Epoch != epochAway {
		return nil, false, refuse(kerr.UnreleasedInstanceID, "instance %q is still in use by member %q", *b.InstanceID, old.id)
	}
	if old != nil {
		c.remove(old)
		m.consumerState, m.pattern = old.consumerState, old.pattern
	}
	c.add(m)
	return m, old == nil, nil
}

// update takes what a heartbeat says of its member. It reports whether targets depend on a change.
func (m *consumer) update(b beat) (changed bool) {
	before := m.consumerState
	m.ClientID, m.Host = b.from.ID, b.from.Host
	if b.RackID != nil {
		m.Rack = b.RackID
	}
	if b.RebalanceTimeoutMillis >= 0 {
		m.Rebalance = b.RebalanceTimeoutMillis
	}
	if b.ServerAssignor != nil {
		m.Assignor = *b.ServerAssignor
	}
	if b.SubscribedTopicNames != nil || b.MemberEpoch == epochJoin {
		m.Topics = slices.Compact(slices.Sorted(slices.Values(b.SubscribedTopicNames)))
	}
	if b.SubscribedTopicRegex != nil || b.MemberEpoch == epochJoin {
		m.Regex, m.pattern = deref(b.SubscribedTopicRegex), b.pattern
	}
	return m.Assignor != before.Assignor || m.Regex != before.Regex || !slices.Equal(m.Topics, before.Topics)
}
