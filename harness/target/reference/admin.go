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
	stateTimeout   = 2 * time.Second // of a status query; a node on a slow link (100 ms each way, dial and answer) needs 0.4 s
	promoteTimeout = 2 * time.Second // of each request of a promote, to all nodes at once
)

// Admin sends the requests of an operator to the nodes. It keeps no connections open, and may be
// used by several goroutines.
type Admin struct {
	// Members are all nodes, in order, with their addresses as they are at the moment: in
	// containers they are known only after the start.
	Members func() []replication.Member
	Dial    peer.DialFunc
	Far     peer.DialFunc // for promotes; nil: Dial
	// Topics are those of which nodes are asked what they hold. CreateTopic adds to them.
	Topics *kafkaclient.Topics
	// Epochs has the epochs that promotes have asked for; nil: they are not remembered.
	Epochs *Epochs
	// Recovering has room for one token, which is held while a node is made to go on without others:
	// two of them would be two clusters. nil: nobody else does that.
	Recovering chan struct{}
}

// recovers calls do with the numbers of the nodes that are gone, when nobody else makes a node go
// on without others.
func (a *Admin) recovers(ctx context.Context, gone []harness.NodeID, do func(lost []int32) (harness.Promotion, error)) (harness.Promotion, error) {
	lost, err := a.ids(gone)
	if err != nil {
		return harness.Promotion{}, err
	}
	if a.Recovering == nil {
		return do(lost)
	}
	select {
	case a.Recovering <- struct{}{}:
		defer func() { <-a.Recovering }()
		return do(lost)
	case <-ctx.Done():
		return harness.Promotion{}, ctx.Err()
	}
}

// Epochs are the highest epochs that promotes have asked for, by group. The zero value has none.
type Epochs struct {
	mu    sync.Mutex // guards asked; held for in-memory work only
	asked map[int]int32
}

