package dledger

import (
	"context"
	"errors"
	"time"

	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/grouped"
	"github.com/assay-project/assay/broker/replication/internal/waiting"
)

// Cluster implements replication.Topics. If this node's group has no leader, it waits for the
// election. Otherwise some clients would give up. With Kafka, they see one leader follow another.
func (b *Broker) Cluster(ctx context.Context) replication.Cluster {
	b.awaitLeader(ctx)
	return b.View(b.nodes())
}

// awaitLeader waits until this node knows its group's leader, for as long as an election usually
// takes.
func (b *Broker) awaitLeader(ctx context.Context) {
	for end := time.Now().Add(min(2*b.opts.Election, askTimeout)); b.waitsForLeader() && time.Now().Before(end); {
		select {
		case <-ctx.Done():
			return
		case <-b.ctx.Done():
			return
		case <-time.After(leaderGap):
		}
	}
}

// leaderGap is the time between two checks for a leader.
const leaderGap = 10 * time.Millisecond

// waitsForLeader reports whether this node knows no leader, but can expect one.
func (b *Broker) waitsForLeader() bool {
	if leader, _ := b.server.Leader(); leader.Node != 0 {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.server.Err() == nil && b.refused() == ""
}

// topicLog adapts the node to package grouped.
type topicLog struct{ b *Broker }

var (
	_ grouped.Cluster    = topicLog{}
	_ grouped.Log        = topicLog{}
	_ grouped.Leadership = (*leading)(nil)
)

// Leader implements grouped.Cluster. For another group, it is the last node that said it leads.
func (l topicLog) Leader(group int32) (leader, epoch int32) {
	b := l.b
	if group == b.self.Group {
		id, term := b.server.Leader()
		if id.Node == 0 {
			return -1, 0
		}
		return id.Node, int32(term)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	leader = -1
	for _, m := range b.cfg.Members {
		if h := b.peers[m.ID]; m.Group == group && h.led > epoch {
			leader, epoch = m.ID, h.led
		}
	}
	return leader, epoch
}

// Copies implements grouped.Cluster. Only a leader knows who has everything that is committed.
func (l topicLog) Copies() (replicas, in []int32) {
	b := l.b
	leading := b.server.Leading()
	for _, m := range b.server.Followers() {
		if m.Learns {
			continue
		}
		replicas = append(replicas, m.ID.Node)
		if !leading || m.Matched >= b.server.Committed() {
			in = append(in, m.ID.Node)
		}
	}
	return replicas, in
}

// Ask implements grouped.Cluster.
func (l topicLog) Ask(ctx context.Context, leader, group int32, req grouped.Request) (grouped.Answer, error) {
	b := l.b
	ctx, cancel := context.WithTimeout(ctx, peer.CallTimeout)
	defer cancel()
	resp, err := b.ask(ctx, b.node(leader), Request{Op: OpTopic, Group: group, Topic: &req})
	if err == nil && resp.Topic == nil {
		err = errors.New(resp.Error)
	}
	if err != nil {
		return grouped.Answer{}, err
	}
	return *resp.Topic, nil
}

// Machine implements grouped.Log.
func (l topicLog) Machine() (*partitions.Machine, bool) { return l.b.machine(), l.b.server.Leading() }

// Lead implements grouped.Log.
func (l topicLog) Lead(ctx context.Context, change func(grouped.Leadership) error) error {
	return l.b.alter(ctx, func(at *leading) error { return change(at) })
}

// Done implements grouped.Log.
func (l topicLog) Done(w *waiting.Waiter) {
	l.b.tell(events.Event{Kind: events.Acknowledged, End: w.Position})
}

// Machine implements grouped.Leadership.
func (l *leading) Machine() *partitions.Machine { return l.b.log.machine }

// Append implements grouped.Leadership.
func (l *leading) Append(t partitions.TopicPayload) (*waiting.Waiter, error) {
	return l.append(partitions.KindTopic, partitions.AppendTopicPayload(nil, t))
}
