package dledger

import (
	"context"
	"errors"
	"time"

	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/partitions"
	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/internal/grouptopics"
	"github.com/assay-project/assay/broker/replication/internal/purgatory"
)

// Cluster implements replication.Topics. It returns the cluster metadata. If this node's group has
// no leader, it first waits for the election. Some clients give up on a leaderless partition,
// because Kafka normally switches directly from one leader to the next.
func (b *Broker) Cluster(ctx context.Context) replication.Cluster {
	b.awaitLeader(ctx)
	return b.View(b.advertisedNodes())
}

// awaitLeader waits until this node knows its group's leader, for as long as an election usually
// takes.
func (b *Broker) awaitLeader(ctx context.Context) {
	for deadline := time.Now().Add(min(2*b.opts.Election, statusTimeout)); b.expectsLeader() && time.Now().Before(deadline); {
		select {
		case <-ctx.Done():
			return
		case <-b.ctx.Done():
			return
		case <-time.After(leaderPollInterval):
		}
	}
}

// leaderPollInterval is the time between two checks for a leader.
const leaderPollInterval = 10 * time.Millisecond

// expectsLeader reports whether this node knows no leader, but can expect one.
func (b *Broker) expectsLeader() bool {
	if leader, _ := b.server.Leader(); leader.Node != 0 {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.server.Err() == nil && b.rejectionReason() == ""
}

// topicLog adapts the node to package grouptopics.
type topicLog struct{ b *Broker }

var (
	_ grouptopics.Cluster    = topicLog{}
	_ grouptopics.Log        = topicLog{}
	_ grouptopics.Leadership = (*entryWriter)(nil)
)

// Leader implements grouptopics.Cluster. For another group, see updateGroupLeader.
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
	if known, ok := b.groupLeaders[group]; ok {
		return known.node, known.term
	}
	return -1, 0
}

// Copies implements grouptopics.Cluster. It returns the voters as the replicas, and those that have
// reached the commit index as the ISR. A follower does not know their progress, and reports all as
// in sync.
func (l topicLog) Copies() (replicas, inSync []int32) {
	b := l.b
	isLeader := b.server.Leading()
	for _, m := range b.server.Followers() {
		if m.Learns {
			continue
		}
		replicas = append(replicas, m.ID.Node)
		if !isLeader || m.Matched >= b.server.Committed() {
			inSync = append(inSync, m.ID.Node)
		}
	}
	return replicas, inSync
}

// Ask implements grouptopics.Cluster. It forwards a topic request to a group's leader.
func (l topicLog) Ask(ctx context.Context, leader, group int32, req grouptopics.Request) (grouptopics.Response, error) {
	b := l.b
	ctx, cancel := context.WithTimeout(ctx, peer.CallTimeout)
	defer cancel()
	resp, err := b.callPeer(ctx, b.resolveNode(leader), Request{Op: OpTopic, Group: group, Topic: &req})
	if err == nil && resp.Topic == nil {
		err = errors.New(resp.Error)
	}
	if err != nil {
		return grouptopics.Response{}, err
	}
	return *resp.Topic, nil
}

// Machine implements grouptopics.Log.
func (l topicLog) Machine() (*partitions.Machine, bool) { return l.b.machine(), l.b.server.Leading() }

// Lead implements grouptopics.Log. It runs a topic change on the leader, in log order.
func (l topicLog) Lead(ctx context.Context, change func(grouptopics.Leadership) error) error {
	return l.b.proposeChange(ctx, func(ew *entryWriter) error { return change(ew) })
}

// Done implements grouptopics.Log. It emits the event for an acknowledged topic change.
func (l topicLog) Done(w *purgatory.Waiter) {
	l.b.emit(events.Event{Kind: events.Acknowledged, End: w.Position})
}

// Machine implements grouptopics.Leadership.
func (ew *entryWriter) Machine() *partitions.Machine { return ew.b.log.machine }

// Append implements grouptopics.Leadership.
func (ew *entryWriter) Append(t partitions.TopicPayload) (*purgatory.Waiter, error) {
	return ew.appendWithWaiter(partitions.KindTopic, partitions.AppendTopicPayload(nil, t))
}