// of returns the epoch of a group, after it was raised to one.
func (e *Epochs) of(group int, raised int32) int32 {
	if e == nil {
		return 0
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.asked == nil {
		e.asked = make(map[int]int32)
	}
	e.asked[group] = max(e.asked[group], raised)
	return e.asked[group]
}

var (
	_ harness.Groups   = (*Admin)(nil)
	_ harness.Promoter = (*Admin)(nil)
)

// Groups implements harness.Groups.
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

// ids returns the numbers of nodes.
func (a *Admin) ids(nodes []harness.NodeID) (ids []int32, err error) {
	for _, n := range nodes {
		m, err := a.member(n)
		if err != nil {
			return nil, err
		}
		ids = append(ids, m.ID)
	}
	return ids, nil
}

// on calls an operation with the number of a node.
func (a *Admin) on(n harness.NodeID, f func(node int32) error) error {
	m, err := a.member(n)
	if err != nil {
		return err
	}
	return f(m.ID)
}

// far is how the requests reach the nodes that change who leads.
func (a *Admin) far() peer.DialFunc {
	if a.Far != nil {
		return a.Far
	}
	return a.Dial
}

// State implements harness.Groups: a node is in one group only. Whether a follower has caught up is
// decided by its leader's word, not by its own: a follower that is cut off does not know what it
// lacks.
func (a *Admin) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	m, err := a.member(n)
	if err != nil {
		return harness.NodeState{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	s, err := masterslave.QueryStatus(ctx, a.asking, m.Peer, a.Topics.Names()...)
	if err != nil {
		return harness.NodeState{Node: n, Group: int(m.Group), Detail: err.Error()}, nil //nolint:nilerr // unreachable is a state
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
		Without:   without(s),
		Detail:    s.Failed,
		Held:      a.held(n, s.LastEpoch, s.Holds),
	}
	if s.Role == protocol.RoleFollower {
		state.Detail, state.Trails = a.compare(ctx, m.Peer, s)
		// Nobody has to wait for the end of a doubt: it may need a scrub of the whole log.
		if state.CaughtUp = state.Detail == ""; state.CaughtUp && (s.Joining || s.Unproven) {
			state.Detail = "a safe promotion cannot rely on its log yet"
		}
	}
	return state, nil
}

// without says how a leader does without its followers; empty when it does not.
func without(s protocol.Status) string {
	switch {
	case s.Refusing:
		return "rejects writes that require replication"
	case s.Degraded:
		return "acknowledges alone"
	}
	return ""
}

// held is what a node says that it holds, in the words of a history. A topic that is not known by
// its id is left out.
func (a *Admin) held(n harness.NodeID, epoch int32, holds []protocol.Holding) []histories.Held {
	var all []histories.Held
	for _, h := range holds {
		if part, ok := a.Topics.Number(h.Topic, h.Partition); ok {
			all = append(all, histories.Held{Node: string(n), Part: part, Flushed: h.Flushed, Committed: h.Committed, End: h.End, Epoch: int64(epoch)})
		}
	}
	return all
}

// compare holds the follower at an address against its leader: see lacking.
func (a *Admin) compare(ctx context.Context, addr string, s protocol.Status) (why string, trails bool) {
	leader, err := a.member(NodeName(s.Leader))
	if err != nil {
		return "has no leader", false
	}
	l, err := masterslave.QueryStatus(ctx, a.asking, leader.Peer)
	if err != nil {
		return fmt.Sprintf("its leader %s does not respond: %v", NodeName(s.Leader), err), false
	}
	return lacking(s, l, func() int64 { return a.end(ctx, addr, s) })
}

// lacking says why a follower has not caught up with its leader, which was asked after it; empty
// when it has. It must have all that the leader's log held, committed or not: what the leader has
// alone in the end would look like a replica that diverged. Under load the leader is always ahead
// by the time that it answers, so a follower that seems to be behind is asked once more where it
// ends.
func lacking(follower, leader protocol.Status, again func() int64) (why string, trails bool) {
	name := NodeName(follower.Leader)
	switch {
	case leader.Role != protocol.RoleLeader || leader.Epoch != follower.Epoch:
		return fmt.Sprintf("its leader %s is %s in epoch %d", name, leader.Role, leader.Epoch), false
	case !matched(leader, follower.Node):
		return fmt.Sprintf("its leader %s has not heard from it", name), false
	case follower.End < leader.End && again() < leader.End:
		return fmt.Sprintf("it has %d of its leader's %d bytes", follower.End, leader.End), true
	}
	return "", false
}

// end returns where the log of a follower ends by now, as long as it follows in the same epoch; 0
// if it does not or gives no answer.
func (a *Admin) end(ctx context.Context, addr string, before protocol.Status) int64 {
	s, err := masterslave.QueryStatus(ctx, a.asking, addr)
	if err != nil || s.Role != before.Role || s.Epoch != before.Epoch || s.Incarnation != before.Incarnation {
		return 0
	}
	return s.End
}

// matched says whether the leader knows that the node's log is a prefix of its own.
func matched(leader protocol.Status, node int32) bool {
	return slices.ContainsFunc(leader.Followers, func(f protocol.FollowerStatus) bool { return f.Node == node && f.Matched })
}

// Promote implements harness.Promoter. With a single copy an unsafe promote is ErrNeverSafe as
// well: every node's answer is needed then, and whoever asks while one is missing has lost that
// node.
func (a *Admin) Promote(ctx context.Context, group int, n harness.NodeID, force bool) (harness.Promotion, error) {
	req := protocol.PromoteRequest{Group: int32(group), Force: force, Above: a.Epochs.of(group, 0)}
	if n != "" {
		m, err := a.member(n)
		if err != nil {
			return harness.Promotion{}, err
		}
		req.Node = m.ID
	}
	res, err := masterslave.Promote(ctx, req, a.Members(), a.far(), masterslave.WithRequestTimeout(promoteTimeout), masterslave.WithHoldings(a.Topics.Names()...))
	a.Epochs.of(group, res.Asked)
	p := harness.Promotion{Group: group, Leader: NodeName(res.Leader), Epoch: int64(res.Epoch), Safe: res.Safe, Forced: res.Forced, Named: n != ""}
	for _, answer := range res.Answers {
		p.Held = append(p.Held, a.held(NodeName(answer.Node), answer.Epoch, answer.Holds)...)
	}
	switch {
	case errors.Is(err, protocol.ErrUnsafe) && a.singleCopy(ctx, group):
		return p, &unsafePromote{err, []error{harness.ErrUnsafePromote, harness.ErrNeverSafe, err}}
	case errors.Is(err, protocol.ErrUnsafe):
		return p, &unsafePromote{err, []error{harness.ErrUnsafePromote, err}}
	}
	return p, err
}

// unsafePromote is the broker's refusal, in its words, in the harness's classes.
type unsafePromote struct {
	err error
	is  []error
}

func (u *unsafePromote) Error() string { return u.err.Error() }

func (u *unsafePromote) Unwrap() []error { return u.is }

// singleCopy says whether a node of the group that answers acknowledges with its own copy only.
func (a *Admin) singleCopy(ctx context.Context, group int) bool {
	for _, m := range a.Members() {
		if int(m.Group) != group {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, stateTimeout)
		s, err := masterslave.QueryStatus(ctx, a.asking, m.Peer)
		cancel()
		if err == nil {
			return s.Copies == 1
		}
	}
	return false
}
