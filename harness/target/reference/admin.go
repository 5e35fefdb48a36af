package reference

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/assay-project/assay/broker/peer"
	"github.com/assay-project/assay/broker/replication"
	"github.com/assay-project/assay/broker/replication/masterslave"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target/internal/kafkaclient"
	"github.com/assay-project/assay/histories"
)

const (
	stateTimeout   = 2 * time.Second // per status query; dial and response take 0.4 s on a slow link (100 ms each way)
	promoteTimeout = 2 * time.Second // per promotion request, which goes to all nodes in parallel
)

// Admin is the admin client for the reference broker. It queries nodes and performs promotions
// (manual failovers) in replication groups, which are sets of nodes that replicate one log. It
// keeps no connections open, and is safe for concurrent use.
type Admin struct {
	// Members returns all nodes in order, with their current addresses. The addresses of containers
	// are known only after they start.
	Members func() []replication.Member
	Dial    peer.DialFunc
	Far     peer.DialFunc // replaces Dial for leadership and membership changes; may be nil
	// Topics are the topics whose offsets status queries request. CreateTopic adds to them.
	Topics *kafkaclient.Topics
	// Epochs, if not nil, records the epochs that promotions have requested.
	Epochs *Epochs
	// Recovering is a channel of capacity 1 that serializes unsafe recoveries, because two
	// concurrent ones would cause a split brain. It may be nil if recoveries are never concurrent.
	Recovering chan struct{}
}

// withRecoveryLock calls run with the ids of the lost nodes, while no other unsafe recovery is in
// progress.
func (a *Admin) withRecoveryLock(ctx context.Context, gone []harness.NodeID, run func(lost []int32) (harness.Promotion, error)) (harness.Promotion, error) {
	lost, err := a.nodeIDs(gone)
	if err != nil {
		return harness.Promotion{}, err
	}
	if a.Recovering == nil {
		return run(lost)
	}
	select {
	case a.Recovering <- struct{}{}:
		defer func() { <-a.Recovering }()
		return run(lost)
	case <-ctx.Done():
		return harness.Promotion{}, ctx.Err()
	}
}

// Epochs records the highest epoch that a promotion has requested in each replication group. The
// zero value is ready to use.
type Epochs struct {
	mu        sync.Mutex // guards requested; never held while blocking
	requested map[int]int32
}

