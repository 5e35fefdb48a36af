package dledger

import (
	"context"
	"slices"
	"time"

	"github.com/assay-project/assay/broker/events"
	"github.com/assay-project/assay/broker/internal/task"
	"github.com/assay-project/assay/broker/replication"
)

// unavailableReason explains why this node is waiting for other nodes, or returns "" if it is not;
// see peer.Port.Report.
func (b *Broker) unavailableReason() string {
	if leader, _ := b.server.Leader(); leader.Node != 0 || b.server.Err() != nil {
		return ""
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	switch reason := b.rejectionReason(); {
	case reason != "":
		return reason
	case !b.server.Begun():
		return "the group is not bootstrapped yet: all of its nodes must respond first"
	}
	return "no known leader: a majority of this node's group must be up and connected"
}

// resolveNode looks up a node in the configuration, and then in the Raft membership. If the result
// has no address, the peer port may still know one.
func (b *Broker) resolveNode(id int32) replication.Member {
	if m, err := replication.Find(b.cfg.Members, id); err == nil {
		return m
	}
	m := replication.Member{ID: id, Group: b.self.Group}
	if member, err := b.findMember(id); err == nil {
		m.Peer = member.Addr
	}
	return m
}

// advertisedNodes returns the nodes for client metadata: the configured nodes, and members that
// were added later.
func (b *Broker) advertisedNodes() []replication.Member {
	ids := make([]int32, 0, len(b.cfg.Members))
	for _, m := range b.cfg.Members {
		ids = append(ids, m.ID)
	}
	for _, m := range b.server.Members() {
		if !slices.Contains(ids, m.ID.Node) {
			ids = append(ids, m.ID.Node)
		}
	}
	return replication.Locate(b.port, ids)
}

// callPeer sends a control request to another node.
func (b *Broker) callPeer(ctx context.Context, m replication.Member, req Request) (resp Response, err error) {
	err = b.port.Call(ctx, m.ID, m.Peer, req, &resp)
	return resp, err
}

// peerStatus is the last status that pollPeer received from a node.
type peerStatus struct {
	Status
	receivedAt time.Time
}

// claimsLeadership reports whether the node has recently said that it is the leader.
func (s *peerStatus) claimsLeadership() bool {
	return s.Leads && time.Since(s.receivedAt) < 2*statusTimeout
}

// groupLeader is the leader of another replication group, and its term.
type groupLeader struct{ node, term int32 }

const (
	// peerPollInterval is the interval between status requests to a peer. The shorter retryInterval
	// applies while this node is not a voter, and to retries of bootstrap and admin requests.
	peerPollInterval = 500 * time.Millisecond
	retryInterval    = 100 * time.Millisecond
	// statusTimeout limits a read-only request. It allows for slow links.
	statusTimeout = 2 * time.Second
)

// pollPeer polls a peer's status when this node needs it: to learn another group's leader, whether
// this group can be bootstrapped, or whether this node and its disk are still in the membership. It
// also polls on behalf of group coordinators, which only need the peer port to detect nodes that
// are down.
func (b *Broker) pollPeer(m replication.Member) {
	for b.ctx.Err() == nil {
		interval := peerPollInterval
		isVoter := b.server.IsMember()
		leader, _ := b.server.Leader()
		if needStatus := m.Group != b.self.Group || !isVoter || leader.Node == 0; needStatus || b.HasCoordinators() {
			if !isVoter {
				interval = retryInterval
			}
			ctx, cancel := context.WithTimeout(b.ctx, statusTimeout)
			resp, err := b.callPeer(ctx, m, Request{Op: OpStatus})
			cancel()
			if needStatus && err == nil && resp.Status != nil {
				b.recordPeerStatus(m, *resp.Status)
			}
		}
		_ = task.Sleep(b.ctx, interval)
	}
}

func (b *Broker) recordPeerStatus(m replication.Member, s Status) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.peers[m.ID] = peerStatus{Status: s, receivedAt: time.Now()}
	if m.Group != b.self.Group {
		b.updateGroupLeader(m.Group)
	}
}

// updateGroupLeader selects another group's leader: the node that currently claims the highest
// term. Earlier claims do not count, because terms can repeat after an unsafe recovery or the loss of
// every disk. While no node claims leadership, the last leader remains. The caller holds mu.
func (b *Broker) updateGroupLeader(group int32) {
	var leader groupLeader
	for _, m := range b.cfg.Members {
		if s := b.peers[m.ID]; m.Group == group && s.claimsLeadership() && s.Term > leader.term {
			leader = groupLeader{node: m.ID, term: s.Term}
		}
	}
	if leader.node != 0 && leader != b.groupLeaders[group] {
		b.groupLeaders[group] = leader
		b.emit(events.Event{Kind: events.Named, Group: group, Epoch: leader.term, Leader: leader.node})
	}
}
