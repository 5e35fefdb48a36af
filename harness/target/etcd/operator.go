package etcd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/harness/target"
)

// lookTime bounds the question for a member's state.
const lookTime = 2 * time.Second

// system is one cluster, and its operator.
type system struct {
	nodes        []harness.NodeID
	at           target.Place
	serializable bool // reads under load ask one member alone
	watches      bool // polls are watches, and offsets are revisions

	turn atomic.Int64 // connections go to the nodes in turn
	ends sync.Map     // see end

	mu      sync.Mutex // guards entries; held for access only
	entries map[harness.NodeID]entry
}

var (
	_ harness.Groups      = (*system)(nil)
	_ harness.Transferrer = (*system)(nil)
)

func (s *system) url(n harness.NodeID, port string) string { return "http://" + s.at.Addr(n, port) }

// ask sends one request of the operator to a node.
func (s *system) ask(ctx context.Context, n harness.NodeID, path string, body object, to any) error {
	c, err := s.connect(ctx, s.at.Dial, n)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.call(ctx, path, body, to, false)
}

// status is what a member says of itself.
type status struct {
	Header struct {
		Member string `json:"member_id"`
	}
	Leader  string // empty: it knows none
	Term    int64  `json:"raftTerm,string"`
	Applied int64  `json:"raftAppliedIndex,string"`
	Errors  []string
	Version string
}

func (s *system) status(ctx context.Context, n harness.NodeID) (is status, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	err = s.ask(ctx, n, "maintenance/status", object{}, &is)
	return is, err
}

// Groups implements harness.Groups.
func (s *system) Groups() [][]harness.NodeID { return [][]harness.NodeID{s.nodes} }

// State implements harness.Groups. A member answers a linearizable read only when it has applied
// all that was committed before, so such a read shows that it has caught up.
func (s *system) State(ctx context.Context, _ int, n harness.NodeID) (harness.NodeState, error) {
	is, err := s.status(ctx, n)
	if err != nil {
		return harness.NodeState{Detail: err.Error()}, nil //nolint:nilerr // it is a state
	}
	state := harness.NodeState{Up: true, Role: harness.RoleFollower, Epoch: is.Term, End: is.Applied, Committed: is.Applied, Detail: strings.Join(is.Errors, ", ")}
	if is.Leader == is.Header.Member {
		state.Role = harness.RoleLeader
	}
	if state.Detail != "" { // it has no leader, or an alarm
		return state, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookTime/2)
	defer cancel()
	if err := s.ask(ctx, n, "kv/range", object{"key": []byte("health")}, &struct{}{}); err != nil {
		state.Detail = "a linearizable read: " + err.Error()
		return state, nil
	}
	state.CaughtUp, state.Serving = true, state.Role == harness.RoleLeader
	return state, nil
}

// ready returns nil when every member has caught up.
func (s *system) ready(ctx context.Context) error {
	for _, n := range s.nodes {
		if state, _ := s.State(ctx, 0, n); !state.CaughtUp {
			return fmt.Errorf("%s: %s", n, state.Detail)
		}
	}
	return nil
}

// Transfer implements harness.Transferrer, as `etcdctl move-leader` does.
func (s *system) Transfer(ctx context.Context, _ int, n harness.NodeID) error {
	is, err := s.status(ctx, n)
	if err != nil || is.Leader == is.Header.Member {
		return err
	}
	states, err := harness.States(ctx, s, 0, s.nodes)
	if err != nil {
		return err
	}
	lead, ok := harness.LeaderOf(states)
	if !ok {
		return errors.New("there is no leader")
	}
	return s.ask(ctx, lead.Node, "maintenance/transfer-leadership", object{"targetID": is.Header.Member}, &struct{}{})
}
