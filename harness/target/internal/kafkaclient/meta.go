package kafkaclient

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/assay-project/assay/harness"
)

// metadataMinAge is how old the client's knowledge of leaders is at least before it asks again.
const metadataMinAge = 100 * time.Millisecond

// metadata is what the client knows about one life of a topic.
type metadata struct {
	routes []route // by the topic's own numbers
	asked  time.Time
	stale  bool // something said that it is out of date
}

// route says where a partition is. Brokers know it by topic and index.
type route struct {
	addr     string // of the leader
	name     string
	topic    uuid.UUID
	index    int32
	leader   int32 // -1: nobody
	epoch    int32
	replicas []int32
}

// route returns where a partition is, asking the brokers when nothing is known or what is known is
// said to be stale. Its errors are ErrNotApplied.
func (c *Client) route(ctx context.Context, part int32) (route, error) {
	topic, _, ok := c.cfg.Topics.of(part)
	if !ok {
		return route{}, notApplied("no topic has partition %d", part)
	}
	m := c.meta[topic.First]
	if m == nil {
		m = &metadata{}
		c.meta[topic.First] = m
	}
	// An old "nobody leads" would fail an op that no broker has seen, and look like a stall.
	index := part - topic.First
	leaderless := int(index) < len(m.routes) && m.routes[index].leader < 0
	if m.routes == nil || ((m.stale || leaderless) && time.Since(m.asked) >= metadataMinAge) {
		if err := c.refresh(ctx, topic, m); err != nil {
			return route{}, err
		}
	}
	if int(index) >= len(m.routes) {
		m.stale = true
		return route{}, notApplied("topic %s has no partition %d", topic.Name, index)
	}
	return m.routes[index], nil
}

// leader is route for who needs a leader.
func (c *Client) leader(ctx context.Context, part int32) (route, error) {
	r, err := c.route(ctx, part)
	if err == nil && r.leader < 0 {
		c.outdated(part)
		return r, notApplied("partition %d has no leader", part)
	}
	return r, err
}

// outdated notes that what is known about the topic of a partition is out of date.
func (c *Client) outdated(part int32) {
	topic, _, _ := c.cfg.Topics.of(part)
	if m := c.meta[topic.First]; m != nil {
		m.stale = true
	}
}

func (c *Client) refresh(ctx context.Context, topic harness.Topic, m *metadata) error {
	m.asked = time.Now()
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout/2)
	defer cancel()
	t, addrs, err := topicMetadata(ctx, c.link, c.cfg.Topics.Name(topic))
	if err != nil {
		return notApplied("finding the leaders of topic %s: %w", topic.Name, err)
	}
	if !c.cfg.Topics.learn(topic, t.TopicID) {
		return notApplied("topic %s with partitions starting at %d was replaced by a different incarnation",
			topic.Name, topic.First)
	}
	routes := make([]route, len(t.Partitions))
	for i := range t.Partitions {
		p := &t.Partitions[i]
		if p.Partition < 0 || int(p.Partition) >= len(routes) {
			return notApplied("finding leaders: the response has %d partitions, but includes partition %d",
				len(routes), p.Partition)
		}
		routes[p.Partition] = route{
			addr: addrs[p.Leader], name: c.cfg.Topics.Name(topic), topic: t.TopicID, index: p.Partition,
			leader: p.Leader, epoch: p.LeaderEpoch, replicas: p.Replicas,
		}
	}
	c.addrs, c.located = addrs, time.Now()
	*m = metadata{routes: routes, asked: m.asked}
	return nil
}

// named returns where to find a partition on a node that was named: leaders do not matter, so that
// brokers are asked only when nobody knows the topic's id yet.
func (c *Client) named(ctx context.Context, part int32) ([]route, error) {
	topic, ids, ok := c.cfg.Topics.of(part)
	if !ok {
		return nil, notApplied("no topic has partition %d", part)
	}
	if len(ids) == 0 {
		r, err := c.route(ctx, part)
		return []route{r}, err
	}
	all := make([]route, 0, len(ids))
	for _, id := range slices.Backward(ids) { // the latest first
		all = append(all, route{name: c.cfg.Topics.Name(topic), topic: id, index: part - topic.First})
	}
	return all, nil
}

// locate returns the address of a broker, or "" if nobody knows it. Without a connection to the
// broker it asks the cluster first: the broker may have come back elsewhere. If nobody answers, the
// last address has to do.
func (c *Client) locate(ctx context.Context, broker int32) string {
	if c.readers[c.addrs[broker]].alive() || time.Since(c.located) < metadataMinAge {
		return c.addrs[broker]
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout/2)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // none; nil means all
	if resp, err := req.RequestWith(ctx, c.link); err == nil {
		c.addrs, c.located = BrokerAddrs(resp), time.Now()
	}
	return c.addrs[broker]
}