// raise raises a group's recorded epoch to at least epoch, and returns the result.
func (e *Epochs) raise(group int, epoch int32) int32 {
	if e == nil {
		return 0
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.requested == nil {
		e.requested = make(map[int]int32)
	}
	e.requested[group] = max(e.requested[group], epoch)
	return e.requested[group]
}

var (
	_ harness.Groups   = (*Admin)(nil)
	_ harness.Promoter = (*Admin)(nil)
)

// Groups returns the brokers of each replication group, for harness.Groups.
func (a *Admin) Groups() [][]harness.NodeID {
	var out [][]harness.NodeID
	for _, m := range a.Members() {
		if m.Controller {
			continue
		}
		for int(m.Group) >= len(out) {
			out = append(out, nil)
		}
		out[m.Group] = append(out[m.Group], NodeName(m.ID))
	}
	return out
}

func (a *Admin) member(n harness.NodeID) (replication.Member, error) {
	for _, m := range a.Members() {
		if NodeName(m.ID) == n {
			return m, nil
		}
	}
	return replication.Member{}, fmt.Errorf("unknown node %q (want n1 to n%d)", n, len(a.Members()))
}

// nodeIDs converts node names to broker ids.
func (a *Admin) nodeIDs(nodes []harness.NodeID) (ids []int32, err error) {
	for _, n := range nodes {
		m, err := a.member(n)
		if err != nil {
			return nil, err
		}
		ids = append(ids, m.ID)
	}
	return ids, nil
}

// withNodeID calls f with the broker id of node n.
func (a *Admin) withNodeID(n harness.NodeID, f func(node int32) error) error {
	m, err := a.member(n)
	if err != nil {
		return err
	}
	return f(m.ID)
}

// failoverDialer returns the dial function for requests that change leadership or membership.
func (a *Admin) failoverDialer() peer.DialFunc {
	if a.Far != nil {
		return a.Far
	}
	return a.Dial
}

// State queries a node's role, epoch and replication progress, for harness.Groups. It ignores the
// group, because each node belongs to only one. The leader's status decides whether a follower has
// caught up, because a partitioned follower does not know that it is behind.
func (a *Admin) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	m, err := a.member(n)
	if err != nil {
		return harness.NodeState{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	s, err := masterslave.QueryStatus(ctx, a.dialForStatus, m.Peer, a.Topics.Names()...)
	if err != nil {
		return harness.NodeState{Node: n, Group: int(m.Group), Detail: err.Error()}, nil //nolint:nilerr // an unreachable node is reported as down
	}
	state := harness.NodeState{
		Node:      n,
		Group:     int(m.Group),
		Up:        true,
		Role:      string(s.Role),
		Epoch:     int64(s.Epoch),
		End:       s.End,
		Committed: s.Committed,
		Serving:   s.Role == protocol.RoleLeader && s.Serving,
		Refused:   s.Refused,
		Without:   describeDegradation(s),
		Detail:    s.Failed,
		Held:      a.replicaOffsets(n, s.LastEpoch, s.Holds),
	}
	if s.Role == protocol.RoleFollower {
		state.Detail, state.Trails = a.queryFollowerLag(ctx, m.Peer, s)
		// A follower whose log is possibly incomplete still counts as caught up, because clearing
		// that state may require a scrub of the whole log.
		if state.CaughtUp = state.Detail == ""; state.CaughtUp && (s.Joining || s.Unproven) {
			state.Detail = "a safe promotion cannot rely on its log yet"
		}
	}
	return state, nil
}

// describeDegradation describes how a leader operates while it has too few followers. The result is
// empty in normal operation.
func describeDegradation(s protocol.Status) string {
	switch {
	case s.Refusing:
		return "rejects writes that require replication"
	case s.Degraded:
		return "acknowledges alone"
	}
	return ""
}

// replicaOffsets converts the partition offsets that a node reports to the history's format. It
// omits topics with unknown ids.
func (a *Admin) replicaOffsets(n harness.NodeID, epoch int32, holds []replication.Holding) []histories.Held {
	var all []histories.Held
	for _, h := range holds {
		if part, ok := a.Topics.Number(h.Topic, h.Partition); ok {
			all = append(all, histories.Held{
				Node:      string(n),
				Part:      part,
				Flushed:   h.Flushed,
				Committed: h.Committed,
				End:       h.End,
				Epoch:     int64(epoch),
			})
		}
	}
	return all
}

// queryFollowerLag queries the leader of the follower at addr, and compares the two with
// describeFollowerLag.
func (a *Admin) queryFollowerLag(ctx context.Context, addr string, s protocol.Status) (reason string, onlyLagging bool) {
	leader, err := a.member(NodeName(s.Leader))
	if err != nil {
		return "has no leader", false
	}
	l, err := masterslave.QueryStatus(ctx, a.dialForStatus, leader.Peer)
	if err != nil {
		return fmt.Sprintf("its leader %s does not respond: %v", NodeName(s.Leader), err), false
	}
	return describeFollowerLag(s, l, func() int64 { return a.queryLogEnd(ctx, addr, s) })
}

// describeFollowerLag returns the reason why a follower has not caught up, or "" if it has.
// onlyLagging means that it replicates normally but is behind. The leader's status must be newer
// than the follower's.
//
// The follower must have the leader's entire log, committed or not, because records that only the
// leader has at the end of a run would look like replica divergence. Under load, the leader is
// always ahead by the time it responds, so a follower that seems to lag is queried once more.
func describeFollowerLag(follower, leader protocol.Status, requeryLogEnd func() int64) (reason string, onlyLagging bool) {
	name := NodeName(follower.Leader)
	switch {
	case leader.Role != protocol.RoleLeader || leader.Epoch != follower.Epoch:
		return fmt.Sprintf("its leader %s is %s in epoch %d", name, leader.Role, leader.Epoch), false
	case !isLogMatched(leader, follower.Node):
		return fmt.Sprintf("its leader %s has not heard from it", name), false
	case follower.End < leader.End && requeryLogEnd() < leader.End:
		return fmt.Sprintf("it has %d of its leader's %d bytes", follower.End, leader.End), true
	}
	return "", false
}

// queryLogEnd returns a follower's current log end position. It returns 0 if the follower does not
// respond, has restarted, or has changed its role or epoch.
func (a *Admin) queryLogEnd(ctx context.Context, addr string, previous protocol.Status) int64 {
	s, err := masterslave.QueryStatus(ctx, a.dialForStatus, addr)
	if err != nil || s.Role != previous.Role || s.Epoch != previous.Epoch || s.Incarnation != previous.Incarnation {
		return 0
	}
	return s.End
}

// isLogMatched reports whether the leader knows that the node's log is a prefix of its own.
func isLogMatched(leader protocol.Status, node int32) bool {
	return slices.ContainsFunc(leader.Followers, func(f protocol.FollowerStatus) bool { return f.Node == node && f.Matched })
}

// Promote makes n the leader of a group, or lets the brokers choose if n is empty. It implements
// harness.Promoter. Without force, it rejects an unsafe promotion: one that could lose acknowledged
// messages.
//
// If acknowledgements need only one replica, that error also wraps ErrNeverSafe. A safe promotion
// then needs a response from every node, and the node that is missing during a failover is presumed
// lost.
func (a *Admin) Promote(ctx context.Context, group int, n harness.NodeID, force bool) (harness.Promotion, error) {
	a = a.withUnreachable(harness.Unreachable(ctx))
	req := protocol.PromoteRequest{Group: int32(group), Force: force, Above: a.Epochs.raise(group, 0)}
	if n != "" {
		m, err := a.member(n)
		if err != nil {
			return harness.Promotion{}, err
		}
		req.Node = m.ID
	}
	res, err := masterslave.Promote(ctx, req, a.Members(), a.failoverDialer(),
		masterslave.WithRequestTimeout(promoteTimeout), masterslave.WithHoldings(a.Topics.Names()...))
	a.Epochs.raise(group, res.Asked)
	p := harness.Promotion{
		Group:  group,
		Leader: NodeName(res.Leader),
		Epoch:  int64(res.Epoch),
		Safe:   res.Safe,
		Forced: res.Forced,
		Named:  n != "",
	}
	for _, resp := range res.Answers {
		p.Held = append(p.Held, a.replicaOffsets(NodeName(resp.Node), resp.Epoch, resp.Holds)...)
	}
	switch {
	case errors.Is(err, protocol.ErrUnsafe) && a.acksWithOneReplica(ctx, group):
		return p, &unsafePromotionError{err, []error{harness.ErrUnsafePromote, harness.ErrNeverSafe, err}}
	case errors.Is(err, protocol.ErrUnsafe):
		return p, &unsafePromotionError{err, []error{harness.ErrUnsafePromote, err}}
	}
	return p, err
}

// unsafePromotionError keeps the text of the broker's rejection, and also matches the harness's
// sentinel errors.
type unsafePromotionError struct {
	err     error
	wrapped []error
}

func (u *unsafePromotionError) Error() string { return u.err.Error() }

func (u *unsafePromotionError) Unwrap() []error { return u.wrapped }

// acksWithOneReplica reports whether acknowledgements need only the leader's replica, according to
// the group's first responding node.
func (a *Admin) acksWithOneReplica(ctx context.Context, group int) bool {
	for _, m := range a.Members() {
		if int(m.Group) != group {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, stateTimeout)
		s, err := masterslave.QueryStatus(ctx, a.dialForStatus, m.Peer)
		cancel()
		if err == nil {
			return s.Copies == 1
		}
	}
	return false
}
