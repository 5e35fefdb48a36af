package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
)

// The states of a group, as Kafka names them.
const (
	stateEmpty       = "Empty"
	statePreparing   = "PreparingRebalance"  // classic: the members have to join
	stateCompleting  = "CompletingRebalance" // classic: the leader has to send the assignment
	stateReconciling = "Reconciling"         // KIP-848: some member does not have its target yet
	stateStable      = "Stable"
	stateDead        = "Dead" // it does not exist
)

// consumerProtocol is the protocol type of consumers. Others, such as Connect, have their own.
const consumerProtocol = "consumer"

// group is a group with its offsets. Exactly one of classic and consumers is set.
type group struct {
	s         *shard
	name      string
	offsets   map[position]offset
	producers map[int64]bool // those that have pending offsets of the group
	classic   *classic
	consumers *consumers
	// emptied is when its last member left. It is zero for a group that never had one.
	emptied time.Time
}

// position names a partition of which a group may have an offset.
type position struct {
	topic     string
	partition int32
}

func (p position) compare(q position) int {
	return cmp.Or(cmp.Compare(p.topic, q.topic), cmp.Compare(p.partition, q.partition))
}

// offset is a committed offset: that of the next message which the group has to process.
type offset struct {
	offset      int64
	leaderEpoch int32
	metadata    string
	topic       uuid.UUID
	at          time.Time
}

// group returns a group. One that does not exist is created, as an empty classic one.
func (s *shard) group(name string) *group {
	g := s.groups[name]
	if g == nil {
		g = &group{s: s, name: name, offsets: make(map[position]offset)}
		g.classic = newClassic(g, 0)
		s.groups[name] = g
	}
	return g
}

func (g *group) state() string {
	if g.consumers != nil {
		return g.consumers.state()
	}
	return g.classic.state
}

func (g *group) empty() bool {
	if g.consumers != nil {
		return len(g.consumers.members) == 0
	}
	return g.classic.state == stateEmpty
}

// resume goes on with a group that was loaded. Every member gets a whole session to find the node.
func (g *group) resume(now time.Time) {
	switch {
	case g.consumers != nil:
		g.consumers.resume(now)
	case g.classic.stored != nil:
		g.classic.resume(now)
	case g.withoutOffsets(): // all its records were deleted
		delete(g.s.groups, g.name)
	}
}

// postpone gives the members back the time before now in which nobody listened to them.
func (g *group) postpone(gap time.Duration, now time.Time) {
	later := func(t time.Time) time.Time { return t.Add(min(gap, now.Sub(t))) }
	if g.consumers != nil {
		for _, m := range g.consumers.members {
			m.heard, m.revoking = later(m.heard), later(m.revoking)
		}
		return
	}
	for _, m := range g.classic.members {
		m.heard = later(m.heard)
	}
	if c := g.classic; !c.deadline.IsZero() {
		c.deadline = c.deadline.Add(gap)
	}
}

// subscriptions returns a function that says whether members may be reading a topic.
func (g *group) subscriptions() func(topic string) bool {
	if g.consumers != nil {
		return g.consumers.subscribes
	}
	topics, known := g.classic.topics()
	return func(topic string) bool { return !known || topics[topic] }
}

// committed returns the offset of a partition. An offset belongs to one life of its topic: it would
// make the group skip the first messages of the next.
func (g *group) committed(p position, topics catalog) (offset, bool) {
	o, ok := g.offsets[p]
	t := topics.named(p.topic)
	return o, ok && t != nil && t.ID == o.topic
}

// withoutOffsets reports whether the group has neither committed nor pending offsets.
func (g *group) withoutOffsets() bool { return len(g.offsets) == 0 && len(g.producers) == 0 }

// positions returns the partitions that have a committed or a pending offset, sorted.
func (g *group) positions() []position {
	all := slices.Collect(maps.Keys(g.offsets))
	for id := range g.producers {
		for at := range g.s.producers[id].pending {
			if at.group == g.name {
				all = append(all, at.position)
			}
		}
	}
	slices.SortFunc(all, position.compare)
	return slices.Compact(all)
}

// forget deletes the committed and pending offsets of sorted partitions.
func (g *group) forget(positions []position) {
	records := make([]Record, len(positions))
	for i, p := range positions {
		records[i].Key = offsetKey(g.name, p)
		delete(g.offsets, p)
	}
	g.s.record(append(g.discardPending(positions), records...)...)
}

// delete deletes an empty group with its offsets.
func (g *group) delete() {
	g.forget(g.positions())
	g.s.record(Record{Key: classicKey(g.name)}, Record{Key: consumersKey(g.name)})
	delete(g.s.groups, g.name)
}

// expire deletes old offsets, and groups of which nothing is left. An offset stays for as long as
// the group reads its topic, however old it is (KIP-211). The time of an empty group counts from
// when its last member left.
func (s *shard) expire(now time.Time, topics catalog) {
	retention := s.c.cfg.Options.Retention
	for _, g := range s.sorted() {
		reads := g.subscriptions()
		g.forget(slices.DeleteFunc(g.positions(), func(p position) bool {
			if len(g.pendingAt(p)) > 0 {
				return true
			}
			o, current := g.committed(p, topics)
			return now.Sub(o.at) < retention || current && (reads(p.topic) || g.empty() && now.Sub(g.emptied) < retention)
		}))
		if g.empty() && g.withoutOffsets() && (g.classic == nil || len(g.classic.pending) == 0) {
			g.delete()
		}
	}
}
